// Package mistakes switches on the mistake that the environment variable MISTAKE names.
package mistakes

import (
	"fmt"
	"os"
	"slices"
)

var names = []string{
	// Races between critical sections.
	"stale_win", "start_gap", "two_appliers", "snapshot_overtakes", "heartbeat_gap", "late_waiter",
	// Plain mistakes.
	"forgets_vote", "two_saves", "holds_lock", "panics", "spins", "fatal",
	"no_sessions", "map_order", "drops_sessions",
}

var chosen = os.Getenv("MISTAKE")

func init() {
	if chosen != "" {
		mustExist(chosen)
	}
}

// Is reports whether this mistake is switched on. It panics on an unknown name.
func Is(name string) bool {
	mustExist(name)
	return name == chosen
}

func mustExist(name string) {
	if !slices.Contains(names, name) {
		panic(fmt.Sprintf("unknown mistake %q; choose one of %v", name, names))
	}
}
