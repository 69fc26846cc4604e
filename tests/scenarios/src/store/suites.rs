//! The state machines of the real server, with clients that know nothing of the cluster.
//!
//! These scenarios test this workspace's server, so they have no points, and other implementations
//! don't run them.

mod expiry;
pub mod groups;
mod long_entries;
pub(crate) mod members;
mod restarts;
mod updates;

use crate::suites::scenarios;
use harness::node::Node;
use harness::run::Testbed;
use harness::script::Script;
use harness::store::gateway_cluster::check_refusals;
use harness::store::gateway_cluster::{GatewayCluster, GatewayLab};
use harness::{Outcome, ensure};
use kvraft_store::{Command, Response};
use labrpc::{
    CrashPoint, Disk, FaultKind, FaultSchedule, Network, NodeId, Persister, Plan, SimTime,
};
use raft::{Term, View};
use std::time::Duration;
#[allow(clippy::wildcard_imports, reason = "the list below names each script")]
use {expiry::*, long_entries::*, members::*, restarts::*, updates::*};

scenarios! { "server" names_server, GatewayCluster;
    random_faults_server: 3 unreliable 2000 []
        "servers crash, and lose connections, disk space and snapshots, while clients send random commands";
    lost_disks_server: 3 unreliable 2000 []
        "a server that has lost its disk takes part again, and no write is lost";
    refused_writes_server: 3 reliable 2000 []
        "a new leader without room must not refuse a write that its log already has";
    lost_and_restarted_server: 3 reliable 2000 []
        "a server that has lost its disk crashes again before it has the log, and still can't vote";
    lost_terms_server: 3 reliable 2000 []
        "a server that has lost its disk takes part in no term twice, although the first answer is outdated";
    damaged_snapshots_server: 3 reliable 2000 []
        "a server replaces its damaged snapshot by that of another server, and saves its own again";
    late_parts_server: 3 reliable 2000 []
        "a server fetches the next leader's snapshot when parts of the last leader's arrive";
    full_replacement_server: 3 reliable 2000 []
        "a server has replaced its snapshot, and is offered a later and an earlier one while its disk is full";
    late_offer_server: 3 reliable 2000 []
        "a server's snapshot is damaged twice, and an offer for the first one arrives after the second restart";
    reads_after_restart_server: 3 reliable 2000 []
        "all servers restart, and a read waits for a log that takes several steps to apply";
    long_entries_server: 3 reliable plain []
        "a server has missed many long entries, and gets them in messages of a limited size";
    refusing_service_server: 3 unreliable 1000 []
        "a service with sessions refuses operations, and a repeated request never finds them done";
    expired_keys_server: 3 reliable 2000 []
        "from the millisecond of its deadline on, no command sees an expired key";
    late_deadlines_server: 3 reliable 2000 []
        "with drifting clocks, keys expire not too early, and not much later after a change of leaders";
    restored_deadlines_server: 3 reliable 2000 []
        "a new cluster begins with a backup, and its keys expire after the time that they had left";
    updates_server: 3 reliable 2000 []
        "servers are updated one after the other, and one comes back with the old program";
    replacements_server: 3 unreliable 2000 []
        "all servers are replaced one after the other, and restart after each change";
    one_to_five_server: 3 reliable 2000 []
        "a cluster shrinks to one server, which loses power beside a learner, and then grows to five";
    dead_voter_server: 3 reliable 2000 []
        "a dead server is replaced, but no other voter comes or goes beside it";
    unfit_learner_server: 3 reliable 2000 []
        "a learner votes only when it reaches all voters, and has room and a state";
    cut_off_change_server: 3 reliable 2000 []
        "a leader is cut off with a learner, and the next one overwrites its change";
    missed_changes_server: 3 reliable 2000 []
        "a server with a damaged snapshot comes back to a leader that it doesn't know";
    late_rejoin_server: 3 reliable 2000 []
        "after a change, a server that has lost its disk can't take part again, and is replaced";
    outdated_voter_server: 3 reliable 2000 []
        "no change makes the cluster depend on a server whose program is too old";
    hand_overs_server: 3 reliable 2000 []
        "under load, a leader hands over with one election";
}

/// Ends all faults. Clients must then get many writes done, and each server must get a state and a vote.
async fn recover(lab: &GatewayLab) -> Outcome {
    const WRITES: usize = 40;
    const LIMIT: Duration = Duration::from_secs(60);
    lab.end_faults(Network::unreliable());
    let (end, enough) = (lab.now() + LIMIT, lab.cluster().clients().writes() + WRITES);
    while lab.cluster().clients().writes() < enough {
        ensure!(
            lab.now() < end,
            "progress",
            "fewer than {WRITES} writes were done in the {LIMIT:?} after the faults"
        );
        lab.sleep_ms(500).await;
    }
    let is_ready = |node: &Node| may_vote(node) && node.state().is_some();
    let missing = || {
        servers(lab)
            .into_iter()
            .find(|&it| !lab.world(|world| world.node(it).is_some_and(is_ready)))
    };
    while let Some(server) = missing() {
        ensure!(
            lab.now() < end,
            "progress",
            "{server} has no state of its own, or no vote, {LIMIT:?} after the faults"
        );
        lab.sleep_ms(100).await;
    }
    Ok(())
}

/// Returns the machines that have a disk.
fn servers(lab: &GatewayLab) -> Vec<NodeId> {
    lab.world(|world| world.ids().filter(|it| !world.is_disk_lost(*it)).collect())
}

/// Replaces a server's disk by a new one. The server is down until it restarts.
pub(crate) fn replace_disk<C: Testbed>(lab: &Script<C>, server: NodeId) {
    let mut disk = Disk::default();
    raft::prepare_to_rejoin(&mut disk);
    lab.world(|world| world.replace_disk(server, disk));
}

fn lose_disk(lab: &GatewayLab, server: NodeId) {
    replace_disk(lab, server);
    lab.world(|world| world.restart(server).expect("it has a new disk"));
}

async fn random_faults_server(lab: GatewayLab) -> Outcome {
    let schedule = FaultSchedule {
        nodes: servers(&lab),
        during: SimTime::ZERO..SimTime::ZERO + Duration::from_secs(10),
        every: Duration::from_secs(1),
        lasts: Duration::from_millis(100)..Duration::from_secs(6),
        max_down: 2,
        network: Network::unreliable(),
        kinds: vec![
            FaultKind::Crash,
            FaultKind::Partition,
            FaultKind::Drift,
            FaultKind::FullDisk,
            FaultKind::FullDisk,
        ],
    };
    let plan = lab.rng(|rng| Plan::random(rng, &schedule));
    // In some runs, the snapshots of one server get damaged.
    let damages = if lab.chance(1, 2) { 5 } else { 0 };
    let (script, server) = (lab.clone(), NodeId::new(lab.below(3) as u16));
    let _damage = lab.spawn(async move {
        for _ in 0..damages {
            script.sleep_ms(script.below(4_000)).await;
            script.world(|world| world.poke(server, |_, cx| cx.disk.keep_parts(&[])));
        }
    });
    lab.inject_faults(&plan).await;
    recover(&lab).await?;
    if damages > 0 { Ok(()) } else { has_all_parts(&lab) }
}

/// Fails if a server has missed parts of its snapshot.
fn has_all_parts(lab: &GatewayLab) -> Outcome {
    let has_lost = lab.simulation().event_counts().contains_key("lost part");
    ensure!(!has_lost, "all parts are there", "a server has missed parts of its snapshot");
    Ok(())
}

async fn lost_disks_server(lab: GatewayLab) -> Outcome {
    for _ in 0..3 {
        let faults = FaultSchedule {
            nodes: servers(&lab),
            during: lab.now()..lab.now() + Duration::from_secs(4),
            every: Duration::from_millis(500),
            lasts: Duration::from_millis(10)..Duration::from_secs(2),
            max_down: 1,
            network: Network::unreliable(),
            kinds: vec![FaultKind::Crash, FaultKind::Partition],
        };
        let plan = lab.rng(|rng| Plan::random(rng, &faults));
        let (script, pause) = (lab.clone(), lab.below(3_000));
        let lost = NodeId::new(lab.below(3) as u16);
        let _loss = lab.spawn(async move {
            script.sleep_ms(pause).await;
            lose_disk(&script, lost);
        });
        lab.inject_faults(&plan).await;
        recover(&lab).await?;
    }
    has_all_parts(&lab)
}

pub(crate) fn may_vote(server: &Node) -> bool {
    server.replica().and_then(|replica| replica.view()).is_some_and(View::may_vote)
}

/// Waits until there is a leader. Returns it and the other two servers, in random order.
async fn leader_first(lab: &GatewayLab) -> [NodeId; 3] {
    let mut servers = servers(lab);
    lab.rng(|rng| rng.shuffle(&mut servers));
    let leads = |it: &NodeId| lab.status(*it).is_some_and(|status| status.is_leader);
    loop {
        if let Some(leader) = servers.iter().position(leads) {
            servers.swap(0, leader);
            return servers.try_into().expect("there are three servers");
        }
        lab.sleep_ms(2).await;
    }
}

/// Repeats a command until it has a response, so it must do no harm twice. A server that has just started may not know a
/// leader yet, or since when its sessions exist.
async fn insist(lab: &GatewayLab, server: NodeId, command: Command) -> Response {
    loop {
        if let Ok(answer) = lab.ask(server, command.clone()).await {
            return answer.reply().clone();
        }
    }
}

async fn refused_writes_server(lab: GatewayLab) -> Outcome {
    for _ in 0..12 {
        let [old, full, _] = leader_first(&lab).await;
        lab.sleep_ms(100).await;
        // With one full disk, writes go on.
        lab.world(|world| world.set_disk_full(full, true));
        lab.sleep_ms(50).await;
        lab.world(|world| world.crash(old, CrashPoint::Now));
        // The gateways repeat their requests. The new leader may not have committed the first copies yet.
        let [new, ..] = leader_first(&lab).await;
        lab.world(|world| world.set_disk_full(new, true));
        lab.sleep_ms(100).await;
        lab.end_faults(Network::reliable());
    }
    recover(&lab).await?;
    has_all_parts(&lab)
}

/// A world has one type of message, so this service runs in a world of its own, which the trace and the fingerprint of the
/// scenario don't cover.
async fn refusing_service_server(lab: GatewayLab) -> Outcome {
    check_refusals(lab.world(|world| world.seed()))
}

/// Waits until a server has a term. After the loss of its disk, both others must first tell it theirs.
async fn known_term(lab: &GatewayLab, server: NodeId) -> Term {
    loop {
        match lab.status(server) {
            Some(status) if status.term != Term::default() => return status.term,
            _ => lab.sleep_ms(1).await,
        }
    }
}

async fn lost_terms_server(lab: GatewayLab) -> Outcome {
    let [old, lost, behind] = leader_first(&lab).await;
    let missed = known_term(&lab, behind).await;
    lab.set_link(behind, old, false);
    lab.set_link(behind, lost, false);
    lab.world(|world| world.restart(old).expect("it has a disk"));
    while known_term(&lab, lost).await <= missed {
        lab.sleep_ms(1_000).await;
    }
    // A term doesn't matter if it is only that of its own candidacy.
    let before = known_term(&lab, lost).await.min(known_term(&lab, old).await);
    lab.set_link(old, lost, false);
    lose_disk(&lab, lost);
    lab.set_link(behind, lost, true);
    lab.sleep_ms(200).await;
    lab.set_link(old, lost, true);
    let after = known_term(&lab, lost).await;
    ensure!(
        after > before,
        "no term twice",
        "{lost} has forgotten what it did in {before}, and takes part in {after}"
    );
    recover(&lab).await
}

async fn lost_and_restarted_server(lab: GatewayLab) -> Outcome {
    for _ in 0..3 {
        // The clients' writes are on the first two servers. If the second one votes without them, `behind` can lead.
        let [old, lost, behind] = leader_first(&lab).await;
        lab.set_link(behind, old, false);
        lab.set_link(behind, lost, false);
        lab.sleep_ms(1_000).await;
        lose_disk(&lab, lost);
        lab.set_link(behind, lost, true);
        known_term(&lab, lost).await;
        lab.set_link(old, lost, false);
        lab.world(|world| {
            world.crash(lost, CrashPoint::Now);
            world.restart(lost).expect("it has a disk");
        });
        lab.sleep_ms(4_000).await;
        recover(&lab).await?;
    }
    Ok(())
}

async fn damaged_snapshots_server(lab: GatewayLab) -> Outcome {
    for _ in 0..3 {
        let [_, damaged, _] = leader_first(&lab).await;
        lab.sleep_ms(lab.below(2_000)).await;
        lab.world(|world| {
            world.poke(damaged, |_, cx| cx.disk.keep_parts(&[]));
            world.crash(damaged, CrashPoint::Now);
        });
        // Meanwhile, the others may save a later snapshot.
        lab.sleep_ms(lab.below(3_000)).await;
        lab.world(|world| world.restart(damaged).expect("only its parts are lost"));
        recover(&lab).await?;
    }
    Ok(())
}

/// Crashes a server, and waits until the leader has discarded entries that it needs.
async fn fall_behind(lab: &GatewayLab, behind: NodeId, leader: NodeId) -> Outcome {
    lab.world(|world| world.crash(behind, CrashPoint::Now));
    discard_entries(lab, behind, leader).await
}

/// Waits until a server has discarded entries that `behind` doesn't have.
async fn discard_entries(lab: &GatewayLab, behind: NodeId, server: NodeId) -> Outcome {
    const LIMIT: Duration = Duration::from_secs(20);
    let end = lab.now() + LIMIT;
    let lacks_entries =
        || lab.world(|world| world.disk(server).log().start > world.disk(behind).log().end);
    while !lacks_entries() {
        ensure!(lab.now() < end, "snapshot taken", "{server} has all entries for {LIMIT:?}");
        lab.sleep_ms(100).await;
    }
    Ok(())
}

async fn late_parts_server(lab: GatewayLab) -> Outcome {
    const LIMIT: Duration = Duration::from_secs(20);
    let fetches = || lab.simulation().event_counts().get("fetches snapshot").copied();
    for _ in 0..2 {
        let [old, behind, _] = leader_first(&lab).await;
        fall_behind(&lab, behind, old).await?;
        let before = fetches();
        lab.world(|world| world.restart(behind).expect("its disk is not lost"));
        let end = lab.now() + LIMIT;
        while fetches() == before && lab.now() < end {
            lab.sleep_ms(1).await;
        }
        ensure!(fetches() != before, "progress", "{behind} fetches no snapshot within {LIMIT:?}");
        // The old leader sends a part, but it doesn't arrive.
        lab.world(|world| world.clog(old, behind));
        lab.sleep_ms(100).await;
        lab.world(|world| world.pause(old));
        let before = fetches();
        while fetches() == before && lab.now() < end {
            lab.sleep_ms(1).await;
        }
        lab.world(|world| world.unclog(old, behind));
        lab.sleep_ms(200).await;
        recover(&lab).await?;
    }
    has_all_parts(&lab)
}

async fn full_replacement_server(lab: GatewayLab) -> Outcome {
    const DELAY: Duration = Duration::from_secs(6);
    let [leader, damaged, _] = leader_first(&lab).await;
    lab.sleep_ms(2_000).await;
    lab.world(|world| world.poke(damaged, |_, cx| cx.disk.keep_parts(&[])));
    fall_behind(&lab, damaged, leader).await?;
    // The leader answers a refused append with an offer. That is delayed, so the replacement comes from the third server.
    lab.world(|world| world.clog(damaged, leader));
    lab.world(|world| world.restart(damaged).expect("only its parts are lost"));
    lab.sleep_ms(200).await;
    let slow = Network { delay: DELAY..DELAY, ..Network::reliable() };
    lab.world(|world| world.set_link(leader, damaged, Some(slow)));
    lab.world(|world| world.unclog(damaged, leader));
    lab.sleep_ms(5_000).await;
    lab.world(|world| world.fill_disk(damaged, 0));
    lab.world(|world| world.set_link(leader, damaged, None));
    lab.sleep_ms(3_000).await;
    recover(&lab).await
}
