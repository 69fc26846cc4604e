//! Benchmarks of the scenarios of lab 3, including monitors and linearizability checks.

#![allow(unreachable_pub, reason = "nothing depends on this program")]

mod suite;

use criterion::{Criterion, criterion_group, criterion_main};
use harness::kv_cluster::KvImpl;
use harness::run::run;
use scenarios::suites;
use std::hint::black_box;

/// Runs all 23 scenarios of 3A and 3B with one seed.
fn suite(c: &mut Criterion) {
    let scenarios = suites::lab3();
    suite::measure(c, "one seed of 3A-3B", |seed, options| {
        for scenario in &scenarios {
            black_box(run(scenario, KvImpl::reference(), seed, options).fingerprint);
        }
    });
}

criterion_group!(benches, suite);
criterion_main!(benches);
