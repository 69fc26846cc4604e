//! Moves slots: asks the receiver, gives the slots, sends their keys, and forgets them.

use super::lane::Step;
use super::own::{Own, Run};
use super::{Mover, Work, ready};
use crate::Store;
use crate::group::{GroupId, GroupOp};
use crate::sharding::view::View;
use kvraft_engine::slots::Slot;
use labrpc::Instant;
use std::ops::Range;

impl Mover {
    /// Begins to move slots without databases, if the plan's speed and the load allow that.
    pub(super) fn offer(
        &mut self,
        now: Instant,
        store: &Store,
        to: GroupId,
        run: Run,
    ) -> Option<Work> {
        let resume_at = self.may_resume_at(Own::of(store).group.plan());
        if now < resume_at {
            self.wait_until(resume_at);
            return None;
        }
        Some(ask(store, to, run, 0))
    }

    /// Returns the operation that gives slots away, and counts their keys towards the plan's speed.
    pub(super) fn give(&mut self, now: Instant, store: &Store, to: GroupId, run: Run) -> GroupOp {
        self.spend(now, Own::of(store).group.plan(), size_of_keys(store, &run.slots));
        GroupOp::Give { slots: run.slots, number: run.number, to }
    }

    /// Sends the next parcel of slots that are given. Begins with their first key, unless the last
    /// step was for the same move.
    pub(super) fn send_keys(
        &self,
        store: &Store,
        to: GroupId,
        run: Run,
        last: Step,
        view: &View,
    ) -> Work {
        let after = match last {
            Step::Send { run: sent, after } if sent == run => after,
            _ => None,
        };
        let limits = (self.parcel_bytes, view.writes);
        let parcel = Own::of(store).group.parcel(
            store.values(),
            run.slots.start,
            after.clone(),
            limits,
            self.stamp,
        );
        Work { step: Step::Send { run, after }, group: to, op: GroupOp::Take(parcel) }
    }
}

/// Asks whether a group is ready for the keys of some slots, and for `more_bytes`.
///
/// Once the slots are given, they can't return. If the receiver were full or dead, no group would
/// serve them.
pub(super) fn ask(store: &Store, to: GroupId, run: Run, more_bytes: usize) -> Work {
    let op = ready(Own::of(store).group.plan(), more_bytes + size_of_keys(store, &run.slots));
    Work { step: Step::Ask(run), group: to, op }
}

/// Returns the size of the keys in some slots, without their databases.
fn size_of_keys(store: &Store, slots: &Range<Slot>) -> usize {
    store.values().slot_sizes(slots).map(|(_, size)| size).sum()
}
