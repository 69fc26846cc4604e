//! Benchmarks of the scenarios of lab 2, and of a Raft under constant load. Times depend on the
//! machine, so compare only times of the same run.
//!
//! `cargo bench -p benches --bench lab2`

use criterion::{Criterion, Throughput, criterion_group, criterion_main};
use harness::raft_cluster::RaftImpl;
use harness::run::{self, Monitors, Options};
use raft::Config;
use scenarios::load::{self, Load};
use scenarios::suites;
use std::hint::black_box;
use std::time::Duration;

/// Runs all 28 scenarios of 2A to 2D with one seed, with and without monitors.
fn suite(c: &mut Criterion) {
    let mut group = c.benchmark_group("one seed of 2A-2D");
    group.sample_size(10).measurement_time(Duration::from_secs(5));
    let scenarios = suites::lab2();
    for (name, monitors) in [("all monitors", Monitors::On), ("no monitors", Monitors::Off)] {
        let options = Options { monitors, ..Options::default() };
        let mut seed = 0;
        group.bench_function(name, |b| {
            b.iter(|| {
                seed += 1;
                for scenario in &scenarios {
                    black_box(
                        run::run(scenario, RaftImpl::reference(), seed, &options).fingerprint,
                    );
                }
            });
        });
    }
    group.finish();
}

/// Commits 20,000 commands of 16 bytes on five servers over an unreliable network. A thousand
/// commands arrive per simulated second.
fn constant_load(c: &mut Criterion) {
    const COMMANDS: u64 = 20_000;
    let one_at_a_time = Config::default();
    let pipelined = Config { max_entries: 6, max_in_flight: 16, ..Config::default() };
    for (name, config) in
        [("one append in flight", one_at_a_time), ("six entries, 16 in flight", pipelined)]
    {
        let mut group = c.benchmark_group(format!("constant load, {name}"));
        group.sample_size(10).measurement_time(Duration::from_secs(5));
        let load = Load::standard(config);
        let commit =
            || load::run(RaftImpl::reference(), &load, 1, &[COMMANDS]).expect("the load runs");
        let cost = commit()[0];
        for (unit, amount) in [("commands", cost.commands), ("messages", cost.messages)] {
            group.throughput(Throughput::Elements(amount));
            group.bench_function(unit, |b| b.iter(commit));
        }
        group.finish();
    }
}

/// Commits 10,000 and 100,000 commands without snapshots. The time per command shows whether a long
/// log slows Raft down.
fn growth(c: &mut Criterion) {
    let mut group = c.benchmark_group("commands up to a mark, no snapshots");
    group.sample_size(10).measurement_time(Duration::from_secs(5));
    let load = Load::standard(Config::default());
    for mark in [10_000, 100_000] {
        group.throughput(Throughput::Elements(mark));
        group.bench_function(mark.to_string(), |b| {
            b.iter(|| load::run(RaftImpl::reference(), &load, 1, &[mark]).expect("the load runs"));
        });
    }
    group.finish();
}

criterion_group!(benches, suite, constant_load, growth);
criterion_main!(benches);
