//go:build go1.24

package main

import (
	"6.5840/labrpc"
	controller "6.5840/shardctrler"
	shardkv "6.5840/shardkv"
)

func makeEnd(name string) *labrpc.ClientEnd {
	return labrpc.GolabEnd(nodeOf(name))
}

func init() {
	clerkMakers = append(clerkMakers, func(ends []*labrpc.ClientEnd) any {
		// MakeClerk may ask for configurations before it takes its number.
		controller.GolabQueriesToSkip = 4
		defer func() { controller.GolabQueriesToSkip = 0 }()
		return shardkv.MakeClerk(ends, makeEnd)
	})
	roles["group"] = func(start *boot) {
		skipClerks(start)
		gid, controllers := start.rest.number(), ends(start.rest.numbers())
		disk := newPersister(start)
		serveWithRaft(
			shardkv.StartServer(start.peers, start.me, disk, start.limit, gid, controllers, makeEnd))
	}
	roles["shard-clerk"] = func(start *boot) {
		skipClerks(start)
		performWith(shardkv.MakeClerk(start.peers, makeEnd))
	}
}
