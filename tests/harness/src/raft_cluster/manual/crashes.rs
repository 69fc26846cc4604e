//! Checks what a crash between two writes of a step would leave.
//!
//! After each step with several writes, copies of the server boot from disks that have only the
//! first one, the first two, and so on. The log of each copy must be a part of the log before the
//! step, or a part of the log after it. And it must have the entries that both logs share.

use super::state::State;
use crate::node::Node;
use crate::panics::catch_panic;
use crate::property::Unsafe;
use crate::simulation::check_view;
use crate::{Failure, Outcome, ensure};
use labrpc::{NodeId, World};

const PROPERTY: Unsafe = Unsafe::CrashBetweenWrites;

impl State {
    /// Fails unless a server may boot with this state, after a crash in a step.
    fn check_between(&self, before: &Self, after: &Self) -> Outcome {
        let (term, last) = (before.status.term, self.status.last);
        ensure!(self.status.term >= term, PROPERTY, "it would forget that it was in {term}");
        if let Some(candidate) = before.voted_for {
            let remembers = self.status.term > term || self.voted_for == Some(candidate);
            ensure!(remembers, PROPERTY, "it would forget its vote for {candidate} in {term}");
        }
        ensure!(
            self.is_part_of(before) || self.is_part_of(after),
            PROPERTY,
            "it would mix its old and its new log: its snapshot would end at {}, and its log at \
             {last}. `boot` must drop entries that contradict the snapshot. If it does, check the \
             order of your writes: after each, `boot` must still be able to see the conflict",
            self.snapshot
        );
        // If the server lacked the last entry of a new snapshot, then a majority without it has
        // all that the snapshot covers. So it may drop its log first.
        if !before.has(after.snapshot) && self.snapshot == before.snapshot {
            return Ok(());
        }
        let mut needed = before.status.commit.max(before.snapshot.index);
        for entry in before.entries().filter(|entry| after.has(*entry)) {
            needed = needed.max(entry.index);
        }
        ensure!(
            last.index >= needed,
            PROPERTY,
            "its log would end at {last}, although it had entry {needed}, which a leader may count \
             on. Write what is new before you drop what it replaces"
        );
        Ok(())
    }
}

/// Boots copies of a server from the disks that a crash in its latest step could leave. The states
/// are `None` if the Raft doesn't show its log.
pub(super) fn check(
    world: &World<Node>,
    id: NodeId,
    before_and_after: Option<(&State, &State)>,
) -> Outcome {
    let writes = world.disk(id).writes().count;
    for survivors in 1..writes {
        let check = || check_crash(world, id, survivors, before_and_after);
        if let Err(Failure { property, facts, .. }) = catch_panic(check) {
            let crash = format!("after write {survivors} of the {writes} in this step");
            return Err(Failure::new(property, format!("if {id} crashed {crash}: {facts}")));
        }
    }
    Ok(())
}

fn check_crash(
    world: &World<Node>,
    id: NodeId,
    survivors: u32,
    before_and_after: Option<(&State, &State)>,
) -> Outcome {
    let (copy, disk) = world.boot_copy_after(id, survivors);
    let copy = copy.replica().expect("a copy of a server shows its Raft too");
    if let Some(error) = copy.apply_error() {
        return Err(error.clone());
    }
    if let Some(view) = copy.view() {
        check_view(id, copy.status(), view, &disk)?;
    }
    match (State::of(copy, &disk), before_and_after) {
        (Some(state), Some((before, after))) => state.check_between(before, after),
        _ => Ok(()),
    }
}
