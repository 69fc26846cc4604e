//! Compares a server's state before and after each of its steps.

use super::crashes::{self, Change};
use super::state::State;
use crate::node::Node;
use crate::property::Unsafe;
use crate::simulation::{StepObserver, has_entry};
use crate::{Outcome, ensure};
use labrpc::{NodeId, World};
use litemap::LiteMap;
use raft::{LogId, Term};

/// Checks that no step removes a committed entry, not even if the server crashes in it.
pub(super) struct StepChecker {
    /// The number of restarts of each server, and its state after its latest step.
    servers: Vec<Option<(u32, State)>>,
    /// The committed entries, each with the term in which it was committed.
    committed: LiteMap<LogId, Term>,
    /// Each entry that a server has had, with the term of the entry before it.
    previous_terms: LiteMap<LogId, Term>,
}

impl StepChecker {
    pub(crate) fn new(world: &World<Node>) -> Self {
        let state = |id| {
            let state = State::of(world.node(id)?.replica()?, world.disk(id))?;
            Some((world.life(id), state))
        };
        let servers: Vec<_> = world.ids().map(state).collect();
        let mut previous_terms = LiteMap::new();
        for (entry, term) in servers.iter().flatten().flat_map(|(_, state)| state.links()) {
            previous_terms.insert(entry, term);
        }
        Self { servers, committed: LiteMap::new(), previous_terms }
    }

    fn check_committed(
        &mut self,
        world: &World<Node>,
        id: NodeId,
        before: &State,
        after: &State,
    ) -> Outcome {
        for entry in before.entries() {
            if entry.index <= after.snapshot.index || after.has(entry) {
                continue;
            }
            // A leader of a term before the commit may still replace the entry (figure 8).
            if self.committed.get(&entry).is_none_or(|it| *it > after.status.term) {
                continue;
            }
            // The leader may count on what a server has saved. If one server drops such an entry,
            // so do the others, which run the same code.
            let was_saved = crashes::boot(world, id, 0)?.is_some_and(|it| it.has(entry));
            let holders = world.ids().filter(|it| has_entry(world, *it, entry)).count();
            ensure!(
                !was_saved && 2 * holders >= self.servers.len(),
                Unsafe::FollowerKeepsEntries,
                "{id} removed entry {entry}, which is committed. Remove only the entry that \
                 conflicts with the leader's, and those after it"
            );
        }
        for entry in after.entries().filter(|entry| entry.index <= after.status.commit) {
            self.committed.entry(entry).or_insert(after.status.term);
        }
        Ok(())
    }
}

impl StepObserver for StepChecker {
    fn after(&mut self, world: &World<Node>, id: NodeId) -> Outcome {
        let Some(replica) = world.node(id).and_then(Node::replica) else { return Ok(()) };
        let (life, has_written) = (world.life(id), world.disk(id).writes().count > 0);
        let before = self.servers[id.index()].take().filter(|(its_life, _)| *its_life == life);
        if !has_written && before.as_ref().is_some_and(|(_, it)| it.status == replica.status()) {
            self.servers[id.index()] = before;
            return Ok(());
        }
        let Some(after) = State::of(replica, world.disk(id)) else {
            return crashes::check(world, id, None);
        };
        let before = before.as_ref().map(|(_, state)| state);
        for (entry, term) in after.links() {
            if before.is_none_or(|it| !it.has(entry)) {
                self.previous_terms.insert(entry, term);
            }
        }
        // A step that boots the server may only repair the disk.
        let before = before.unwrap_or(&after);
        // The leader of the current term never takes an entry back.
        let is_needed = &|entry: LogId| {
            let is_committed = entry.index <= after.status.commit;
            is_committed || entry.term == after.status.term || self.committed.contains_key(&entry)
        };
        let change =
            Change { before, after: &after, previous_terms: &self.previous_terms, is_needed };
        crashes::check(world, id, Some(&change))?;
        self.check_committed(world, id, before, &after)?;
        self.servers[id.index()] = Some((life, after));
        Ok(())
    }
}
