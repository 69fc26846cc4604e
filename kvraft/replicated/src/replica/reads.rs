//! Runs the closures that read the state.
//!
//! A read asks the leader for the index of its latest operation, which a majority confirms. It then
//! waits until its own server has applied that index (`ReadIndex`: the dissertation, section 6.4).
//! Reads that arrive together share the question.
//!
//! A wait for a condition begins in the same way. Otherwise it could see the past:
//!
//! 1. A job is added, and taken. The server restarts.
//! 2. The program waits until there is a job.
//! 3. The server applies its log again, and a step ends between the two operations.

use super::pending::Watcher;
use kvraft_host::inbox::Permit;
use labrpc::Instant;
use std::time::Duration;

/// How often waits that the program has dropped are removed, and failed questions repeated.
const SWEEP_INTERVAL: Duration = Duration::from_millis(250);

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum ReadKind {
    /// Sees whatever state this server has.
    Local,
    /// Sees all operations that were answered before it began.
    Linearizable,
    /// Begins as a linearizable read, and looks again after each change until it has a result.
    Condition,
    /// Is linearizable, and sees a state whose time isn't before the start of the read.
    Timed,
    /// Looks after each change while this server leads and has a fencing token, until it has a
    /// result.
    AsLeader,
}

pub(crate) struct Read<V> {
    pub kind: ReadKind,
    pub watcher: Box<dyn Watcher<V>>,
    /// `None` means that of the server.
    pub timeout: Option<Duration>,
    pub _permit: Permit,
}

impl<V> Read<V> {
    /// Runs the closure, unless the program has dropped the read. Returns whether the read is over.
    fn run(&mut self, state: &V) -> bool {
        !self.watcher.is_wanted() || self.watcher.look(state)
    }
}

/// Reads that have arrived together, with the same timeout.
pub(crate) struct ReadBatch<V> {
    reads: Vec<Read<V>>,
    pub deadline: Instant,
}

impl<V> ReadBatch<V> {
    /// Returns whether its question must put the time into the log.
    pub(crate) fn is_timed(&self) -> bool {
        self.reads[0].kind == ReadKind::Timed
    }
}

/// A batch that may see the state as soon as this server has applied `index`.
struct Confirmed<V> {
    index: u64,
    batch: ReadBatch<V>,
}

/// All reads of a server, except the batches whose question is under way.
///
/// ```text
/// new ──► (question) ──► confirmed ──► finished
///  ▲          │           │     │         ▲
///  └─ failed ◄┴───────────┘     └► unmet ─┘
/// ```
///
/// Only conditions become `failed` or `unmet`. Any other read that fails is `finished`.
pub(crate) struct Reads<V> {
    /// Whether only local reads may see the state, because its level is about to rise.
    pub are_held: bool,
    new: Vec<Read<V>>,
    confirmed: Vec<Confirmed<V>>,
    /// Conditions that the state with this count of `changes` doesn't meet.
    unmet: Vec<Read<V>>,
    changes: u64,
    /// Conditions whose question had no answer. They have no timeout, so they ask again.
    failed: Vec<Read<V>>,
    /// The reads [as the leader](ReadKind::AsLeader), which ask no question.
    as_leader: Vec<Read<V>>,
    /// The count of changes of the state that all of these have seen.
    seen_as_leader: Option<u64>,
    sweep_at: Instant,
    /// The results that are sent at the end of this turn.
    finished: Vec<Read<V>>,
}

impl<V> Reads<V> {
    pub(crate) fn new() -> Self {
        Self {
            are_held: false,
            new: Vec::new(),
            confirmed: Vec::new(),
            unmet: Vec::new(),
            changes: 0,
            failed: Vec::new(),
            as_leader: Vec::new(),
            seen_as_leader: None,
            sweep_at: Instant::ZERO,
            finished: Vec::new(),
        }
    }

    pub(crate) fn add(&mut self, read: Read<V>) {
        if read.kind == ReadKind::AsLeader {
            self.as_leader.push(read);
            self.seen_as_leader = None;
        } else {
            self.new.push(read);
        }
    }

    /// Returns reads that need the same question to the leader now. Call it until there are none.
    pub(crate) fn next_batch(&mut self, now: Instant, timeout: Duration) -> Option<ReadBatch<V>> {
        if now >= self.sweep_at {
            self.sweep_at = now + SWEEP_INTERVAL;
            self.unmet.retain(|it| it.watcher.is_wanted());
            self.as_leader.retain(|it| it.watcher.is_wanted());
            self.new.extend(self.failed.drain(..).filter(|it| it.watcher.is_wanted()));
        }
        loop {
            // A condition shares the question of a linearizable read.
            let class =
                |it: &Read<V>| (it.timeout, it.kind == ReadKind::Timed, it.kind == ReadKind::Local);
            let first @ (own_timeout, _, is_local) = class(self.new.first()?);
            let reads = self.new.extract_if(.., |it| class(it) == first).collect();
            let batch = ReadBatch { reads, deadline: now + own_timeout.unwrap_or(timeout) };
            if !is_local {
                return Some(batch);
            }
            // Any index will do, but the server may still have to load its state.
            self.on_index(batch, 0);
        }
    }

    /// Takes the leader's answer to the question of a batch.
    pub(crate) fn on_index(&mut self, batch: ReadBatch<V>, index: u64) {
        self.confirmed.push(Confirmed { index, batch });
    }

    /// Takes a batch that has got no index, or not the state with that index, in time.
    pub(crate) fn on_failure(&mut self, batch: ReadBatch<V>) {
        for read in batch.reads {
            if read.kind == ReadKind::Condition {
                self.failed.push(read);
            } else {
                self.finished.push(read);
            }
        }
    }

    /// Shows the state after the entry `applied` to the reads that may see it. `changes` grows
    /// whenever the state may have changed.
    pub(crate) fn show(&mut self, state: &V, applied: u64, changes: u64) {
        if changes != self.changes {
            self.changes = changes;
            self.finished.extend(self.unmet.extract_if(.., |read| read.run(state)));
        }
        let is_ready = |it: &mut Confirmed<V>| {
            it.index <= applied && (!self.are_held || it.batch.reads[0].kind == ReadKind::Local)
        };
        for Confirmed { batch, .. } in self.confirmed.extract_if(.., is_ready) {
            for mut read in batch.reads {
                if read.run(state) {
                    self.finished.push(read);
                } else {
                    self.unmet.push(read);
                }
            }
        }
    }

    pub(crate) fn waits_to_lead(&self) -> bool {
        !self.as_leader.is_empty()
    }

    /// Shows the state of a leader that has its fencing token. A new token counts as a change.
    pub(crate) fn show_as_leader(&mut self, state: &V, changes: u64) {
        if self.seen_as_leader.replace(changes) != Some(changes) {
            self.finished.extend(self.as_leader.extract_if(.., |read| read.run(state)));
        }
    }

    /// Ends the reads for which this server hasn't caught up in time.
    pub(crate) fn expire(&mut self, now: Instant) {
        let late: Vec<_> = self.confirmed.extract_if(.., |it| it.batch.deadline <= now).collect();
        for Confirmed { batch, .. } in late {
            self.on_failure(batch);
        }
    }

    /// Sends the results.
    pub(crate) fn send_answers(&mut self) {
        for read in self.finished.drain(..) {
            read.watcher.finish();
        }
    }

    pub(crate) fn next_wakeup(&self) -> Option<Instant> {
        let retry = if self.failed.is_empty() { None } else { Some(self.sweep_at) };
        self.confirmed.iter().map(|it| it.batch.deadline).chain(retry).min()
    }
}
