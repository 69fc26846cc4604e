//! A slow `Machine` under bursts of calls, in the simulator of `replicated` 0.8.0.

use replicated::testing::{Simulation, Totals};
use replicated::{At, Machine};
use serde::{Deserialize, Serialize};
use std::time::Duration;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Sum(u64);

impl Machine for Sum {
    type Op = u64;
    type Reply = u64;

    fn apply(&mut self, number: &u64, _: At) -> u64 {
        self.0 += number;
        self.0
    }
}

pub fn bursts_are_refused_in_part() {
    let totals: Totals = Simulation::new(Sum(0))
        .clients(1, |_, _| 1)
        .apply_time(Duration::from_millis(50))
        .bursts(300, |rng| rng.below(10))
        .run(0..1);
    assert!(totals.operations > 0 && totals.busy > 0, "{totals:?}");
}
