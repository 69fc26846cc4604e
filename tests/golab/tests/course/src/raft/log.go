package raft

import "slices"

type Entry struct {
	Term    int
	Command any
}

// entryLog holds the entries after the snapshot.
type entryLog struct {
	SnapshotIndex, SnapshotTerm int
	Entries                     []Entry
}

func (l *entryLog) lastIndex() int {
	return l.SnapshotIndex + len(l.Entries)
}

func (l *entryLog) offset(index int) int {
	return index - l.SnapshotIndex - 1
}

// term panics unless index is in the log or is the snapshot's last index.
func (l *entryLog) term(index int) int {
	if index == l.SnapshotIndex {
		return l.SnapshotTerm
	}
	return l.Entries[l.offset(index)].Term
}

func (l *entryLog) has(index, term int) bool {
	return index <= l.lastIndex() && l.term(index) == term
}

// from returns a copy, which stays valid without the lock.
func (l *entryLog) from(index int) []Entry {
	return slices.Clone(l.Entries[l.offset(index):])
}

// compact drops the entries that a snapshot covers, or all entries if the log conflicts with it.
func (l *entryLog) compact(index, term int) {
	var rest []Entry
	if l.has(index, term) {
		rest = l.from(index + 1)
	}
	*l = entryLog{index, term, rest}
}
