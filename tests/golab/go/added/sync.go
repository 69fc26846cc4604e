// Added to Go's package sync: each lock is a point at which the schedule can change.

package sync

import (
	"internal/runtime/sys"
	"runtime"
)

func (m *Mutex) Lock() {
	runtime.GolabLockPoint(sys.GetCallerPC())
	m.golabLock()
	runtime.GolabCountLocks(1)
}

func (m *Mutex) TryLock() bool {
	runtime.GolabLockPoint(sys.GetCallerPC())
	return golabCountIf(m.golabTryLock())
}

func (m *Mutex) Unlock() {
	runtime.GolabCountLocks(-1)
	m.golabUnlock()
}

// Lock is counted by the Mutex inside the RWMutex. So is TryLock.
func (rw *RWMutex) Lock() {
	runtime.GolabLockPoint(sys.GetCallerPC())
	rw.golabLock()
}

func (rw *RWMutex) RLock() {
	runtime.GolabLockPoint(sys.GetCallerPC())
	rw.golabRLock()
	runtime.GolabCountLocks(1)
}

func (rw *RWMutex) TryLock() bool {
	runtime.GolabLockPoint(sys.GetCallerPC())
	return rw.golabTryLock()
}

func (rw *RWMutex) TryRLock() bool {
	runtime.GolabLockPoint(sys.GetCallerPC())
	return golabCountIf(rw.golabTryRLock())
}

func (rw *RWMutex) RUnlock() {
	runtime.GolabCountLocks(-1)
	rw.golabRUnlock()
}

func golabCountIf(isLocked bool) bool {
	if isLocked {
		runtime.GolabCountLocks(1)
	}
	return isLocked
}
