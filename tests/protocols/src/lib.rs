//! Six small protocols with 22 published mistakes. They measure how soon a [`Simulation`]
//! finds a bug, and how well it explains it. Each module's doc describes only the correct protocol.

mod common;
pub mod gossip;
pub mod kafka;
pub mod lease;
pub mod raft;
pub mod viewstamped;
pub mod zab;

use labrpc::simulation::{Failure, Report};
use labrpc::{Process, Simulation};
use std::fmt::Debug;
use std::ops::Range;

/// The result of the runs for a range of seeds.
pub type Outcome = Result<Report, Box<Failure>>;

/// A protocol with one mistake, or with none.
pub struct Version {
    /// The name, such as `raft` or `raft::CommitsOldTerm`.
    pub name: String,
    /// Whether it has no mistake.
    pub is_correct: bool,
    run: Box<dyn Fn(Range<u64>) -> Outcome>,
    count_failures: Box<dyn Fn(Range<u64>) -> Report>,
}

impl Version {
    /// Makes one run for each seed, until one fails.
    pub fn run(&self, seeds: Range<u64>) -> Outcome {
        (self.run)(seeds)
    }

    /// Makes one run for each seed, and returns how many have failed.
    pub fn count_failures(&self, seeds: Range<u64>) -> u64 {
        (self.count_failures)(seeds).failed_runs()
    }
}

/// Applies the settings that all protocols share.
fn configure<P: Process>(simulation: Simulation<'static, P>) -> Simulation<'static, P> {
    simulation.jobs(1)
}

/// Returns all versions of all protocols.
pub fn versions() -> Vec<Version> {
    let mut all = versions_of("gossip", gossip::MISTAKES, gossip::simulation);
    all.extend(versions_of("kafka", kafka::MISTAKES, kafka::simulation));
    all.extend(versions_of("lease", lease::MISTAKES, lease::simulation));
    all.extend(versions_of("raft", raft::MISTAKES, raft::simulation));
    all.extend(versions_of("viewstamped", viewstamped::MISTAKES, viewstamped::simulation));
    all.extend(versions_of("zab", zab::MISTAKES, zab::simulation));
    all
}

fn versions_of<M: Copy + Debug + 'static, P: Process + 'static>(
    protocol: &str,
    mistakes: &[M],
    simulation: fn(Option<M>) -> Simulation<'static, P>,
) -> Vec<Version> {
    let version = |name, mistake: Option<M>| Version {
        name,
        is_correct: mistake.is_none(),
        run: Box::new(move |seeds| configure(simulation(mistake)).seeds(seeds).run()),
        count_failures: Box::new(move |seeds| {
            configure(simulation(mistake)).seeds(seeds).count_failures()
        }),
    };
    let mut all = vec![version(protocol.into(), None)];
    for &mistake in mistakes {
        all.push(version(format!("{protocol}::{mistake:?}"), Some(mistake)));
    }
    all
}
