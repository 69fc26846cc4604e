//! Continues the runs that have reached a rare `sometimes`, with other faults.
//!
//! A bug with several rare stages then needs luck for each stage in turn, and not for all at once.

use super::case::Case;
use super::outcome::Outcome;
use crate::rng::Rng;
use crate::time::SimTime;
use std::collections::VecDeque;

/// How many of the latest runs are kept for each `sometimes`.
const KEPT: usize = 256;

#[derive(Clone, Default)]
struct Situation {
    /// The runs that have reached it early, and when.
    starts: VecDeque<(Case, SimTime)>,
    runs: u64,
}

pub(super) struct Sequels {
    situations: Vec<Situation>,
    runs: u64,
}

impl Sequels {
    #[inline]
    pub(crate) fn new(sometimes: usize) -> Self {
        Self { situations: vec![Situation::default(); sometimes], runs: 0 }
    }

    /// Adds a run that continues no other.
    #[inline]
    pub(crate) fn add(&mut self, outcome: &Outcome) {
        self.runs += 1;
        for (situation, reached) in self.situations.iter_mut().zip(&outcome.reached) {
            let Some(reached) = reached else { continue };
            situation.runs += 1;
            if reached.is_early {
                situation.starts.push_front((outcome.case.clone(), reached.at));
                situation.starts.truncate(KEPT);
            }
        }
    }

    /// Draws a run, and the time after which it goes on in another way.
    #[inline]
    pub(crate) fn draw(&self, rng: &mut Rng) -> Option<&(Case, SimTime)> {
        let is_rare = |it: &&Situation| !it.starts.is_empty() && it.runs < self.runs / 2;
        let rare: Vec<_> = self.situations.iter().filter(is_rare).collect();
        let starts = &rng.pick(&rare)?.starts;
        starts.get(rng.below(starts.len() as u64) as usize)
    }
}
