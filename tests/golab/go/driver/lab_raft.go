//go:build go1.24

package main

import (
	"fmt"
	"reflect"
	"runtime"
	"strconv"

	raft "6.5840/raft"
	raftapi "6.5840/raftapi"
)

type anyRaft interface {
	Start(command any) (int, int, bool)
	GetState() (int, bool)
}

// snapshot is a request of the service to trim the log.
type snapshot struct {
	index int
	state []byte
}

// applier reads applyCh like the course's tests do, and passes all on to the simulator's service.
type applier struct {
	raft anyRaft
	// The entries between two snapshots, or 0.
	every int
	// Whether to ask CondInstallSnapshot, as the tests of 2021 and 2022 do.
	isConditional bool
	snapshots     chan snapshot
	// Whether the applier waits for the snapshot of the entry that it has just applied.
	awaitsSnapshot bool
}

func init() {
	roles["raft"] = bootRaft
}

func bootRaft(start *boot) {
	applyCh := make(chan raftapi.ApplyMsg)
	runtime.GolabWatchSenders(reflect.ValueOf(applyCh).UnsafePointer())
	a := &applier{every: start.limit, isConditional: start.rest.text() == "true"}
	waitsForMake := start.rest.text() == "true"
	a.snapshots = make(chan snapshot, 1024)
	events["start"] = func(event *record) {
		wasStalled := runtime.GolabIsStalled()
		go a.start(event.text())
		runtime.GolabSettle(false)
		if !wasStalled && runtime.GolabIsStalled() {
			answer("stalled")
		}
	}
	events["snapshot"] = func(event *record) {
		a.awaitsSnapshot = false
		a.snapshots <- snapshot{event.number(), event.bytes()}
	}
	beforeEvent = func(name string) {
		if a.awaitsSnapshot && name != "snapshot" {
			a.awaitsSnapshot = false
			a.snapshots <- snapshot{}
		}
	}
	makeRaft := func() {
		a.raft = raft.Make(start.peers, start.me, newPersister(start), applyCh)
		getState = a.raft.GetState
		serve(a.raft)
	}
	// Since 2021, the course's tester reads applyCh only after Make has returned.
	if waitsForMake {
		makeRaft()
	} else {
		go makeRaft()
	}
	for {
		// A snapshot must not wait until later entries have been applied.
		for len(a.snapshots) > 0 {
			a.takeSnapshot(<-a.snapshots)
		}
		select {
		case next := <-a.snapshots:
			a.takeSnapshot(next)
		case message, isOpen := <-applyCh:
			if !isOpen {
				return
			}
			a.apply(reflect.ValueOf(message))
		}
	}
}

// start proposes a command. As in the course's tests, it is an int or a string.
func (a *applier) start(text string) {
	var command any = text
	if number, err := strconv.Atoi(text); err == nil && strconv.Itoa(number) == text {
		command = number
	}
	if index, term, isLeader := a.made().Start(command); isLeader {
		answer("started", text, index, term)
	} else {
		answer("refused", text)
	}
}

// made returns the Raft when Make has returned it.
func (a *applier) made() anyRaft {
	waitUntil(func() bool { return a.raft != nil })
	return a.raft
}

func (a *applier) apply(message reflect.Value) {
	number := func(name string) int { return int(message.FieldByName(name).Int()) }
	isSet := func(name string) bool {
		field := message.FieldByName(name)
		return field.IsValid() && field.Bool()
	}
	if isSet("SnapshotValid") && isSet("CommandValid") {
		answer("invalid", "both CommandValid and SnapshotValid")
	}
	if a.every > 0 && isSet("SnapshotValid") {
		index, state := number("SnapshotIndex"), message.FieldByName("Snapshot").Bytes()
		type conditional interface{ CondInstallSnapshot(int, int, []byte) bool }
		if !a.isConditional ||
			a.made().(conditional).CondInstallSnapshot(number("SnapshotTerm"), index, state) {
			answer("install", index, state)
		}
	} else if isSet("CommandValid") {
		index := number("CommandIndex")
		answer("apply", index, fmt.Sprint(message.FieldByName("Command").Interface()))
		// The course's service reads no further before Snapshot has returned.
		if a.every > 0 && (index+1)%a.every == 0 {
			a.awaitsSnapshot = true
			a.takeSnapshot(<-a.snapshots)
		}
	} else if !isSet("SnapshotValid") {
		answer("invalid", "neither CommandValid nor SnapshotValid")
	}
}

func (a *applier) takeSnapshot(next snapshot) {
	if next.index > 0 {
		a.made().(interface{ Snapshot(int, []byte) }).Snapshot(next.index, next.state)
	}
}
