//go:build go1.24

package main

import (
	"maps"
	"slices"

	"6.5840/labrpc"
	controller "6.5840/shardctrler"
)

func init() {
	clerkMakers = append(clerkMakers, func(ends []*labrpc.ClientEnd) any {
		return controller.MakeClerk(ends)
	})
	roles["controller"] = func(start *boot) {
		serveWithRaft(controller.StartServer(start.peers, start.me, newPersister(start)))
	}
	roles["controller-clerk"] = func(start *boot) {
		skipClerks(start)
		clerk := controller.MakeClerk(start.peers)
		perform = func(op *record) []any { return askController(clerk, op) }
		hasStarted = true
	}
}

// askController returns the fields of a configuration for a query, and nothing for a change.
func askController(clerk *controller.Clerk, op *record) []any {
	switch op.text() {
	case "join":
		groups := map[int][]string{}
		for !op.isEmpty() {
			gid := op.number()
			for _, node := range op.numbers() {
				groups[gid] = append(groups[gid], nameOf(node))
			}
		}
		clerk.Join(groups)
	case "leave":
		clerk.Leave(op.numbers())
	case "move":
		clerk.Move(op.number(), op.number())
	case "query":
		return fieldsOf(clerk.Query(op.number()))
	}
	return nil
}

func fieldsOf(config controller.Config) []any {
	fields := []any{config.Num, joinNumbers(config.Shards[:])}
	for _, gid := range slices.Sorted(maps.Keys(config.Groups)) {
		var nodes []int
		for _, name := range config.Groups[gid] {
			nodes = append(nodes, nodeOf(name))
		}
		fields = append(fields, gid, joinNumbers(nodes))
	}
	return fields
}
