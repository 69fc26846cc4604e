//! Checks what a crash between two writes of a step would leave.
//!
//! After each step with several writes, copies of the server boot from disks that have only the
//! first one, the first two, and so on. Each copy must keep the term, the vote and the entries that
//! others may count on. And its log must be one that some server has had.

use super::state::State;
use crate::node::Node;
use crate::panics::catch_panic;
use crate::property::Unsafe;
use crate::simulation::check_view;
use crate::{Failure, Outcome, ensure};
use labrpc::{NodeId, World};
use litemap::LiteMap;
use raft::{LogId, Term};

const PROPERTY: Unsafe = Unsafe::CrashBetweenWrites;

/// The latest step of a server whose Raft shows its log.
pub(super) struct Change<'a> {
    pub before: &'a State,
    pub after: &'a State,
    /// Each entry that a server has had, with the term of the entry before it.
    pub previous_terms: &'a LiteMap<LogId, Term>,
    /// Returns whether a leader may count on the server to keep an entry.
    pub is_needed: &'a dyn Fn(LogId) -> bool,
}

impl Change<'_> {
    /// Fails unless the server may boot with this state, after a crash in the step.
    fn check(&self, torn: &State) -> Outcome {
        let Self { before, after, .. } = self;
        let (term, last) = (before.status.term, torn.status.last);
        ensure!(torn.status.term >= term, PROPERTY, "it would forget that it was in {term}");
        if let Some(candidate) = before.voted_for {
            let has_new_vote = after.status.term == term && torn.voted_for == after.voted_for;
            let remembers = torn.status.term > term || torn.voted_for == Some(candidate);
            ensure!(
                remembers || has_new_vote,
                PROPERTY,
                "it would forget its vote for {candidate} in {term}"
            );
        }
        let is_known = |entry| {
            before.has(entry) || after.has(entry) || self.previous_terms.contains_key(&entry)
        };
        let fits = |(entry, term)| self.previous_terms.get(&entry) == Some(&term);
        ensure!(
            (torn.snapshot == LogId::BEFORE_FIRST || is_known(torn.snapshot))
                && torn.links().all(fits),
            PROPERTY,
            "it would mix its old and its new log: its snapshot would end at {}, and its log at \
             {last}. `boot` must drop entries that contradict the snapshot. If it does, check the \
             order of your writes: after each, `boot` must still be able to see the conflict",
            torn.snapshot
        );
        // If the server lacked the last entry of a new snapshot, then a majority without it has
        // all that the snapshot covers. So it may drop its log first.
        if !before.has(after.snapshot) && torn.snapshot == before.snapshot {
            return Ok(());
        }
        let mut needed = before.snapshot.index;
        for entry in before.entries().filter(|it| after.has(*it) && (self.is_needed)(*it)) {
            needed = entry.index;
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

/// Boots copies of a server from the disks that a crash in its latest step could leave.
pub(super) fn check(world: &World<Node>, id: NodeId, change: Option<&Change<'_>>) -> Outcome {
    let writes = world.disk(id).writes().count;
    for survivors in 1..writes {
        let check = || check_crash(world, id, survivors, change);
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
    change: Option<&Change<'_>>,
) -> Outcome {
    let (Some(torn), Some(change)) = (boot(world, id, survivors)?, change) else { return Ok(()) };
    if change.check(&torn).is_ok() {
        return Ok(());
    }
    // The memory may be ahead of the disk, and others can count only on the disk.
    match (boot(world, id, 0)?, boot(world, id, u32::MAX)?) {
        (Some(before), Some(after)) => {
            Change { before: &before, after: &after, ..*change }.check(&torn)
        }
        _ => Ok(()),
    }
}

/// Returns the state after a crash that this many writes survive, if the Raft shows it.
pub(super) fn boot(world: &World<Node>, id: NodeId, survivors: u32) -> Outcome<Option<State>> {
    let (copy, disk) = world.boot_copy_after(id, survivors);
    let copy = copy.replica().expect("a copy of a server shows its Raft too");
    if let Some(error) = copy.apply_error() {
        return Err(error.clone());
    }
    if let Some(view) = copy.view() {
        check_view(id, copy.status(), view, &disk)?;
    }
    Ok(State::of(copy, &disk))
}
