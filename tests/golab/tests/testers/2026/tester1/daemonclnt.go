// Package tester starts each server as a process, with the calls that golab changes in the course's
// tester of 2026.
package tester

import (
	"os/exec"
)

type Daemon struct {
	cmd *exec.Cmd
}

func Start(program string, args ...string) *Daemon {
	cmd := exec.Command("../main/"+program, args...)
	if err := cmd.Start(); err != nil {
		panic(err)
	}
	return &Daemon{cmd}
}

func (daemon *Daemon) Kill() {
	_ = daemon.cmd.Process.Kill()
	_ = daemon.cmd.Wait()
}
