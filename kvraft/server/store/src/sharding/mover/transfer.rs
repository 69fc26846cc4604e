//! Decides how the copy of a database goes on. [`Outgoing`] makes its parcels.

use crate::group::GroupOp;
use crate::group::copy::Outgoing;
use crate::{Receipt, Store};
use kvraft::rsm::Stamp;
use labrpc::Instant;

/// How much a parcel may have.
#[derive(Clone, Copy)]
pub(crate) struct ParcelSize {
    /// Bytes of the changes that clients have made.
    pub changes: usize,
    /// Bytes of keys that are sent for the first time.
    pub keys: usize,
}

/// What a copy needs next, while the database is served.
pub(crate) enum Next {
    /// The receiver must store a parcel, which has this many bytes of new keys.
    Send(GroupOp, usize),
    /// The receiver must say whether it has room for the database.
    AskForSpace,
    /// The plan's speed or the load allows no further keys yet.
    Wait,
    /// Only this many bytes are left, so the slot can be given.
    Give(usize),
}

#[derive(PartialEq)]
enum Stage {
    /// The receiver hasn't said that it has room. The empty first parcel comes before that
    /// question, because it frees an abandoned copy. It also fails at a receiver that is too old.
    Opening,
    Copying,
    Complete,
}

/// A copy of a database to one group.
pub(crate) struct Transfer {
    pub copy: Outgoing,
    /// When the leader has proposed `Give`.
    pub given_at: Option<Instant>,
    stage: Stage,
    /// The size of the database when the copy began.
    first_size: usize,
}

impl Transfer {
    pub(crate) fn new(copy: Outgoing, first_size: usize) -> Self {
        Self { copy, given_at: None, stage: Stage::Opening, first_size }
    }

    pub(crate) fn on_free_space(&mut self) {
        self.stage = Stage::Copying;
    }

    pub(crate) fn on_receipt(&mut self, receipt: &Receipt) {
        match receipt {
            Receipt::ContinueAfter(_) => self.copy.on_confirmed(),
            Receipt::Complete => self.stage = Stage::Complete,
        }
    }

    pub(crate) fn is_complete(&self) -> bool {
        self.stage == Stage::Complete
    }

    /// Returns whether a copy with pauses might never end. Either the database grows at least half
    /// as fast as it is sent, or clients replace what was sent, as in a queue.
    pub(crate) fn is_behind(&self, store: &Store) -> bool {
        let size = store.database(self.copy.target().0).size();
        let walked = self.copy.walked_bytes(store);
        walked < 2 * size.saturating_sub(self.first_size) || walked > size
    }

    /// Returns the next step before `Give`. `may_walk` tells whether the plan's speed and the load
    /// allow more keys. It doesn't limit changes: they would pile up.
    pub(crate) fn next(
        &mut self,
        store: &mut Store,
        mut size: ParcelSize,
        may_walk: bool,
        now: Stamp,
    ) -> Next {
        if !self.copy.is_unconfirmed() {
            let waiting = self.copy.waiting_bytes(store);
            if self.stage == Stage::Opening {
                return Next::AskForSpace;
            }
            if self.copy.has_caught_up() && waiting < size.changes {
                return Next::Give(waiting);
            }
            if !may_walk {
                if self.copy.queued_bytes(store) < size.changes {
                    return Next::Wait;
                }
                size.keys = 0;
            }
        }
        let before = self.copy.walked_bytes(store);
        let parcel = self.copy.next_parcel(store, size.changes, size.keys, now);
        Next::Send(parcel, self.copy.walked_bytes(store) - before)
    }
}
