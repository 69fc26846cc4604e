//! Benchmarks of the scenarios of lab 4, including monitors and linearizability checks, and of the
//! throughput of the sharded store with 1 to 16 groups.

#![allow(unreachable_pub, reason = "nothing depends on this program")]

mod suite;

use criterion::{BenchmarkId, Criterion, SamplingMode, criterion_group, criterion_main};
use harness::run::run;
use harness::shard_cluster::ShardImpl;
use scenarios::scale::{Measure, Scale};
use scenarios::suites;
use std::hint::black_box;

/// Runs all 17 scenarios of 4A and 4B with one seed.
fn suite(c: &mut Criterion) {
    let (masters, stores) = (suites::lab4a(), suites::lab4b());
    suite::measure(c, "one seed of 4A-4B", |seed, options| {
        for scenario in &masters {
            black_box(run(scenario, ShardImpl::reference_master(), seed, options).fingerprint);
        }
        for scenario in &stores {
            black_box(run(scenario, ShardImpl::reference(), seed, options).fingerprint);
        }
    });
}

/// Measures the same as `lab scale`, for several numbers of groups. Criterion shows how long the
/// simulation takes. The benchmark also prints the simulated throughput.
fn scale(c: &mut Criterion) {
    let mut group = c.benchmark_group("a store under load, by groups");
    group.sample_size(10).sampling_mode(SamplingMode::Flat);
    let measure = Measure::of(ShardImpl::reference());
    for groups in [1, 2, 4, 8, 16] {
        let (settings, mut figures) = (Scale::new(groups), None);
        group.bench_function(BenchmarkId::from_parameter(groups), |b| {
            b.iter(|| figures = Some(measure.row(settings, 0).expect("it runs")));
        });
        // There are no figures if Criterion's filter skipped this benchmark.
        if let Some(figures) = figures {
            let ops = figures.ops_per_second;
            eprintln!("{groups} groups: {ops:.0} operations per simulated second");
        }
    }
    group.finish();
}

criterion_group!(benches, suite, scale);
criterion_main!(benches);
