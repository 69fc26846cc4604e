//! Estimates from the latest entries how long the next ones take.

use std::collections::VecDeque;
use std::time::Duration;

/// A sample is complete with this much time, or with this many entries. So the estimate follows a
/// service that becomes slow after few entries.
const SAMPLE_TIME: Duration = Duration::from_millis(10);
const SAMPLE_ENTRIES: u32 = 1_000;

/// How many complete samples are kept.
const SAMPLES: usize = 8;

/// After a row of fast entries, as many again are taken to need this long at most.
const NEXT_ROW: Duration = Duration::from_millis(30);

/// Entries that were applied one after the other.
#[derive(Clone, Copy, Default)]
pub(crate) struct Sample {
    pub entries: u32,
    pub time: Duration,
}

impl Sample {
    pub(crate) fn mean(self) -> Duration {
        self.time.checked_div(self.entries).unwrap_or_default()
    }

    fn add(&mut self, other: Self) {
        self.entries += other.entries;
        self.time += other.time;
    }
}

#[derive(Default)]
pub(crate) struct Samples {
    /// The oldest first.
    complete: VecDeque<Sample>,
    open: Sample,
}

impl Samples {
    pub(crate) fn add(&mut self, new: Sample) {
        self.open.add(new);
        if self.open.time >= SAMPLE_TIME || self.open.entries >= SAMPLE_ENTRIES {
            if self.complete.len() == SAMPLES {
                self.complete.pop_front();
            }
            self.complete.push_back(std::mem::take(&mut self.open));
        }
    }

    /// Returns the mean time of an entry, or less if the latest entries were all fast. Otherwise
    /// one entry of two seconds would keep the throttles shut for the next thousand.
    pub(crate) fn cost(&self) -> Duration {
        let (mut all, mut fast_row) = (self.open, self.open);
        for sample in &self.complete {
            all.add(*sample);
        }
        for sample in self.complete.iter().rev().take_while(|it| it.time < SAMPLE_TIME) {
            fast_row.add(*sample);
        }
        let limit = NEXT_ROW.checked_div(fast_row.entries).unwrap_or(Duration::MAX);
        all.mean().min(limit.max(fast_row.mean()))
    }

    /// Returns the least mean of a sample, or zero if there are too few.
    pub(crate) fn least_cost(&self) -> Duration {
        if self.complete.len() < SAMPLES {
            return Duration::ZERO;
        }
        self.complete.iter().map(|it| it.mean()).min().unwrap_or_default()
    }
}

#[test]
fn fast_entries_soon_outweigh_a_slow_one_and_the_reverse() {
    let (slow, fast) = (Duration::from_secs(2), Duration::from_micros(1));
    let mut samples = Samples::default();
    samples.add(Sample { entries: 1, time: slow });
    assert_eq!((samples.cost(), samples.least_cost()), (slow, Duration::ZERO));
    for count in 1..=10_000 {
        samples.add(Sample { entries: 1, time: fast });
        assert!(samples.cost() <= NEXT_ROW / count.min(1_000), "after {count} entries");
    }
    assert_eq!((samples.cost(), samples.least_cost()), (fast, fast));
    for _ in 0..SAMPLES {
        samples.add(Sample { entries: 1, time: SAMPLE_TIME });
    }
    assert_eq!((samples.cost(), samples.least_cost()), (SAMPLE_TIME, SAMPLE_TIME));
}
