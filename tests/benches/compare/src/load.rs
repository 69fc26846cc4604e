//! Two kinds of load: as fast as the answers come, or at fixed times.

use crate::client::{Client, Operation};
use std::cell::{Cell, RefCell};
use std::error::Error;
use std::rc::Rc;
use std::time::{Duration, Instant};
use tokio::task::{JoinSet, spawn_local};
use tokio::time::{sleep, timeout};

/// The keys are 0 to this. [`fill`] writes all of them.
const KEYS: u64 = 10_000;

/// The time between two puts that look for an outage.
const INTERVAL: Duration = Duration::from_millis(5);

/// How long an outage is watched after the leader was killed.
const OUTAGE_LIMIT: Duration = Duration::from_secs(6);

/// Answers that were on their way can arrive this long after a kill. A gap that begins later has
/// another cause, such as a slow sync.
const LATE_ANSWERS: Duration = Duration::from_millis(100);

/// During a change, a client repeats a put after this time. etcd leaves some unanswered while its leader changes.
const PUT_LIMIT: Duration = Duration::from_secs(1);

/// What each client of a closed loop does, again and again.
#[derive(Clone, Copy)]
pub struct Load {
    pub operation: Operation,
    pub clients: usize,
    /// How many requests a client sends together.
    pub pipelined: usize,
}

/// How long each call took, and how long the whole load.
#[derive(Default)]
pub struct Latencies {
    sorted: Vec<Duration>,
    pub total: Duration,
}

impl Latencies {
    pub fn add(&mut self, other: Self) {
        self.sorted.extend(other.sorted);
        self.sorted.sort();
        self.total += other.total;
    }

    pub fn calls(&self) -> usize {
        self.sorted.len()
    }

    pub fn percentile(&self, percent: usize) -> Duration {
        let last = self.sorted.len().saturating_sub(1);
        self.sorted.get((self.sorted.len() * percent / 100).min(last)).copied().unwrap_or_default()
    }
}

/// Writes all keys, so that every get finds a value.
pub async fn fill(port: u16, is_grpc: bool) -> Result<(), Box<dyn Error>> {
    let clients = 64;
    let mut tasks = JoinSet::new();
    for first in 0..clients {
        tasks.spawn_local(async move {
            let keys: Vec<u64> = (first..KEYS).step_by(clients as usize).collect();
            let mut client = Client::connect(port, is_grpc).await?;
            client.call(Operation::Put, &keys).await
        });
    }
    while let Some(result) = tasks.join_next().await {
        result??;
    }
    Ok(())
}

/// Lets each client send its next requests when the last ones are answered.
pub async fn closed_loop(
    port: u16,
    is_grpc: bool,
    load: Load,
    time: Duration,
) -> Result<Latencies, Box<dyn Error>> {
    let mut clients = Vec::new();
    for _ in 0..load.clients {
        clients.push(Client::connect(port, is_grpc).await?);
    }
    let start = Instant::now();
    let mut tasks = JoinSet::new();
    for (number, mut client) in clients.into_iter().enumerate() {
        tasks.spawn_local(async move {
            let (mut key, mut latencies) = (number as u64, Vec::new());
            while start.elapsed() < time {
                let keys = Vec::from_iter((0..load.pipelined).map(|_| {
                    // Steps through all keys, in an order that looks random.
                    key = (key * 4_821 + 1_237) % KEYS;
                    key
                }));
                let sent = Instant::now();
                client.call(load.operation, &keys).await?;
                latencies.push(sent.elapsed());
            }
            Ok::<_, Box<dyn Error>>(latencies)
        });
    }
    let mut sorted = Vec::new();
    while let Some(latencies) = tasks.join_next().await {
        sorted.extend(latencies??);
    }
    let total = start.elapsed();
    sorted.sort_unstable();
    Ok(Latencies { sorted, total })
}

/// Returns the longest time that one of 16 clients needs for a put, from half a second before an event to half a second after it.
pub async fn longest_wait(
    port: u16,
    is_grpc: bool,
    event: impl Future<Output = Result<(), Box<dyn Error>>>,
) -> Result<Duration, Box<dyn Error>> {
    let (is_over, mut tasks) = (Rc::new(Cell::new(false)), JoinSet::new());
    for key in 0..16 {
        let (mut client, is_over) = (Client::connect(port, is_grpc).await?, Rc::clone(&is_over));
        tasks.spawn_local(async move {
            let mut longest = Duration::ZERO;
            while !is_over.get() {
                let sent = Instant::now();
                while !matches!(
                    timeout(PUT_LIMIT, client.call(Operation::Put, &[key])).await,
                    Ok(Ok(()))
                ) {
                    client = Client::connect(port, is_grpc).await?;
                }
                longest = longest.max(sent.elapsed());
            }
            Ok::<_, Box<dyn Error>>(longest)
        });
    }
    sleep(Duration::from_millis(500)).await;
    event.await?;
    sleep(Duration::from_millis(500)).await;
    is_over.set(true);
    let waits = timeout(OUTAGE_LIMIT, tasks.join_all()).await?;
    waits.into_iter().try_fold(Duration::ZERO, |longest, wait| Ok(longest.max(wait?)))
}

/// Sends puts to the given servers at fixed times, whether or not earlier ones are answered. Calls
/// `kill` after a second, and returns the longest time without an answer around that call.
pub async fn outage(ports: &[u16], is_grpc: bool, kill: impl FnOnce()) -> Duration {
    let answers = Rc::new(RefCell::new(vec![Instant::now()]));
    let idle: Vec<Rc<RefCell<Vec<Client>>>> = ports.iter().map(|_| Rc::default()).collect();
    let mut kill_at = Instant::now() + Duration::from_secs(1);
    let mut kill = Some(kill);
    let mut ticks = tokio::time::interval(INTERVAL);
    for key in 0.. {
        ticks.tick().await;
        if Instant::now() >= kill_at
            && let Some(kill) = kill.take()
        {
            // The kill can be later than planned.
            kill_at = Instant::now();
            kill();
        }
        if Instant::now() >= kill_at + OUTAGE_LIMIT {
            break;
        }
        let server = key as usize % ports.len();
        let (port, idle, answers) = (ports[server], Rc::clone(&idle[server]), Rc::clone(&answers));
        spawn_local(async move {
            let free = idle.borrow_mut().pop();
            let mut client = match free {
                Some(client) => client,
                None => Client::connect(port, is_grpc).await.ok()?,
            };
            client.call(Operation::Put, &[key % KEYS]).await.ok()?;
            answers.borrow_mut().push(Instant::now());
            idle.borrow_mut().push(client);
            Some(())
        });
    }
    let mut answers = answers.take();
    answers.push(Instant::now());
    let gaps = answers.windows(2).filter(|it| it[1] > kill_at && it[0] < kill_at + LATE_ANSWERS);
    gaps.map(|pair| pair[1] - pair[0]).max().unwrap_or_default()
}
