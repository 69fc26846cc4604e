//! Runs many fuzz cases on several threads.
//!
//! The results don't depend on the number of threads: cases are numbered, and their results are added up in the order
//! of the numbers. If the campaign ends at the first failure, cases with higher numbers don't count.

use super::Shard;
use crate::cli::text::{count, seeds, stretch, thousands};
use crate::cli::toolkit::{Stop, bar};
use crate::cli::watchdog::{TimedRun, run_all};
use harness::run::{Options, Report};
use harness::{ENDLESS, Failure};
use indicatif::ProgressBar;
use labrpc::Fingerprint;
use scenarios::catalogue::Catalogue;
use scenarios::fuzz::events::EventCounts;
use scenarios::fuzz::{FuzzCase, Subject};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;
use std::ops::{ControlFlow, Range};
use std::time::Duration;

#[allow(clippy::disallowed_types, reason = "a campaign may have a time limit")]
type Stopwatch = std::time::Instant;

/// Which seeds to run.
#[derive(Clone, Debug)]
pub(crate) enum SeedChoice {
    /// All seeds of a range.
    Range(Range<u64>),
    /// As many seeds, from 0 on, as can be run in this time.
    For(Duration),
}

/// The fuzz cases to run, and how to run them.
#[derive(Clone)]
pub(crate) struct Campaign {
    pub catalogue: Catalogue,
    pub systems: Vec<Subject>,
    pub seeds: SeedChoice,
    pub shard: Shard,
    pub jobs: usize,
    pub keep_going: bool,
    /// The time between intermediate reports.
    pub report_interval: Duration,
}

/// The figures of several cases of one system, added up.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Figures {
    #[serde(rename = "trials")] // Other programs read this name.
    pub cases: u64,
    pub failed: u64,
    pub simulated_seconds: f64,
    pub cpu_seconds: f64,
    pub messages: u64,
    pub operations: u64,
    /// The sum of the cases' fingerprints, which doesn't depend on the order of the cases.
    #[serde(with = "hexadecimal")]
    pub fingerprint: u64,
    /// How often each rare event occurred.
    pub events: EventCounts,
}

/// JSON readers round large numbers, so fingerprints are written as text.
mod hexadecimal {
    use serde::{Deserialize, Deserializer, Serializer, de::Error};

    #[allow(clippy::trivially_copy_pass_by_ref, reason = "serde prescribes the signature")]
    pub(crate) fn serialize<S: Serializer>(number: &u64, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&format!("{number:016x}"))
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<u64, D::Error> {
        let text = String::deserialize(deserializer)?;
        u64::from_str_radix(&text, 16).map_err(D::Error::custom)
    }
}

impl Figures {
    fn of(system: Subject, report: &Report) -> Self {
        let mut print = Fingerprint::default();
        print.word(report.seed);
        print.word(report.fingerprint);
        let events = system.events().into_iter().filter_map(|event| {
            Some((event.name.to_string(), report.events.get(event.name).copied()?))
        });
        Self {
            cases: 1,
            failed: report.outcome.is_err().into(),
            simulated_seconds: report.simulated.as_secs_f64(),
            cpu_seconds: report.cpu.as_secs_f64(),
            messages: report.totals.delivered,
            operations: report.operations.max(report.commands),
            fingerprint: print.value(),
            events: events.collect(),
        }
    }

    pub(crate) fn add(&mut self, other: Self) {
        self.cases += other.cases;
        self.failed += other.failed;
        self.simulated_seconds += other.simulated_seconds;
        self.cpu_seconds += other.cpu_seconds;
        self.messages += other.messages;
        self.operations += other.operations;
        self.fingerprint = self.fingerprint.wrapping_add(other.fingerprint);
        for (event, times) in other.events {
            *self.events.entry(event).or_default() += times;
        }
    }

    pub(crate) fn messages_per_cpu_second(&self) -> u64 {
        #[allow(clippy::cast_sign_loss, reason = "neither is negative")]
        let rate = (self.messages as f64 / self.cpu_seconds.max(1e-9)) as u64;
        rate
    }

    /// Adds the figures of all systems.
    pub(crate) fn total(figures: &BTreeMap<Subject, Self>) -> Self {
        let mut total = Self::default();
        figures.values().cloned().for_each(|figures| total.add(figures));
        total
    }
}

/// A case that failed.
#[derive(Clone, Debug)]
pub(crate) struct Found {
    pub system: Subject,
    pub seed: u64,
    pub failure: Failure,
}

/// The results of a campaign so far.
pub(crate) struct Results {
    pub figures: BTreeMap<Subject, Figures>,
    pub found: Vec<Found>,
    /// The seeds of the campaign. With a time limit, only the seeds that have been run.
    pub seeds: Range<u64>,
    /// The number of the next case whose result will be added.
    next: u64,
    /// Whether the campaign has ended at a failure.
    pub is_over: bool,
}

impl Results {
    pub(crate) fn new(campaign: &Campaign) -> Self {
        let figures = campaign.systems.iter().map(|system| (*system, Figures::default()));
        let seeds = match &campaign.seeds {
            SeedChoice::Range(range) => range.clone(),
            SeedChoice::For(_) => 0..0,
        };
        Self { figures: figures.collect(), found: Vec::new(), seeds, next: 0, is_over: false }
    }

    fn add(&mut self, system: Subject, report: Report, campaign: &Campaign) {
        self.next += 1;
        self.figures.entry(system).or_default().add(Figures::of(system, &report));
        if matches!(campaign.seeds, SeedChoice::For(_)) {
            self.seeds.end = report.seed + 1;
        }
        if let Err(failure) = report.outcome {
            self.is_over = campaign.ends_at(&failure);
            self.found.push(Found { system, seed: report.seed, failure });
        }
    }
}

impl fmt::Display for Campaign {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let systems: Vec<&str> = self.systems.iter().map(|it| it.name()).collect();
        write!(f, "{}, ", systems.join(", "))?;
        match &self.seeds {
            SeedChoice::Range(range) => write!(f, "{}", seeds(range))?,
            SeedChoice::For(time) => write!(f, "seeds from 0 on for {}", stretch(*time))?,
        }
        if self.shard != Shard::ALL {
            write!(f, ", part {}", self.shard)?;
        }
        write!(f, ", on {}", count(self.jobs, "thread"))
    }
}

impl Campaign {
    /// Returns the system and the seed of a case, or `None` after the last case. Each seed is run with all systems
    /// before the next seed.
    fn case(&self, number: u64) -> Option<(Subject, u64)> {
        let systems = self.systems.len() as u64;
        let (first, end) = match &self.seeds {
            SeedChoice::Range(range) => (range.start, range.end),
            SeedChoice::For(_) => (0, u64::MAX),
        };
        let seed = self.shard.seed(first, number / systems)?;
        (seed < end).then(|| (self.systems[(number % systems) as usize], seed))
    }

    /// Whether the campaign ends at this failure. An endless loop keeps a core busy until the program ends, so it
    /// always ends the campaign.
    fn ends_at(&self, failure: &Failure) -> bool {
        !self.keep_going || failure.property == ENDLESS
    }

    /// Returns the number of cases, or `None` if the campaign has a time limit instead.
    fn count(&self) -> Option<u64> {
        let SeedChoice::Range(range) = &self.seeds else { return None };
        let seeds = self.shard.seeds_below(range.end) - self.shard.seeds_below(range.start);
        Some(seeds.saturating_mul(self.systems.len() as u64))
    }

    /// Runs the campaign. Calls `report` with intermediate results. If `report` fails, the campaign ends.
    pub(crate) fn run(
        &self,
        visible: bool,
        mut report: impl FnMut(&Results) -> Result<(), Stop>,
    ) -> Result<Results, Stop> {
        let start = Stopwatch::now();
        let campaign = self.clone();
        let run_at = move |number| {
            if let SeedChoice::For(limit) = campaign.seeds
                && start.elapsed() >= limit
            {
                return None;
            }
            let (system, seed) = campaign.case(number)?;
            let case = FuzzCase::draw_for(&campaign.catalogue, system, seed);
            TimedRun::of_fuzz_case(&campaign.catalogue, &case)
        };
        let bar = progress(self.count(), visible);
        let mut results = Results::new(self);
        let (mut waiting, mut reported) = (BTreeMap::new(), start.elapsed());
        let options = Options { count_events: true, ..Options::default() };
        run_all(self.jobs, &options, Box::new(run_at), &mut |number, case| {
            let (system, _) = self.case(number).expect("it has run");
            bar.inc(1);
            waiting.insert(number, (system, case));
            while let Some((system, case)) = waiting.remove(&results.next) {
                results.add(system, case, self);
                if results.is_over {
                    return Ok(ControlFlow::Break(()));
                }
            }
            if visible {
                bar.set_message(in_short(&results));
            }
            if start.elapsed() >= reported + self.report_interval {
                reported = start.elapsed();
                report(&results)?;
            }
            Ok(ControlFlow::Continue(()))
        })?;
        bar.finish_and_clear();
        Ok(results)
    }
}

fn in_short(results: &Results) -> String {
    let total = Figures::total(&results.figures);
    let simulated = stretch(Duration::from_secs_f64(total.simulated_seconds));
    let rate = thousands(total.messages_per_cpu_second());
    format!("{simulated} simulated, {rate} messages per CPU second")
}

/// Returns a progress bar that counts cases. `cases` is `None` if their number is unknown.
pub(crate) fn progress(cases: Option<u64>, visible: bool) -> ProgressBar {
    let template = match cases {
        Some(_) => "{elapsed:>4} [{bar:20}] {human_pos} of {human_len} cases, {eta} left; {msg}",
        None => "{elapsed:>4} {human_pos} cases; {msg}",
    };
    bar(cases, template, visible)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn intermediate_results_are_reported() {
        let campaign = Campaign {
            catalogue: Catalogue::reference(),
            systems: vec![scenarios::fuzz::System::Raft.into()],
            seeds: SeedChoice::Range(0..8),
            shard: Shard::ALL,
            jobs: 2,
            keep_going: true,
            report_interval: Duration::ZERO,
        };
        let mut reported = Vec::new();
        let results = campaign.run(false, |results| {
            reported.push(Figures::total(&results.figures).cases);
            Ok(())
        });
        assert_eq!(results.map(|it| it.next).map_err(|_| "stopped"), Ok(8));
        let is_complete = reported.len() == 8 && reported.last() == Some(&8);
        assert!(reported.is_sorted() && is_complete, "{reported:?}");
    }
}
