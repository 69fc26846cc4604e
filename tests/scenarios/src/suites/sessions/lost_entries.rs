//! Clients that wait for log entries which are never committed.

use super::target::{Target, clog, unclog};
use super::{Store, connect};
use crate::suites::background::set_links;
use crate::suites::generic::token;
use harness::kv_cluster::{Client, KvTestbed};
use harness::property::Unsafe;
use harness::{Outcome, ensure};
use linearizability::KvOp;

/// What takes the place of a deposed leader's entries.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Replacement {
    /// Requests of other clients, with the number and the operation of the waiting append.
    Lookalikes,
    /// Copies of the previous request of the client whose append waits.
    OldCopies,
    Snapshot,
}

impl Replacement {
    /// Says what the old leader has got and what it may have done wrong, for a failure.
    fn text(self) -> &'static str {
        match self {
            Self::Lookalikes => {
                "equal requests of other clients took their indexes. Likely cause: the server \
                 replies without checking that the entry has the client's ID"
            }
            Self::OldCopies => {
                "an earlier request of one client took their indexes. Likely cause: the server \
                 replies without checking that the entry has the request's number"
            }
            Self::Snapshot => {
                "a snapshot covered their indexes. Likely cause: the server replies to waiting \
                 clients, although a snapshot doesn't say which entries it contains"
            }
        }
    }
}

/// Tries each replacement twice, because a server may take a snapshot at any time.
pub(crate) async fn replace_entries<C: KvTestbed>(store: &Store<C>) -> Outcome {
    for _ in 0..2 {
        for by in [Replacement::Lookalikes, Replacement::OldCopies, Replacement::Snapshot] {
            replace_by(store, by).await?;
        }
    }
    Ok(())
}

/// Lets three clients wait at a deposed leader:
///
/// 1. The leader is cut off, and proposes a get, an append and a put.
/// 2. Its successor commits other entries at these indexes.
/// 3. The old leader gets these entries, or a snapshot. The clients still wait for its reply.
async fn replace_by<C: KvTestbed>(store: &Store<C>, by: Replacement) -> Outcome {
    let lab = &store.lab;
    let [reader, appender, putter] = [store.client(), store.client(), store.client()];
    let ids = [reader.id, appender.id, putter.id];
    let value = token(appender.number, 0);
    let append = KvOp::append("a", &value);
    // Each client does one operation first, so that their next requests have the same number.
    let mut rivals = Vec::new();
    if by == Replacement::Lookalikes {
        for _ in 0..3 {
            let rival = store.client();
            lab.get(rival, "a").await;
            rivals.push(rival);
        }
    }
    lab.put(reader, "g", &value).await;
    lab.put(putter, "a", "").await;
    let target = Target::leader(lab, &store.servers).await?;
    if by == Replacement::OldCopies {
        read_and_leave_copies(store, appender, &target).await;
    } else {
        lab.get(appender, "g").await;
    }

    target.fall_behind();
    connect(lab, &ids, &target.others, false);
    let mut calls = Vec::new();
    // The get comes first, because the successor's first entry may be its own.
    for (client, op) in
        [(reader, KvOp::get("g")), (appender, append.clone()), (putter, KvOp::put("p", &value))]
    {
        calls.push(store.start(client, op));
        lab.sleep_ms(10).await;
    }
    Target::leader(lab, &target.others).await?;
    unclog(lab, &[appender.id], &target.others);
    for &rival in &rivals {
        lab.call(rival, append.clone()).await;
    }
    if by == Replacement::Snapshot {
        store.force_snapshots("x").await;
    }
    lab.put(store.checker, "x", &value).await;

    target.catch_up().await;
    connect(lab, &ids, &target.others, true);
    let read = calls.remove(0).await;
    for call in calls {
        call.await;
    }
    for (what, found, expected) in [
        ("the get has returned", read, value.clone()),
        ("the append's key is", lab.get(store.checker, "a").await, value.repeat(rivals.len() + 1)),
        ("the put's key is", lab.get(store.checker, "p").await, value),
    ] {
        ensure!(
            found == expected,
            Unsafe::LostEntry,
            "{what} {found:?} instead of {expected:?}. {} had proposed a get, an append and a put \
             when it was deposed, and {}",
            target.id,
            by.text()
        );
    }
    Ok(())
}

/// Lets a single append wait at a deposed leader, which then gets other entries or a snapshot. A
/// server with one entry in flight proposes only the first of several requests.
pub(crate) async fn replace_only_entry<C: KvTestbed>(store: &Store<C>) -> Outcome {
    let lab = &store.lab;
    for by in [Replacement::Snapshot, Replacement::Lookalikes, Replacement::Snapshot] {
        let (client, rival) = (store.client(), store.client());
        let value = token(client.number, 0);
        lab.get(rival, "a").await;
        lab.put(client, "a", "").await;
        lab.sleep_ms(50).await;
        let target = Target::leader(lab, &store.servers).await?;
        target.fall_behind();
        connect(lab, &[client.id], &target.others, false);
        let call = store.start(client, KvOp::append("a", &value));
        Target::leader(lab, &target.others).await?;
        lab.append(rival, "a", &value).await;
        if by == Replacement::Snapshot {
            store.force_snapshots("x").await;
        }
        target.catch_up().await;
        connect(lab, &[client.id], &target.others, true);
        call.await;
        let found = lab.get(store.checker, "a").await;
        ensure!(
            found == value.repeat(2),
            Unsafe::LostEntry,
            "two clients have appended {value:?}, but the key is {found:?}. {} had proposed \
             requests when it was deposed, and {}",
            target.id,
            by.text()
        );
    }
    Ok(())
}

/// Lets a client read at the leader, after it has left several copies of its request on the links
/// to both followers.
async fn read_and_leave_copies<C: KvTestbed>(store: &Store<C>, client: Client, leader: &Target<C>) {
    let lab = &store.lab;
    clog(lab, &[client.id], &leader.others);
    set_links(lab, &[client.id], &[leader.id], false);
    let read = store.start(client, KvOp::get("g"));
    let sent = |to| lab.simulation().world().links().sent(client.id, to);
    lab.poll(50, 5_000, || leader.others.iter().all(|&to| sent(to) >= 3)).await;
    lab.note_reached(leader.others.iter().all(|&to| sent(to) > 0));
    set_links(lab, &[client.id], &[leader.id], true);
    read.await;
}
