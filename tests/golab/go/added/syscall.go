// Added to Go's package syscall on Linux. It starts before the solution's packages.

package syscall

import "runtime"

// A busy loop never reads the end of its input, so it would outlive the simulator.
func init() {
	_, _, _ = RawSyscall(SYS_PRCTL, PR_SET_PDEATHSIG, uintptr(SIGKILL), 0)
	// No signal comes if the simulator has ended already.
	if uint64(Getppid()) != runtime.GolabNumber("GOLAB_PARENT") {
		Exit(0)
	}
}
