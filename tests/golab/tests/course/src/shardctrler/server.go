// Package shardctrler solves lab 4A.
package shardctrler

import (
	"maps"
	"slices"

	"6.5840/labgob"
	"6.5840/labrpc"
	"6.5840/mistakes"
	"6.5840/raft"
	"6.5840/rsm"
)

const (
	NShards = 10
	// Groups poll the controller, so without snapshots its log would grow all the time.
	maxraftstate = 4000
)

// Config assigns each shard to a group. Group 0 means that the shard is unassigned.
type Config struct {
	Num    int
	Shards [NShards]int
	Groups map[int][]string
}

type JoinArgs struct {
	Id     rsm.RequestId
	Groups map[int][]string
}

type LeaveArgs struct {
	Id   rsm.RequestId
	Gids []int
}

type MoveArgs struct {
	Id         rsm.RequestId
	Shard, Gid int
}

type QueryArgs struct {
	Num int
}

type ShardCtrler struct {
	rf     *raft.Raft
	server *rsm.Server[*history]
}

type history struct {
	Configs  []Config
	Sessions rsm.Sessions
}

func init() {
	for _, value := range []any{Config{}, JoinArgs{}, LeaveArgs{}, MoveArgs{}, QueryArgs{}} {
		labgob.Register(value)
	}
}

func StartServer(servers []*labrpc.ClientEnd, me int, persister *raft.Persister) *ShardCtrler {
	newHistory := func() *history { return &history{[]Config{{}}, rsm.Sessions{}} }
	server := rsm.Start(servers, me, persister, maxraftstate, newHistory)
	return &ShardCtrler{server.Raft, server}
}

func (sc *ShardCtrler) Join(args *JoinArgs, reply *rsm.Reply)   { *reply = sc.server.Submit(*args) }
func (sc *ShardCtrler) Leave(args *LeaveArgs, reply *rsm.Reply) { *reply = sc.server.Submit(*args) }
func (sc *ShardCtrler) Move(args *MoveArgs, reply *rsm.Reply)   { *reply = sc.server.Submit(*args) }
func (sc *ShardCtrler) Query(args *QueryArgs, reply *rsm.Reply) { *reply = sc.server.Submit(*args) }
func (sc *ShardCtrler) Kill()                                   { sc.rf.Kill() }

func (h *history) Apply(command any) rsm.Reply {
	latest := h.Configs[len(h.Configs)-1]
	next := Config{latest.Num + 1, latest.Shards, map[int][]string{}}
	maps.Copy(next.Groups, latest.Groups)
	var id rsm.RequestId
	switch args := command.(type) {
	case QueryArgs:
		if args.Num < 0 || args.Num > latest.Num {
			return rsm.Reply{Status: rsm.OK, Value: latest}
		}
		return rsm.Reply{Status: rsm.OK, Value: h.Configs[args.Num]}
	case JoinArgs:
		id = args.Id
		maps.Copy(next.Groups, args.Groups)
		next.balance()
	case LeaveArgs:
		id = args.Id
		for _, gid := range args.Gids {
			delete(next.Groups, gid)
		}
		next.balance()
	case MoveArgs:
		id = args.Id
		next.Shards[args.Shard] = args.Gid
	}
	if h.Sessions.Admit(id) {
		h.Configs = append(h.Configs, next)
	}
	return rsm.Reply{Status: rsm.OK}
}

// balance spreads the shards evenly, and moves as few shards as possible.
func (c *Config) balance() {
	var gids []int
	for gid := range c.Groups {
		gids = append(gids, gid)
	}
	if len(gids) == 0 {
		c.Shards = [NShards]int{}
		return
	}
	// In map order, each server breaks ties differently.
	if !mistakes.Is("map_order") {
		slices.Sort(gids)
	}
	counts := map[int]int{}
	for _, gid := range c.Shards {
		counts[gid]++
	}
	byCount := func(a, b int) int { return counts[a] - counts[b] }
	move := func(shard, to int) {
		counts[c.Shards[shard]]--
		counts[to]++
		c.Shards[shard] = to
	}
	for shard, gid := range c.Shards {
		if !slices.Contains(gids, gid) {
			move(shard, slices.MinFunc(gids, byCount))
		}
	}
	for {
		from, to := slices.MaxFunc(gids, byCount), slices.MinFunc(gids, byCount)
		if counts[from]-counts[to] <= 1 {
			return
		}
		move(slices.Index(c.Shards[:], from), to)
	}
}
