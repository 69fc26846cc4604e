//go:build go1.24

// Added to the tester of 2026, which starts each server as a process. Here it is a goroutine.

package tester

import (
	"flag"
	"fmt"
	"io"
	"path/filepath"
	"runtime"
	"strings"

	"6.5840/tester1/sockrpc"
)

// GolabDaemons has the function main of each daemon, by the name of its program.
var GolabDaemons = map[string]func(){}

// golabCmd stands in for exec.Cmd. It also has what would be the global variables of its process.
type golabCmd struct {
	Stdout, Stderr io.Writer
	Process        golabProcess
	args           []string
	rpcc           *sockrpc.RPCClnt
}

type golabProcess struct {
	*runtime.GolabProcess
}

func golabCommand(path string, args ...string) *golabCmd {
	return &golabCmd{args: append([]string{path}, args...)}
}

func (cmd *golabCmd) Start() error {
	name := filepath.Base(cmd.args[0])
	main := GolabDaemons[name]
	if main == nil {
		panic(fmt.Sprintf("the tester starts %s, but there is no main/%s.go with a call of InitDaemon", name, name))
	}
	cmd.Process.GolabProcess = &runtime.GolabProcess{State: cmd}
	go func() {
		if runtime.GolabEnter(cmd.Process.GolabProcess) {
			main()
		}
	}()
	return nil
}

func (*golabCmd) Wait() error {
	return nil
}

func (process golabProcess) Kill() error {
	process.IsKilled = true
	sockrpc.GolabClose(process.GolabProcess)
	return nil
}

// golabOwn returns the command of this goroutine's process.
func golabOwn() *golabCmd {
	if process := runtime.GolabCurrent(); process != nil {
		return process.State.(*golabCmd)
	}
	return &golabCmd{}
}

// GolabArgs stands in for os.Args.
func GolabArgs() []string {
	return golabOwn().args
}

// golabParseFlags stands in for flag.Parse. The daemons share the variables, and those that run
// together agree on them. A needless write would be a data race.
func golabParseFlags() {
	for _, arg := range GolabArgs()[1:] {
		if !strings.HasPrefix(arg, "-") {
			return
		}
		name, value, hasValue := strings.Cut(strings.TrimLeft(arg, "-"), "=")
		if !hasValue {
			value = "true"
		}
		if known := flag.Lookup(name); known == nil || known.Value.String() != value {
			if err := flag.Set(name, value); err != nil {
				panic(err)
			}
		}
	}
}
