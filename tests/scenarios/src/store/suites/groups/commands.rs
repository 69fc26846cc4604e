//! Single commands whose slots move. The script is the only client.

use super::{begin_move, leader, move_slot, server, settle, start, until, without_clients};
use crate::suites::background::set_links;
use harness::script::Task;
use harness::store::group_cluster::{Answer, GroupLab, Order, Settings};
use harness::{Outcome, ensure, fail};
use kvraft::rsm::{self, ClientId, Seq, Stamp};
use kvraft_engine::slots::{Slot, slot_of};
use kvraft_engine::{NoAnswer, OnceOp, SessionId};
use kvraft_store::group::GroupOp;
use kvraft_store::handover::Phase;
use kvraft_store::sharding::{Ask, Request};
use kvraft_store::{Command, Expires, Response};
use labrpc::{Network, NodeId};
use std::time::Duration;

fn slot(key: &str) -> Slot {
    slot_of(key.as_bytes())
}

fn append(key: &str) -> Command {
    Command::Append { key: key.into(), value: "x".into() }
}

fn begin_append(lab: &GroupLab, gateway: NodeId, key: &'static str) -> Task<Answer> {
    lab.fork(|lab| async move { lab.send(gateway, append(key), None).await })
}

/// Fails unless a key has got one append. Without an answer, it may have got none. A refusal would say that it has got none.
async fn is_appended_once(lab: &GroupLab, key: &str, answer: &Answer) -> Outcome {
    let value = lab.call(server(lab, 0), Command::Get { key: key.into() }).await?;
    let is_right = value == Response::Value(Some("x".into()))
        || (answer.is_err() && value == Response::Value(None));
    let is_refused = matches!(answer, Ok(rsm::Outcome::Refused(_)));
    ensure!(
        is_right && !is_refused,
        "exactly once",
        "one append to {key} returned {answer:?}, and left {value:?}"
    );
    Ok(())
}

/// Moves a slot, and lets a server learn of that.
async fn place(lab: &GroupLab, key: &str, group: usize, gateway: NodeId) -> Outcome {
    move_slot(lab, slot(key), group).await?;
    lab.call(gateway, Command::Get { key: key.into() }).await.map(drop)
}

pub(crate) async fn repeated_writes_server(lab: GroupLab) -> Outcome {
    const DELAY: Duration = Duration::from_secs(2);
    start(&lab, 3, without_clients).await?;
    let [a, b, gateway] = [0, 1, 2].map(|group| server(&lab, group));

    // The first copy is delayed until the slot has left and come back.
    place(&lab, "late", 0, gateway).await?;
    let slow = Network { delay: DELAY..DELAY, ..Network::reliable() };
    lab.world(|world| world.set_link(gateway, a, Some(slow)));
    let write = begin_append(&lab, gateway, "late");
    lab.sleep_ms(1).await;
    lab.world(|world| world.set_link(gateway, a, None));
    move_slot(&lab, slot("late"), 1).await?;
    let answer = write.await;
    move_slot(&lab, slot("late"), 0).await?;
    lab.sleep(DELAY).await;
    is_appended_once(&lab, "late", &answer).await?;

    // The answer is lost, and the slot moves on.
    place(&lab, "lost", 0, gateway).await?;
    set_links(&lab, &[a], &[gateway], false);
    let write = begin_append(&lab, gateway, "lost");
    move_slot(&lab, slot("lost"), 1).await?;
    lab.sleep_ms(700).await;
    set_links(&lab, &[a], &[gateway], true);
    is_appended_once(&lab, "lost", &write.await).await?;

    // The confirmation of a slot is lost, so it is sent again after a write.
    place(&lab, "again", 0, gateway).await?;
    lab.sleep_ms(100).await;
    begin_move(&lab, slot("again"), 1);
    until(&lab, 0, slot("again"), Phase::Leaving).await?;
    set_links(&lab, &[b], &[a], false);
    let answer = lab.send(gateway, append("again"), None).await;
    set_links(&lab, &[b], &[a], true);
    // The receiver would recognize a copy in the same session.
    lab.world(|world| world.restart(a).expect("it has a disk"));
    lab.wait("the slot is forgotten", 10, || !lab.has(0, slot("again"), Phase::Leaving)).await?;
    is_appended_once(&lab, "again", &answer).await?;

    // The gateway takes two keys for neighbours, but one of them has moved.
    let mut keys = ["one", "two"];
    lab.rng(|rng| rng.shuffle(&mut keys));
    for key in keys {
        place(&lab, key, 0, gateway).await?;
    }
    set_links(&lab, &[a, b], &[gateway], false);
    move_slot(&lab, slot(keys[0]), 1).await?;
    set_links(&lab, &[a, b], &[gateway], true);
    let answer = lab.send(gateway, Command::All(keys.map(append).into()), None).await;
    for key in keys {
        is_appended_once(&lab, key, &answer).await?;
    }
    settle(&lab).await
}

/// Lets an old leader believe for long that it leads. There are no clients.
fn with_stubborn_leaders(settings: &mut Settings) {
    without_clients(settings);
    (settings.config.raft.check_quorum, settings.config.raft.pre_vote) = (false, false);
}

/// Begins an append to `k`. The new leader of group 0 does it, but the gateway hears only the `old` one, which was isolated.
async fn append_past(lab: &GroupLab, old: NodeId, gateway: NodeId) -> Task<Answer> {
    let others: Vec<_> = lab.servers(0).into_iter().filter(|it| *it != old).collect();
    set_links(lab, &others, &[gateway], false);
    let write = begin_append(lab, gateway, "k");
    lab.sleep_ms(50).await;
    set_links(lab, &others, &[old], false);
    set_links(lab, &[old], &others, false);
    lab.world(|world| world.rejoin(old));
    write
}

pub(crate) async fn deposed_leaders_server(lab: GroupLab) -> Outcome {
    start(&lab, 2, with_stubborn_leaders).await?;
    let (old, gateway) = (leader(&lab, 0).await?, server(&lab, 1));
    place(&lab, "k", 1, gateway).await?;
    lab.world(|world| world.isolate(old));
    begin_move(&lab, slot("k"), 0);
    until(&lab, 0, slot("k"), Phase::Serving).await?;
    lab.call(gateway, Command::Get { key: "k".into() }).await?;

    let write = append_past(&lab, old, gateway).await;
    lab.sleep_ms(1_900).await;
    lab.end_faults(Network::reliable());
    is_appended_once(&lab, "k", &write.await).await?;
    settle(&lab).await
}

pub(crate) async fn refused_copies_server(lab: GroupLab) -> Outcome {
    start(&lab, 2, with_stubborn_leaders).await?;
    let gateway = server(&lab, 1);
    place(&lab, "k", 0, gateway).await?;
    let old = leader(&lab, 0).await?;
    // After this time, the old leader counts its silent followers as full.
    lab.world(|world| world.isolate(old));
    lab.sleep_ms(4_000).await;
    lab.call(gateway, Command::Get { key: "k".into() }).await?;

    let write = append_past(&lab, old, gateway).await;
    let answer = write.await;
    lab.end_faults(Network::reliable());
    is_appended_once(&lab, "k", &answer).await?;
    settle(&lab).await
}

/// Returns the count of writes with which a session begins at a server.
async fn writes(lab: &GroupLab, server: NodeId) -> u64 {
    let request = Request { id: lab.rng(labrpc::Rng::next_u64), to: None, ask: Ask::Survey };
    lab.request(server, request).await.expect("the server is up").writes
}

pub(crate) async fn own_sessions_server(lab: GroupLab) -> Outcome {
    const COUNTS: &str = "counts of writes";
    start(&lab, 2, without_clients).await?;
    let [a, b] = [0, 1].map(|group| server(&lab, group));
    let session = |since| SessionId { client: lab.rng(ClientId::random), since };
    let once = async |server, session, seq, key| {
        lab.send(server, append(key), Some((session, Seq::new(seq)))).await
    };
    for (key, group) in [("first", 1), ("second", 0), ("far", 0), ("near", 1)] {
        place(&lab, key, group, b).await?;
    }
    lab.sleep_ms(1_100).await;

    // The next owner has a record of the session, but with a lower number.
    let own = session(writes(&lab, b).await);
    let answer = once(b, own, 1, "first").await;
    ensure!(answer.is_ok(), COUNTS, "a new session got {answer:?}");
    let answer = once(b, own, 2, "second").await;
    let again = once(a, own, 2, "second").await;
    ensure!(answer.is_ok() && again == answer, "exactly once", "{answer:?}, and then {again:?}");
    move_slot(&lab, slot("second"), 1).await?;
    for gateway in [a, b] {
        // Until the server knows of the move, the last owner answers.
        lab.call(gateway, Command::Get { key: "second".into() }).await?;
        let again = once(gateway, own, 2, "second").await;
        let is_right = again == answer || again == Err(NoAnswer::Forgotten);
        ensure!(is_right, "exactly once", "{answer:?}, and after a move {again:?}");
    }

    // One group gets far ahead. Its sessions must work at the other one.
    let answer = once(a, session(writes(&lab, a).await + 1_000_000), 1, "far").await;
    ensure!(answer.is_ok(), COUNTS, "a session that is a million writes ahead got {answer:?}");
    let answer = once(a, session(writes(&lab, a).await), 1, "near").await;
    ensure!(answer.is_ok(), COUNTS, "a session of the group with more writes got {answer:?}");

    let answer = once(a, session(u64::MAX), 1, "near").await;
    let count = writes(&lab, a).await;
    let is_right = answer == Err(NoAnswer::Forgotten) && count < 2_000_000;
    ensure!(is_right, COUNTS, "the highest count got {answer:?}, and the count is {count}");

    // A client can also speak as other groups do.
    let op = OnceOp { session: session(u64::MAX), seq: Seq::new(1), op: GroupOp::Index.into() };
    lab.request(a, Request { id: 1, to: None, ask: Ask::Do(op) }).await;
    let count = writes(&lab, a).await;
    ensure!(count < 2_000_000, COUNTS, "a request over a link has raised the count to {count}");
    settle(&lab).await
}

/// Returns the version of the key `k`.
async fn watch(lab: &GroupLab, gateway: NodeId) -> Outcome<i64> {
    match lab.call(gateway, Command::Watch { key: "k".into() }).await? {
        Response::Integer(version) => Ok(version),
        other => fail!("watch", "a watch returned {other:?}"),
    }
}

async fn is_unchanged(lab: &GroupLab, gateway: NodeId, version: i64) -> Outcome<bool> {
    let (expected, then, stamp) = (Vec::new(), Vec::new(), Stamp::default());
    let when = Command::When { expected, versions: vec![("k".into(), version)], then, stamp };
    lab.call(gateway, when).await.map(|response| response != Response::Value(None))
}

pub(crate) async fn moving_watches_server(lab: GroupLab) -> Outcome {
    start(&lab, 2, without_clients).await?;
    let gateway = server(&lab, lab.below(2) as usize);
    move_slot(&lab, slot("k"), 0).await?;
    let version = watch(&lab, gateway).await?;
    move_slot(&lab, slot("k"), 1).await?;
    lab.call(gateway, append("k")).await?;
    let later = watch(&lab, gateway).await?;
    ensure!(
        is_unchanged(&lab, gateway, later).await?,
        "watch",
        "a key counts as changed without a reason"
    );
    ensure!(
        !is_unchanged(&lab, gateway, version).await?,
        "watch",
        "the next owner gave the same version again"
    );
    lab.call(gateway, Command::Delete { key: "k".into() }).await?;
    move_slot(&lab, slot("k"), 0).await?;
    ensure!(
        !is_unchanged(&lab, gateway, version).await?,
        "watch",
        "a version is still valid when its slot returns"
    );
    settle(&lab).await
}

pub(crate) async fn lost_watches_server(lab: GroupLab) -> Outcome {
    start(&lab, 2, without_clients).await?;
    let lost = lab.below(2) as usize;
    let gateway = server(&lab, 1 - lost);
    move_slot(&lab, slot("k"), lost).await?;
    let version = watch(&lab, gateway).await?;
    lab.destroy(lost);
    lab.order(Order::GiveUp(lost)).await?;
    lab.rest().await?;
    lab.call(gateway, append("k")).await?;
    watch(&lab, gateway).await?;
    let is_repeated = is_unchanged(&lab, gateway, version).await?;
    ensure!(!is_repeated, "watch", "the heir gave the same version as the lost group");
    settle(&lab).await
}

pub(crate) async fn moving_deadlines_server(lab: GroupLab) -> Outcome {
    const LIFE: Duration = Duration::from_secs(2);
    start(&lab, 2, without_clients).await?;
    let gateway = server(&lab, 0);
    place(&lab, "k", 0, gateway).await?;
    lab.sleep_ms(lab.below(3_000)).await;
    let (key, value, expires, stamp) =
        ("k".into(), "1".into(), Expires::In(LIFE), Stamp::default());
    let set = Command::SetFor { key, value, only_if: None, returns_old: false, expires, stamp };
    let began = lab.now();
    lab.call(gateway, set).await?;
    lab.sleep_ms(lab.below(900)).await;
    move_slot(&lab, slot("k"), 1).await?;
    for (at, count) in [(LIFE * 19 / 20, 1), (LIFE * 11 / 10, 0)] {
        lab.sleep((began + at).since(lab.now())).await;
        let answer = lab.send(gateway, Command::Exists { key: "k".into() }, None).await;
        let is_right = answer == Ok(rsm::Outcome::Done(Response::Integer(count)));
        ensure!(is_right, "expiry", "after {at:?} of {LIFE:?}, `Exists` returned {answer:?}");
    }
    settle(&lab).await
}
