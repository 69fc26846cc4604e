//go:build go1.24

// Added to Raft's package: notices mistakes for which the course's tests only say that no agreement
// was reached. Nothing here is interrupted, so the variables need no locks.

package solution

import (
	"fmt"
	"reflect"
	"runtime"
	"slices"
)

type golabEntry struct {
	command any
	index   int
}

var golabSeen struct {
	// The indexes that Start has returned for each command.
	started map[any][]int
	// The calls of Start that haven't returned.
	starting int
	applied  []golabEntry
	// The first impossible result of Start.
	badStart string
	// The messages on applyCh that the tester ignores.
	invalid, invalidSnapshots int
}

func init() {
	golabSeen.started = map[any][]int{}
	runtime.GolabHints = golabHints
}

func (rf *Raft) Start(command any) (int, int, bool) {
	golabSeen.starting++
	index, term, isLeader := rf.golabStart(command)
	golabSeen.starting--
	if isLeader && golabIsPlain(command) {
		golabSeen.started[command] = append(golabSeen.started[command], index)
	}
	if isLeader && index < 1 && golabSeen.badStart == "" {
		golabSeen.badStart = fmt.Sprintf("`Start` returned true and the index %d, but the first command has index 1", index)
	}
	return index, term, isLeader
}

func golabIsPlain(command any) bool {
	switch command.(type) {
	case int, string:
		return true
	}
	return false
}

// golabApply takes an ApplyMsg. Its fields for snapshots came in 2021.
func golabApply(applyMsg any) {
	message := reflect.Indirect(reflect.ValueOf(applyMsg))
	isSet := func(name string) bool {
		field := message.FieldByName(name)
		return field.IsValid() && !field.IsZero()
	}
	switch {
	case isSet("CommandValid"):
		index := int(message.FieldByName("CommandIndex").Int())
		golabSeen.applied = append(golabSeen.applied, golabEntry{message.FieldByName("Command").Interface(), index})
	case isSet("SnapshotValid"):
	case isSet("Snapshot") && message.FieldByName("SnapshotValid").IsValid():
		golabSeen.invalidSnapshots++
	default:
		golabSeen.invalid++
	}
}

func golabHints() (hints []string) {
	if golabSeen.invalid > 0 && len(golabSeen.applied) == 0 {
		hints = append(hints, "no message on `applyCh` had `CommandValid`, so the tester has ignored them all")
	}
	if golabSeen.invalidSnapshots > 0 {
		hints = append(hints, "a message on `applyCh` had a `Snapshot`, but not `SnapshotValid`, so the tester has ignored it")
	}
	for _, entry := range golabSeen.applied {
		if !golabIsPlain(entry.command) || golabSeen.starting > 0 {
			continue
		}
		if indexes := golabSeen.started[entry.command]; len(indexes) > 0 && !slices.Contains(indexes, entry.index) {
			const form = "`Start` returned index %d for the command %.20s, but it was applied at index %d"
			return append(hints, fmt.Sprintf(form, indexes[0], fmt.Sprint(entry.command), entry.index))
		}
	}
	if golabSeen.badStart != "" {
		hints = append(hints, golabSeen.badStart)
	}
	return hints
}
