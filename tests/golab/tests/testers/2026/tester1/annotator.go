package tester

import (
	"flag"

	"6.5840/tester1/sockrpc"
)

var (
	rpcc  *sockrpc.RPCClnt
	Limit int
)

func init() {
	flag.IntVar(&Limit, "limit", 0, "any number")
}

// Annotate panics if the daemon still runs after its socket was closed.
func Annotate(text string) {
	if err := rpcc.RPCMarshall(text); err != nil {
		panic(err)
	}
}
