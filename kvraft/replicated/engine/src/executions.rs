//! Operations that only the leader runs: see
//! [`Hosted::execution_level`](super::Hosted::execution_level).
//!
//! The leader keeps such requests. Between two steps, its driver runs them together, in an
//! *execution*, and the leader proposes their effects. The effects must meet exactly the state from
//! which they were computed:
//!
//! 1. `SET n 5` is in the log, but isn't applied yet.
//! 2. A script reads the old `n`, 1, and its effect stores 2.
//! 3. Both are answered, and the 5 is lost.
//!
//! So these writes wait until the whole log is applied. Meanwhile they form a *barrier*: the leader
//! holds back other operations and ticks, which could extend the log for ever. It proposes those
//! after the execution.
//!
//! Each entry of an execution builds on the earlier ones, so none may be skipped: not by
//! [`Once`](super::Once), and not because its proposal fails.

use super::Stamp;
use labrpc::Instant;
use raft::Index;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// For how long executions keep to the present level, after a higher one has failed.
const LEVEL_PAUSE: Duration = Duration::from_secs(60);

/// The operations that a leader's driver can run now.
pub struct Execution<'a, O> {
    /// These see the applied state.
    pub reads: Vec<&'a O>,
    /// Each of these also sees the effects of the earlier ones.
    pub writes: Vec<&'a O>,
    /// The leader's time.
    pub stamp: Stamp,
    /// Whether the disks have room for writes that need space.
    pub has_room: bool,
    /// A longer command is known not to fit on the leader's disk, or on those of a majority.
    pub max_command: u64,
    /// The level with which the leader's disk is marked.
    pub disk_level: u16,
    /// The highest level that the results may have: no running voter is known to lack it.
    pub common_level: u16,
}

/// The results of the first reads and the first writes of an [`Execution`]. The other operations
/// come again in the next one.
#[derive(Debug, Serialize, Deserialize)]
pub struct ExecutionResults<O, T> {
    /// The reply to each read.
    pub reads: Vec<T>,
    /// What to log in place of each write, or why it is refused.
    pub writes: Vec<Result<O, T>>,
    /// The last entry that the execution has seen.
    pub applied: Index,
    /// Whether a follower waits until it has applied that entry.
    pub is_awaited: bool,
}

/// What a leader remembers of the executions in its term.
#[derive(Clone, Debug, Default)]
pub(crate) struct Executions {
    /// When effects were last given up, because the servers lacked their level.
    level_failed_at: Option<Instant>,
    /// An entry whose commit the followers must hear of at once, because their clients may wait for
    /// it.
    urgent: Option<Index>,
}

impl Executions {
    /// Notes that the servers haven't got ready for a level, as when one can't mark its disk.
    pub(crate) fn on_level_failed(&mut self, now: Instant) {
        self.level_failed_at = Some(now);
    }

    /// Returns whether that has happened lately, so that writes shouldn't wait for it again.
    pub(crate) fn has_level_failed(&self, now: Instant) -> bool {
        self.level_failed_at.is_some_and(|at| now < at + LEVEL_PAUSE)
    }

    /// Returns the entry whose commit the followers must hear of at once.
    pub(crate) fn urgent(&self) -> Option<Index> {
        self.urgent
    }

    /// Notes that the effects of a write are in this entry.
    pub(crate) fn on_proposed(&mut self, index: Index) {
        self.urgent = Some(index);
    }

    /// Notes that a follower waits for an applied entry. The commit of a later entry tells it, too.
    pub(crate) fn on_awaited(&mut self, applied: Index) {
        self.urgent.get_or_insert(applied);
    }

    /// Returns whether to announce the commit now, once for each urgent entry.
    #[inline]
    pub(crate) fn take_announcement(&mut self, applied: Index) -> bool {
        let is_due = self.urgent.is_some_and(|urgent| urgent <= applied);
        if is_due {
            self.urgent = None;
        }
        is_due
    }
}
