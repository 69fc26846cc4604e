//! A store with several groups: they join and leave, and slots move while clients use them.

mod commands;
mod losses;
mod trouble;

use crate::suites::scenarios;
use harness::run::Testbed;
use harness::store::group_cluster::{GroupCluster, GroupLab, LARGE, Order, Settings};
use harness::{Outcome, ensure};
use kvraft::rsm::{ClientId, Seq};
use kvraft_engine::slots::{Slot, slot_of};
use kvraft_engine::{OnceOp, SessionId};
use kvraft_store::group::{GroupId, GroupOp, KEYS_AT_ONCE, Plan};
use kvraft_store::handover::Phase;
use kvraft_store::sharding::admin::ErrorKind;
use kvraft_store::sharding::{Answer, Ask, Request};
use kvraft_store::{Command, Response};
use labrpc::{CrashPoint, FaultKind, FaultSchedule, Network, NodeId};
use std::time::Duration;
#[allow(clippy::wildcard_imports, reason = "the list below names each script")]
use {commands::*, losses::*, trouble::*};

scenarios! { "server" names_groups, GroupCluster;
    first_group_server: 1 reliable 20000 []
        "a cluster with many keys becomes the first group, and nothing else creates slots";
    changing_groups_server: 3 unreliable 4000 []
        "groups join, leave and join again, and slots move, under random faults";
    large_slots_server: 3 reliable 4000 []
        "a slot moves in many parcels while the leaders of both groups change";
    repeated_writes_server: 1 reliable 4000 []
        "a write is done once, although its answer is lost or a copy arrives after its slot has come back";
    deposed_leaders_server: 3 reliable 4000 []
        "a deposed leader refuses a write that the next leader has done";
    refused_copies_server: 3 reliable 4000 []
        "a write is done, its answer is lost, and a leader without room refuses the copy";
    full_receivers_server: 1 reliable 4000 []
        "a full group gets no slots, but takes those that are on their way";
    interrupted_moves_server: 1 reliable 4000 []
        "the sender or the receiver dies in the middle of a move, and comes back";
    unconfirmed_moves_server: 1 reliable 4000 []
        "a receiver passes a slot on and leaves the store before the sender has its confirmation";
    lost_groups_server: 1 reliable 4000 []
        "a receiver is lost with a slot on its way, and a new cluster at its addresses confirms nothing";
    heirs_server: 1 reliable 4000 []
        "after a loss, the slots of a group that has left get no second owner";
    unknown_groups_server: 1 reliable 4000 []
        "the first group is lost, and a group that was down has missed a join";
    hidden_groups_server: 3 reliable 4000 []
        "a group isn't given up while a single server of another one reaches it, or while its servers answer";
    several_losses_server: 1 reliable 4000 []
        "two groups are given up together, and neither without the other";
    move_speed_server: 1 reliable 4000 []
        "slots move as fast as the plan says";
    own_sessions_server: 1 reliable 4000 []
        "a client repeats a write after a move, and names counts of writes that are far ahead";
    moving_watches_server: 1 reliable 4000 []
        "a transaction notices changes of a watched key at another group";
    lost_watches_server: 1 reliable 4000 []
        "a transaction notices a change of a watched key after the loss of its group";
    moving_deadlines_server: 1 reliable 4000 []
        "a key expires on time after a move";
    unreachable_leaders_server: 3 reliable 4000 []
        "a server that reaches only the followers of another group stays with them";
    silent_groups_server: 1 reliable 4000 []
        "commands that need a silent group fail at once, and others beside them are done";
    cut_off_servers_server: 3 reliable 4000 []
        "a server counts as cut off from a group only while another server of its own group reaches that one";
    outdated_routes_server: 1 reliable 4000 []
        "a read finds the new owner of its slot, although the old one is silent";
}

/// Starts some clusters that are on their own.
fn boot(lab: &GroupLab, groups: usize, change: impl FnOnce(&mut Settings)) {
    let mut cluster = lab.cluster_mut();
    change(&mut cluster.settings);
    for _ in 0..groups {
        cluster.add_group(None);
    }
}

/// Starts a store whose groups have equal shares of the slots.
async fn start(lab: &GroupLab, groups: usize, change: impl FnOnce(&mut Settings)) -> Outcome {
    boot(lab, groups, change);
    for group in 1..groups {
        lab.order(Order::Join(group)).await?;
    }
    lab.rest().await
}

fn without_clients(settings: &mut Settings) {
    settings.workload.clients = 0;
}

/// Makes the large slot need several parcels.
fn with_large_slot(settings: &mut Settings) {
    (settings.keys, settings.large_keys, settings.parcel_bytes) = (4, 40, 300);
}

fn large_slot() -> Slot {
    slot_of(LARGE.as_bytes())
}

/// Returns the first server of a group.
fn server(lab: &GroupLab, group: usize) -> NodeId {
    lab.servers(group)[0]
}

async fn leader(lab: &GroupLab, group: usize) -> Outcome<NodeId> {
    let leads = |it: &NodeId| lab.status(*it).is_some_and(|status| status.is_leader);
    let find = || lab.servers(group).into_iter().find(leads);
    lab.wait("a leader is elected", 5, || find().is_some()).await?;
    Ok(find().expect("it has just been found"))
}

async fn until(lab: &GroupLab, group: usize, slot: Slot, phase: Phase) -> Outcome {
    let what = format!("slot {slot} is {phase:?} at group {group}");
    lab.wait(&what, 2, || lab.has(group, slot, phase)).await
}

/// Orders the move of a slot, without waiting for anything.
fn begin_move(lab: &GroupLab, slot: Slot, to: usize) {
    lab.fork(|lab| async move { lab.order(Order::Move(slot..slot + 1, to)).await });
}

/// Moves a slot, and waits until it is served.
async fn move_slot(lab: &GroupLab, slot: Slot, to: usize) -> Outcome {
    lab.order(Order::Move(slot..slot + 1, to)).await?;
    until(lab, to, slot, Phase::Serving).await
}

/// Lets a group do an operation that no order would send now.
async fn force(lab: &GroupLab, group: usize, op: GroupOp) -> Option<Answer> {
    let (id, client) = lab.rng(|rng| (rng.next_u64(), ClientId::random(rng)));
    let op = OnceOp { session: SessionId { client, since: 0 }, seq: Seq::new(1), op: op.into() };
    let reply = lab.request(server(lab, group), Request { id, to: None, ask: Ask::Do(op) }).await;
    reply.map(|reply| reply.answer)
}

/// Ends all faults, and checks the end of the run.
async fn settle(lab: &GroupLab) -> Outcome {
    lab.end_faults(Network::reliable());
    let all: Vec<_> = lab.world(|world| world.ids().collect());
    lab.settle(&all.into_iter().filter(|it| lab.is_up(*it)).collect::<Vec<_>>()).await
}

async fn first_group_server(lab: GroupLab) -> Outcome {
    const ONCE: &str = "slots are created once";
    // The check starts copies of servers, each with all keys.
    lab.cluster_mut().simulation_mut().skip_durability_checks();
    boot(&lab, 2, |it| (it.large_keys, it.parcel_bytes) = (KEYS_AT_ONCE + 10, 200_000));
    lab.sleep_ms(1_000).await;
    let [full, empty] = [0, 1].map(|group| lab.cluster().addresses(group));
    let result = lab.admin().join(&empty, &full).await;
    ensure!(result.is_err(), ONCE, "a cluster with keys has joined an empty one");
    let plan = Plan::new(GroupId::new(1), empty);
    let answer = force(&lab, 0, GroupOp::Enter { me: GroupId::new(2), plan: plan.clone() }).await;
    let is_refused = matches!(answer, Some(Answer::Refused(_)));
    ensure!(is_refused, ONCE, "a cluster with keys has entered another store: {answer:?}");

    lab.order(Order::Join(1)).await?;
    let answer = force(&lab, 1, GroupOp::Found(plan)).await;
    let is_refused = matches!(answer, Some(Answer::Refused(_)));
    ensure!(is_refused, ONCE, "a group has founded a store: {answer:?}");
    move_slot(&lab, large_slot(), 1).await?;
    settle(&lab).await?;
    lab.call(server(&lab, 0), Command::Clear).await?;
    let count = lab.call(server(&lab, 1), Command::Count).await?;
    ensure!(count == Response::Integer(0), "count", "after a clear, the count is {count:?}");
    Ok(())
}

async fn changing_groups_server(lab: GroupLab) -> Outcome {
    let min_sessions = if lab.chance(1, 3) { 10 } else { 1_000 };
    boot(&lab, 3, |it| (it.min_sessions, it.workload.pause_ms) = (min_sessions, 400));
    lab.order(Order::Join(1)).await?;
    let schedule = FaultSchedule {
        nodes: lab.world(|world| world.ids().collect()),
        during: lab.now()..lab.now() + Duration::from_secs(6),
        every: Duration::from_millis(700),
        lasts: Duration::from_millis(100)..Duration::from_secs(2),
        max_down: 3,
        network: Network::unreliable().with_late_messages(),
        kinds: vec![FaultKind::Crash, FaultKind::Partition, FaultKind::Cut, FaultKind::Network],
    };
    let plan = lab.rng(|rng| labrpc::Plan::random(rng, &schedule));
    let faults = lab.fork(|lab| async move {
        lab.inject_faults(&plan).await;
        lab.end_faults(Network::reliable());
    });
    for order in [Order::Join(2), Order::Move(2_000..14_000, 2), Order::Leave(0)] {
        lab.order(order).await?;
    }
    lab.rest().await?;
    for order in [Order::Join(0), Order::Move(0..9_000, 0), Order::Balance] {
        lab.order(order).await?;
    }
    faults.await;
    settle(&lab).await
}

async fn large_slots_server(lab: GroupLab) -> Outcome {
    start(&lab, 2, with_large_slot).await?;
    let slot = large_slot();
    for _ in 0..3 {
        let from = usize::from(lab.has(1, slot, Phase::Serving));
        let to = 1 - from;
        begin_move(&lab, slot, to);
        until(&lab, to, slot, Phase::Awaited).await?;
        for group in [from, to].into_iter().take(1 + lab.below(2) as usize) {
            let leader = leader(&lab, group).await?;
            lab.world(|world| world.crash(leader, CrashPoint::Now));
            lab.sleep_ms(lab.below(50)).await;
        }
        until(&lab, to, slot, Phase::Serving).await?;
        lab.end_faults(Network::reliable());
    }
    settle(&lab).await
}

async fn full_receivers_server(lab: GroupLab) -> Outcome {
    start(&lab, 2, with_large_slot).await?;
    let (slot, receiver) = (large_slot(), server(&lab, 1));
    let stays = async |group, why| {
        let (order, node) = (Order::Move(slot..slot + 1, group), server(&lab, group));
        let is_refused =
            lab.give_order(&order).await.is_err_and(|it| *it.kind() == ErrorKind::NoRoom);
        ensure!(is_refused, "room for slots", "the plan can send a slot to a group {why}");
        // While the group can't be asked, the plan changes nevertheless.
        lab.stop_clients(true);
        lab.world(|world| world.pause(node));
        lab.order(order).await?;
        lab.world(|world| world.resume(node));
        lab.stop_clients(false);
        lab.sleep_ms(1_500).await;
        let is_served = lab.has(0, slot, Phase::Serving);
        ensure!(is_served, "room for slots", "a slot has left for a group {why}");
        Ok(())
    };
    move_slot(&lab, slot, 0).await?;
    lab.world(|world| world.set_disk_full(receiver, true));
    stays(1, "with a full disk").await?;
    lab.world(|world| world.set_disk_full(receiver, false));
    until(&lab, 0, slot, Phase::Leaving).await?;
    lab.world(|world| world.set_disk_full(receiver, true));
    until(&lab, 1, slot, Phase::Serving).await?;
    lab.end_faults(Network::reliable());

    boot(&lab, 1, |it| it.max_data = 2_000);
    lab.order(Order::Join(2)).await?;
    move_slot(&lab, slot, 0).await?;
    stays(2, "whose limit is too low").await?;
    lab.order(Order::Leave(2)).await?;
    settle(&lab).await
}

async fn move_speed_server(lab: GroupLab) -> Outcome {
    const SPEED: u64 = 5_000;
    boot(&lab, 2, |it| {
        without_clients(it);
        (it.keys, it.speed) = (300, Some(SPEED));
    });
    lab.order(Order::Join(1)).await?;
    let began = lab.now();
    lab.rest().await?;
    let took = lab.now().since(began).as_secs_f64();
    let receiver = lab.cluster().addresses(1);
    let survey = lab.admin().survey(&receiver, None).await;
    let expected = survey.map_or(0, |it| it.bytes) as f64 / SPEED as f64;
    let is_right = (0.7 * expected..1.3 * expected).contains(&took);
    ensure!(is_right, "speed of moves", "the moves took {took:.2} s instead of {expected:.2} s");
    settle(&lab).await
}
