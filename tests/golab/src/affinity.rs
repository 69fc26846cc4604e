//! Keeps a run and its processes on one core. They never run at the same time, and waking a process
//! on another core takes longer than most steps.

use rustix::thread::{CpuSet, sched_getaffinity, sched_getcpu, sched_setaffinity};
use std::sync::{Mutex, PoisonError};

/// The cores to which a thread of this program is bound.
static TAKEN: Mutex<Vec<usize>> = Mutex::new(Vec::new());

/// Binds this thread and its new processes to a core, until it is dropped.
pub(crate) struct Core {
    number: usize,
    allowed: CpuSet,
}

impl Core {
    /// Prefers the core that the system has chosen. Returns `None` if all cores are taken.
    pub(crate) fn take() -> Option<Self> {
        let allowed = sched_getaffinity(None).ok()?;
        let mut taken = TAKEN.lock().unwrap_or_else(PoisonError::into_inner);
        let mut numbers = [sched_getcpu()].into_iter().chain(0..CpuSet::MAX_CPU);
        let is_free =
            |it: &usize| *it < CpuSet::MAX_CPU && allowed.is_set(*it) && !taken.contains(it);
        let number = numbers.find(is_free)?;
        let mut only = CpuSet::new();
        only.set(number);
        sched_setaffinity(None, &only).ok()?;
        taken.push(number);
        Some(Self { number, allowed })
    }
}

impl Drop for Core {
    fn drop(&mut self) {
        let _ = sched_setaffinity(None, &self.allowed);
        TAKEN.lock().unwrap_or_else(PoisonError::into_inner).retain(|it| *it != self.number);
    }
}
