//! How a node notices a [stall](Stall), and what it does first.

use super::{MAX_EVENTS, Running, Source};
use crate::clients::{FreezeRule, Frontend, Stall};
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
pub(super) struct StallWatch {
    rule: Arc<Mutex<FreezeRule>>,
    next_look: Instant,
    /// When the loop last got events. `None` while it waits for them.
    working_since: Option<Instant>,
}

impl StallWatch {
    /// Also returns the function with which the other thread reports a sign of life.
    pub(crate) fn new(clock: Clock) -> (Self, impl Fn() + Send) {
        let rule = Arc::new(Mutex::new(FreezeRule::default()));
        let watch = Self { rule: rule.clone(), next_look: Instant::ZERO, working_since: None };
        (watch, move || rule.lock().unwrap_or_else(PoisonError::into_inner).on_life(clock.now()))
    }

    pub(crate) fn on_events(&mut self, now: Instant) {
        self.working_since = Some(now);
    }

    pub(crate) fn on_wait(&mut self) {
        self.working_since = None;
    }

    #[cold]
    fn look(&mut self, now: Instant) -> Option<Stall> {
        self.next_look = now + LOOK_INTERVAL;
        let mut rule = self.rule.lock().unwrap_or_else(PoisonError::into_inner);
        let stall = rule.take_stall(now, now.since(self.working_since.unwrap_or(now)))?;
        self.working_since = Some(now);
        Some(stall)
    }
}

impl<P, F, B> Running<P, F, B>
where
    P: Process<Message: Wire>,
    F: Frontend<P>,
    B: FnOnce(&mut Context<'_, P::Message>) -> P,
{
    /// Handles a stall, if one has just ended. Call this before steps that may start a request.
    #[inline]
    pub(super) fn maybe_recover(&mut self, now: Instant) -> Result<(), Error> {
        if let Some(watch) = &mut self.busy.stalls
            && now >= watch.next_look
            && let Some(stall) = watch.look(now)
        {
            return self.recover(stall);
        }
        Ok(())
    }

    #[cold]
    fn recover(&mut self, mut stall: Stall) -> Result<(), Error> {
        if !stall.frozen_for.is_zero() {
            warn!("this server was frozen for {:.1?}", stall.frozen_for);
        }
        self.accept_up_to(MAX_WAITING);
        // Only events tell which clients have left. There is room for those of all connections.
        let mut events = Events::with_capacity(2 * self.clients.len() + MAX_EVENTS);
        while !self.wait(&mut events, Some(Duration::ZERO))? {}
        // The process takes a step if a connection to a server breaks, but the frontend goes first.
        let (later, first): (Vec<_>, Vec<_>) =
            events.iter().partition(|it| matches!(Source::of(it.token()), Source::ToServer(_)));
        for event in first {
            self.on_event(event);
        }
        stall.full = self.clients.with_full_buffers();
        if let Self { process: Some(process), frontend, state, peers, status, .. } = self {
            state.step(peers, process, None, |process, cx| {
                if let Some(extension) = frontend.extension() {
                    extension.on_stall(process, cx.now, &stall);
                }
                frontend.advance(process, cx, status);
            });
            state.record_calls(frontend);
        }
        for event in later {
            self.on_event(event);
        }
        // The present turn may be too far to handle all events.
        self.stopper.wake();
        Ok(())
    }
}
