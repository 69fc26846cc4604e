// Added to Go's runtime: a scheduler whose choices all come from a seed.
//
// The process has one processor, and nothing preempts a goroutine. So the running goroutine changes
// only when it blocks, or at a point: a lock or a channel operation in the solution's code.

package runtime

import (
	"internal/abi"
	"internal/stringslite"
	"unsafe"
)

const (
	// While a server is outdated, one Lock in this many parks its goroutine first.
	golabParkOneInWhileOutdated = 3
	// A stall is a park that is long enough for an election. Only one goroutine stalls at a time.
	golabLongestStall = 1000e6
	// A stall ends early if GetState has been blocked for this long.
	golabLongestBlock = 50e6
	// A goroutine with this many points in a step is in a busy loop. It then sleeps, so that time can
	// pass.
	golabPointsPerStep = 2000
	// The same for the step after such a step.
	golabPointsWhileBusy = 40
	// The same for the turns of loops that have no points.
	golabTurnsPerStep   = 50000
	golabTurnsWhileBusy = 100
	golabBusySleep      = 2e6
)

var golab struct {
	isOn        bool
	seed, steps uint64
	random      uint64
	// The runnable goroutines, except for those of the runtime.
	ready  gQueue
	nready uint64
	// The goroutine that waits in GolabSettle.
	driver guintptr
	// One point in this many parks its goroutine. None does if it is 0.
	parkOneIn uint64
	// In nanoseconds.
	longestPark uint64
	// The parks so far, and the number after which there are no more.
	parks, maxParks uint64
	showsParks      bool
	// When the parks so far are all over.
	parksEnd int64
	mayStall bool
	// Whether a later term than the server's has had a leader.
	isOutdated bool
	// The time at which the latest stall ends.
	stallEnd int64
	// The time since which GetState is blocked, or 0.
	blockedSince int64
	// The number of mutexes that are locked.
	locked int
	// While this is set, points neither park nor yield.
	isCalm bool
	// The folders of the solution's packages, and of Go's own.
	sources, library string
	// What the paths of the tester's files begin with in sources, one on each line.
	tester string
	places [4096]golabPlace
}

// golabG is a field of each goroutine.
type golabG struct {
	process       *GolabProcess
	points, turns golabEffort
	isSpinning    bool
	isParked      bool
	waitsFor      *GolabLock
	// The locks of the solution that it holds.
	locks int
	// One more than the step in which it has last unlocked, or 0 after a channel operation.
	unlockedIn uint64
	// Whether it is between two critical sections, and where it was last parked in such a gap.
	isInGap bool
	lastGap golabCalls
	// Its operations, if it is a client of a test.
	operations golabRate
}

// golabEffort counts what a goroutine does in one step.
type golabEffort struct {
	step  uint64
	count int
	// Whether it has exceeded its budget in the step before.
	wasBusy bool
}

// add returns the count, and how much is no busy loop.
func (effort *golabEffort) add(usual, whileBusy int) (count, budget int) {
	budget = usual
	if effort.wasBusy {
		budget = whileBusy
	}
	if effort.step != golab.steps {
		*effort = golabEffort{step: golab.steps, wasBusy: effort.count > budget}
		return effort.add(usual, whileBusy)
	}
	effort.count++
	return effort.count, budget
}

type golabAuthor uint8

const (
	golabLibrary golabAuthor = iota
	golabTester
	golabSolution
)

// golabPlace is a lock, a channel operation or a reading of the clock in the code.
type golabPlace struct {
	pc     uintptr
	author golabAuthor
	visits uint64
	// Whether a stall at this place has stopped the whole server.
	holdsLock bool
}

// This runs before the solution's packages start, which may seed their generators with the time.
func init() {
	golab.seed = GolabNumber("GOLAB_SEED")
	golab.random = golab.seed
	golab.parkOneIn = GolabNumber("GOLAB_PARK_ONE_IN")
	golab.mayStall = GolabNumber("GOLAB_MAY_STALL") == 1
	golab.longestPark = GolabNumber("GOLAB_LONGEST_PARK")
	golab.maxParks = GolabNumber("GOLAB_MAX_PARKS")
	golab.showsParks = GolabNumber("GOLAB_SHOW_PARKS") == 1
	golab.tester = gogetenv("GOLAB_TESTER")
	pc := abi.FuncPCABIInternal(golabRandom)
	file, _ := funcline(findfunc(pc), pc)
	golab.library = stringslite.TrimSuffix(file, "runtime/golab.go")
	faketime = int64(GolabNumber("GOLAB_TIME"))
	golab.sources = gogetenv("GOLAB_SOURCES") + "/"
	// Most goroutines encode a message, for which a smaller stack would have to grow.
	startingStackSize = 16 << 10
	golabInitTest()
	golabInitClues()
	golab.isOn = true
}

// GolabNumber returns the number in an environment variable.
func GolabNumber(variable string) (number uint64) {
	for _, digit := range gogetenv(variable) {
		number = 10*number + uint64(digit-'0')
	}
	return number
}

// golabRandom is SplitMix64.
//
//go:nosplit
func golabRandom() uint64 {
	golab.random += 0x9e3779b97f4a7c15
	z := golab.random
	z = (z ^ z>>30) * 0xbf58476d1ce4e5b9
	z = (z ^ z>>27) * 0x94d049bb133111eb
	return z ^ z>>31
}

// golabEnqueue takes a runnable goroutine, unless it belongs to the runtime.
func golabEnqueue(gp *g) bool {
	if !golab.isOn || gp == golabTest.collector.ptr() || isSystemGoroutine(gp, false) {
		return false
	}
	golab.ready.pushBack(gp)
	golab.nready++
	return true
}

// golabInherit is called for each new goroutine. A busy loop may be a chain of them.
func golabInherit(child, parent *g) {
	child.golab = golabG{process: parent.golab.process, points: parent.golab.points}
}

// golabNext returns the goroutine that runs next, or else whether the scheduler must look again.
func golabNext() (next *g, looksAgain bool) {
	if golabTest.isOn {
		return golabNextInTest()
	}
	if golab.nready > 0 {
		return golabPick(), false
	}
	driver := golab.driver.ptr()
	if driver != nil {
		golab.driver = 0
		casgstatus(driver, _Gwaiting, _Grunnable)
	}
	return driver, false
}

// golabPick removes a random goroutine from the runnable ones.
func golabPick() *g {
	for skip := golabRandom() % min(golab.nready, 32); skip > 0; skip-- {
		golab.ready.pushBack(golab.ready.pop())
	}
	golab.nready--
	return golab.ready.pop()
}

// golabAuthorOf counts other modules as the solution's, because its locks may come from one.
func golabAuthorOf(file string) golabAuthor {
	if !stringslite.HasPrefix(file, "/") || stringslite.HasPrefix(file, golab.library) {
		return golabLibrary
	}
	file, isInSources := stringslite.CutPrefix(file, golab.sources)
	if stringslite.HasSuffix(file, "_test.go") || stringslite.Index(file, "porcupine") >= 0 {
		return golabTester
	}
	for rest := golab.tester; isInSources && rest != ""; {
		var prefix string
		prefix, rest, _ = stringslite.Cut(rest, "\n")
		if stringslite.HasPrefix(file, prefix) {
			return golabTester
		}
	}
	return golabSolution
}

// golabPlaceOf returns nil if a call comes from Go's library. What that does can depend on the
// garbage collector, so it must not draw random numbers.
func golabPlaceOf(pc uintptr) *golabPlace {
	if !golab.isOn {
		return nil
	}
	at := pc % uintptr(len(golab.places))
	for tries := 0; golab.places[at].pc != pc && golab.places[at].pc != 0 && tries < 64; tries++ {
		at = (at + 1) % uintptr(len(golab.places))
	}
	place := &golab.places[at]
	if place.pc != pc {
		file, _ := funcline(findfunc(pc), pc-1)
		*place = golabPlace{pc: pc, author: golabAuthorOf(file)}
	}
	if place.author == golabLibrary {
		return nil
	}
	return place
}

// GolabPoint is called before each lock and channel operation, with the place of that operation.
func GolabPoint(pc uintptr) {
	place := golabPlaceOf(pc)
	if place == nil {
		return
	}
	if place.author == golabTester {
		golabTesterPoint()
		return
	}
	place.visits++
	getg().golab.unlockedIn = 0
	// With a lock, a stall would stop the whole server. Rare places, such as that of winning an
	// election, get about as many stalls as those that run all the time.
	canStall := golab.mayStall && !golab.isCalm && golab.locked <= 0 && faketime > golab.stallEnd
	if canStall && !place.holdsLock && golabRandom()%min(1+place.visits, 200) == 0 {
		golabStall(place)
	} else {
		GolabInterrupt()
	}
}

// golabStall sleeps for long, unless the goroutine turns out to hold a channel that serves as a lock.
func golabStall(place *golabPlace) {
	golab.stallEnd = faketime + int64(1+golabRandom()%golabLongestStall)
	golabBeginPark(golab.stallEnd - faketime)
	for faketime < golab.stallEnd {
		if golab.blockedSince > 0 && faketime-golab.blockedSince >= golabLongestBlock {
			place.holdsLock, golab.stallEnd = true, faketime
			break
		}
		timeSleep(min(golab.stallEnd-faketime, golabLongestBlock))
	}
	golabEndPark()
}

// golabPark sleeps for up to this many nanoseconds.
func golabPark(longest uint64) {
	if golab.parks >= golab.maxParks || golabTest.isRestarting {
		return
	}
	time := int64(1 + golabRandom()%longest)
	golab.parksEnd = max(golab.parksEnd, faketime+time)
	golabBeginPark(time)
	timeSleep(time)
	golabEndPark()
}

// GolabSetBlocked says after each step whether GetState is blocked.
func GolabSetBlocked(isBlocked bool) {
	if !isBlocked {
		golab.blockedSince = 0
	} else if golab.blockedSince == 0 {
		golab.blockedSince = faketime
	}
}

// golabLockPoint is called before each lock. An outdated server parks here more often. It doesn't at
// channel operations, because a channel may be its lock, and the whole server would stand still.
func golabLockPoint(pc uintptr) {
	isGap := golab.isOutdated && !golab.isCalm && golab.locked <= 0
	if isGap && golabRandom()%golabParkOneInWhileOutdated == 0 {
		golabPark(golab.longestPark)
	}
	GolabPoint(pc)
}

// GolabCountLocks is called with 1 after each Lock, and with -1 for each Unlock.
func GolabCountLocks(change int) {
	golab.locked += change
}

// GolabIsStalled reports whether a goroutine is in a stall.
func GolabIsStalled() bool {
	return faketime < golab.stallEnd
}

// GolabSetOutdated says whether a later term has had a leader. Most races need the term to change
// between two critical sections, and a majority can work without such a server.
func GolabSetOutdated(isOutdated bool) {
	golab.isOutdated = isOutdated
}

func golabCountPoint() (points, budget int) {
	return getg().golab.points.add(golabPointsPerStep, golabPointsWhileBusy)
}

// GolabTurn is called in each turn of a loop that may wait, perhaps only with atomic loads.
func GolabTurn() {
	own := &getg().golab
	if turns, budget := own.turns.add(golabTurnsPerStep, golabTurnsWhileBusy); turns > budget {
		own.isSpinning = true
		timeSleep(golabBusySleep)
		own.isSpinning = false
	}
}

// GolabInterrupt may let other goroutines run first, or park this one while other events arrive.
func GolabInterrupt() {
	points, budget := golabCountPoint()
	switch {
	case golab.isCalm && points <= budget+golabPointsPerStep:
	case points > budget:
		timeSleep(golabBusySleep)
	case golab.parkOneIn > 0 && golabRandom()%golabParkOneIn() == 0:
		golabPark(golab.longestPark >> (golabRandom() % 4))
	case golab.nready > 0 && golabRandom()%2 == 0:
		goyield()
	}
}

// golabGosched handles the calls of Gosched outside Go's library, which are mostly in busy loops.
//
//go:yeswritebarrierrec
func golabGosched(pc uintptr) bool {
	if golabPlaceOf(pc) == nil {
		return false
	}
	timeSleep(golabBusySleep)
	return true
}

// GolabReadClock is called before each reading of the clock, which takes this many nanoseconds.
// Those of Go's library take no time, so that a new log.Printf doesn't change a run.
func GolabReadClock(pc uintptr, duration int64) {
	place := golabPlaceOf(pc)
	if place == nil {
		return
	}
	// The tester orders operations by their times.
	if place.author == golabTester {
		duration = max(duration, 1)
	}
	faketime += duration
	// A busy loop should rather sleep at its next point, where it may hold no lock.
	if points, budget := golabCountPoint(); points > 2*budget+golabPointsPerStep {
		timeSleep(golabBusySleep)
	}
}

// golabWrite sends all that the solution prints to the standard error, without the header that the
// simulated clock would add. The standard output belongs to the protocol.
func golabWrite(p unsafe.Pointer, n int32) int32 {
	return write1(2, p, n)
}

// GolabBegin begins a step at this time. Its random numbers don't depend on earlier steps.
func GolabBegin(now int64) {
	faketime = max(faketime, now)
	golab.steps++
	golab.random = golab.seed + golab.steps<<32
}

// GolabSettle returns when all other goroutines are blocked. If isCalm, none is interrupted.
func GolabSettle(isCalm bool) {
	golab.isCalm = isCalm
	golab.driver.set(getg())
	gopark(nil, nil, waitReasonZero, traceBlockGeneric, 1)
}

// GolabNextTimer returns the time of the next timer, if there is one.
func GolabNextTimer() (when int64, exists bool) {
	when = timeSleepUntil()
	return when, when < maxWhen
}

// GolabCollect collects garbage if the heap has doubled. Call it only between steps.
func GolabCollect() {
	if golabHasGarbage(4 << 20) {
		GC()
	}
}

func golabHasGarbage(least uint64) bool {
	return gcController.heapLive.Load() > 2*gcController.heapMarked+least
}
