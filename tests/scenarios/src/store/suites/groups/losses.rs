//! Groups that die or leave in the middle of a move.

use super::{
    begin_move, boot, force, large_slot, move_slot, server, settle, start, until, with_large_slot,
    without_clients,
};
use crate::suites::background::set_links;
use harness::store::group_cluster::{GroupLab, Order};
use harness::{Outcome, ensure};
use kvraft_engine::slots::{SLOTS, slot_of};
use kvraft_store::group::{GroupId, GroupOp};
use kvraft_store::handover::Phase;
use kvraft_store::sharding::admin::{Admin, NoReply, Transport};
use kvraft_store::sharding::{Reply, Request};
use kvraft_store::{Command, Response};
use labrpc::{CrashPoint, Network};

const LOSS: &str = "proof of a loss";

pub(crate) async fn interrupted_moves_server(lab: GroupLab) -> Outcome {
    start(&lab, 3, with_large_slot).await?;
    let slot = large_slot();
    move_slot(&lab, slot_of(b"other"), 2).await?;
    move_slot(&lab, slot, 0).await?;
    begin_move(&lab, slot, 1);
    until(&lab, 1, slot, Phase::Awaited).await?;
    lab.sleep_ms(lab.below(100)).await;
    let dead = lab.below(2) as usize;
    let (victim, survivor) = (server(&lab, dead), server(&lab, 1 - dead));
    lab.world(|world| world.crash(victim, CrashPoint::Now));
    // The sender gives up each parcel after three seconds.
    lab.sleep_ms(3_500).await;
    lab.call(survivor, Command::Delete { key: "other".into() }).await?;
    settle(&lab).await
}

pub(crate) async fn unconfirmed_moves_server(lab: GroupLab) -> Outcome {
    start(&lab, 3, without_clients).await?;
    let (slot, [a, b]) = (slot_of(b"s1"), [0, 1].map(|group| server(&lab, group)));
    lab.order(Order::Move(0..SLOTS, 0)).await?;
    lab.rest().await?;
    lab.sleep_ms(200).await;
    begin_move(&lab, slot, 1);
    until(&lab, 0, slot, Phase::Leaving).await?;
    lab.world(|world| world.cut(b, a));
    until(&lab, 1, slot, Phase::Serving).await?;
    move_slot(&lab, slot, 2).await?;
    lab.order(Order::Leave(1)).await?;
    lab.rest().await?;
    lab.sleep_ms(3_000).await;
    settle(&lab).await
}

pub(crate) async fn lost_groups_server(lab: GroupLab) -> Outcome {
    start(&lab, 3, with_large_slot).await?;
    // Group 0 keeps the plan.
    let (slot, lost) = (large_slot(), lab.below(2) as usize);
    move_slot(&lab, slot, 2).await?;
    lab.order(Order::Move(slot..slot + 1, lost)).await?;
    until(&lab, 2, slot, Phase::Leaving).await?;
    lab.destroy(lost);

    let rebuilt = lab.cluster_mut().add_group(Some(lost));
    lab.sleep_ms(1_000).await;
    let result = lab.give_order(&Order::Join(rebuilt)).await;
    ensure!(result.is_err(), "names of groups", "a cluster has joined at the addresses of a group");
    // The lost group would answer in the same way while it applies its log after a restart.
    let [store, hidden] = [2, lost].map(|group| lab.cluster().addresses(group));
    for (hidden, refusal) in [(Vec::new(), "of its servers run"), (hidden, "may still load")] {
        let mut admin = Admin::new(Firewall(lab.clone(), hidden), lab.rng(labrpc::Rng::next_u64));
        let result = admin.give_up(&store, &[lost as u32 + 1]).await;
        let is_refused = result.as_ref().is_err_and(|why| why.to_string().contains(refusal));
        ensure!(is_refused, LOSS, "a server may still be loading, but the result is {result:?}");
    }
    let plan = lab.plan().expect("there are groups");
    force(&lab, rebuilt, GroupOp::Enter { me: GroupId::new(1), plan }).await;
    lab.sleep_ms(1_500).await;
    let is_kept = lab.has(2, slot, Phase::Leaving);
    ensure!(is_kept, "names of groups", "a new cluster has confirmed the slot of a lost group");

    lab.order(Order::GiveUp(lost)).await?;
    lab.rest().await?;
    lab.order(Order::Join(rebuilt)).await?;
    settle(&lab).await?;
    let mut keys = lab.cluster().settings.first_keys();
    keys.retain(|key| slot_of(key) == slot);
    let gets = keys.iter().map(|key| Command::Get { key: key.clone() });
    let values = lab.call(server(&lab, rebuilt), Command::All(gets.collect())).await?;
    let expected = Response::All(keys.into_iter().map(|key| Response::Value(Some(key))).collect());
    ensure!(values == expected, "no key is lost", "the slot on its way has the values {values:?}");
    Ok(())
}

pub(crate) async fn heirs_server(lab: GroupLab) -> Outcome {
    start(&lab, 5, without_clients).await?;
    lab.destroy(4);
    lab.order(Order::GiveUp(4)).await?;
    lab.rest().await?;
    lab.sleep_ms(1_100).await;
    let own = lab.membership(1).expect("it is a group");
    let mut runs = own.slots().runs();
    let never_lost =
        runs.find(|(_, it)| it.is(Phase::Serving) && it.place.number < own.plan().era());
    let slot = never_lost.expect("it had its share before the loss").0.start;

    // Group 1 doesn't hear that the slot has gone on to group 3.
    let [deaf, owner] = [1, 3].map(|group| server(&lab, group));
    lab.world(|world| world.cut(owner, deaf));
    for group in [2, 3] {
        move_slot(&lab, slot, group).await?;
    }
    lab.order(Order::Leave(2)).await?;
    lab.rest().await?;
    lab.sleep_ms(500).await;
    lab.end_faults(Network::reliable());
    settle(&lab).await
}

pub(crate) async fn unknown_groups_server(lab: GroupLab) -> Outcome {
    start(&lab, 2, |_| {}).await?;
    boot(&lab, 1, |_| {});
    let [absent, new] = [1, 2].map(|group| server(&lab, group));
    lab.world(|world| world.crash(absent, CrashPoint::Now));
    lab.order(Order::Join(2)).await?;
    lab.sleep_ms(1_500).await;
    lab.destroy(0);
    lab.sleep_ms(100).await;
    let is_new_down = lab.chance(1, 2);
    if is_new_down {
        lab.world(|world| world.crash(new, CrashPoint::Now));
    }
    lab.world(|world| world.restart(absent).expect("it has a disk"));
    if !is_new_down {
        let has_plan = || lab.membership(1).is_some_and(|it| it.plan().groups.len() == 3);
        lab.wait("the new group has passed on its plan", 50, has_plan).await?;
    }
    lab.sleep_ms(1_000).await;
    let store = lab.cluster().addresses(1);
    let result = lab.admin().give_up(&store, &[1]).await;
    ensure!(result.is_ok(), "progress", "the lost group can't be given up: {result:?}");
    lab.end_faults(Network::reliable());
    lab.order(Order::Join(2)).await?;
    settle(&lab).await
}

/// The machine of a person, which doesn't reach some addresses.
struct Firewall(GroupLab, Vec<String>);

impl Transport for Firewall {
    async fn ask(&mut self, server: &str, request: Request) -> Result<Reply, NoReply> {
        if self.1.iter().any(|it| it == server) {
            return Err(NoReply::Silence("no connection".into()));
        }
        self.0.ask(server, request).await
    }
}

pub(crate) async fn hidden_groups_server(lab: GroupLab) -> Outcome {
    start(&lab, 2, without_clients).await?;
    let mut blind = lab.servers(0);
    blind.remove(lab.below(3) as usize);
    set_links(&lab, &blind, &lab.servers(1), false);
    let [store, hidden] = [0, 1].map(|group| lab.cluster().addresses(group));
    let mut admin = Admin::new(Firewall(lab.clone(), hidden), lab.rng(labrpc::Rng::next_u64));
    let result = admin.give_up(&store, &[2]).await;
    ensure!(result.is_err(), LOSS, "a group was given up although a server reaches it");

    lab.end_faults(Network::reliable());
    let apart: Vec<_> = lab.servers(1).into_iter().map(|it| vec![it]).collect();
    lab.world(|world| world.partition(&apart));
    let result = lab.admin().give_up(&store, &[2]).await;
    ensure!(result.is_err(), LOSS, "a group was given up although all its servers answer");
    settle(&lab).await
}

pub(crate) async fn several_losses_server(lab: GroupLab) -> Outcome {
    start(&lab, 4, |_| {}).await?;
    let store = lab.cluster().addresses(3);
    let lost = [lab.below(2) as usize, 2];
    for group in lost {
        lab.destroy(group);
    }
    let numbers = lost.map(|group| group as u32 + 1);
    let result = lab.admin().give_up(&store, &numbers[..1]).await;
    ensure!(result.is_err(), LOSS, "a group was given up while another one was down");
    let result = lab.admin().give_up(&store, &numbers).await;
    ensure!(result.is_ok(), "progress", "two groups can't be given up: {result:?}");
    settle(&lab).await
}
