// Added to Go's runtime: what runs the course's own tests without a simulator.
//
// The clock moves to the next timer when no goroutine can run. So work takes no time, and a fast
// solution would never reach the end of a test's "five seconds". Requests, a client's operations and
// the checker's steps have a price instead, and edits of the tester charge it.

package runtime

import (
	"internal/stringslite"
	"unsafe"
)

const (
	// Requests and operations are counted for this many nanoseconds at a time.
	golabWindow = 200e6
	// So many requests in a window are fast. A price that is always high would hide races.
	golabFastRequests = 60
	golabFastRequest  = 0.5e6
	// The others take this long, and as long again for each golabCrowd requests before them.
	golabSlowRequest    = 5e6
	golabCrowd          = 200
	golabSlowestRequest = 20e6
	// The price in a test that measures time, traffic or memory.
	golabMeasuredRequest = 0.1e6
	// Solutions encode their whole log for each operation, so CPU time grows with their square.
	// Bursts, unlike even pauses, let the operations of different clients overlap.
	golabOperationsPerWindow = 3
	// The first operations of a test come faster. One test demands 100 within four seconds.
	golabEarlyOperations          = 400
	golabEarlyOperationsPerWindow = 10
	// A clerk that isn't written yet returns without a request, and a test may try again for ever.
	golabOperationsWithoutRequest = 100
	golabChecksPerMillisecond     = 1000
	// With more parks than about this, a busy server would only stand still.
	golabParksPerWindow = 30
	// A test that has failed ends after this long. It may wait for the goroutine that has failed.
	golabCleanUp = 10e9
	// A variant of a run differs from this long after its last park.
	golabAftermath = 1e6
)

var golabTest struct {
	isOn, isMeasured bool
	variant          uint64
	switches         uint64
	// The goroutine that is in GC. All others wait, and so does the clock.
	collector guintptr
	// The goroutine that calls GC when the heap has doubled, while it waits for that.
	janitor          guintptr
	requests, points golabRate
	// The locks of the tester.
	locks              uint64
	checks, operations uint64
	// The operations since the last request.
	idleOperations int
	// Whether a server has crashed since the last restart, and whether a restart waits for the parks.
	hasCrashed, isRestarting bool
	// When the test has failed, or 0.
	failedAt int64
}

// golabRate counts events in the current window.
type golabRate struct {
	window int64
	count  int
	// The count of the latest earlier window that had events.
	before int
}

func (rate *golabRate) add() int {
	if window := faketime / golabWindow; window != rate.window {
		*rate = golabRate{window: window, before: rate.count}
	}
	rate.count++
	return rate.count
}

func golabInitTest() {
	golabTest.isOn = GolabNumber("GOLAB_IS_TEST") == 1
	golabTest.isMeasured = GolabNumber("GOLAB_IS_MEASURED") == 1
	golabTest.variant = GolabNumber("GOLAB_VARIANT")
	if golabTest.isOn {
		go golabJanitor()
	}
}

func golabJanitor() {
	for {
		golabTest.janitor.set(getg())
		gopark(nil, nil, waitReasonZero, traceBlockGeneric, 1)
		GC()
	}
}

// golabBeginGC is called at the start of GC, and golabEndGC at its end.
func golabBeginGC() {
	if golabTest.isOn {
		golabTest.collector.set(getg())
	}
}

func golabEndGC() {
	golabTest.collector = 0
}

func golabNextInTest() (next *g, looksAgain bool) {
	if golabTest.collector != 0 {
		return nil, false
	}
	if janitor := golabTest.janitor.ptr(); janitor != nil && golabHasGarbage(16<<20) {
		golabTest.janitor = 0
		casgstatus(janitor, _Gwaiting, _Grunnable)
		return janitor, false
	}
	for golab.nready > 0 {
		// What one goroutine draws, perhaps in order to print, changes nothing for the next.
		golabTest.switches++
		golab.random = golab.seed + golabTest.switches<<32
		if golab.parks >= golab.maxParks && faketime > golab.parksEnd+golabAftermath {
			golab.random += golabTest.variant
		}
		if golabTest.switches%1024 == 0 {
			golabTellProgress()
		}
		if next := golabPick(); !next.golab.process.isKilled() {
			return next, false
		}
	}
	when, exists := GolabNextTimer()
	if golabTest.failedAt > 0 && when > golabTest.failedAt+golabCleanUp {
		exit(1)
	}
	if exists {
		golab.steps++
		// A timer is never exact, and a solution may count on that: time.Since(start) > timeout.
		faketime = max(faketime, when+1000)
	}
	return nil, exists
}

// golabTellProgress writes the time and the number of parks to the standard output, which nothing
// else reaches. A process that is silent for long is in an endless loop.
func golabTellProgress() {
	if golabTest.isOn {
		progress := [2]uint64{uint64(faketime), golab.parks}
		write1(1, noescape(unsafe.Pointer(&progress)), int32(unsafe.Sizeof(progress)))
	}
}

// golabWork is called for each lock of the tester, which may work for long without blocking.
func golabWork() {
	golabTest.locks++
	if golabTest.locks%1024 == 0 {
		golabTellProgress()
	}
}

// golabTesterPoint is called for each channel operation of the tester. Once a test has closed its
// network, each Call fails at once, and a clerk that tries again is in a busy loop.
func golabTesterPoint() {
	if !golabTest.isOn {
		return
	}
	if points, budget := golabCountPoint(); points > budget {
		timeSleep(golabBusySleep)
	}
}

// golabParkOneIn is called for each point that may park. The busier the servers are, the fewer do.
func golabParkOneIn() uint64 {
	if !golabTest.isOn {
		return golab.parkOneIn
	}
	points := max(golabTest.points.add(), golabTest.points.before)
	return max(golab.parkOneIn, uint64(points/golabParksPerWindow))
}

// GolabInexact returns how long a sleep really takes. Exact ones would keep the servers in step.
func GolabInexact(time int64) int64 {
	if !golabTest.isOn || time <= 0 || time > 1<<60 {
		return time
	}
	if time >= 10e6 {
		return time + int64(golabRandom()%1e6)
	}
	return max(time, 1e6)
}

//go:linkname golabSleep time.Sleep
func golabSleep(time int64) {
	timeSleep(GolabInexact(time))
}

// GolabRequest is called when the network takes a request.
func GolabRequest() {
	golabTest.idleOperations = 0
	var mean uint64 = golabFastRequest
	if golabTest.isMeasured {
		mean = golabMeasuredRequest
	} else if count := golabTest.requests.add(); count > golabFastRequests {
		mean = min(golabSlowRequest*uint64(1+count/golabCrowd), golabSlowestRequest)
	}
	timeSleep(int64(mean/2 + golabRandom()%mean))
}

// GolabOperation is called by the method that counts a client's operations. Since 2025, the tester
// also counts those of the solution's own clerks, which wait only if they make no requests.
func GolabOperation() {
	if golabTest.idleOperations++; golabTest.idleOperations%golabOperationsWithoutRequest == 0 {
		timeSleep(golabWindow)
	}
	_, file, _, _ := Caller(2)
	isClient := stringslite.HasSuffix(file, "_test.go") || stringslite.HasSuffix(file, "/porcupine.go")
	if !isClient || golabTest.isMeasured {
		return
	}
	limit := golabOperationsPerWindow
	if golabTest.operations++; golabTest.operations <= golabEarlyOperations {
		limit = golabEarlyOperationsPerWindow
	}
	if getg().golab.operations.add() >= limit {
		timeSleep(golabWindow - faketime%golabWindow)
	}
}

// GolabCheck is called for each step of the checker of linearizability, so that its timeout comes.
func GolabCheck() {
	golabTest.checks++
	if golabTest.checks%golabChecksPerMillisecond == 0 {
		timeSleep(1e6)
	}
}

// GolabCrash is called when the network loses a server.
func GolabCrash() {
	golabTest.hasCrashed = true
}

// GolabRestart is called for each new end of the network. After a crash, it waits for all parks.
// Otherwise the tester would blame a new server for the last command of its predecessor.
func GolabRestart() {
	if golabTest.hasCrashed {
		golabTest.hasCrashed, golabTest.isRestarting = false, true
		timeSleep(max(golab.parksEnd-faketime, 0) + 10e3)
		golabTest.isRestarting = false
	}
}

// GolabHints returns what the tester has seen of the solution's mistakes.
var GolabHints = func() []string { return nil }

// GolabEnd is called when a test fails, and when the process ends. The first failure prints the
// stacks, because deferred calls will soon kill the servers.
func GolabEnd(hasFailed bool) {
	golabTellProgress()
	if !golabTest.isOn || !hasFailed || golabTest.failedAt > 0 {
		return
	}
	golabTest.failedAt = faketime
	print("golab: failed\n")
	for _, hint := range GolabHints() {
		print("golab: hint: ", hint, "\n")
	}
	stacks := make([]byte, 16<<20)
	gwrite(stacks[:Stack(stacks, true)])
	print("golab: end of stacks\n")
}

// GolabProcess stands for a process that the tester starts. Goroutines inherit it.
type GolabProcess struct {
	// The goroutines of a killed process never run again, not even their deferred calls.
	IsKilled bool
	// What the tester keeps for this process.
	State any
}

func (process *GolabProcess) isKilled() bool {
	return process != nil && process.IsKilled
}

// GolabCurrent returns the process of this goroutine, or nil in the tester's own.
func GolabCurrent() *GolabProcess {
	return getg().golab.process
}

// GolabEnter moves a new goroutine into a process, and reports whether that still runs.
func GolabEnter(process *GolabProcess) bool {
	getg().golab.process = process
	return !process.isKilled()
}
