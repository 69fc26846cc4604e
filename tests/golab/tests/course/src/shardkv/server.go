// Package shardkv solves lab 4B with both challenges. A group sends each shard that it loses to
// the new owner, and then deletes the shard.
package shardkv

import (
	"sync"
	"sync/atomic"
	"time"

	"6.5840/kvraft"
	"6.5840/labrpc"
	"6.5840/raft"
	"6.5840/rsm"
	"6.5840/shardctrler"
)

const pollInterval = 100 * time.Millisecond

type ShardKV struct {
	rf         *raft.Raft
	server     *rsm.Server[*group]
	controller *shardctrler.Clerk
	makeEnd    func(string) *labrpc.ClientEnd
	dead       atomic.Bool
}

func StartServer(
	servers []*labrpc.ClientEnd, me int, persister *raft.Persister, maxraftstate int,
	gid int, ctrlers []*labrpc.ClientEnd, makeEnd func(string) *labrpc.ClientEnd,
) *ShardKV {
	newGroup := func() *group { return &group{gid: gid, Shards: map[int]*kvraft.Store{}} }
	kv := &ShardKV{controller: shardctrler.MakeClerk(ctrlers), makeEnd: makeEnd}
	kv.server = rsm.Start(servers, me, persister, maxraftstate, newGroup)
	kv.rf = kv.server.Raft
	go kv.poll()
	return kv
}

func (kv *ShardKV) Get(op *kvraft.Op, reply *rsm.Reply)       { *reply = kv.server.Submit(*op) }
func (kv *ShardKV) PutAppend(op *kvraft.Op, reply *rsm.Reply) { *reply = kv.server.Submit(*op) }

// Receive installs a shard. It refuses a shard of a configuration that this server hasn't reached.
func (kv *ShardKV) Receive(transfer *Transfer, reply *rsm.Reply) {
	var num int
	kv.server.Inspect(func(g *group) { num = g.Num })
	if num < transfer.Num {
		reply.Status = rsm.Retry
		return
	}
	*reply = kv.server.Submit(*transfer)
}

func (kv *ShardKV) Kill() {
	kv.dead.Store(true)
	kv.rf.Kill()
}

func (kv *ShardKV) poll() {
	committedTerm := 0
	for !kv.dead.Load() {
		term, isLeader := kv.rf.GetState()
		// A new leader applies the entries of earlier terms only after it commits its own entry.
		if isLeader && term != committedTerm && kv.server.Submit(noOp{term}).Status == rsm.OK {
			committedTerm = term
		}
		if !isLeader || !kv.advance() {
			time.Sleep(pollInterval)
		}
	}
}

// advance sends shards or fetches the next configuration. It reports whether the group moved on.
func (kv *ShardKV) advance() bool {
	var (
		num       int
		config    shardctrler.Config
		transfers []Transfer
		isSettled bool
	)
	kv.server.Inspect(func(g *group) {
		num, config, transfers, isSettled = g.Num, g.Config, g.outgoing(), g.isSettled()
	})
	if !isSettled {
		kv.send(transfers, config)
		return false
	}
	next := kv.controller.Query(num + 1)
	return next.Num == num+1 && kv.server.Submit(next).Status == rsm.OK
}

// send tries all transfers at once, so that an unreachable group doesn't block the others.
func (kv *ShardKV) send(transfers []Transfer, config shardctrler.Config) {
	var senders sync.WaitGroup
	for _, transfer := range transfers {
		owner := connect(config.Groups[config.Shards[transfer.Shard]], kv.makeEnd)
		senders.Add(1)
		go func() {
			defer senders.Done()
			if owner.Try("ShardKV.Receive", &transfer).Status == rsm.OK {
				kv.server.Submit(deletion{transfer.Num, transfer.Shard})
			}
		}()
	}
	senders.Wait()
}
