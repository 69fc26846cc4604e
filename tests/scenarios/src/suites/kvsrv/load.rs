//! Clients that work in the background, in scenarios and in random cases.

use crate::suites::background::{Background, outlast_timeouts, set_links};
use harness::kvsrv_cluster::{Client, KvsrvLab};
use harness::property::{NoProgress, TooSlow, Unsafe};
use harness::{Outcome, ensure, fail};
use kvsrv::{Op, Reply};
use labrpc::NodeId;
use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

/// How long a client may need for its last operations, in seconds. With the longest timeout that the chapters allow, that is
/// enough for dozens of lost messages in a row.
pub(super) const LAST_OPERATIONS: u64 = 40;

/// Tells a client when to stop, and how long to pause between operations.
#[derive(Clone)]
pub(crate) struct Pace {
    pub stop: Rc<Cell<bool>>,
    /// The largest number of rounds.
    pub rounds: u64,
    /// The average pause in milliseconds.
    pub pause_ms: u64,
}

impl Pace {
    /// Pauses, and returns whether there is another round.
    pub(crate) async fn goes_on(&mut self, lab: &KvsrvLab) -> bool {
        lab.sleep(Duration::from_micros(lab.below(self.pause_ms * 2_000 + 1))).await;
        let goes_on = self.rounds > 0 && !self.stop.get();
        self.rounds -= u64::from(goes_on);
        goes_on
    }
}

/// Clients that run until they are told to stop.
pub(crate) struct Workers<T>(Background<Outcome<T>>);

impl<T: 'static> Workers<T> {
    /// Starts this many new clients.
    pub(crate) fn start<F: Future<Output = Outcome<T>> + 'static>(
        lab: &KvsrvLab,
        (clients, pause_ms): (usize, u64),
        work: impl Fn(KvsrvLab, Client, Pace) -> F,
    ) -> Self {
        Self(Background::start(lab, 0..clients, |_, stop| {
            let pace = Pace { stop, rounds: u64::MAX, pause_ms };
            lab.clone().vital(work(lab.clone(), lab.client(), pace))
        }))
    }

    /// Stops the clients, and returns their results. They may wait for each other, so the limit counts from the latest one to end.
    pub(crate) async fn stop(self, lab: &KvsrvLab) -> Outcome<Vec<T>> {
        while let running @ 1.. = self.0.still_running() {
            ensure!(
                lab.poll(10, LAST_OPERATIONS * 1_000, || self.0.still_running() < running).await,
                NoProgress::Progress,
                "the clients were told to stop, but for {LAST_OPERATIONS} s, none of the remaining {running} has"
            );
        }
        self.0.stop().await.into_iter().collect()
    }
}

/// How many puts of a client have returned [`Reply::Ok`], and how many [`Reply::Maybe`].
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Puts {
    pub ok: u64,
    pub maybe: u64,
}

impl Puts {
    pub(crate) fn sum(all: &[Self]) -> Self {
        Self { ok: all.iter().map(|it| it.ok).sum(), maybe: all.iter().map(|it| it.maybe).sum() }
    }
}

/// Reads a random key and writes it with the version that it has read, again and again (`OnePut` in the Go suite).
pub(crate) async fn compete(
    lab: KvsrvLab,
    client: Client,
    mut pace: Pace,
    keys: Rc<[String]>,
) -> Outcome<Puts> {
    let (mut puts, mut round) = (Puts::default(), 0);
    while pace.goes_on(&lab).await {
        round += 1;
        if lab.chance(1, 50) {
            // The history shows whether the reply is right.
            client.call(Op::put("other", "x", 1)).await;
        }
        let key = &keys[lab.below(keys.len() as u64) as usize];
        let version = client.version(key).await?;
        match client.call(Op::put(key, format!("{}.{round}", client.number), version)).await {
            Reply::Ok => puts.ok += 1,
            Reply::Maybe => puts.maybe += 1,
            Reply::WrongVersion => {}
            other => {
                fail!(Unsafe::Reply, "a put of key {key} with version {version} returned {other:?}")
            }
        }
    }
    Ok(puts)
}

/// Starts clients that [compete] for these keys.
pub(super) fn competitors(lab: &KvsrvLab, load: (usize, u64), keys: &[String]) -> Workers<Puts> {
    let keys: Rc<[String]> = keys.into();
    Workers::start(lab, load, |lab, client, pace| compete(lab, client, pace, Rc::clone(&keys)))
}

/// Returns the keys `k0`, `k1` and so on.
pub(crate) fn keys(count: usize) -> Vec<String> {
    (0..count).map(|number| format!("k{number}")).collect()
}

/// The node of the client that holds a lock.
pub(crate) type Holder = Rc<Cell<Option<NodeId>>>;

/// Acquires a lock, holds it and releases it, again and again. Returns how often it has held the lock.
pub(crate) async fn use_lock(
    lab: KvsrvLab,
    client: Client,
    mut pace: Pace,
    holder: Holder,
) -> Outcome<u64> {
    let (mut lock, mut times, me) = (client.lock("l"), 0, client.id);
    while pace.goes_on(&lab).await {
        lock.acquire().await;
        if let Some(other) = holder.replace(Some(me)) {
            fail!(Unsafe::MutualExclusion, "{me} has acquired the lock, which {other} holds");
        }
        // The Go tests hold it for 10 ms, which is over before the repeated release of the last holder arrives.
        lab.sleep_between(10..if lab.chance(1, 3) { 500 } else { 11 }).await;
        holder.set(None);
        lock.release().await;
        times += 1;
    }
    Ok(times)
}

/// Fails if fewer than `least` of something were done.
pub(super) fn check_speed(done: u64, least: u64, what: &str) -> Outcome {
    ensure!(
        done >= least,
        TooSlow::Speed,
        "there were only {done} {what}; at least {least} are expected"
    );
    Ok(())
}

/// Checks each reply, with a clerk that has no reason to repeat a request.
pub(super) async fn check_replies(client: &Client) -> Outcome {
    client.expect(Op::get("x"), Reply::NoKey).await?;
    client.expect(Op::put("x", "a", 0), Reply::Ok).await?;
    client.check("x", "a", 1).await?;
    for wrong in [0, 2] {
        client.expect(Op::put("x", "b", wrong), Reply::WrongVersion).await?;
    }
    client.expect(Op::put("x", "", 1), Reply::Ok).await?;
    client.check("x", "", 2).await?;
    client.expect(Op::put("y", "a", 1), Reply::NoKey).await?;
    client.expect(Op::get("y"), Reply::NoKey).await
}

/// Checks that a clerk repeats a put for as long as its requests to these servers are lost, and then returns the real reply. The
/// network must be reliable.
pub(super) async fn check_repeated_puts(lab: &KvsrvLab, servers: &[NodeId]) -> Outcome {
    for (version, expected) in [(1, Reply::NoKey), (0, Reply::Ok)] {
        let client = lab.client();
        let (id, op) = (client.id, Op::put("repeated", "a", version));
        set_links(lab, &[id], servers, false);
        let put = lab.spawn(async move { client.expect(op, expected).await });
        if version == 0 {
            outlast_timeouts(lab, id).await;
        } else {
            lab.sleep_ms(2_000).await;
        }
        set_links(lab, &[id], servers, true);
        lab.within(LAST_OPERATIONS, "a put whose first requests were lost", put).await??;
    }
    lab.client().check("repeated", "a", 1).await
}
