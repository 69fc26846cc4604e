//! Interrupts a long command or transaction now and then, so that the server can say what it does.
//! If it has a script, `SCRIPT KILL` or a stop can end it.

use super::host::{Host, LongRun, Scripts};
use crate::limits::Limit;
use crate::scripts::cache::Name;
use crate::shared::Shared;
use kvraft_host::dispatch::ServeUrgent;
use labrpc::Instant;
use std::cell::{Cell, RefCell};
use std::time::Duration;

/// A run is *long* after this time, or after half of its time limit.
const LONG: Duration = Duration::from_secs(1);

/// The time between two interrupts. It grows with their length, since each looks at all clients.
const MIN_PAUSE: Duration = Duration::from_millis(10);
const MAX_PAUSE: Duration = Duration::from_millis(200);
const PAUSE_PER_LENGTH: u32 = 10;

/// What an execution needs to interrupt its runs.
pub(crate) struct Interrupts<'a> {
    pub serve: RefCell<ServeUrgent<'a>>,
    /// Has the run for the length of an interrupt.
    pub shown: &'a Cell<Option<LongRun>>,
    /// When the execution began, by the server's clock and by the clock of commands.
    pub began: (Instant, Duration),
}

/// One run of a command or a transaction. Its times are by the clock of commands.
#[derive(Default)]
pub(crate) struct Run {
    scripts: Scripts,
    /// The first reading of the clock. Most runs end before that.
    began: Cell<Option<Duration>>,
    next_interrupt: Cell<Option<Duration>>,
    /// Why the run must end early.
    pub end: Cell<Option<Limit>>,
}

impl Run {
    pub(crate) fn on_script(&mut self, name: Name) {
        self.scripts = match self.scripts {
            Scripts::None => Scripts::One(name),
            _ => Scripts::Several(name),
        };
    }

    /// Interrupts the run if that is due. Returns whether it may go on.
    pub(crate) fn goes_on(&self, host: &Host<'_>, database: u8, now: Duration) -> bool {
        let began = self.began.get().unwrap_or(now);
        self.began.set(Some(began));
        let first = || began + LONG.min(host.shared.limits().run_time / 2);
        if self.end.get().is_none() && now >= self.next_interrupt.get().unwrap_or_else(first) {
            let run_time = now.saturating_sub(began);
            let run = LongRun { scripts: self.scripts, database, run_time, is_killed: false };
            self.interrupt(host, run, now);
        }
        self.end.get().is_none()
    }

    #[cold]
    fn interrupt(&self, host: &Host<'_>, run: LongRun, now: Duration) {
        let Some(interrupt) = host.interrupt else { return };
        if self.next_interrupt.get().is_none() {
            let remedy = if run.has_script() { ". SCRIPT KILL ends it" } else { "" };
            log::warn!("{run}, and other clients wait{remedy}");
        }
        self.end.set(interrupt(run, now));
        let after = host.clock();
        let pause = after.saturating_sub(now) * PAUSE_PER_LENGTH;
        self.next_interrupt.set(Some(after + pause.clamp(MIN_PAUSE, MAX_PAUSE)));
    }
}

impl Interrupts<'_> {
    /// Answers the urgent commands of clients. Returns why the run must end, if it must.
    pub(crate) fn run(&self, shared: &Shared, run: LongRun, now: Duration) -> Option<Limit> {
        let now = self.began.0 + now.saturating_sub(self.began.1);
        // The delay after failed logins must pass.
        shared.step_time.set(Some(now));
        self.shown.set(Some(run));
        let is_stopping = self.serve.borrow_mut()(now).is_break();
        let is_killed = self.shown.take().is_some_and(|it| it.is_killed);
        shared.select(None);
        if is_stopping && run.has_script() {
            log::warn!("{run}, and ends without any change, because this server stops");
            return Some(Limit::Interrupted("the script was ended, because the leader stops"));
        }
        is_killed.then_some(Limit::Interrupted("Script killed by user with SCRIPT KILL"))
    }
}
