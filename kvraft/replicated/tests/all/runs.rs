//! Runs of the simulation.

use replicated::testing::{Simulation, Testable};
use std::panic::{AssertUnwindSafe, catch_unwind};

/// `LAB_SEEDS=10000` makes long tests of the library.
pub fn seeds() -> u64 {
    std::env::var("LAB_SEEDS").map_or(0, |it| it.parse().unwrap()).max(support::long::cases(10))
}

/// Returns the message with which a simulation fails.
pub fn failure<M: Testable>(test: &Simulation<M>) -> String {
    let panic = catch_unwind(AssertUnwindSafe(|| test.run(0..5))).unwrap_err();
    *panic.downcast::<String>().unwrap()
}
