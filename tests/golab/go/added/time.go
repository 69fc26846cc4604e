// Added to Go's package time: the scheduler learns when the clock is read, and when a timer is set.

package time

import (
	"internal/runtime/sys"
	"runtime"
)

// Now takes a moment, because solutions make IDs and seeds from the time.
func Now() Time {
	runtime.GolabReadClock(sys.GetCallerPC(), 37)
	return golabNow()
}

func Since(t Time) Duration {
	runtime.GolabReadClock(sys.GetCallerPC(), 0)
	return golabSince(t)
}

func Until(t Time) Duration {
	runtime.GolabReadClock(sys.GetCallerPC(), 0)
	return golabUntil(t)
}

func golabInexact(d Duration) Duration {
	return Duration(runtime.GolabInexact(int64(d)))
}

// golabInThisProcess keeps the function of a timer in the process that has set the timer.
func golabInThisProcess(f func()) func() {
	process := runtime.GolabCurrent()
	return func() {
		if runtime.GolabEnter(process) {
			f()
		}
	}
}
