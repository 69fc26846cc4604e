//! Measures the scenarios of a lab with reads.

use criterion::Criterion;
use harness::run::{Monitors, Options};
use kvraft::rsm::Reads;
use std::time::Duration;

/// Calls `run` with a new seed each time, in three variants: reads through the log, reads by `ReadIndex`, and no monitors.
pub fn measure(c: &mut Criterion, name: &str, run: impl Fn(u64, &Options)) {
    let mut group = c.benchmark_group(name);
    group.sample_size(10).measurement_time(Duration::from_secs(10));
    for (name, monitors, reads) in [
        ("reads through the log", Monitors::On, Reads::Log),
        ("reads by ReadIndex", Monitors::On, Reads::Index),
        ("reads through the log, no monitors", Monitors::Off, Reads::Log),
    ] {
        let options = Options { monitors, reads, ..Options::default() };
        let mut seed = 0;
        group.bench_function(name, |b| {
            b.iter(|| {
                seed += 1;
                run(seed, &options);
            });
        });
    }
    group.finish();
}
