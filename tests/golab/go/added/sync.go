// Added to Go's package sync: each lock is a point at which the schedule can change, and knows who
// holds it.

package sync

import (
	"internal/runtime/sys"
	"runtime"
)

type golabHolders = runtime.GolabLock

func (m *Mutex) Lock() {
	runtime.GolabBeforeLock(sys.GetCallerPC(), &m.golab)
	m.golabLock()
	golabAfterLock(m.golab, true)
}

func (m *Mutex) TryLock() bool {
	runtime.GolabBeforeLock(sys.GetCallerPC(), &m.golab)
	return golabAfterLock(m.golab, m.golabTryLock())
}

func (m *Mutex) Unlock() {
	golabBeforeUnlock(m.golab)
	m.golabUnlock()
}

func (rw *RWMutex) Lock() {
	runtime.GolabBeforeLock(sys.GetCallerPC(), &rw.golab)
	rw.golabLock()
	golabAfterLock(rw.golab, true)
}

func (rw *RWMutex) TryLock() bool {
	runtime.GolabBeforeLock(sys.GetCallerPC(), &rw.golab)
	return golabAfterLock(rw.golab, rw.golabTryLock())
}

func (rw *RWMutex) Unlock() {
	golabBeforeUnlock(rw.golab)
	rw.golabUnlock()
}

func (rw *RWMutex) RLock() {
	runtime.GolabBeforeLock(sys.GetCallerPC(), &rw.golab)
	rw.golabRLock()
	golabAfterLock(rw.golab, true)
}

func (rw *RWMutex) TryRLock() bool {
	runtime.GolabBeforeLock(sys.GetCallerPC(), &rw.golab)
	return golabAfterLock(rw.golab, rw.golabTryRLock())
}

func (rw *RWMutex) RUnlock() {
	golabBeforeUnlock(rw.golab)
	rw.golabRUnlock()
}

func golabAfterLock(holders *golabHolders, isLocked bool) bool {
	if isLocked {
		runtime.GolabCountLocks(1)
	}
	runtime.GolabAfterLock(holders, isLocked)
	return isLocked
}

func golabBeforeUnlock(holders *golabHolders) {
	runtime.GolabCountLocks(-1)
	runtime.GolabUnlock(holders)
}
