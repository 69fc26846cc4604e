package raft

import "6.5840/mistakes"

type ApplyMsg struct {
	CommandValid bool
	Command      any
	CommandIndex int

	SnapshotValid bool
	Snapshot      []byte
	SnapshotTerm  int
	SnapshotIndex int
}

func (rf *Raft) commit(index int) {
	if index <= rf.commitIndex {
		return
	}
	rf.commitIndex = index
	if mistakes.Is("two_appliers") {
		// The goroutine of a later commit can overtake this goroutine.
		go rf.deliver(rf.takeCommitted())
	}
	rf.committed.Signal()
}

func (rf *Raft) applier() {
	rf.mu.Lock()
	defer rf.mu.Unlock()
	for !rf.dead.Load() {
		messages := rf.takeCommitted()
		switch {
		case len(messages) == 0:
			rf.committed.Wait()
		case mistakes.Is("holds_lock"):
			// This deadlocks when the service calls Snapshot between two messages.
			rf.deliver(messages)
		default:
			rf.mu.Unlock()
			rf.deliver(messages)
			rf.mu.Lock()
		}
	}
}

// takeCommitted returns the messages that the service lacks, and counts them as applied.
func (rf *Raft) takeCommitted() (messages []ApplyMsg) {
	if rf.lastApplied < rf.log.SnapshotIndex {
		messages = append(messages, rf.takeSnapshot())
	}
	for rf.lastApplied < rf.commitIndex {
		rf.lastApplied++
		command := rf.log.Entries[rf.log.offset(rf.lastApplied)].Command
		message := ApplyMsg{CommandValid: true, Command: command, CommandIndex: rf.lastApplied}
		messages = append(messages, message)
	}
	return messages
}

// takeSnapshot returns the message with the snapshot, and counts it as applied.
func (rf *Raft) takeSnapshot() ApplyMsg {
	rf.lastApplied = rf.log.SnapshotIndex
	return ApplyMsg{
		SnapshotValid: true,
		Snapshot:      rf.snapshot,
		SnapshotTerm:  rf.log.SnapshotTerm,
		SnapshotIndex: rf.log.SnapshotIndex,
	}
}

// deliver blocks until the service has read the messages. The caller must not hold the lock.
func (rf *Raft) deliver(messages []ApplyMsg) {
	for _, message := range messages {
		rf.applyCh <- message
	}
}
