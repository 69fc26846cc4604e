package raft

import (
	"log"

	"6.5840/mistakes"
)

type AppendEntriesArgs struct {
	Term, PrevLogIndex, PrevLogTerm, LeaderCommit int
	Entries                                       []Entry
}

type InstallSnapshotArgs struct {
	Term, LastIncludedIndex, LastIncludedTerm int
	Data                                      []byte
}

// AppendReply answers AppendEntries and InstallSnapshot.
type AppendReply struct {
	Term    int
	Success bool
	// The first index that the leader should send next.
	NextIndex int
}

func (rf *Raft) AppendEntries(args *AppendEntriesArgs, reply *AppendReply) {
	rf.mu.Lock()
	defer rf.mu.Unlock()
	if !rf.follow(args.Term, reply) {
		return
	}
	previous := args.PrevLogIndex
	switch {
	case previous < rf.log.SnapshotIndex:
		reply.NextIndex = rf.commitIndex + 1
	// Without this check, the next case reads past the end of a short log.
	case previous > rf.log.lastIndex() && !mistakes.Is("panics"):
		reply.NextIndex = rf.log.lastIndex() + 1
	case rf.log.term(previous) != args.PrevLogTerm:
		reply.NextIndex = rf.startOfConflict(previous)
	default:
		rf.merge(previous+1, args.Entries)
		last := previous + len(args.Entries)
		rf.commit(min(args.LeaderCommit, last))
		reply.Success, reply.NextIndex = true, last+1
	}
}

func (rf *Raft) InstallSnapshot(args *InstallSnapshotArgs, reply *AppendReply) {
	rf.mu.Lock()
	defer rf.mu.Unlock()
	if !rf.follow(args.Term, reply) {
		return
	}
	index := args.LastIncludedIndex
	reply.Success, reply.NextIndex = true, index+1
	if index <= rf.commitIndex {
		return
	}
	rf.log.compact(index, args.LastIncludedTerm)
	rf.snapshot = args.Data
	rf.persist()
	if mistakes.Is("snapshot_overtakes") {
		// This goroutine races with the applier, which may have earlier or later entries.
		go rf.deliver([]ApplyMsg{rf.takeSnapshot()})
	}
	rf.commit(index)
}

// follow accepts the sender of a request as leader, and returns false if its term is stale.
func (rf *Raft) follow(term int, reply *AppendReply) bool {
	rf.observeTerm(term)
	reply.Term = rf.term
	if term < rf.term {
		return false
	}
	rf.role = follower
	rf.resetElectionTimer()
	return true
}

// startOfConflict returns the first uncommitted index with the same term as the entry at index.
func (rf *Raft) startOfConflict(index int) int {
	for index > rf.commitIndex+1 && rf.log.term(index-1) == rf.log.term(index) {
		index--
	}
	return index
}

// merge truncates the log only at a conflict, because a late request may lack newer entries.
func (rf *Raft) merge(first int, entries []Entry) {
	for at, entry := range entries {
		index := first + at
		if rf.log.has(index, entry.Term) {
			continue
		}
		if index <= rf.log.lastIndex() && mistakes.Is("fatal") {
			// Conflicts are normal after a change of leader.
			log.Fatalf("server %d has a conflicting entry at index %d", rf.me, index)
		}
		rf.log.Entries = append(rf.log.Entries[:rf.log.offset(index)], entries[at:]...)
		rf.persist()
		return
	}
}
