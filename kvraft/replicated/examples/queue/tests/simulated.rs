//! Tests the queue in the simulator.

use queue::{Job, Op, Queue};
use replicated::testing::Simulation;

#[test]
fn a_job_is_in_one_place() {
    let totals = Simulation::new(Queue::default())
        .clients(1, |_, rng| Op::Push(rng.below(100).into()))
        .clients(3, |last, rng| match last {
            Some(&Some(Job { lease: Some(lease), .. })) if rng.chance(9, 10) => {
                Op::Finish { lease }
            }
            _ => Op::Take,
        })
        .invariant("a taken job doesn't wait", |queue| {
            queue.taken.values().all(|(_, job)| queue.waiting.iter().all(|it| it.id != job.id))
        })
        .run(0..10);
    assert!(totals.expiries > 0 && totals.repeats > 0, "{totals:?}");
}
