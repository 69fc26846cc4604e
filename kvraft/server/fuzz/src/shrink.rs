//! Removes from a failing case what the failure doesn't need.

use crate::campaign::run;
use crate::case::{Case, Pipeline, Reach};
use crate::history::Failure;
use labrpc::Network;

/// How many runs shrinking takes at most.
const MAX_RUNS: usize = 3_000;

/// With how many other seeds a smaller case is tried. Any change shifts all later delays, so it may
/// pass by chance.
const OTHER_SEEDS: u64 = 2;

const SIMPLER: &[fn(&mut Case)] = &[
    |it| it.streams.stalls = 0,
    |it| it.streams.breaks = 0,
    |it| it.streams.cuts = 0,
    |it| it.limits.max_data = None,
    |it| it.limits.quota = None,
    |it| it.limits.wrong_clock = None,
    |it| it.restores_ms.clear(),
    |it| it.limits.max_input = None,
    |it| it.limits.log_limit = None,
    |it| it.limits.sessions = None,
    |it| it.limits.parcel_bytes = None,
    |it| it.limits.disk_bytes = None,
    |it| it.limits.piece_ms = None,
    |it| it.limits.piece_bytes = None,
    |it| it.limits.reply_bytes = None,
    |it| it.limits.script_ms = None,
    |it| it.clerks.reach = Reach::All,
    |it| it.clerks.lost_replies = 0,
    |it| it.clerks.repeated_writes = 0,
    |it| it.clerks.repeated_between_groups = 0,
    |it| it.clerks.varies_calls = false,
    |it| it.network = Network::reliable(),
    |it| (it.groups, it.joined) = (it.groups - 1, it.joined.min(it.groups - 1)),
    |it| it.servers = 1,
    |it| pipelines(it).for_each(|pipeline| pipeline.is_inline = false),
    |it| pipelines(it).for_each(|pipeline| pipeline.ending = None),
];

fn pipelines(case: &mut Case) -> impl Iterator<Item = &mut Pipeline> {
    case.clients.iter_mut().flatten()
}

struct Shrinker {
    case: Case,
    failure: Failure,
    runs: usize,
}

/// Returns a smaller case that violates the same property, and its failure.
pub fn shrink(case: Case, failure: Failure) -> (Case, Failure) {
    let mut shrinker = Shrinker { case, failure, runs: 0 };
    loop {
        let before = shrinker.case.clone();
        shrinker.remove(|case| &mut case.clients);
        shrinker.remove(|case| &mut case.clerk_timeouts_ms);
        shrinker.remove_faults();
        shrinker.remove(|case| &mut case.changes);
        for simplify in SIMPLER {
            shrinker.try_change(simplify);
        }
        for client in 0..shrinker.case.clients.len() {
            shrinker.remove(|case| &mut case.clients[client]);
            for pipeline in 0..shrinker.case.clients[client].len() {
                shrinker.remove(|case| &mut case.clients[client][pipeline].commands);
            }
        }
        if shrinker.case == before {
            return (shrinker.case, shrinker.failure);
        }
    }
}

impl Shrinker {
    /// Keeps a case if it fails in the same way.
    fn try_case(&mut self, case: Case) -> bool {
        if self.runs >= MAX_RUNS || case.check().is_err() {
            return false;
        }
        self.runs += 1;
        let failure = run(&case).failure.filter(|it| it.property == self.failure.property);
        failure.map(|failure| (self.case, self.failure) = (case, failure)).is_some()
    }

    fn try_change(&mut self, change: impl FnOnce(&mut Case)) -> bool {
        let mut case = self.case.clone();
        change(&mut case);
        let mut seeds = [case.seed].into_iter().chain(0..OTHER_SEEDS);
        case != self.case && seeds.any(|seed| self.try_case(Case { seed, ..case.clone() }))
    }

    /// Tries to remove all of a list, then halves, then quarters, down to single elements.
    fn remove<T>(&mut self, list: impl Fn(&mut Case) -> &mut Vec<T>) {
        let mut size = list(&mut self.case).len();
        while size > 0 {
            let mut start = 0;
            while start < list(&mut self.case).len() {
                let end = list(&mut self.case).len().min(start + size);
                if !self.try_change(|case| drop(list(case).drain(start..end))) {
                    start = end;
                }
            }
            size /= 2;
        }
    }

    fn remove_faults(&mut self) {
        let case = self.case.clone();
        case.faults.shrink(case.seed, 6, |faults, seed| {
            self.try_case(Case { faults: faults.clone(), seed, ..case.clone() })
        });
    }
}
