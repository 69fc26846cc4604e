//! Measures how the throughput of the sharded store grows with the number of groups.
//!
//! Servers need some simulated time for each message, so a group has a maximum throughput. Each
//! client sends one operation after the other, without pauses. The command `lab scale` prints a
//! table, and each row of it needs two runs:
//!
//! - *Throughput* is measured with enough clients to saturate each group: [twice as
//!   many](Measure::saturate) would complete hardly more operations.
//! - *Latency* is measured with a [quarter](LATENCY_SHARE) of these clients, because at full load
//!   it depends mostly on the number of clients that wait.
//!
//! Each client uses the keys of one shard. With random keys, all clients would soon wait for the
//! slowest group, and only that group would be measured.
//!
//! Clients start one after the other. The measurement begins when each client has got a reply and
//! the throughput is steady. All figures are in simulated time, so they are the same on every
//! machine.

use crate::load::result_of;
use harness::run::Testbed;
use harness::script::Task;
use harness::shard_cluster::{Admin, Setup, ShardImpl, ShardLab};
use harness::simulation::Limits;
use harness::{Outcome, ensure, fail};
use kvraft::rsm::Reads;
use labrpc::{SimTime, Trace};
use linearizability::KvOp;
use shardkv::shard_of;
use shardmaster::{Config, Shard};
use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::Duration;

/// The number of shards: one for each possible first character of a key, 0x20 to 0x7F.
pub const SHARDS: u16 = 96;

/// To measure latency, the number of clients that saturate the groups is divided by this number.
pub const LATENCY_SHARE: usize = 4;

/// A group is saturated if twice as many clients increase its throughput by less than this factor.
pub const WORTH_DOUBLING: f64 = 1.05;

/// How many clients [`Measure::saturate`] tries first, and how many at most.
const SEARCHED: [usize; 2] = [8, 512];

/// How long to wait for a steady throughput, as a multiple of [`Scale::window`].
const WARM_UP: usize = 30;

/// The distance between the shards of two successive clients. It has no common divisor with
/// [`SHARDS`], so any number of clients is spread evenly over the groups.
const STRIDE: u64 = 37;

/// The time between the starts of two clients, as a multiple of [`Scale::service_time`]. A client
/// first asks the master for the configuration, and the master can't serve all clients at once.
const START_INTERVAL: u32 = 4;

/// The settings of a measurement.
#[derive(Clone, Copy, Debug)]
pub struct Scale {
    /// The number of groups.
    pub groups: usize,
    /// The number of clients per group.
    pub clients_per_group: usize,
    /// The simulated time that a server needs for each message.
    pub service_time: Duration,
    /// How long to measure. Only operations that end in this time window count.
    pub window: Duration,
    /// How servers serve reads.
    pub reads: Reads,
}

impl Scale {
    /// Returns the default settings, with enough clients to saturate the groups of the reference
    /// implementation.
    pub fn new(groups: usize) -> Self {
        Self {
            groups,
            clients_per_group: 64,
            service_time: Duration::from_micros(850),
            window: Duration::from_secs(2),
            reads: Reads::Log,
        }
    }

    /// Returns the settings for measuring latency, with [fewer clients](LATENCY_SHARE).
    #[must_use]
    pub fn for_latency(self) -> Self {
        Self { clients_per_group: self.clients_per_group.div_ceil(LATENCY_SHARE), ..self }
    }

    /// Returns the number of clients of all groups together.
    pub fn clients(&self) -> usize {
        self.groups * self.clients_per_group
    }
}

/// The largest latencies of operations, in simulated time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Latencies {
    /// The largest latency in a window without configuration changes.
    pub quiet: Duration,
    /// The largest latency for shards that stay in their group while another group joins.
    pub unaffected: Duration,
    /// The largest latency for shards that move to the group that joins.
    pub affected: Duration,
}

/// The results for one number of groups.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Figures {
    /// Operations per second of simulated time, with [all](Scale::clients) clients.
    pub ops_per_second: f64,
    /// Latencies with [fewer](LATENCY_SHARE) clients.
    pub latencies: Latencies,
}

/// Measures an implementation of the sharded store.
#[derive(Clone, Copy, Debug)]
pub struct Measure {
    store: ShardImpl,
}

impl Measure {
    /// Creates the measurement of an implementation.
    pub fn of(store: ShardImpl) -> Self {
        Self { store }
    }

    /// Measures throughput and latencies.
    pub fn row(&self, scale: Scale, seed: u64) -> Outcome<Figures> {
        let ops_per_second = self.throughput(scale, seed)?;
        Ok(Figures { ops_per_second, latencies: self.latencies(scale.for_latency(), seed)? })
    }

    /// Measures the throughput: operations per second of simulated time.
    pub fn throughput(&self, scale: Scale, seed: u64) -> Outcome<f64> {
        run(self.store, scale, seed, async move |benchmark: Benchmark| {
            let from = benchmark.warm_up().await?;
            benchmark.lab.sleep(scale.window).await;
            let window = benchmark.ended_in(from, benchmark.lab.now());
            benchmark.began_recently(&window, from)?;
            benchmark.end().await;
            Ok(window.len() as f64 / scale.window.as_secs_f64())
        })
    }

    /// Measures the largest latencies in a window without configuration changes, and in a window in
    /// which another group joins.
    pub fn latencies(&self, scale: Scale, seed: u64) -> Outcome<Latencies> {
        run(self.store, scale, seed, async move |benchmark: Benchmark| {
            let quiet_from = benchmark.warm_up().await?;
            benchmark.lab.sleep(scale.window).await;
            let (change_from, before) = (benchmark.lab.now(), benchmark.config.clone());
            benchmark.lab.join(benchmark.admin, &[benchmark.newcomer]).await?;
            let after = benchmark.lab.query(benchmark.admin, None).await?;
            benchmark.lab.sleep((change_from + scale.window).since(benchmark.lab.now())).await;
            let end = benchmark.lab.now();
            benchmark.newcomer_serves(&before, &after).await?;
            benchmark.end().await;

            let quiet = benchmark.ended_in(quiet_from, change_from);
            benchmark.began_recently(&quiet, quiet_from)?;
            let mut change = benchmark.ended_in(change_from, benchmark.lab.now());
            change.retain(|it| it.began < end);
            benchmark.began_recently(&change, change_from)?;
            let (affected, unaffected): (Vec<Done>, Vec<Done>) =
                change.into_iter().partition(|it| before.owner(it.shard) != after.owner(it.shard));
            Ok(Latencies {
                quiet: largest(&quiet)?,
                unaffected: largest(&unaffected)?,
                affected: largest(&affected)?,
            })
        })
    }

    /// Finds out how many clients saturate one group. Doubles the number of clients until the
    /// throughput hardly increases, and returns the number before the last doubling.
    pub fn saturate(&self, scale: Scale, seed: u64) -> Outcome<Saturation> {
        let (mut tried, [mut clients, most]) = (Vec::<(usize, f64)>::new(), SEARCHED);
        loop {
            let one = Scale { groups: 1, clients_per_group: clients, ..scale };
            let now = self.throughput(one, seed)?;
            let before = tried.last().copied();
            tried.push((clients, now));
            if let Some((clients, before)) = before
                && now < WORTH_DOUBLING * before
            {
                return Ok(Saturation { clients, tried });
            }
            ensure!(clients < most, "saturation", "{clients} clients don't saturate a group");
            clients *= 2;
        }
    }
}

/// The result of [`Measure::saturate`]: how many clients saturate a group.
#[derive(Clone, Debug, PartialEq)]
pub struct Saturation {
    /// The number of clients.
    pub clients: usize,
    /// Each number of clients that was tried, with the throughput in operations per second.
    pub tried: Vec<(usize, f64)>,
}

fn largest(done: &[Done]) -> Outcome<Duration> {
    match done.iter().map(|it| it.ended.since(it.began)).max() {
        Some(latency) => Ok(latency),
        None => fail!("a load", "can't measure a latency: no operation completed"),
    }
}

/// An operation that completed.
#[derive(Clone, Copy)]
struct Done {
    shard: Shard,
    began: SimTime,
    ended: SimTime,
}

/// A store under load.
struct Benchmark {
    lab: ShardLab,
    scale: Scale,
    admin: Admin,
    /// The group that joins while latency is measured.
    newcomer: u64,
    config: Config,
    shared: Rc<Shared>,
    clients: RefCell<Vec<Task<()>>>,
}

/// The state that all clients share.
#[derive(Default)]
struct Shared {
    stop: Cell<bool>,
    /// How many clients have got a reply.
    served: Cell<usize>,
    log: RefCell<Vec<Done>>,
}

fn run<T: 'static, F: Future<Output = Outcome<T>> + 'static>(
    store: ShardImpl,
    scale: Scale,
    seed: u64,
    script: impl FnOnce(Benchmark) -> F + 'static,
) -> Outcome<T> {
    let limits = Limits { time: Duration::from_secs(600), steps: u64::MAX, rate: u64::MAX };
    let plain = Setup::new();
    let config = kvraft::rsm::Config { reads: scale.reads, ..plain.config.clone() };
    let setup = Setup { shards: SHARDS, limits, config, ..plain };
    let lab = ShardLab::new(store, setup, seed, Trace::off());
    let result =
        result_of(&lab, |lab| async move { script(Benchmark::start(lab, scale).await?).await })?;
    lab.cluster().check_histories()?;
    Ok(result)
}

impl Benchmark {
    async fn start(lab: ShardLab, scale: Scale) -> Outcome<Self> {
        let gids: Vec<u64> = (0..=scale.groups as u64).map(|group| 100 + group).collect();
        let (&newcomer, first) = gids.split_last().expect("there is at least the newcomer");
        lab.add_groups(gids.iter().copied());
        let admin = lab.admin();
        lab.join(admin, first).await?;
        // Enough time for the groups to elect leaders and get their shards.
        lab.sleep_ms(2_000).await;
        let config = lab.query(admin, None).await?;
        lab.world(|world| {
            for id in world.ids() {
                world.set_service_time(id, scale.service_time);
            }
        });
        let shared = Rc::new(Shared::default());
        let clients = (0..scale.clients() as u32).map(|number| {
            let begins = scale.service_time * START_INTERVAL * number;
            let shard = Shard::new((u64::from(number) * STRIDE % u64::from(SHARDS)) as u16);
            lab.spawn(client(lab.clone(), shard, begins, Rc::clone(&shared)))
        });
        let clients = RefCell::new(clients.collect());
        Ok(Self { lab, scale, admin, newcomer, config, shared, clients })
    }

    /// Waits until every client has got a reply and the throughput is steady. Returns the current
    /// time.
    async fn warm_up(&self) -> Outcome<SimTime> {
        let all = self.scale.clients();
        self.lab.sleep(self.scale.service_time * START_INTERVAL * all as u32).await;
        let (mut before, mut seen) = (0, self.shared.log.borrow().len());
        for _ in 0..WARM_UP {
            self.lab.sleep(self.scale.window).await;
            let ended = self.shared.log.borrow().len();
            let now = ended - seen;
            let is_steady = 20 * now.abs_diff(before) <= now;
            if self.shared.served.get() == all && is_steady && now > 0 {
                return Ok(self.lab.now());
            }
            (before, seen) = (now, ended);
        }
        let (served, window) = (self.shared.served.get(), self.scale.window);
        fail!(
            "a steady load",
            "no steady throughput after {WARM_UP} windows of {window:?}: {served} of {all} clients \
             have got a reply, and {before} operations completed in the last window"
        )
    }

    /// Returns the operations that ended in a window.
    fn ended_in(&self, from: SimTime, to: SimTime) -> Vec<Done> {
        let log = self.shared.log.borrow();
        log.iter().filter(|it| it.ended > from && it.ended <= to).copied().collect()
    }

    /// Fails if one of the `counted` operations began more than a window's length before `from`.
    /// Such slow operations need longer windows.
    fn began_recently(&self, counted: &[Done], from: SimTime) -> Outcome {
        let window = self.scale.window;
        let eldest = counted.iter().min_by_key(|it| it.began);
        if let Some(Done { began, ended, shard }) = eldest
            && from.since(*began) > window
        {
            let took = ended.since(*began);
            fail!(
                "a window that is long enough",
                "an operation on {shard} took {took:?}; use windows longer than {window:?}"
            );
        }
        Ok(())
    }

    /// Checks that the group that joined has got its shards: cuts it off from the other groups, and
    /// reads one key of each of these shards.
    async fn newcomer_serves(&self, before: &Config, after: &Config) -> Outcome {
        let (lab, newcomer) = (&self.lab, self.newcomer);
        self.cut_off_newcomer(true);
        let moved: Vec<Shard> =
            after.all_shards().filter(|&it| before.owner(it) != after.owner(it)).collect();
        let read = |&shard: &Shard| {
            lab.fork(|lab| async move { lab.get(lab.client(), key_of(shard, 0)).await })
        };
        let reads: Vec<_> = moved.iter().map(read).collect();
        let (asked, served) = (reads.len(), || reads.iter().filter(|it| it.is_finished()).count());
        let until = lab.now() + self.scale.window;
        while served() < asked && lab.now() < until {
            lab.sleep_ms(10).await;
        }
        self.cut_off_newcomer(false);
        let (served, window) = (served(), self.scale.window);
        ensure!(
            served == asked,
            "the newcomer serves",
            "group {newcomer} serves only {served} of its {asked} shards {window:?} after it joined"
        );
        Ok(())
    }

    fn cut_off_newcomer(&self, cut: bool) {
        let newcomer = self.lab.group(self.newcomer);
        let others = self.lab.groups().into_iter().filter(|(gid, _)| *gid != self.newcomer);
        for other in others.flat_map(|(_, servers)| servers) {
            for &one in &newcomer {
                self.lab.set_link(one, other, !cut);
            }
        }
    }

    /// Stops all clients.
    async fn end(&self) {
        self.shared.stop.set(true);
        let clients = self.clients.take();
        for client in clients {
            client.await;
        }
    }
}

/// Returns a key of a shard. Another number gives another key.
fn key_of(shard: Shard, number: u64) -> String {
    let mut first = (0..SHARDS).map(|it| char::from(b' ' + it as u8));
    let of_shard = |it: &char| shard_of(it.encode_utf8(&mut [0; 1]), usize::from(SHARDS)) == shard;
    let first = first.find(of_shard).expect("each shard has a first character");
    format!("{first}{number}")
}

/// Runs a client that puts and gets keys of one shard without pauses, until told to stop.
async fn client(lab: ShardLab, shard: Shard, begins: Duration, shared: Rc<Shared>) {
    lab.sleep(begins).await;
    let (client, mut number, mut is_served) = (lab.client(), 0_u64, false);
    while !shared.stop.get() {
        let key = key_of(shard, lab.below(4));
        let op = if lab.chance(1, 2) {
            number += 1;
            KvOp::put(key, format!("{}.{number}|", client.number))
        } else {
            KvOp::get(key)
        };
        let began = lab.now();
        lab.call(client, op).await;
        shared.log.borrow_mut().push(Done { shard, began, ended: lab.now() });
        if !is_served {
            is_served = true;
            shared.served.set(shared.served.get() + 1);
        }
    }
}
