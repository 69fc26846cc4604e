// Added to Go's runtime: what a failure shows of parks and locks. src/stacks.rs reads these lines.

package runtime

import (
	"internal/abi"
	"internal/stringslite"
	"unsafe"
)

// golabCalls has return addresses, the innermost first.
type golabCalls [12]uintptr

// GolabLock knows who holds a Mutex or an RWMutex of the solution. Other locks have none.
type GolabLock struct {
	holders []golabHolder
}

type golabHolder struct {
	goid  uint64
	calls golabCalls
}

//go:noinline
func golabCallers() (calls golabCalls) {
	fpTracebackPCs(unsafe.Pointer(getfp()), calls[:])
	return calls
}

// GolabBeforeLock is called before each attempt to lock, with the place of that attempt.
func GolabBeforeLock(pc uintptr, lock **GolabLock) {
	if place := golabPlaceOf(pc); place != nil && place.author == golabTester {
		golabWork()
	} else if place != nil {
		own := &getg().golab
		own.isInGap = own.locks <= 0 && own.unlockedIn == golab.steps+1
		golabLockPoint(pc)
		own.isInGap = false
		if *lock == nil {
			*lock = new(GolabLock)
		}
	}
	if *lock != nil {
		getg().golab.waitsFor = *lock
	}
}

// GolabAfterLock is called after each attempt to lock.
func GolabAfterLock(lock *GolabLock, isLocked bool) {
	if lock == nil {
		return
	}
	getg().golab.waitsFor = nil
	if isLocked {
		getg().golab.locks++
		lock.holders = append(lock.holders, golabHolder{getg().goid, golabCallers()})
	}
}

// GolabUnlock forgets a holder. A goroutine may unlock what another one has locked.
func GolabUnlock(lock *GolabLock) {
	if lock == nil || len(lock.holders) == 0 {
		return
	}
	own := &getg().golab
	own.locks, own.unlockedIn = max(own.locks-1, 0), golab.steps+1
	at, last := 0, len(lock.holders)-1
	for at < last && lock.holders[at].goid != getg().goid {
		at++
	}
	lock.holders[at] = lock.holders[last]
	lock.holders = lock.holders[:last]
}

func golabBeginPark(time int64) {
	golab.parks++
	own := &getg().golab
	own.isParked = true
	if own.isInGap {
		own.lastGap = golabCallers()
	}
	if golab.showsParks {
		tenths := (time + 99e3) / 100e3
		print("golab: parked for ", tenths/10, ".", tenths%10, " ms ")
		if own.isInGap {
			print("between two critical sections ")
		}
		print("at ")
		golabPrintCalls(golabCallers())
	}
}

func golabEndPark() {
	getg().golab.isParked = false
	if golab.showsParks {
		print("golab: goes on at ")
		golabPrintCalls(golabCallers())
	}
}

// golabDescribe ends the stack of a goroutine.
func golabDescribe(gp *g) {
	if getg().m.dying > 0 {
		golabTellProgress()
	} else if gp == getg().m.curg {
		// Some solutions read their own stack at each lock, for the goroutine's number.
		return
	}
	if gp.golab.process.isKilled() {
		print("golab: killed\n")
	}
	if gp.golab.isParked {
		print("golab: parked\n")
	}
	if gp.golab.isSpinning {
		print("golab: busy loop\n")
	}
	if gp.golab.lastGap[0] != 0 {
		print("golab: last gap at ")
		golabPrintCalls(gp.golab.lastGap)
	}
	if lock := gp.golab.waitsFor; lock != nil {
		for _, holder := range lock.holders {
			print("golab: waits for goroutine ", holder.goid, " at ")
			golabPrintCalls(holder.calls)
		}
	}
}

// golabPrintCalls prints a line with the innermost calls in the solution's own packages, such as
// "raft/raft.go:12: (*Raft).lock, from raft/raft.go:90: (*Raft).Start". It also works in a crash.
func golabPrintCalls(calls golabCalls) {
	shown := 0
	for _, pc := range calls {
		function := findfunc(pc - 1)
		if !function.valid() {
			break
		}
		for all, call := newInlineUnwinder(function, pc-1); call.valid(); call = all.next(call) {
			file, line := all.fileLine(call)
			if !golabIsOwn(file) || all.srcFunc(call).funcID == abi.FuncIDWrapper || shown == 3 {
				continue
			}
			if shown > 0 {
				print(", from ")
			}
			shown++
			name, types, rest := funcNamePiecesForPrint(all.srcFunc(call).name())
			print(file[len(golab.sources):], ":", line, ": ", golabWithoutPackage(name), types, rest)
		}
	}
	if shown == 0 {
		print("a place in another module")
	}
	print("\n")
}

// golabIsOwn reports whether the student has written a file.
func golabIsOwn(file string) bool {
	if stringslite.HasSuffix(file, "/persister.go") || stringslite.HasSuffix(file, "/golab.go") {
		return false
	}
	return stringslite.HasPrefix(file, golab.sources) && golabAuthorOf(file) == golabSolution
}

// golabWithoutPackage shortens a name such as "6.5840/raft.(*Raft).Start".
func golabWithoutPackage(name string) string {
	for hasFolder := true; hasFolder; {
		var rest string
		if _, rest, hasFolder = stringslite.Cut(name, "/"); hasFolder {
			name = rest
		}
	}
	_, name, _ = stringslite.Cut(name, ".")
	return name
}
