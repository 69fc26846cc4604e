package shardkv

import (
	"time"

	"6.5840/kvraft"
	"6.5840/labrpc"
	"6.5840/rsm"
	"6.5840/shardctrler"
)

type Clerk struct {
	controller *shardctrler.Clerk
	makeEnd    func(string) *labrpc.ClientEnd
	id         rsm.RequestId
	config     shardctrler.Config
	groups     map[int]*rsm.Client
}

func MakeClerk(ctrlers []*labrpc.ClientEnd, makeEnd func(string) *labrpc.ClientEnd) *Clerk {
	id := rsm.RequestId{Client: rsm.RandomId()}
	return &Clerk{controller: shardctrler.MakeClerk(ctrlers), makeEnd: makeEnd, id: id}
}

func (ck *Clerk) Get(key string) string {
	return ck.call("ShardKV.Get", kvraft.Get, key, "").(string)
}

func (ck *Clerk) Put(key, value string) {
	ck.call("ShardKV.PutAppend", kvraft.Put, key, value)
}

func (ck *Clerk) Append(key, value string) {
	ck.call("ShardKV.PutAppend", kvraft.Append, key, value)
}

func (ck *Clerk) call(method string, kind kvraft.Kind, key, value string) any {
	op := &kvraft.Op{Id: ck.id.Next(), Kind: kind, Key: key, Value: value}
	for {
		if group, exists := ck.groups[ck.config.Shards[shardOf(key)]]; exists {
			if reply := group.Try(method, op); reply.Status == rsm.OK {
				return reply.Value
			}
		}
		if !ck.updateConfig() {
			time.Sleep(pollInterval)
		}
	}
}

// updateConfig reports whether the controller has a newer configuration.
func (ck *Clerk) updateConfig() bool {
	config := ck.controller.Query(-1)
	if config.Num == ck.config.Num {
		return false
	}
	ck.config, ck.groups = config, map[int]*rsm.Client{}
	for gid, names := range config.Groups {
		ck.groups[gid] = connect(names, ck.makeEnd)
	}
	return true
}

func connect(names []string, makeEnd func(string) *labrpc.ClientEnd) *rsm.Client {
	client := &rsm.Client{}
	for _, name := range names {
		client.Servers = append(client.Servers, makeEnd(name))
	}
	return client
}

func shardOf(key string) int {
	if key == "" {
		return 0
	}
	return int(key[0]) % shardctrler.NShards
}
