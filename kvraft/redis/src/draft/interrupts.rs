//! Interrupts a long script now and then, so that `SCRIPT KILL` or a stop can end it.

use super::host::{Host, LongScript};
use crate::limits::Limit;
use crate::scripts::cache::Name;
use crate::shared::Shared;
use kvraft_host::dispatch::ServeUrgent;
use labrpc::Instant;
use std::cell::{Cell, RefCell};
use std::time::Duration;

/// A script is *long* after this time, or after half of its time limit.
const LONG: Duration = Duration::from_secs(1);

/// The time between two interrupts. It grows with their length, since each looks at all clients.
const MIN_PAUSE: Duration = Duration::from_millis(10);
const MAX_PAUSE: Duration = Duration::from_millis(200);
const PAUSE_PER_LENGTH: u32 = 10;

/// What an execution needs to interrupt its scripts.
pub struct Interrupts<'a> {
    pub serve: RefCell<ServeUrgent<'a>>,
    /// Has the script for the length of an interrupt.
    pub shown: &'a Cell<Option<LongScript>>,
    /// When the execution began, by the server's clock and by the clock of commands.
    pub began: (Instant, Duration),
}

/// One run of a script. Its times are by the clock of commands.
pub struct ScriptRun {
    name: Name,
    /// The first reading of the clock. Most scripts end before that.
    began: Cell<Option<Duration>>,
    next_interrupt: Cell<Option<Duration>>,
    /// Why the script must end early.
    pub end: Cell<Option<Limit>>,
}

impl ScriptRun {
    pub fn new(name: Name) -> Self {
        Self { name, began: Cell::new(None), next_interrupt: Cell::new(None), end: Cell::new(None) }
    }

    /// Interrupts the script if that is due. Returns whether it may go on.
    pub fn goes_on(&self, host: &Host<'_>, database: u8, now: Duration) -> bool {
        let began = self.began.get().unwrap_or(now);
        self.began.set(Some(began));
        let first = || began + LONG.min(host.shared.limits().run_time / 2);
        if self.end.get().is_none() && now >= self.next_interrupt.get().unwrap_or_else(first) {
            let run_time = now.saturating_sub(began);
            let script = LongScript { name: self.name, database, run_time, is_killed: false };
            self.interrupt(host, script, now);
        }
        self.end.get().is_none()
    }

    #[cold]
    fn interrupt(&self, host: &Host<'_>, script: LongScript, now: Duration) {
        let Some(interrupt) = host.interrupt else { return };
        if self.next_interrupt.get().is_none() {
            log::warn!("{script}, and other clients wait. SCRIPT KILL ends it");
        }
        self.end.set(interrupt(script, now));
        let after = host.clock();
        let pause = after.saturating_sub(now) * PAUSE_PER_LENGTH;
        self.next_interrupt.set(Some(after + pause.clamp(MIN_PAUSE, MAX_PAUSE)));
    }
}

impl Interrupts<'_> {
    /// Answers the urgent commands of clients. Returns why the script must end, if it must.
    pub fn run(&self, shared: &Shared, script: LongScript, now: Duration) -> Option<Limit> {
        let now = self.began.0 + now.saturating_sub(self.began.1);
        // The delay after failed logins must pass.
        shared.step_time.set(Some(now));
        self.shown.set(Some(script));
        let is_stopping = self.serve.borrow_mut()(now).is_break();
        let is_killed = self.shown.take().is_some_and(|it| it.is_killed);
        shared.select(None);
        if is_stopping {
            log::warn!("{script}, and ends without any change, because this server stops");
            return Some(Limit::Interrupted("the script was ended, because the leader stops"));
        }
        is_killed.then_some(Limit::Interrupted("Script killed by user with SCRIPT KILL"))
    }
}
