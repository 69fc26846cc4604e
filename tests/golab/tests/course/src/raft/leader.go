package raft

import (
	"slices"
	"time"
)

// progress is what a leader knows about a follower.
type progress struct {
	nextIndex, matchIndex int
	// The number of the latest call. While that call runs, new entries wait and form a batch.
	lastCall int
	isBusy   bool
}

func (rf *Raft) sendHeartbeats() {
	rf.deadline = time.Now().Add(heartbeatInterval)
	for peer := range rf.peers {
		if peer != rf.me {
			rf.sendTo(peer)
		}
	}
}

func (rf *Raft) sendTo(peer int) {
	p := &rf.progress[peer]
	p.lastCall++
	p.isBusy = true
	go rf.replicate(peer, rf.term, p.lastCall)
}

// replicate makes one call to a follower, and starts the next call if entries are left.
func (rf *Raft) replicate(peer, term, call int) {
	rf.mu.Lock()
	if !rf.leads(term) {
		rf.mu.Unlock()
		return
	}
	// The server can step down, and then sends a request with its successor's term.
	rf.unlockBrieflyIf("heartbeat_gap")
	method, args := rf.nextRequest(peer)
	rf.mu.Unlock()

	var reply AppendReply
	hasReply := rf.peers[peer].Call(method, args, &reply)

	rf.mu.Lock()
	defer rf.mu.Unlock()
	rf.observeTerm(reply.Term)
	if !rf.leads(term) {
		return
	}
	p := &rf.progress[peer]
	if call == p.lastCall {
		p.isBusy = false
	}
	if !hasReply {
		return
	}
	if reply.Success {
		p.matchIndex = max(p.matchIndex, reply.NextIndex-1)
		rf.advanceCommit()
	}
	p.nextIndex = max(p.matchIndex+1, reply.NextIndex)
	if !p.isBusy && p.nextIndex <= rf.log.lastIndex() {
		rf.sendTo(peer)
	}
}

func (rf *Raft) leads(term int) bool {
	return rf.role == leader && rf.term == term && !rf.dead.Load()
}

func (rf *Raft) nextRequest(peer int) (method string, args any) {
	previous := rf.progress[peer].nextIndex - 1
	if previous < rf.log.SnapshotIndex {
		return "Raft.InstallSnapshot", &InstallSnapshotArgs{
			rf.term, rf.log.SnapshotIndex, rf.log.SnapshotTerm, rf.snapshot,
		}
	}
	return "Raft.AppendEntries", &AppendEntriesArgs{
		rf.term, previous, rf.log.term(previous), rf.commitIndex, rf.log.from(previous + 1),
	}
}

func (rf *Raft) advanceCommit() {
	matches := make([]int, len(rf.peers))
	for peer, p := range rf.progress {
		matches[peer] = p.matchIndex
	}
	matches[rf.me] = rf.log.lastIndex()
	slices.Sort(matches)
	index := matches[(len(matches)-1)/2]
	if index > rf.commitIndex && rf.log.has(index, rf.term) {
		rf.commit(index)
	}
}
