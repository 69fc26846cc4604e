//! Calls three servers in this process, with real sockets and real syncs: `calls NEW_FOLDER`.

use replicated::{At, Machine, Pending, Replica};
use serde::{Deserialize, Serialize};
use std::collections::VecDeque;
use std::time::{Duration, Instant};

#[derive(Default, Serialize, Deserialize)]
struct Counter(u64);

impl Machine for Counter {
    type Op = String;
    type Reply = u64;

    fn apply(&mut self, _: &String, _: At) -> u64 {
        self.0 += 1;
        self.0
    }
}

/// Keeps this many requests under way for a second. Returns how many are answered in a second.
fn rate(in_flight: usize, begin: &dyn Fn() -> Pending<u64>) -> f64 {
    let (began, mut done) = (Instant::now(), 0);
    let mut under_way: VecDeque<_> = (0..in_flight).map(|_| begin()).collect();
    while let Some(pending) = under_way.pop_front() {
        pending.wait().expect("there are no faults");
        done += 1;
        under_way.extend((began.elapsed() < Duration::from_secs(1)).then(begin));
    }
    f64::from(done) / began.elapsed().as_secs_f64()
}

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let folder = std::env::args().nth(1).ok_or("usage: calls NEW_FOLDER")?;
    let peers = ["127.0.0.1:14201", "127.0.0.1:14202", "127.0.0.1:14203"];
    let start =
        |id| Replica::builder(id, peers).data(format!("{folder}/{id}")).start(Counter::default());
    let servers = [start(1)?, start(2)?, start(3)?];
    let leader = servers[0].wait_for_status(|it| it.leader).wait()?;
    println!("in flight              1       16      256     4096");
    for (role, server) in [("leader", &servers[leader - 1]), ("follower", &servers[leader % 3])] {
        let row = |what: &str, begin: &dyn Fn() -> Pending<u64>| {
            let rates = [1, 16, 256, 4096].map(|it| format!("{:9.0}", rate(it, begin)));
            println!("{what}, {role:9}{}", rates.concat());
        };
        row("call", &|| server.call("x".repeat(100)));
        row("read", &|| server.read(|it| it.0));
    }
    Ok(())
}
