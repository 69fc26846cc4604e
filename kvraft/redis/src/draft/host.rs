//! What a command needs of its server, beside the data.

use crate::hub::subscribers::Subscribers;
use crate::shared::Shared;
use labrpc::Rng;
use std::cell::Cell;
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
    simulated: Cell<Duration>,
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

/// The server on which a command runs.
pub struct Host<'a> {
    pub shared: &'a Shared,
    pub clock: &'a Clock,
    pub subscribers: &'a Subscribers,
    /// Gets each reading of the clock. Long commands read it often, so a leader sends heartbeats
    /// from here.
    pub on_time: &'a dyn Fn(Duration),
}

impl Host<'_> {
    /// Reads the clock, and lets the server do what is due.
    pub fn clock(&self) -> Duration {
        let now = self.clock.now();
        (self.on_time)(now);
        now
    }

    /// Returns a new generator of random numbers.
    pub fn rng(&self) -> Rng {
        Rng::new(self.shared.rng().next_u64())
    }
}
