//! Compares the rate of each client with the rate that the servers reach without it.

use crate::cluster::{Cluster, Service};
use crate::{Result, run};
use replicated::{At, Clerk, Client, Machine, Pending, Replica};
use serde::{Deserialize, Serialize};
use std::collections::VecDeque;
use std::time::{Duration, Instant};

const IN_FLIGHT: usize = 64;
const CALLS_PER_TURN: usize = 30_000;
const KEYS: usize = 10_000;
const VALUE_BYTES: usize = 100;

#[derive(Serialize, Deserialize)]
struct Counter(u64);

impl Machine for Counter {
    type Op = String;
    type Reply = u64;

    fn apply(&mut self, _: &String, _: At) -> u64 {
        self.0 += 1;
        self.0
    }
}

pub fn measure(kvraft: &str, time: Duration) -> Result {
    let value = "x".repeat(VALUE_BYTES);
    store(kvraft, &value, time / 2)?;
    machine(&value, time / 2)
}

fn store(kvraft: &str, value: &str, time: Duration) -> Result {
    let mut cluster = Cluster::start(Service::Store { kvraft }, 7001, 3)?;
    let clerk = Clerk::connect(cluster.addresses())?;
    // These are the keys of redis-benchmark.
    let puts = || rate(|| clerk.put(format!("key:{:012}", fastrand::usize(..KEYS)), value));
    let sets = || {
        let leader = cluster.settle()?;
        let port = cluster.port(leader);
        let load = format!("-c {IN_FLIGHT} -n {CALLS_PER_TURN} -r {KEYS} -d {VALUE_BYTES}");
        let table = run("redis-benchmark", &format!("-h 127.0.0.1 -p {port} -t set --csv {load}"))?;
        let rate = table.lines().find_map(|it| it.strip_prefix("\"SET\",\"")?.split('"').next());
        Ok(rate.ok_or(format!("redis-benchmark has printed no rate: {table}"))?.parse()?)
    };
    compare("Clerk::put against SET at the leader", time, puts, sets)
}

fn machine(value: &str, time: Duration) -> Result {
    let folder = tempfile::tempdir()?;
    let peers = ["127.0.0.1:7101", "127.0.0.1:7102", "127.0.0.1:7103"];
    let start = |id: usize| {
        let data = folder.path().join(id.to_string());
        Replica::builder(id, peers).serve_calls().data(data).start(Counter(0))
    };
    let servers = [start(1)?, start(2)?, start(3)?];
    let client = Client::<Counter>::connect(peers)?;
    let remote = || rate(|| client.call(value.into()));
    let local = || {
        let leader = servers[0].wait_for_status(|it| it.leader).wait()?;
        rate(|| servers[leader % 3].call(value.into()))
    };
    compare("Client::call against Replica::call at a follower", time, remote, local)
}

/// Returns the calls per second of one turn.
fn rate<T, E>(begin: impl Fn() -> Pending<T, E>) -> Result<f64>
where
    E: std::error::Error + From<replicated::Error> + Send + Sync + 'static,
{
    let began = Instant::now();
    let mut under_way: VecDeque<_> = (0..IN_FLIGHT).map(|_| begin()).collect();
    let mut begun = IN_FLIGHT;
    while let Some(pending) = under_way.pop_front() {
        pending.wait()?;
        if begun < CALLS_PER_TURN {
            under_way.push_back(begin());
            begun += 1;
        }
    }
    Ok(CALLS_PER_TURN as f64 / began.elapsed().as_secs_f64())
}

/// Measures both rates in turn, and prints their medians and the median of their ratios.
fn compare(
    title: &str,
    time: Duration,
    client: impl Fn() -> Result<f64>,
    mut baseline: impl FnMut() -> Result<f64>,
) -> Result {
    let began = Instant::now();
    let mut turns = Vec::new();
    while began.elapsed() < time {
        turns.push((client()?, baseline()?));
    }
    println!(
        "{title}: {:.0} and {:.0} a second, ratio {:.2} (medians of {} turns)",
        median(turns.iter().map(|(client, _)| *client)),
        median(turns.iter().map(|(_, baseline)| *baseline)),
        median(turns.iter().map(|(client, baseline)| client / baseline)),
        turns.len()
    );
    Ok(())
}

pub fn median(values: impl Iterator<Item = f64>) -> f64 {
    let mut values: Vec<_> = values.collect();
    values.sort_by(f64::total_cmp);
    values[(values.len() - 1) / 2].midpoint(values[values.len() / 2])
}
