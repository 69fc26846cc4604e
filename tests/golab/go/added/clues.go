// Added to Go's runtime: the places of events that may explain a failure, for src/places.rs.

package runtime

import (
	"internal/runtime/maps"
	"internal/stringslite"
	"unsafe"
)

var golabClues struct {
	applyCh *hchan
	// The goroutine that has last sent on applyCh.
	sender uint64
	// The loops over maps that have been printed.
	ranges  [64]golabCalls
	nranges int
}

func golabInitClues() {
	if golab.showsParks && !golabTest.isOn {
		maps.GolabOnRange = golabOnRange
	}
}

// GolabClue prints where the solution does something, if the run is traced.
func GolabClue(what string) {
	golabPrintClue(what, golabCallers())
}

func golabPrintClue(what string, calls golabCalls) {
	if golab.showsParks {
		print("golab: clue ", what, " at ")
		golabPrintCalls(calls)
	}
}

// GolabWatchSenders takes applyCh.
func GolabWatchSenders(channel unsafe.Pointer) {
	golabClues.applyCh = (*hchan)(channel)
}

// golabOnSend is called when a value goes straight from one goroutine to another.
func golabOnSend(channel *hchan, sender *g) {
	if channel == golabClues.applyCh && sender.goid != golabClues.sender {
		golabClues.sender = sender.goid
		golabPrintClue("sender", golabCalls{sender.gopc})
	}
}

// golabOnRange is called at the start of each loop over a map with several keys.
func golabOnRange() {
	calls := golabCallers()
	for _, known := range golabClues.ranges[:golabClues.nranges] {
		if known == calls {
			return
		}
	}
	// The order in which gob and fmt read a map is no mistake.
	if golabClues.nranges < len(golabClues.ranges) && golabIsOwn(golabCaller(calls, "reflect/")) {
		golabClues.ranges[golabClues.nranges] = calls
		golabClues.nranges++
		golabPrintClue("range", calls)
	}
}

// GolabExit is called by os.Exit, and so by log.Fatal.
func GolabExit(code int) {
	if calls := golabCallers(); code != 0 && golabIsOwn(golabCaller(calls, "testing/")) {
		print("golab: exits at ")
		golabPrintCalls(calls)
	}
	GolabEnd(code != 0)
}

// golabCaller returns the file of the innermost call that is outside Go's library, or in this
// folder of it.
func golabCaller(calls golabCalls, folder string) string {
	for _, pc := range calls {
		function := findfunc(pc - 1)
		if !function.valid() {
			break
		}
		for all, call := newInlineUnwinder(function, pc-1); call.valid(); call = all.next(call) {
			file, _ := all.fileLine(call)
			path, isInLibrary := stringslite.CutPrefix(file, golab.library)
			if !isInLibrary || stringslite.HasPrefix(path, folder) {
				return file
			}
		}
	}
	return ""
}
