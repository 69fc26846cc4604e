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
pub struct Clock {
    /// `None` in a simulation.
    start: Cell<Option<SystemClock>>,
    pub simulated: Cell<Duration>,
}

impl Clock {
    /// Switches from simulated time to the system's clock.
    pub fn make_real(&self) {
        self.start.set(Some(SystemClock::now()));
    }

    /// Returns the time since the start. In a simulation, only this call advances it, so a long
    /// command times out at the same point in each run.
    pub fn now(&self) -> Duration {
        if let Some(start) = self.start.get() {
            return start.elapsed();
        }
        self.simulated.set(self.simulated.get() + SIMULATED_LOOK);
        self.simulated.get()
    }
}

/// The subscribers of a server, as `PUBLISH` sees them.
pub trait Receivers {
    /// Returns how often this server would deliver a message that is published in a database.
    fn count_receivers(&self, database: u8, space: u8, channel: &[u8]) -> usize;
}

/// The script that is interrupted, as the connections see it.
#[derive(Clone, Copy)]
pub struct LongScript {
    pub name: Name,
    pub database: u8,
    pub run_time: Duration,
    pub is_killed: bool,
}

impl fmt::Display for LongScript {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = self.name.as_bytes().escape_ascii();
        let (seconds, database) = (self.run_time.as_secs_f64(), self.database);
        write!(f, "script {name} has run for {seconds:.1} s in database {database}")
    }
}

/// Interrupts a script at a time of the [`Clock`]. Returns why it must end, if it must.
pub type Interrupt<'a> = &'a dyn Fn(LongScript, Duration) -> Option<Limit>;

/// The server on which a command runs.
pub struct Host<'a> {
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
    pub fn clock(&self) -> Duration {
        if let Some(watchdog) = self.watchdog {
            watchdog.on_progress();
        }
        self.clock.now()
    }

    /// Returns a new generator of random numbers.
    pub fn rng(&self) -> Rng {
        Rng::new(self.shared.rng().next_u64())
    }
}
