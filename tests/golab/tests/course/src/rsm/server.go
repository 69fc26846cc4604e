// Package rsm has the replicated state machine and the client that the three services share.
package rsm

import (
	"sync"
	"time"

	"6.5840/codec"
	"6.5840/labgob"
	"6.5840/labrpc"
	"6.5840/mistakes"
	"6.5840/raft"
)

const commitTimeout = 500 * time.Millisecond

// Machine is a pointer to the state of a service. Its exported fields form the snapshot.
type Machine interface {
	Apply(command any) Reply
}

type Server[M Machine] struct {
	Raft *raft.Raft

	mu         sync.Mutex
	machine    M
	newMachine func() M
	// The channel of each waiting Submit, by the id of its proposal.
	waiters map[int64]chan Reply
}

type proposal struct {
	Id      int64
	Command any
}

func init() {
	labgob.Register(proposal{})
}

// Start starts a server. It takes a snapshot when Raft's state has maxraftstate bytes, or never
// if that is -1.
func Start[M Machine](
	peers []*labrpc.ClientEnd, me int, persister *raft.Persister, maxraftstate int,
	newMachine func() M,
) *Server[M] {
	s := &Server[M]{newMachine: newMachine, waiters: map[int64]chan Reply{}}
	s.restore(persister.ReadSnapshot())
	applyCh := make(chan raft.ApplyMsg)
	s.Raft = raft.Make(peers, me, persister, applyCh)
	go func() {
		for message := range applyCh {
			if message.SnapshotValid {
				s.restore(message.Snapshot)
				continue
			}
			s.apply(message.Command.(proposal))
			if maxraftstate != -1 && persister.RaftStateSize() >= maxraftstate {
				// Only this goroutine changes the machine, so it can read without the lock.
				s.Raft.Snapshot(message.CommandIndex, codec.Encode(s.machine))
			}
		}
	}()
	return s
}

// Submit replicates a command and returns its result. After Retry, the command may still commit.
func (s *Server[M]) Submit(command any) Reply {
	id, result := RandomId(), make(chan Reply, 1)
	defer s.removeWaiter(id)
	isLate := mistakes.Is("late_waiter")
	if !isLate {
		s.addWaiter(id, result)
	}
	_, term, isLeader := s.Raft.Start(proposal{id, command})
	if !isLeader {
		return Reply{Status: Retry}
	}
	if isLate {
		// The result may be gone by now, and only a new term ends the wait.
		s.addWaiter(id, result)
	}
	for {
		select {
		case reply := <-result:
			return reply
		case <-time.After(commitTimeout):
			if now, _ := s.Raft.GetState(); now != term || !isLate {
				return Reply{Status: Retry}
			}
		}
	}
}

// Inspect calls read with the lock held. This server's state may be stale.
func (s *Server[M]) Inspect(read func(M)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	read(s.machine)
}

func (s *Server[M]) addWaiter(id int64, result chan Reply) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.waiters[id] = result
}

func (s *Server[M]) removeWaiter(id int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.waiters, id)
}

func (s *Server[M]) apply(p proposal) {
	s.mu.Lock()
	defer s.mu.Unlock()
	reply := s.machine.Apply(p.Command)
	if result, exists := s.waiters[p.Id]; exists {
		result <- reply
		delete(s.waiters, p.Id)
	}
}

func (s *Server[M]) restore(snapshot []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.machine = s.newMachine()
	if len(snapshot) > 0 {
		codec.Decode(snapshot, s.machine)
	}
}
