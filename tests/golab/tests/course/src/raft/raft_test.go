package raft

import (
	"math/rand"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"6.5840/codec"
	"6.5840/labrpc"
)

const servers = 5

type cluster struct {
	t        *testing.T
	net      *labrpc.Network
	rafts    [servers]atomic.Pointer[Raft]
	commands sync.Map // by index
	// The last index that each server has applied.
	applied [servers]atomic.Int64
}

// restart crashes a server if it runs, and starts it with a copy of what it has saved.
func (c *cluster) restart(id int) {
	server, persister := c.net.DeleteServer(id), MakePersister()
	ends := c.net.Ends(server)
	if old := c.rafts[id].Load(); old != nil {
		old.Kill()
		old.persister.mu.Lock()
		persister.Save(old.persister.raftstate, old.persister.snapshot)
		old.persister.mu.Unlock()
	}
	last, applyCh := 0, make(chan ApplyMsg)
	if snapshot := persister.ReadSnapshot(); len(snapshot) > 0 {
		codec.Decode(snapshot, &last)
	}
	rf := Make(ends, id, persister, applyCh)
	c.rafts[id].Store(rf)
	c.net.Serve(server, map[string]any{"Raft": rf})
	go c.checkApplies(rf, applyCh, last)
}

func (c *cluster) checkApplies(rf *Raft, applyCh chan ApplyMsg, last int) {
	for m := range applyCh {
		if rf.dead.Load() || !m.CommandValid && !m.SnapshotValid {
			continue
		}
		if m.SnapshotValid {
			codec.Decode(m.Snapshot, &last)
			continue
		}
		index, command := m.CommandIndex, m.Command
		if index != last+1 {
			c.t.Errorf("server %d applied index %d after %d", rf.me, index, last)
		}
		if first, _ := c.commands.LoadOrStore(index, command); first != command {
			c.t.Errorf("server %d applied %v at index %d, not %v", rf.me, command, index, first)
		}
		last = index
		c.applied[rf.me].Store(int64(index))
		if index%10 == 0 {
			rf.Snapshot(index, codec.Encode(index))
		}
	}
}

func (c *cluster) propose(done *atomic.Bool) {
	for !done.Load() {
		for id := range servers {
			c.rafts[id].Load().Start(rand.Int())
		}
		time.Sleep(time.Duration(10+rand.Intn(40)) * time.Millisecond)
	}
}

func TestBasicAgree2B(t *testing.T) {
	c := &cluster{t: t, net: labrpc.MakeNetwork(servers, false)}
	for id := range servers {
		c.restart(id)
		defer c.rafts[id].Load().Kill()
	}
	time.Sleep(2 * time.Second)
	for id := range servers {
		if index, _, isLeader := c.rafts[id].Load().Start(100); isLeader {
			time.Sleep(time.Second)
			if command, _ := c.commands.Load(index); command == 100 {
				return
			}
		}
	}
	t.Fatal("no agreement")
}

func TestChurn(t *testing.T) {
	c := &cluster{t: t, net: labrpc.MakeNetwork(servers, true)}
	for id := range servers {
		c.restart(id)
	}
	var done atomic.Bool
	defer done.Store(true)
	for range 3 {
		go c.propose(&done)
	}
	for range 20 {
		if id := rand.Intn(servers); rand.Intn(100) < 40 {
			c.net.SetSide(id, id+1)
		}
		c.net.SetSide(rand.Intn(servers), 0)
		if rand.Intn(100) < 30 {
			c.restart(rand.Intn(servers))
		}
		time.Sleep(400 * time.Millisecond)
	}
	var highest int64
	for id := range servers {
		c.net.SetSide(id, 0)
		highest = max(highest, c.applied[id].Load())
	}
	deadline := time.Now().Add(10 * time.Second)
	for id := range servers {
		defer c.rafts[id].Load().Kill()
		for c.applied[id].Load() <= highest {
			if time.Now().After(deadline) {
				t.Fatalf("server %d didn't get past index %d after the faults ended", id, highest)
			}
			time.Sleep(50 * time.Millisecond)
		}
	}
}
