//go:build go1.24

package main

import (
	kvraft "6.5840/kvraft"
	"6.5840/labrpc"
)

func init() {
	clerkMakers = append(clerkMakers, func(ends []*labrpc.ClientEnd) any {
		return kvraft.MakeClerk(ends)
	})
	roles["kv-server"] = func(start *boot) {
		serveWithRaft(kvraft.StartKVServer(start.peers, start.me, newPersister(start), start.limit))
	}
	roles["kv-clerk"] = func(start *boot) {
		skipClerks(start)
		performWith(kvraft.MakeClerk(start.peers))
	}
}
