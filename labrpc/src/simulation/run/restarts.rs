//! Restarts a node, and lets the messages arrive that have waited for that.

use super::Run;
use crate::simulation::offer::Moment;
use crate::simulation::outcome::Violation;
use crate::world::Arriving;
use crate::{NodeId, Process, SimTime};
use std::time::Duration;

/// A delayed message that arrives early if its receiver restarts.
#[derive(Clone, Copy)]
pub(super) struct AwaitsRestart {
    pub message: Arriving,
    /// When it arrives otherwise.
    pub at_latest: SimTime,
    /// How long after the restart it arrives.
    pub lag: Duration,
}

impl<P: Process> Run<'_, '_, '_, P> {
    pub(super) fn restart(&mut self, node: NodeId) -> Result<(), Violation> {
        let state = &mut self.nodes[node.index()];
        state.is_poked = false;
        state.boot_step = state.next_step;
        for AwaitsRestart { message, at_latest, lag } in std::mem::take(&mut state.late) {
            let at = self.world.now() + lag;
            if at < at_latest {
                self.world.hasten(message, at);
            }
        }
        if let Some(effects) = &mut self.seen.effects {
            effects.before_restart(node, self.world.disk(node));
        }
        self.step(node, |world| world.restart(node).expect("a lost disk is replaced at once"))?;
        self.make_pokes(node)
    }

    /// Returns whether the test says that a running node hasn't recovered yet.
    fn is_recovering(&self, node: NodeId) -> bool {
        match (&self.test.is_recovering, self.world.node(node)) {
            (Some(is_recovering), Some(process)) => is_recovering(process),
            _ => false,
        }
    }

    /// Returns whether a node would still have to recover if all faults ended now.
    pub(super) fn must_recover(&self, node: NodeId) -> bool {
        self.test.is_recovering.is_some()
            && (self.world.node(node).is_none() || self.is_recovering(node))
    }

    pub(super) fn must_chain_wait(&self) -> bool {
        self.world.ids().any(|it| self.must_recover(it) && !self.has_endless_fault(it))
    }

    pub(super) fn moment_at(&self, node: NodeId) -> Moment {
        let state = &self.nodes[node.index()];
        let is_young = state.next_step - state.boot_step <= 2 * self.nodes.len() as u64;
        if is_young || self.is_recovering(node) { Moment::AfterBoot } else { Moment::Usual }
    }
}
