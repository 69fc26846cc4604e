package shardkv

import (
	"maps"

	"6.5840/kvraft"
	"6.5840/labgob"
	"6.5840/mistakes"
	"6.5840/rsm"
	"6.5840/shardctrler"
)

// group is the replicated state of a group.
type group struct {
	gid int
	// The number of the current configuration.
	Num int
	// The latest configuration with groups. Its owners keep their shards while there is no group.
	Config shardctrler.Config
	// The shards that this group stores. It still has to send those that it doesn't own.
	Shards map[int]*kvraft.Store
}

// Transfer gives a shard to its owner in configuration Num.
type Transfer struct {
	Num, Shard int
	Store      *kvraft.Store
}

// deletion drops a shard that its owner in configuration Num has received.
type deletion struct {
	Num, Shard int
}

type noOp struct {
	Term int
}

func init() {
	for _, command := range []any{Transfer{}, deletion{}, noOp{}} {
		labgob.Register(command)
	}
}

func (g *group) Apply(command any) rsm.Reply {
	switch command := command.(type) {
	case kvraft.Op:
		shard := shardOf(command.Key)
		if !g.serves(shard) {
			return rsm.Reply{Status: rsm.WrongGroup}
		}
		return g.Shards[shard].Apply(command)
	case shardctrler.Config:
		if command.Num == g.Num+1 && g.isSettled() {
			g.reconfigure(command)
		}
	case Transfer:
		if command.Num == g.Num && g.Shards[command.Shard] == nil {
			g.install(command)
		}
	case deletion:
		if command.Num == g.Num {
			delete(g.Shards, command.Shard)
		}
	}
	return rsm.Reply{Status: rsm.OK}
}

func (g *group) owns(shard int) bool {
	return g.Config.Shards[shard] == g.gid
}

func (g *group) serves(shard int) bool {
	return g.Config.Num == g.Num && g.owns(shard) && g.Shards[shard] != nil
}

// isSettled reports whether the group has sent and received all shards of this configuration.
func (g *group) isSettled() bool {
	for shard := range shardctrler.NShards {
		if isStored := g.Shards[shard] != nil; isStored != g.owns(shard) {
			return false
		}
	}
	return true
}

func (g *group) reconfigure(next shardctrler.Config) {
	g.Num = next.Num
	if len(next.Groups) == 0 {
		return
	}
	for shard, gid := range next.Shards {
		if gid == g.gid && g.Config.Shards[shard] == 0 {
			g.Shards[shard] = kvraft.NewStore()
		}
	}
	g.Config = next
}

// install copies the shard, because the transfer stays in Raft's log.
func (g *group) install(transfer Transfer) {
	store := kvraft.NewStore()
	maps.Copy(store.Values, transfer.Store.Values)
	// Without the sessions, the new owner executes a repeated request again.
	if !mistakes.Is("drops_sessions") {
		maps.Copy(store.Sessions, transfer.Store.Sessions)
	}
	g.Shards[transfer.Shard] = store
}

// outgoing returns the shards to send. They don't change, so they stay valid without the lock.
func (g *group) outgoing() (transfers []Transfer) {
	for shard := range shardctrler.NShards {
		if store := g.Shards[shard]; store != nil && !g.owns(shard) {
			transfers = append(transfers, Transfer{g.Num, shard, store})
		}
	}
	return transfers
}
