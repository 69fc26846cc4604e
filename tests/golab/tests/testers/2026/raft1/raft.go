// Package raft has a server that only tells the tester that it lives.
package raft

import (
	"fmt"
	"time"

	_ "6.5840/labrpc"
	tester "6.5840/tester1"
)

func Make(name string) {
	var tick func()
	tick = func() {
		tester.Annotate(fmt.Sprint(name, " ", tester.Limit))
		time.AfterFunc(100*time.Millisecond, tick)
	}
	tick()
}
