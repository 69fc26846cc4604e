// Package raft solves lab 2. Unexported methods expect the lock to be held, unless they take it.
package raft

import (
	"log"
	"math/rand"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"6.5840/codec"
	"6.5840/labrpc"
	"6.5840/mistakes"
)

const (
	heartbeatInterval  = 100 * time.Millisecond
	minElectionTimeout = 300 * time.Millisecond
	noVote             = -1
)

type role int

const (
	follower role = iota
	candidate
	leader
)

type Raft struct {
	mu        sync.Mutex
	peers     []*labrpc.ClientEnd
	me        int
	persister *Persister
	applyCh   chan ApplyMsg
	dead      atomic.Bool

	term     int
	votedFor int
	log      entryLog
	snapshot []byte

	role role
	// The time of a leader's next heartbeat, or of another server's next election.
	deadline    time.Time
	commitIndex int
	lastApplied int
	committed   *sync.Cond
	progress    []progress
}

type savedState struct {
	Term, VotedFor int
	Log            entryLog
}

var debug = os.Getenv("DEBUG") == "1"

// DPrintf logs if the environment has DEBUG=1.
func DPrintf(format string, values ...any) {
	if debug {
		log.Printf(format, values...)
	}
}

// Make starts a server. After a restart, the service reads the snapshot from the persister.
func Make(peers []*labrpc.ClientEnd, me int, persister *Persister, applyCh chan ApplyMsg) *Raft {
	rf := &Raft{peers: peers, me: me, persister: persister, applyCh: applyCh, votedFor: noVote}
	rf.committed = sync.NewCond(&rf.mu)
	if data := persister.ReadRaftState(); len(data) > 0 {
		var saved savedState
		codec.Decode(data, &saved)
		rf.term, rf.votedFor, rf.log = saved.Term, saved.VotedFor, saved.Log
	}
	rf.snapshot = persister.ReadSnapshot()
	rf.commitIndex, rf.lastApplied = rf.log.SnapshotIndex, rf.log.SnapshotIndex
	rf.resetElectionTimer()
	go rf.ticker()
	go rf.applier()
	return rf
}

// Start appends a command if this server leads. It returns the entry's index and term.
func (rf *Raft) Start(command any) (index, term int, isLeader bool) {
	rf.mu.Lock()
	defer rf.mu.Unlock()
	if rf.role != leader {
		return -1, rf.term, false
	}
	// The server can step down before it appends.
	rf.unlockBrieflyIf("start_gap")
	rf.log.Entries = append(rf.log.Entries, Entry{rf.term, command})
	rf.persist()
	for peer := range rf.peers {
		if peer != rf.me && !rf.progress[peer].isBusy {
			rf.sendTo(peer)
		}
	}
	rf.advanceCommit()
	return rf.log.lastIndex(), rf.term, true
}

func (rf *Raft) GetState() (term int, isLeader bool) {
	rf.mu.Lock()
	defer rf.mu.Unlock()
	return rf.term, rf.role == leader
}

// Snapshot replaces the entries up to index with the service's state.
func (rf *Raft) Snapshot(index int, snapshot []byte) {
	rf.mu.Lock()
	defer rf.mu.Unlock()
	if index <= rf.log.SnapshotIndex {
		return
	}
	rf.log.compact(index, rf.log.term(index))
	if mistakes.Is("two_saves") {
		// A crash after this save leaves the trimmed log with the old snapshot.
		rf.persist()
	}
	rf.snapshot = snapshot
	rf.persist()
}

func (rf *Raft) Kill() {
	rf.dead.Store(true)
	rf.mu.Lock()
	defer rf.mu.Unlock()
	rf.committed.Signal()
}

func (rf *Raft) persist() {
	saved := savedState{rf.term, rf.votedFor, rf.log}
	if mistakes.Is("forgets_vote") {
		// After a restart, the server can vote again in the same term.
		saved.VotedFor = noVote
	}
	rf.persister.Save(codec.Encode(saved), rf.snapshot)
}

func (rf *Raft) ticker() {
	for !rf.dead.Load() {
		rf.mu.Lock()
		if !time.Now().Before(rf.deadline) {
			if rf.role == leader {
				rf.sendHeartbeats()
			} else {
				rf.startElection()
			}
		}
		// Winning an election moves the deadline closer.
		pause := min(time.Until(rf.deadline), heartbeatInterval)
		rf.mu.Unlock()
		time.Sleep(pause)
	}
}

func (rf *Raft) resetElectionTimer() {
	jitter := time.Duration(rand.Int63n(int64(minElectionTimeout)))
	rf.deadline = time.Now().Add(minElectionTimeout + jitter)
}

// observeTerm steps down if another server has a later term.
func (rf *Raft) observeTerm(term int) {
	if term <= rf.term {
		return
	}
	if rf.role == leader {
		rf.resetElectionTimer()
	}
	rf.term, rf.votedFor, rf.role = term, noVote, follower
	rf.persist()
}

// unlockBrieflyIf splits a critical section in two if this mistake is switched on.
func (rf *Raft) unlockBrieflyIf(mistake string) {
	if mistakes.Is(mistake) {
		rf.mu.Unlock()
		rf.mu.Lock()
	}
}
