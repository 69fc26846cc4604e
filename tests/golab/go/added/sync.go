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

func (m *Mutex) Unlock() {
	runtime.GolabCountLocks(-1)
	m.golabUnlock()
}

func (rw *RWMutex) Lock() {
	runtime.GolabLockPoint(sys.GetCallerPC())
	rw.golabLock()
}

func (rw *RWMutex) RLock() {
	runtime.GolabLockPoint(sys.GetCallerPC())
	rw.golabRLock()
	runtime.GolabCountLocks(1)
}

func (rw *RWMutex) RUnlock() {
	runtime.GolabCountLocks(-1)
	rw.golabRUnlock()
}
