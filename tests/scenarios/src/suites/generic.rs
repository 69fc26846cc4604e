//! The script that most scenarios of labs 3A and 3B share (`GenericTest` in the Go suite), and its
//! checks.

use super::background::restart_all;
use harness::kv_cluster::{ELECTION_MS, KvLab};
use harness::property::{Rule, TooSlow, Unsafe};
use harness::{Outcome, ensure};
use linearizability::KvOp;
use std::cell::Cell;
use std::ops::Range;
use std::rc::Rc;
use std::time::Duration;

/// The settings in which the scenarios that run [`generic`] differ, here and in the part `replicas`.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Load {
    /// The number of clients.
    pub clients: u64,
    /// Whether all servers crash and restart after each of the script's three rounds.
    pub crash: bool,
    /// Whether the servers are split into two random groups for about a second at a time.
    pub partitions: bool,
    /// Whether clients share several keys. Otherwise, each client keeps to one key.
    pub random_keys: bool,
}

/// Returns a string for a client to write. It's unique in a run if no client uses a number twice.
pub fn token(client: u64, number: u64) -> String {
    format!("x {client} {number} y")
}

/// Checks that a value contains these appends of a client, each once and in order. The value may
/// also contain other appends.
pub fn check_appends(value: &str, client: u64, numbers: Range<u64>) -> Outcome {
    // If the value is correct, this single pass is enough. If not, the loop below finds the error.
    let prefix = format!("x {client} ");
    let appends =
        value.split(&prefix).skip(1).filter_map(|rest| rest.split_once(" y")?.0.parse().ok());
    if appends.filter(|number| numbers.contains(number)).eq(numbers.clone()) {
        return Ok(());
    }
    let mut last = None;
    for number in numbers {
        let token = token(client, number);
        let Some(at) = value.find(&token) else {
            harness::fail!(Unsafe::ExactlyOnce, "the append {token:?} is missing in {value:?}");
        };
        ensure!(
            value.rfind(&token) == Some(at),
            Unsafe::ExactlyOnce,
            "the append {token:?} was executed more than once: {value:?}"
        );
        ensure!(last < Some(at), Unsafe::OrderOfAppends, "{token:?} is out of order in {value:?}");
        last = Some(at);
    }
    Ok(())
}

/// Runs a client until told to stop. Returns the numbers of its appends to its own key, and the
/// key's value.
async fn client(
    lab: KvLab,
    load: Load,
    number: u64,
    first: u64,
    done: Rc<Cell<bool>>,
) -> Outcome<(Range<u64>, String)> {
    let client = lab.client_as(number);
    let (mut next, mut value) = (first, String::new());
    if !load.random_keys {
        value = token(number, next);
        next += 1;
        lab.put(client, number.to_string(), value.clone()).await;
    }
    let written = next;
    let longest_pause_ms = lab.cluster().longest_pause_ms(load.clients);
    while !done.get() {
        if longest_pause_ms > 0 {
            lab.sleep_between(0..longest_pause_ms).await;
        }
        let key = if load.random_keys { lab.below(load.clients) } else { number }.to_string();
        let token = token(number, next);
        if lab.chance(1, 2) {
            if !load.random_keys {
                value.push_str(&token);
            }
            lab.call(client, KvOp::Append { key, value: token }).await;
            next += 1;
        } else if load.random_keys && lab.chance(1, 10) {
            lab.call(client, KvOp::Put { key, value: token }).await;
            next += 1;
        } else {
            let got = lab.get(client, key).await;
            ensure!(
                load.random_keys || got == value,
                Unsafe::Get,
                "client {} read {got:?} instead of {value:?}, which it had written",
                client.id
            );
        }
    }
    Ok((written..next, value))
}

/// Partitions the servers at random again and again. The last partition stays.
async fn partitioner(lab: KvLab, done: Rc<Cell<bool>>) {
    while !done.get() {
        let (one, other) = lab.everyone().into_iter().partition(|_| lab.chance(1, 2));
        lab.partition(&[one, other]);
        lab.sleep_between(ELECTION_MS..ELECTION_MS + 200).await;
    }
}

/// Runs three rounds. In each, clients work for five seconds, then all faults end, and then the
/// clients' writes are checked.
pub(super) async fn generic(lab: KvLab, load: Load) -> Outcome {
    let checker = lab.client_as(load.clients);
    let mut next = vec![0; load.clients as usize];
    for _ in 0..3 {
        let done = Rc::new(Cell::new(false));
        let clients: Vec<_> = (0..load.clients)
            .map(|number| {
                let first = next[number as usize];
                lab.spawn(client(lab.clone(), load, number, first, Rc::clone(&done)))
            })
            .collect();
        let mut partitioning = None;
        if load.partitions {
            lab.sleep_ms(1_000).await;
            partitioning = Some(lab.spawn(partitioner(lab.clone(), Rc::clone(&done))));
        }
        lab.sleep_ms(5_000).await;
        done.set(true);
        if let Some(partitioning) = partitioning {
            partitioning.await;
            lab.heal();
            lab.sleep_ms(ELECTION_MS).await;
        }
        if load.crash {
            restart_all(&lab, ELECTION_MS).await;
        }
        for (number, client) in (0..).zip(clients) {
            let (numbers, value) = client.await?;
            next[number as usize] = numbers.end;
            let found = lab.get(checker, number.to_string()).await;
            if !load.random_keys {
                check_appends(&found, number, numbers)?;
                ensure!(
                    found == value,
                    Unsafe::ExactlyOnce,
                    "key {number} is {found:?}, but its only client wrote {value:?}"
                );
            }
        }
        lab.check_disks()?;
    }
    Ok(())
}

/// Checks that a thousand appends by one client, one after the other, take at most 33.3 ms each on
/// average.
pub(super) async fn speed(lab: KvLab) -> Outcome {
    const APPENDS: u64 = 1_000;
    let client = lab.client();
    lab.get(client, "x").await;
    let began = lab.now();
    for number in 0..APPENDS {
        lab.append(client, "x", token(0, number)).await;
    }
    let took = lab.now().since(began);
    let value = lab.get(client, "x").await;
    check_appends(&value, 0, 0..APPENDS)?;
    check_latency("an append", took / APPENDS as u32)?;
    lab.check_disks()
}

/// Checks the time that an operation has taken on average.
pub(super) fn check_latency(what: &str, each: Duration) -> Outcome {
    ensure!(
        each.as_micros() <= 33_333,
        TooSlow::Speed,
        "{what} took {each:?} on average, more than a third of a heartbeat interval (33.3 ms)"
    );
    Ok(())
}

/// Checks the size of the largest snapshot, after this many operations on one key.
pub(super) fn check_snapshot_size(largest: usize, operations: u64) -> Outcome {
    const MOST: usize = 500;
    ensure!(
        largest > 0,
        Rule::SnapshotTaken,
        "no server has a snapshot after {operations} operations"
    );
    ensure!(
        largest <= MOST,
        Rule::SnapshotSize,
        "a snapshot has {largest} bytes, more than {MOST}"
    );
    Ok(())
}
