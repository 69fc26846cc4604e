// Added to the course's package labrpc, which starts before the solution's packages.

package labrpc

import "syscall"

// A busy loop never reads the end of its input, so it would outlive the simulator.
func init() {
	const signal = uintptr(syscall.SIGKILL)
	_, _, _ = syscall.RawSyscall(syscall.SYS_PRCTL, syscall.PR_SET_PDEATHSIG, signal, 0)
}
