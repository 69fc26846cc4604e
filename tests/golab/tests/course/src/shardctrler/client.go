package shardctrler

import (
	"sync/atomic"

	"6.5840/labrpc"
	"6.5840/rsm"
)

// A counter gives unique ids only within one process. Students do this, so golab must support it.
var clerks atomic.Int64

type Clerk struct {
	client   rsm.Client
	id       int64
	sequence int
}

func MakeClerk(servers []*labrpc.ClientEnd) *Clerk {
	return &Clerk{client: rsm.Client{Servers: servers}, id: clerks.Add(1)}
}

func (ck *Clerk) Join(groups map[int][]string) {
	ck.client.Call("ShardCtrler.Join", &JoinArgs{ck.nextId(), groups})
}

func (ck *Clerk) Leave(gids []int) {
	ck.client.Call("ShardCtrler.Leave", &LeaveArgs{ck.nextId(), gids})
}

func (ck *Clerk) Move(shard, gid int) {
	ck.client.Call("ShardCtrler.Move", &MoveArgs{ck.nextId(), shard, gid})
}

// Query returns the configuration with this number, or the latest if there is no such number.
func (ck *Clerk) Query(num int) Config {
	return ck.client.Call("ShardCtrler.Query", &QueryArgs{num}).(Config)
}

func (ck *Clerk) nextId() rsm.RequestId {
	ck.sequence++
	return rsm.RequestId{Client: ck.id, Sequence: ck.sequence}
}
