//! Runs the closures that read the state.
//!
//! A read asks the leader for the index of its latest operation, which a majority confirms. It then waits until its own server
//! has applied that index (the dissertation, section 6.4). Reads that arrive together share the question.
//!
//! A wait for a condition begins in the same way. Otherwise it could see the past:
//!
//! 1. A job is added, and taken. The server restarts.
//! 2. The program waits until there is a job.
//! 3. The server applies its log again, and a step ends between the two operations.

use super::pending::Watcher;
use crate::host::inbox::Permit;
use labrpc::Instant;
use std::mem;
use std::time::Duration;

/// How often waits that the program has dropped are removed, and failed questions repeated.
const SWEEP_INTERVAL: Duration = Duration::from_millis(250);

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    Local,
    Linearizable,
    Condition,
}

pub struct Read<V> {
    pub kind: Kind,
    pub watcher: Box<dyn Watcher<V>>,
    pub _permit: Permit,
}

/// Reads that have arrived together.
pub struct Batch<V> {
    reads: Vec<Read<V>>,
    deadline: Instant,
}

pub struct Reads<V> {
    new: Vec<Read<V>>,
    /// Each batch waits until an index is applied.
    behind: Vec<(u64, Batch<V>)>,
    /// Conditions that the state with this count of changes doesn't meet.
    unmet: Vec<Read<V>>,
    changes: u64,
    /// Conditions whose question had no answer.
    failed: Vec<Read<V>>,
    sweep_at: Instant,
    /// A server that is alone applies an entry before it is durable, so results wait for the sync.
    finished: Vec<Read<V>>,
}

impl<V> Reads<V> {
    pub fn new() -> Self {
        let [new, unmet, failed, finished] = Default::default();
        Self {
            new,
            behind: Vec::new(),
            unmet,
            changes: 0,
            failed,
            sweep_at: Instant::ZERO,
            finished,
        }
    }

    pub fn add(&mut self, read: Read<V>) {
        self.new.push(read);
    }

    /// Returns the reads that need a question to the leader now.
    pub fn next_batch(&mut self, now: Instant, timeout: Duration) -> Option<Batch<V>> {
        if now >= self.sweep_at {
            self.sweep_at = now + SWEEP_INTERVAL;
            self.unmet.retain(|it| it.watcher.is_wanted());
            self.new.extend(self.failed.drain(..).filter(|it| it.watcher.is_wanted()));
        }
        if self.new.is_empty() {
            return None;
        }
        let (local, others) = self.new.drain(..).partition(|it| it.kind == Kind::Local);
        let batch =
            |reads: Vec<_>| (!reads.is_empty()).then(|| Batch { reads, deadline: now + timeout });
        self.behind.extend(batch(local).map(|it| (0, it)));
        batch(others)
    }

    /// Takes the leader's index, if it has answered.
    pub fn on_answer(&mut self, batch: Batch<V>, index: Option<u64>) {
        if let Some(index) = index {
            return self.behind.push((index, batch));
        }
        for read in batch.reads {
            if read.kind == Kind::Condition { &mut self.failed } else { &mut self.finished }
                .push(read);
        }
    }

    /// Shows the state after the entry `applied` to the reads that may see it.
    pub fn show(&mut self, state: &V, applied: u64, changes: u64) {
        let is_done = |read: &mut Read<V>| !read.watcher.is_wanted() || read.watcher.look(state);
        if mem::replace(&mut self.changes, changes) != changes {
            self.finished.extend(self.unmet.extract_if(.., is_done));
        }
        for mut read in self.behind.extract_if(.., |it| it.0 <= applied).flat_map(|it| it.1.reads) {
            if is_done(&mut read) { &mut self.finished } else { &mut self.unmet }.push(read);
        }
    }

    /// Ends the reads for which this server hasn't caught up in time.
    pub fn expire(&mut self, now: Instant) {
        let late: Vec<_> = self.behind.extract_if(.., |it| it.1.deadline <= now).collect();
        for (_, batch) in late {
            self.on_answer(batch, None);
        }
    }

    pub fn on_synced(&mut self) {
        self.finished.drain(..).for_each(|it| it.watcher.finish());
    }

    pub fn next_wakeup(&self) -> Option<Instant> {
        let sweep = (!self.failed.is_empty()).then_some(self.sweep_at);
        self.behind.iter().map(|it| it.1.deadline).chain(sweep).min()
    }
}
