//go:build go1.24

// This program runs one life of one node of a Go solution, in lock step with the simulator. It
// speaks the protocol of docs/learn/LANGUAGES.md, with more roles and events for the services.
//
// One goroutine runs at a time, and nothing here is interrupted, so the variables need no locks.
package main

import (
	"maps"
	"math"
	"math/rand"
	"runtime"
	"slices"
	"syscall"
	"time"

	"6.5840/labrpc"
)

const memoryLimit = 4 << 30

// steps counts the events.
var steps int

// roles has the function that starts each kind of node. The files of the labs fill it.
var roles = map[string]func(*boot){}

// events has the handler of each event. A handler must not wait for the solution.
var events = map[string]func(*record){}

// beforeEvent is called with the name of each event.
var beforeEvent = func(string) {}

var (
	// hasStarted is false until the function that makes the server or the clerk has returned.
	hasStarted bool
	// nextLook is the time at which the simulator next gets the stacks of such a start.
	nextLook int
	// kill is the Kill of the node's server.
	kill = func() {}
)

// boot has the fields of the event that starts a node.
type boot struct {
	// The node's place among its peers.
	me    int
	peers []*labrpc.ClientEnd
	// The entries between two snapshots of a Raft, or the maxraftstate of a service.
	limit           int
	state, snapshot []byte
	// The fields that only some roles have.
	rest *record
}

func onBoot(event *record) {
	role := event.text()
	_ = event.text() // The runtime has the seed already.
	start := &boot{me: event.number(), peers: ends(event.numbers()), limit: event.number()}
	start.state, start.snapshot, start.rest = event.bytes(), event.bytes(), event
	go roles[role](start)
}

// waitUntil waits for the end of a start, during which the solution can be parked.
func waitUntil(hasStarted func() bool) {
	for !hasStarted() {
		time.Sleep(time.Millisecond)
	}
}

func stacks() []byte {
	buffer := make([]byte, 8<<20)
	return buffer[:runtime.Stack(buffer, true)]
}

// onKill ends the node as the course's tests do at their end.
func onKill(*record) {
	isKilled = true
	for _, number := range slices.Sorted(maps.Keys(waiting)) {
		endCall(number, nil)
	}
	go func() {
		kill()
		answer("killed")
	}()
}

// answerDone ends a step with the time of the next one. It reports a start that takes long.
func answerDone(now int) {
	next := math.MaxInt
	if when, exists := runtime.GolabNextTimer(); exists {
		// A timer is never exact, and a solution may count on that: time.Since(start) > timeout.
		next = int(when) + int(time.Microsecond)
	}
	if !hasStarted {
		if now >= nextLook {
			if steps > 1 {
				answer("starting", stacks())
			}
			nextLook = now + int(time.Second)
		}
		next = min(next, nextLook)
	}
	if next < math.MaxInt {
		answer("done", next)
	} else {
		answer("done")
	}
}

// getState is the GetState of the node's Raft, if it has one.
var getState func() (int, bool)

type state struct {
	term     int
	isLeader bool
}

var (
	// status is the latest result of getState that can be trusted.
	status  state
	isAsked bool
)

// answerStatus reports the term and the role. GetState can block, for example while a goroutine
// with the lock is parked. Then the status stays as it was.
func answerStatus() {
	if getState == nil || isKilled {
		return
	}
	if !isAsked {
		isAsked = true
		go askForStatus()
		runtime.GolabSettle(true)
	}
	runtime.GolabSetBlocked(isAsked)
	answer("status", status.term, status.isLeader)
}

// askForStatus repeats a GetState that has blocked, until it has the same result twice. One call
// could combine the role of one term with the number of the next.
func askForStatus() {
	earlier := state{term: math.MinInt}
	for {
		began := steps
		var result state
		result.term, result.isLeader = getState()
		if steps == began || result == earlier {
			status, isAsked = result, false
			return
		}
		earlier = result
	}
}

func main() {
	// The garbage collector doesn't run during a step, so an endless loop could take all memory.
	_ = syscall.Setrlimit(syscall.RLIMIT_DATA, &syscall.Rlimit{Cur: memoryLimit, Max: memoryLimit})
	events["boot"], events["kill"], events["wake"] = onBoot, onKill, func(*record) {}
	rand.GolabHasStarted = true
	answer("protocol", 1)
	for {
		event := readRecord()
		name, now := event.text(), event.number()
		if name == "outdated" {
			// This isn't a step, and has no answer.
			runtime.GolabSetOutdated(event.text() == "true")
			continue
		}
		if name == "stacks" {
			// This isn't a step either, so that a trace doesn't change what Kill does.
			answer("stacks", stacks())
			answer("done")
			flush()
			continue
		}
		steps++
		runtime.GolabBegin(int64(now))
		beforeEvent(name)
		events[name](event)
		runtime.GolabSettle(false)
		answerStatus()
		answerSaves()
		answerDone(now)
		flush()
		runtime.GolabCollect()
	}
}
