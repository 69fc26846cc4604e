// Added to Go's package time: the scheduler learns when the solution reads the clock.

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
