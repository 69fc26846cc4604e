// Added to Go's package math/rand. In the course, the servers draw in turn from a package's global
// generator. Here each has its own, and a seed in seconds would give them all the same timeouts.

package rand

// GolabHasStarted is false while the packages start.
var GolabHasStarted bool

func golabSeed(seed int64) int64 {
	// A smaller seed isn't a time. The solution may need the same numbers on each server.
	if GolabHasStarted || seed < 1e9 {
		return seed
	}
	return Int63()
}
