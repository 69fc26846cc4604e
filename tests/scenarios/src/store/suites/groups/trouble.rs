//! The trouble of one group, or of one way to it, must not spread.

use super::{begin_move, large_slot, leader, move_slot, server, settle, start, until};
use super::{with_large_slot, without_clients};
use harness::store::group_cluster::{GroupLab, LARGE};
use harness::{Outcome, ensure};
use kvraft::rsm;
use kvraft_engine::slots::slot_of;
use kvraft_store::group::UNANSWERED;
use kvraft_store::handover::Phase;
use kvraft_store::{Command, Response};
use labrpc::{Network, NodeId};
use std::time::Duration;

/// A command that takes longer has waited for a timeout.
const PROMPT: Duration = Duration::from_millis(250);

/// With two groups, the first has the slot of `bar`, and the second that of `foo`.
fn delete(key: &str) -> Command {
    Command::Delete { key: key.into() }
}

/// Does a command, and checks that it takes no timeout. Returns `None` if it has no response.
async fn promptly(lab: &GroupLab, server: NodeId, command: Command) -> Outcome<Option<Response>> {
    let began = lab.now();
    let answer = lab.send(server, command.clone(), None).await;
    let took = lab.now().since(began);
    ensure!(took < PROMPT, "prompt answers", "{command:?} took {took:?}: {answer:?}");
    Ok(if let Ok(rsm::Outcome::Done(response)) = answer { Some(response) } else { None })
}

pub(super) async fn unreachable_leaders_server(lab: GroupLab) -> Outcome {
    start(&lab, 2, without_clients).await?;
    let (near, far) = (server(&lab, 0), leader(&lab, 1).await?);
    lab.call(near, delete("foo")).await?;
    lab.world(|world| world.cut(near, far));
    lab.call(near, delete("foo")).await?;
    for _ in 0..10 {
        let response = promptly(&lab, near, delete("foo")).await?;
        ensure!(response.is_some(), "progress", "{near} doesn't use the followers of {far}");
        lab.sleep_ms(300).await;
    }
    lab.end_faults(Network::reliable());
    settle(&lab).await
}

pub(super) async fn silent_groups_server(lab: GroupLab) -> Outcome {
    start(&lab, 2, |it| {
        without_clients(it);
        with_large_slot(it);
    })
    .await?;
    let (near, far, slot) = (server(&lab, 0), server(&lab, 1), large_slot());
    move_slot(&lab, slot, 1).await?;
    begin_move(&lab, slot, 0);
    until(&lab, 0, slot, Phase::Awaited).await?;
    lab.world(|world| world.isolate(far));
    lab.sleep_ms(1_100).await;
    let all = Command::All(["foo", LARGE, "bar"].map(delete).into());
    let expected = Response::All(vec![UNANSWERED, UNANSWERED, Response::Integer(0)]);
    let first = lab.send(near, all.clone(), None).await;
    let is_right = first == Ok(rsm::Outcome::Done(expected.clone()));
    ensure!(is_right, "progress", "a slot that is served waits for one on its way: {first:?}");
    lab.sleep_ms(3_000).await;
    let response = promptly(&lab, near, all).await?;
    ensure!(response == Some(expected), "progress", "the response is {response:?}");

    lab.end_faults(Network::reliable());
    lab.sleep_ms(700).await;
    let response = promptly(&lab, near, delete("foo")).await?;
    ensure!(response.is_some(), "progress", "a group that is back still counts as silent");
    settle(&lab).await
}

pub(super) async fn cut_off_servers_server(lab: GroupLab) -> Outcome {
    start(&lab, 2, without_clients).await?;
    let (own, far) = (lab.servers(0), lab.servers(1));
    // First one server loses the other group, then all do.
    for (losers, is_cut_off) in [(&own[..1], true), (&own[1..], false)] {
        for (one, other) in losers.iter().flat_map(|one| far.iter().map(move |it| (*one, *it))) {
            lab.world(|world| world.cut(one, other));
        }
        lab.send(own[0], delete("foo"), None).await.ok();
        lab.sleep_ms(15_000).await;
        let condition = lab.condition(own[0]).await.unwrap_or_default();
        let is_right = condition.silent.len() == 1 && condition.is_cut_off == is_cut_off;
        ensure!(is_right, "health", "with {losers:?} cut off, {} has {condition:?}", own[0]);
    }
    lab.end_faults(Network::reliable());
    lab.sleep_ms(1_000).await;
    let condition = lab.condition(own[0]).await;
    let is_well = condition.as_ref().is_some_and(|it| it.silent.is_empty() && !it.is_cut_off);
    ensure!(is_well, "health", "without faults, {} has {condition:?}", own[0]);
    settle(&lab).await
}

pub(super) async fn outdated_routes_server(lab: GroupLab) -> Outcome {
    start(&lab, 3, without_clients).await?;
    let ([near, old], slot) = ([0, 1].map(|group| server(&lab, group)), slot_of(b"foo"));
    move_slot(&lab, slot, 1).await?;
    lab.call(near, delete("foo")).await?;
    move_slot(&lab, slot, 2).await?;
    lab.world(|world| world.isolate(old));
    let answer = lab.send(near, Command::Get { key: "foo".into() }, None).await;
    ensure!(answer.is_ok(), "progress", "a read stays with the last owner of its slot: {answer:?}");
    lab.end_faults(Network::reliable());
    settle(&lab).await
}
