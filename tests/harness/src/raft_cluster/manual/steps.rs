//! Compares a server's state before and after each of its steps.

use super::crashes;
use super::state::State;
use crate::node::Node;
use crate::property::Unsafe;
use crate::simulation::StepObserver;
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
}

impl StepChecker {
    pub fn new(world: &World<Node>) -> Self {
        let state = |id| {
            let state = State::of(world.node(id)?.replica()?, world.disk(id))?;
            Some((world.life(id), state))
        };
        Self { servers: world.ids().map(state).collect(), committed: LiteMap::new() }
    }

    fn check_committed(&mut self, id: NodeId, before: &State, after: &State) -> Outcome {
        for entry in before.entries() {
            if entry.index <= after.snapshot.index || after.has(entry) {
                continue;
            }
            // A leader of a term before the commit may still replace the entry (figure 8).
            let is_needed = self.committed.get(&entry).is_some_and(|it| *it <= after.status.term);
            ensure!(
                !is_needed,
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
        // A step that boots the server may only repair the disk.
        let before = before.as_ref().map_or(&after, |(_, state)| state);
        crashes::check(world, id, Some((before, &after)))?;
        self.check_committed(id, before, &after)?;
        self.servers[id.index()] = Some((life, after));
        Ok(())
    }
}
