//! How a node stops in order.

use super::Running;
use crate::clients::{Frontend, Phase};
use labrpc::{Context, Instant, Process, Wire};
use std::time::Duration;

/// How long a node that was told to stop waits for answers to its clients.
const STOP_LIMIT: Duration = Duration::from_secs(4);

#[derive(Clone, Copy)]
pub(super) struct Stop {
    /// When the node gives up.
    pub limit: Instant,
    /// How many parts of snapshots the journal had at the latest look.
    parts: usize,
}

impl<P, F, B> Running<P, F, B>
where
    P: Process,
    P::Message: Wire,
    F: Frontend<P>,
    B: FnOnce(&mut Context<'_, P::Message>) -> P,
{
    /// Returns whether the node has nothing more to wait for.
    pub(super) fn go_on_stopping(&mut self, now: Instant) -> bool {
        if self.stop.is_none() {
            self.frontend.on_phase(Phase::Stopping);
        }
        let parts = self.state.journal.part_count();
        let stop = self.stop.get_or_insert(Stop { limit: now + STOP_LIMIT, parts });
        // A frontend may wait for a last snapshot, however large that is.
        if stop.parts != parts && !self.frontend.is_idle() {
            *stop = Stop { limit: now + STOP_LIMIT, parts };
        }
        if self.process.is_none() || self.frontend.is_idle() && self.clients.is_flushed() {
            return true;
        }
        if now >= stop.limit {
            self.frontend.give_up();
            self.clients.write(&mut self.frontend, now);
            return true;
        }
        self.client_listeners.close();
        false
    }
}
