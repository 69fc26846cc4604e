//! Shrinks a failing case, so that only what causes the failure is left.
//!
//! Removing faults one by one isn't enough. Removing even an irrelevant fault changes the delays of
//! later messages. So another server may become the leader, which can hide the failure. Two things
//! help:
//!
//! - Each smaller case runs with a few other seeds too. The fewer cases a step of the search has to
//!   try, the more seeds it tries for each.
//! - The search removes a fault together with its end, such as a crash and the restart, and tries
//!   to remove many faults at once before it tries single ones.

mod smaller;

use super::FuzzCase;
use harness::Failure;
use kvraft::rsm::Reads;
use smaller::{SIMPLER_NETWORKS, keep_clients, keep_groups, keep_servers, round_down, shorten_gap};
use std::time::Duration;

/// The default limit for the number of runs.
pub const ATTEMPTS: usize = 10_000;

/// The approximate number of runs in one step of the search: the cases that it tries, times the
/// seeds for each.
const EFFORT: usize = 48;

/// If more faults than this are left at the end, the search starts again with more seeds.
const FEW: usize = 5;

/// How many seeds to try for each smaller case, except when [`Plan::shrink`](labrpc::Plan::shrink) removes faults.
const SEEDS: usize = 4;

/// The result of shrinking.
#[derive(Clone, Debug)]
pub struct Shrunk {
    /// The smallest failing case that was found.
    pub case: FuzzCase,
    /// How the smallest case fails.
    pub failure: Failure,
    /// The number of runs that the search took.
    pub attempts: usize,
}

/// Shrinks a failing case: fewer faults, servers, groups, clients and operations, a simpler network
/// and configuration, and a shorter run. The result can have another seed.
///
/// `fails` runs a case and returns its failure. A smaller case counts as failing only if it
/// violates the same property as `failure`. The search ends when no smaller case fails, or after
/// `attempts` runs. It is deterministic: the same case always gives the same result.
pub fn shrink(
    case: &FuzzCase,
    failure: &Failure,
    attempts: usize,
    fails: impl FnMut(&FuzzCase) -> Option<Failure>,
) -> Shrunk {
    let best = Shrunk { case: case.clone(), failure: failure.clone(), attempts: 0 };
    let mut shrinker = Shrinker { best, max_attempts: attempts, effort: EFFORT, fails };
    // Faults after the failure can't matter.
    shrinker.end_after_failure();
    loop {
        let before = shrinker.best.case.clone();
        shrinker.shrink_plan();
        shrinker.remove_lasting_faults();
        shrinker.simplify();
        shrinker.shorten();
        shrinker.round_times();
        if shrinker.best.attempts >= attempts {
            return shrinker.best;
        }
        if shrinker.best.case == before {
            if before.faults.0.len() <= FEW {
                return shrinker.best;
            }
            shrinker.effort *= 4;
        }
    }
}

struct Shrinker<F> {
    best: Shrunk,
    max_attempts: usize,
    effort: usize,
    fails: F,
}

impl<F: FnMut(&FuzzCase) -> Option<Failure>> Shrinker<F> {
    /// Runs a smaller case with up to `seeds` seeds: its own, then 0, 1, 2 and so on. If a run
    /// violates the same property as the original case, keeps the smaller case and returns true.
    fn try_case(&mut self, case: &FuzzCase, seeds: usize) -> bool {
        if *case == self.best.case {
            return false;
        }
        let others = (0..).filter(|seed| *seed != case.seed);
        let mut seeds = std::iter::once(case.seed).chain(others).take(seeds.max(1));
        seeds.any(|seed| self.attempt(FuzzCase { seed, ..case.clone() }))
    }

    /// Runs a case, unless the attempts are used up. Keeps the case and returns true if it violates the same property.
    fn attempt(&mut self, case: FuzzCase) -> bool {
        if self.best.attempts >= self.max_attempts {
            return false;
        }
        self.best.attempts += 1;
        let is_same = |failure: &Failure| failure.property == self.best.failure.property;
        let Some(failure) = (self.fails)(&case).filter(is_same) else { return false };
        (self.best.case, self.best.failure) = (case, failure);
        true
    }

    fn change(&mut self, seeds: usize, change: impl FnOnce(&mut FuzzCase)) -> bool {
        let mut case = self.best.case.clone();
        change(&mut case);
        self.try_case(&case, seeds)
    }

    /// Removes faults from the plan.
    fn shrink_plan(&mut self) {
        let case = self.best.case.clone();
        case.faults.shrink(case.seed, self.effort, |faults, seed| {
            self.attempt(FuzzCase { seed, faults: faults.clone(), ..case.clone() })
        });
    }

    /// Removes faults that begin after the phase with faults, and never end.
    fn remove_lasting_faults(&mut self) {
        let mut at = 0;
        while at < self.best.case.lasting_faults.len() {
            if !self.change(SEEDS, |case| drop(case.lasting_faults.remove(at))) {
                at += 1;
            }
        }
    }

    /// Simplifies the network and the configuration, and reduces the numbers of servers, groups,
    /// clients, keys and operations.
    fn simplify(&mut self) {
        for simplify in SIMPLER_NETWORKS {
            self.change(SEEDS, |case| simplify(&mut case.network));
        }
        self.change(SEEDS, |case| case.reads = Reads::Log);
        self.change(SEEDS, |case| case.max_entries = 64);
        self.change(SEEDS, |case| case.max_in_flight = 1);
        self.change(SEEDS, |case| case.snapshot_tail = 0);
        self.change(SEEDS, |case| case.pre_vote = false);
        self.change(SEEDS, |case| case.check_quorum = case.pre_vote);
        self.change(SEEDS, |case| case.batching = false);
        self.change(SEEDS, |case| (case.snapshots, case.part_bytes) = (None, None));
        self.change(SEEDS, |case| case.part_bytes = None);
        self.change(SEEDS, |case| case.restart_receivers = false);
        self.reduce_members(|case| case.servers, keep_servers);
        self.reduce_members(|case| case.groups, keep_groups);
        self.reduce_members(|case| case.clients, keep_clients);
        self.reduce(1, |case| case.keys as u64, |case, keys| case.keys = keys as usize);
        self.reduce(1, |case| case.operations, |case, operations| case.operations = operations);
        self.change(SEEDS, |case| case.pause_ms = 0);
    }

    /// Tries to remove servers, groups or clients: first all except the first few, then single
    /// ones.
    fn reduce_members(
        &mut self,
        number: fn(&FuzzCase) -> usize,
        keep: fn(&mut FuzzCase, &dyn Fn(usize) -> bool),
    ) {
        for few in 1..number(&self.best.case) {
            if self.change(SEEDS, |case| keep(case, &|it| it < few)) {
                break;
            }
        }
        for one in (0..number(&self.best.case)).rev() {
            if number(&self.best.case) > 1 {
                self.change(SEEDS, |case| keep(case, &|it| it != one));
            }
        }
    }

    /// Reduces a number of the case as far as possible, but not below `least`, in steps that get
    /// smaller.
    fn reduce(&mut self, least: u64, number: fn(&FuzzCase) -> u64, set: fn(&mut FuzzCase, u64)) {
        let mut step = number(&self.best.case).saturating_sub(least);
        while step > 0 {
            let now = number(&self.best.case);
            if now < least + step || !self.change(SEEDS, |case| set(case, now - step)) {
                step /= 2;
            }
        }
    }

    /// Ends the phase with faults right after the failure.
    fn end_after_failure(&mut self) {
        let at = Duration::from_nanos(self.best.failure.nanos).as_millis() as u64 + 1;
        if at < self.best.case.fault_phase_ms {
            self.change(1, |case| smaller::end_at(case, at));
        }
    }

    /// Shortens the phase with faults, and the time between faults.
    fn shorten(&mut self) {
        self.end_after_failure();
        self.reduce(1, |case| case.fault_phase_ms, smaller::end_at);
        for at in 0..self.best.case.faults.0.len() {
            for parts in [1, 2, 4] {
                if self.change(SEEDS, |case| shorten_gap(case, at, parts)) {
                    break;
                }
            }
        }
    }

    /// Rounds down the times of the faults: first all times together, then each on its own.
    fn round_times(&mut self) {
        for unit in [1_000, 100, 10, 1] {
            let unit = Duration::from_millis(unit);
            if self.change(SEEDS, |case| round_down(case, unit, 0..usize::MAX)) {
                break;
            }
        }
        for at in 0..self.best.case.faults.0.len() {
            for unit in [1_000, 100, 10, 1] {
                let unit = Duration::from_millis(unit);
                if self.change(1, |case| round_down(case, unit, at..at + 1)) {
                    break;
                }
            }
        }
    }
}
