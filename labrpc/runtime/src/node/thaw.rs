//! How a node notices that it was frozen, and what it does first. `clients/freezes.rs` says why.

use super::servers::LOG;
use super::{MAX_EVENTS, Running};
use crate::clients::{Freeze, FreezeRule, Frontend};
use crate::error::Error;
use crate::logging::warn;
use crate::step::Clock;
use labrpc::{Context, Instant, Process, Wire};
use mio::Events;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

/// The loop takes the lock of the rule only this often.
const LOOK_INTERVAL: Duration = Duration::from_millis(50);

/// More connections than a system keeps waiting at a port.
const MAX_WAITING: usize = 1 << 16;

/// Watches a node from its loop, and from its thread for keepalives.
pub(super) struct FreezeWatch {
    rule: Arc<Mutex<FreezeRule>>,
    next_look: Instant,
}

impl FreezeWatch {
    /// Also returns the function with which the other thread reports a sign of life.
    pub fn new(clock: Clock) -> (Self, impl Fn() + Send) {
        let rule = Arc::new(Mutex::new(FreezeRule::default()));
        let watch = Self { rule: rule.clone(), next_look: Instant::ZERO };
        (watch, move || rule.lock().unwrap_or_else(PoisonError::into_inner).on_life(clock.now()))
    }

    #[cold]
    fn look(&mut self, now: Instant) -> Option<Freeze> {
        self.next_look = now + LOOK_INTERVAL;
        self.rule.lock().unwrap_or_else(PoisonError::into_inner).take(now)
    }
}

impl<P, F, B> Running<P, F, B>
where
    P: Process<Message: Wire>,
    F: Frontend<P>,
    B: FnOnce(&mut Context<'_, P::Message>) -> P,
{
    /// Handles a freeze, if one has just ended. Call this before steps that may send a request.
    #[inline]
    pub(super) fn maybe_thaw(&mut self, now: Instant) -> Result<(), Error> {
        if let Some(watch) = &mut self.busy.freezes
            && now >= watch.next_look
            && let Some(freeze) = watch.look(now)
        {
            return self.thaw(freeze);
        }
        Ok(())
    }

    #[cold]
    fn thaw(&mut self, freeze: Freeze) -> Result<(), Error> {
        self.accept_up_to(MAX_WAITING);
        // Only events tell which clients have left. There is room for those of all connections.
        let mut events = Events::with_capacity(2 * self.clients.len() + MAX_EVENTS);
        while !self.wait(&mut events, Some(Duration::ZERO))? {}
        for event in &events {
            self.on_event(event);
        }
        // The present turn may be too far to handle them all.
        self.stopper.wake();
        let closed = self.clients.on_thaw(&mut self.frontend, freeze);
        warn!(target: LOG,
            "this server was frozen for {:.1?}. Connections that it has closed, because their \
             clients may have given up: {closed}",
            freeze.0
        );
        let Self { process: Some(process), frontend, state, peers, status, .. } = self else {
            return Ok(());
        };
        state.step(peers, process, None, |it, cx| freeze.end(frontend, it, cx, status));
        state.record_calls(frontend);
        Ok(())
    }
}
