//! What a command needs of its server, beside the data.

use super::lookup::Lookup;
use super::watchdog::Watchdog;
use crate::limits::Limit;
use crate::scripts::cache::Name;
use crate::shared::Shared;
use labrpc::Rng;
use std::cell::Cell;
use std::fmt;
use std::time::Duration;

#[expect(
    clippy::disallowed_types,
    reason = "it limits how long work takes, and no replica reads it while it applies the log"
)]
type SystemClock = std::time::Instant;

/// In a simulation, each look at the clock takes this long.
const SIMULATED_LOOK: Duration = Duration::from_micros(500);

/// Measures how long commands take. It never goes back.
#[derive(Default)]
pub(crate) struct Clock {
    /// `None` in a simulation.
    start: Cell<Option<SystemClock>>,
    pub simulated: Cell<Duration>,
}

impl Clock {
    /// Switches from simulated time to the system's clock.
    pub(crate) fn make_real(&self) {
        self.start.set(Some(SystemClock::now()));
    }

    /// Returns the time since the start. In a simulation, only this call advances it, so a long
    /// command times out at the same point in each run.
    pub(crate) fn now(&self) -> Duration {
        if let Some(start) = self.start.get() {
            return start.elapsed();
        }
        self.simulated.set(self.simulated.get() + SIMULATED_LOOK);
        self.simulated.get()
    }
}

/// The subscribers of a server, as `PUBLISH` sees them.
pub(crate) trait Receivers {
    /// Returns how often this server would deliver a message that is published in a database.
    fn count_receivers(&self, database: u8, space: u8, channel: &[u8]) -> usize;
}

/// The scripts that a command or a transaction has begun.
#[derive(Clone, Copy, Default)]
pub(crate) enum Scripts {
    #[default]
    None,
    One(Name),
    /// With the latest one.
    Several(Name),
}

/// The command or transaction that is interrupted, as the connections see it.
#[derive(Clone, Copy)]
pub(crate) struct LongRun {
    pub scripts: Scripts,
    pub database: u8,
    pub run_time: Duration,
    pub is_killed: bool,
}

impl LongRun {
    /// Returns whether `SCRIPT KILL` or a stop may end it.
    pub(crate) fn has_script(&self) -> bool {
        !matches!(self.scripts, Scripts::None)
    }
}

impl fmt::Display for LongRun {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.scripts {
            Scripts::None => f.write_str("a command or transaction without scripts")?,
            Scripts::One(name) => write!(f, "script {}", name.as_bytes().escape_ascii())?,
            Scripts::Several(name) => {
                write!(f, "a transaction with script {}", name.as_bytes().escape_ascii())?;
            }
        }
        write!(f, " has run for {:.1} s in database {}", self.run_time.as_secs_f64(), self.database)
    }
}

/// Interrupts a run at a time of the [`Clock`]. Returns why it must end, if it must.
pub(crate) type Interrupt<'a> = &'a dyn Fn(LongRun, Duration) -> Option<Limit>;

/// The server on which a command runs.
pub(crate) struct Host<'a> {
    pub shared: &'a Shared,
    pub clock: &'a Clock,
    pub audience: &'a dyn Receivers,
    pub lookup: &'a dyn Lookup,
    /// Learns of each reading of the clock. A command that reads it doesn't hang.
    pub watchdog: Option<&'a Watchdog>,
    pub interrupt: Option<Interrupt<'a>>,
}

impl Host<'_> {
    /// Reads the clock.
    pub(crate) fn clock(&self) -> Duration {
        if let Some(watchdog) = self.watchdog {
            watchdog.on_progress();
        }
        self.clock.now()
    }

    /// Notes that an execution begins or ends.
    pub(crate) fn toggle_watchdog(&self) {
        if let Some(watchdog) = self.watchdog {
            watchdog.toggle();
        }
    }

    /// Returns a new generator of random numbers.
    pub(crate) fn rng(&self) -> Rng {
        Rng::new(self.shared.rng().next_u64())
    }
}
