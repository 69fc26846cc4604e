package tester

import (
	"flag"
	"os"
	"time"

	"6.5840/tester1/sockrpc"
)

// InitDaemon takes an option, the tester's socket and a name. The daemon lives for a minute.
func InitDaemon(args []string, start func(name string)) {
	flag.Parse()
	rpcc = sockrpc.Dial(args[1])
	start(os.Args[3])
	time.Sleep(time.Minute)
	mep, _ := os.FindProcess(os.Getpid())
	mep.Kill()
}
