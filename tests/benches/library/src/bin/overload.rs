//! Offers three servers with a slow `apply` more calls than they can take: `overload NEW_FOLDER`.
//!
//! The servers run in this process, with real sockets and real syncs. `apply` sleeps, as if each
//! server had a processor of its own. Calls arrive at a fixed rate, whatever becomes of them.

use replicated::{At, Error, Machine, Pending, Replica};
use serde::{Deserialize, Serialize};
use std::collections::VecDeque;
use std::sync::RwLock;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::thread::{scope, sleep};
use std::time::{Duration, Instant};

const PEERS: [&str; 3] = ["127.0.0.1:14211", "127.0.0.1:14212", "127.0.0.1:14213"];
const COSTS_US: [u64; 3] = [100, 2_000, 20_000];
const LOADS: [f64; 4] = [0.5, 1.0, 2.0, 10.0];

/// How long each load is offered. That is twice the timeout of a call.
const RUN: Duration = Duration::from_secs(10);

/// The pause before each restart.
const BETWEEN_RESTARTS: Duration = Duration::from_secs(2);

#[derive(Default, Serialize, Deserialize)]
struct Slow(u64);

impl Machine for Slow {
    type Op = u64;
    type Reply = ();

    fn apply(&mut self, micros: &u64, _: At) {
        sleep(Duration::from_micros(*micros));
        self.0 += 1;
    }
}

struct Cluster {
    folder: String,
    servers: [RwLock<Option<Replica<Slow>>>; 3],
}

impl Cluster {
    fn new(folder: String) -> Self {
        let cluster = Self { folder, servers: Default::default() };
        (0..3).for_each(|place| cluster.start(place));
        while cluster.server(0).is_none_or(|it| it.call(0).wait().is_err()) {}
        cluster
    }

    fn start(&self, place: usize) {
        let builder = Replica::builder(place + 1, PEERS).data(format!("{}/{place}", self.folder));
        let server = builder.start(Slow::default()).expect("the server can start");
        *self.servers[place].write().unwrap() = Some(server);
    }

    fn restart(&self, place: usize, downtime: Duration) {
        let server = self.servers[place].write().unwrap().take().expect("it runs");
        server.stop().expect("it hasn't failed");
        sleep(downtime);
        self.start(place);
    }

    fn server(&self, place: usize) -> Option<Replica<Slow>> {
        self.servers[place].read().unwrap().clone()
    }

    fn running(&self) -> Vec<Replica<Slow>> {
        (0..3).filter_map(|place| self.server(place)).collect()
    }

    fn term(&self) -> u64 {
        self.running().iter().map(|it| it.status().term).max().unwrap_or_default()
    }
}

#[derive(Default)]
struct Tally {
    calls: u64,
    /// The successes while the load was offered.
    done_in_time: u64,
    unknown: u64,
    longest_pause: Duration,
    time: Duration,
}

/// Spreads `rate` calls a second over some servers until `is_over`, and awaits them.
fn offer(
    servers: impl Fn() -> Vec<Replica<Slow>>,
    cost_us: u64,
    rate: f64,
    is_over: impl Fn(Duration) -> bool,
) -> Tally {
    let (began, mut tally) = (Instant::now(), Tally::default());
    let mut last_success = began;
    let mut under_way: VecDeque<Pending<()>> = VecDeque::new();
    let mut is_offering = true;
    while is_offering || !under_way.is_empty() {
        sleep(Duration::from_millis(10));
        is_offering = is_offering && !is_over(began.elapsed());
        if is_offering {
            tally.time = began.elapsed();
            let servers = servers();
            while (tally.calls as f64) < rate * tally.time.as_secs_f64() {
                tally.calls += 1;
                under_way.push_back(servers[tally.calls as usize % servers.len()].call(cost_us));
            }
        }
        let before = tally.done_in_time;
        under_way.retain_mut(|call| {
            let Some(result) = call.wait_timeout(Duration::ZERO) else { return true };
            tally.done_in_time += u64::from(result.is_ok() && is_offering);
            tally.unknown += u64::from(result.as_ref().is_err_and(Error::may_be_done));
            false
        });
        if is_offering {
            tally.longest_pause = tally.longest_pause.max(last_success.elapsed());
        }
        if tally.done_in_time > before {
            last_success = Instant::now();
        }
    }
    tally
}

/// Returns how many operations `apply` alone does in a second.
fn peak(cost_us: u64) -> f64 {
    let (began, mut machine) = (Instant::now(), Slow::default());
    while began.elapsed() < Duration::from_secs(1) {
        machine.apply(&cost_us, At::new(0, Duration::ZERO));
    }
    machine.0 as f64 / began.elapsed().as_secs_f64()
}

/// Restarts each server twice under a load.
fn restart_all(cluster: &Cluster, cost_us: u64, rate: f64, downtime: Duration) -> Tally {
    let is_over = AtomicBool::new(false);
    scope(|scope| {
        scope.spawn(|| {
            for place in [2, 1, 0, 0, 1, 2] {
                sleep(BETWEEN_RESTARTS);
                cluster.restart(place, downtime);
            }
            sleep(BETWEEN_RESTARTS);
            is_over.store(true, Relaxed);
        });
        offer(|| cluster.running(), cost_us, rate, |_| is_over.load(Relaxed))
    })
}

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let folder = std::env::args().nth(1).ok_or("usage: overload NEW_FOLDER")?;
    println!("   apply  peak/s  load                   served  unknown  elections  longest pause");
    for cost_us in COSTS_US {
        let peak = peak(cost_us);
        let row = |name: &str, load: f64, run: &dyn Fn(&Cluster) -> Tally| {
            let cluster = Cluster::new(format!("{folder}/{cost_us} {name}"));
            let term = cluster.term();
            let Tally { calls, done_in_time, unknown, longest_pause, time } = run(&cluster);
            let served = done_in_time as f64 / time.as_secs_f64() / (peak * load.min(1.0));
            println!(
                "{:>8?} {peak:7.0}  {name:22} {served:6.2} {:6.2} % {:10} {:11} ms",
                Duration::from_micros(cost_us),
                100.0 * unknown as f64 / calls as f64,
                cluster.term() - term,
                longest_pause.as_millis()
            );
        };
        let is_over = |time| time >= RUN;
        for load in LOADS {
            let run = |it: &Cluster| offer(|| it.running(), cost_us, load * peak, is_over);
            row(&format!("{load}"), load, &run);
        }
        // The first server leads a new cluster.
        let follower = |it: &Cluster| Vec::from_iter(it.server(2));
        row("2, at one follower", 2.0, &|it| offer(|| follower(it), cost_us, 2.0 * peak, is_over));
        for downtime in [0, 3].map(Duration::from_secs) {
            let name = format!("1, restarts after {downtime:?}");
            row(&name, 1.0, &|it| restart_all(it, cost_us, peak, downtime));
        }
    }
    Ok(())
}
