//! Finds the least that the next entries will take.

use std::collections::VecDeque;
use std::time::Duration;

/// A sample is complete with this much time, or with this many entries.
const SAMPLE_TIME: Duration = Duration::from_millis(10);
const SAMPLE_ENTRIES: u32 = 1_000;

/// How many complete samples are kept.
const SAMPLES: usize = 8;

#[derive(Default)]
pub(crate) struct Samples {
    /// The mean time of an entry in each complete sample, the oldest first.
    means: VecDeque<Duration>,
    entries: u32,
    time: Duration,
}

impl Samples {
    /// Takes entries that were applied one after the other.
    pub(crate) fn add(&mut self, entries: u32, time: Duration) {
        self.entries += entries;
        self.time += time;
        if self.time >= SAMPLE_TIME || self.entries >= SAMPLE_ENTRIES {
            if self.means.len() == SAMPLES {
                self.means.pop_front();
            }
            self.means.push_back(self.time / self.entries.max(1));
            (self.entries, self.time) = (0, Duration::ZERO);
        }
    }

    /// Returns the least mean of a sample, or zero if there are too few. A pause of the thread or a
    /// few slow entries don't raise it.
    pub(crate) fn least_cost(&self) -> Duration {
        if self.means.len() < SAMPLES {
            return Duration::ZERO;
        }
        self.means.iter().copied().min().unwrap_or_default()
    }
}
