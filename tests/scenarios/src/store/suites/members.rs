//! Servers that come and go.

use super::{discard_entries, leader_first, lose_disk, may_vote, recover};
use harness::store::gateway_cluster::{GatewayLab, Workload};
use harness::{Outcome, ensure, fail};
use kvraft_engine::{ChangeOutcome, ChangeRequest, WaitReason};
use labrpc::{CrashPoint, Network, NodeId};
use raft::Term;
use std::time::Duration;

/// The time limit of a change, in milliseconds.
const LIMIT_MS: u64 = 20_000;

/// The time limit of a new server. Each lost request for a part of its snapshot doubles its wait.
const CATCH_UP_MS: u64 = 60_000;

/// How long a script tries a forbidden change.
const TRIAL_MS: u64 = 1_500;

/// The property that a change violates if the cluster could not serve after it.
const SAFE: &str = "safe change";

/// Returns the leader, and the two other servers.
async fn begin(lab: &GatewayLab) -> [NodeId; 3] {
    lab.allow_changes(6);
    // A hundred commands are enough for some snapshots, and keep the runs short.
    send_commands(lab, 100);
    lab.sleep_ms(2_000).await;
    leader_first(lab).await
}

fn send_commands(lab: &GatewayLab, more: usize) {
    let commands = lab.cluster().clients().calls().saturating_add(more);
    lab.cluster().clients_mut().set_workload(Workload { commands, ..Workload::default() });
}

/// Ends the faults, stops the servers that don't vote, and checks that the others serve.
async fn end(lab: &GatewayLab) -> Outcome {
    let voters = voters(lab);
    for server in lab.world(|world| world.ids()).filter(|it| !voters.contains(it)) {
        lab.world(|world| world.lose_disk(server));
    }
    send_commands(lab, usize::MAX);
    recover(lab).await
}

pub(crate) fn voters(lab: &GatewayLab) -> Vec<NodeId> {
    lab.list().servers.iter().filter(|it| it.is_voter).map(|it| it.id).collect()
}

fn addition(lab: &GatewayLab, replaces: Option<NodeId>) -> ChangeRequest {
    ChangeRequest::Add { address: lab.below(u64::MAX).to_string(), replaces, founder: None }
}

async fn expect_done(lab: &GatewayLab, at: NodeId, change: ChangeRequest) -> Outcome<NodeId> {
    match lab.request_change(at, &change, LIMIT_MS).await {
        Some(ChangeOutcome::Done(id)) => Ok(id),
        other => fail!("progress", "{change:?} isn't done after {LIMIT_MS} ms: {other:?}"),
    }
}

/// A [`WaitReason`] that a scenario expects, without its details.
#[derive(Clone, Copy, Debug)]
enum Reason {
    TooFewUp,
    TooFewWithRoom,
    SilentVoters,
    CannotReach,
    DiskFull,
    Outdated,
}

impl Reason {
    fn fits(self, actual: &WaitReason) -> bool {
        match self {
            Self::TooFewUp => matches!(
                actual,
                WaitReason::TooFewUp(_) | WaitReason::Raft(raft::ChangeError::NoMajority)
            ),
            Self::TooFewWithRoom => matches!(actual, WaitReason::TooFewWithRoom),
            Self::SilentVoters => matches!(actual, WaitReason::SilentVoters(_)),
            Self::CannotReach => matches!(actual, WaitReason::CannotReach { .. }),
            Self::DiskFull => matches!(actual, WaitReason::DiskFull(_)),
            Self::Outdated => matches!(actual, WaitReason::Outdated(_)),
        }
    }
}

/// Checks that a leader doesn't begin a change, and gives this reason.
async fn expect_wait(
    lab: &GatewayLab,
    leader: NodeId,
    change: ChangeRequest,
    reason: Reason,
) -> Outcome {
    let before = lab.list_of(leader);
    let outcome = lab.request_change(leader, &change, TRIAL_MS).await;
    ensure!(
        lab.list_of(leader) == before
            && matches!(&outcome, Some(ChangeOutcome::Waits(why)) if reason.fits(why)),
        SAFE,
        "{change:?} must wait with {reason:?}, but its outcome is {outcome:?}"
    );
    Ok(())
}

/// Checks that a learner isn't promoted, for this reason.
async fn expect_learner(lab: &GatewayLab, new: NodeId, reason: Reason) -> Outcome {
    let has_reason = || lab.wait_reason(new).is_some_and(|why| reason.fits(&why));
    lab.poll(50, LIMIT_MS, has_reason).await;
    lab.sleep_ms(TRIAL_MS).await;
    ensure!(
        !lab.list().is_voter(new) && has_reason(),
        SAFE,
        "{new} must wait with {reason:?}, but the voters are {:?}, and it waits with {:?}",
        voters(lab),
        lab.wait_reason(new)
    );
    Ok(())
}

async fn expect_voter(lab: &GatewayLab, new: NodeId, replaces: Option<NodeId>) -> Outcome {
    let has_place =
        || lab.list().is_voter(new) && replaces.is_none_or(|it| lab.list().has_removed(it));
    ensure!(
        lab.poll(20, CATCH_UP_MS, has_place).await,
        "progress",
        "{new} hasn't taken its place after {CATCH_UP_MS} ms: {:?}",
        lab.wait_reason(new)
    );
    Ok(())
}

/// Adds a server, and waits until it has taken its place.
async fn add(lab: &GatewayLab, at: NodeId, replaces: Option<NodeId>) -> Outcome<NodeId> {
    let new = expect_done(lab, at, addition(lab, replaces)).await?;
    lab.start_new(new)?;
    expect_voter(lab, new, replaces).await.map(|()| new)
}

fn restart(lab: &GatewayLab, server: NodeId) {
    lab.world(|world| world.restart(server).expect("it has a disk"));
}

fn crash(lab: &GatewayLab, server: NodeId) {
    lab.world(|world| world.crash(server, CrashPoint::Now));
}

pub(crate) async fn replacements_server(lab: GatewayLab) -> Outcome {
    for old in begin(&lab).await {
        send_commands(&lab, 60);
        add(&lab, old, Some(old)).await?;
        voters(&lab).into_iter().chain([old]).for_each(|it| restart(&lab, it));
    }
    end(&lab).await
}

pub(crate) async fn one_to_five_server(lab: GatewayLab) -> Outcome {
    let [first, second, single] = begin(&lab).await;
    for old in [first, second] {
        expect_done(&lab, single, ChangeRequest::Remove(old)).await?;
        crash(&lab, old);
    }
    // A single voter commits before its sync. Its learner has a full disk, and so stays one.
    let new = expect_done(&lab, single, addition(&lab, None)).await?;
    lab.start_new(new)?;
    lab.world(|world| world.set_disk_full(new, true));
    lab.world(|world| world.set_sync_time(single, Duration::from_millis(30)));
    for _ in 0..4 {
        lab.sleep_ms(1_500).await;
        send_commands(&lab, 20);
        let has_arrived =
            || lab.status(new).map(|it| it.last) == lab.status(single).map(|it| it.last);
        lab.poll(1, 500, || lab.simulation().world().is_syncing(single) && has_arrived()).await;
        restart(&lab, single);
    }
    lab.end_faults(Network::reliable());
    expect_voter(&lab, new, None).await?;
    for _ in 0..3 {
        add(&lab, new, None).await?;
    }
    end(&lab).await
}

pub(crate) async fn dead_voter_server(lab: GatewayLab) -> Outcome {
    let [old, leader, dead] = begin(&lab).await;
    let fourth = expect_done(&lab, old, addition(&lab, None)).await?;
    crash(&lab, dead);
    expect_done(&lab, leader, ChangeRequest::Lead(leader)).await?;
    expect_wait(&lab, leader, ChangeRequest::Remove(old), Reason::TooFewUp).await?;
    // Two of four servers are silent, but one of them doesn't count.
    lab.sleep_ms(4_000).await;
    let writes = lab.cluster().clients().writes();
    send_commands(&lab, 150);
    ensure!(
        lab.poll(50, LIMIT_MS, || lab.cluster().clients().writes() > writes).await,
        "progress",
        "no write is done while the voter {dead} and the learner {fourth} are down"
    );
    lab.start_new(fourth)?;
    expect_learner(&lab, fourth, Reason::TooFewUp).await?;
    expect_done(&lab, leader, ChangeRequest::Remove(fourth)).await?;
    add(&lab, leader, Some(dead)).await?;
    end(&lab).await
}

pub(crate) async fn unfit_learner_server(lab: GatewayLab) -> Outcome {
    let [leader, follower, third] = begin(&lab).await;
    let new = expect_done(&lab, leader, addition(&lab, Some(leader))).await?;
    lab.set_link(new, follower, false);
    lab.start_new(new)?;
    expect_learner(&lab, new, Reason::CannotReach).await?;
    lab.world(|world| world.set_disk_full(new, true));
    lab.set_link(new, follower, true);
    expect_learner(&lab, new, Reason::DiskFull).await?;
    // Its log keeps up, but the disk has no space for a state.
    lab.world(|world| world.poke(new, |_, cx| cx.disk.keep_parts(&[])));
    lab.world(|world| world.fill_disk(new, 0));
    restart(&lab, new);
    lab.sleep_ms(300).await;
    lab.world(|world| world.set_disk_full(new, false));
    let has_state = || lab.simulation().world().node(new).is_some_and(|it| it.state().is_some());
    lab.poll(1, LIMIT_MS, || has_state() || lab.list().is_voter(new)).await;
    ensure!(has_state(), SAFE, "{new} has no state, and the voters are {:?}", voters(&lab));
    expect_voter(&lab, new, Some(leader)).await?;
    expect_done(&lab, new, ChangeRequest::Lead(new)).await?;
    lab.world(|world| world.set_disk_full(follower, true));
    lab.sleep_ms(1_000).await;
    expect_wait(&lab, new, ChangeRequest::Remove(third), Reason::TooFewWithRoom).await?;
    end(&lab).await
}

pub(crate) async fn cut_off_change_server(lab: GatewayLab) -> Outcome {
    let [old, second, third] = begin(&lab).await;
    let learner = expect_done(&lab, old, addition(&lab, None)).await?;
    lab.set_link(learner, third, false);
    lab.start_new(learner)?;
    expect_learner(&lab, learner, Reason::CannotReach).await?;
    lab.world(|world| world.partition(&[vec![old, learner], vec![second, third]]));
    let before = lab.status(old).map(|it| it.last);
    let mut changes = [addition(&lab, None), ChangeRequest::Remove(third)];
    lab.rng(|rng| rng.shuffle(&mut changes));
    for change in changes {
        let outcome = lab.request_change(old, &change, 160).await;
        ensure!(
            !matches!(outcome, Some(ChangeOutcome::Done(_))),
            SAFE,
            "{change:?} is done without a majority"
        );
    }
    ensure!(lab.list_of(old) != Some(lab.list()), "progress", "{old} has begun no change");
    lab.sleep_ms(2_000).await;
    ensure!(
        lab.status(old).is_some_and(|it| !it.is_leader),
        SAFE,
        "the learner {learner} keeps {old} in office"
    );
    let last = lab.status(learner).map(|it| it.last);
    ensure!(last <= before, SAFE, "the learner {learner} has {last:?}, which isn't committed");
    // The next leader overwrites the change.
    lab.end_faults(Network::reliable());
    expect_voter(&lab, learner, None).await?;
    add(&lab, second, None).await?;
    end(&lab).await
}

pub(crate) async fn missed_changes_server(lab: GatewayLab) -> Outcome {
    let [leader, second, behind] = begin(&lab).await;
    let fourth = add(&lab, leader, None).await?;
    add(&lab, leader, None).await?;
    if lab.chance(3, 4) {
        lab.world(|world| world.poke(behind, |_, cx| cx.disk.keep_parts(&[])));
    }
    crash(&lab, behind);
    send_commands(&lab, usize::MAX);
    discard_entries(&lab, behind, leader).await?;
    for old in [leader, second] {
        let new = add(&lab, fourth, Some(old)).await?;
        expect_done(&lab, new, ChangeRequest::Lead(new)).await?;
        send_commands(&lab, 40);
    }
    // The removed servers still have their earlier snapshots.
    restart(&lab, behind);
    ensure!(
        lab.poll(50, LIMIT_MS, || lab.list_of(behind) == Some(lab.list())).await,
        "progress",
        "{behind} lacks the latest list after {LIMIT_MS} ms"
    );
    end(&lab).await
}

pub(crate) async fn late_rejoin_server(lab: GatewayLab) -> Outcome {
    let [leader, _, lost] = begin(&lab).await;
    add(&lab, leader, None).await?;
    lose_disk(&lab, lost);
    lab.sleep_ms(3_000).await;
    ensure!(
        lab.status(lost).is_some_and(|it| it.term == Term::default())
            && !lab.simulation().world().node(lost).is_some_and(may_vote),
        "no term twice",
        "{lost} takes part again, but has asked only the first servers for their terms"
    );
    add(&lab, leader, Some(lost)).await?;
    end(&lab).await
}

pub(crate) async fn outdated_voter_server(lab: GatewayLab) -> Outcome {
    let old = NodeId::new(0);
    lab.cluster().set_level(old, 0);
    restart(&lab, old);
    begin(&lab).await;
    let [leader, other] = [1, 2].map(NodeId::new);
    expect_done(&lab, leader, ChangeRequest::Lead(leader)).await?;
    lab.set_ignorant(Some(old));
    lab.sleep_ms(1_100).await;
    expect_wait(&lab, leader, addition(&lab, None), Reason::SilentVoters).await?;
    // It knows lists now, but is down when the log gets its first entry of a later level.
    lab.set_ignorant(None);
    crash(&lab, old);
    lab.sleep_ms(5_000).await;
    super::insist(&lab, leader, super::updates::new_write()).await;
    restart(&lab, old);
    expect_wait(&lab, leader, ChangeRequest::Remove(other), Reason::TooFewUp).await?;
    let new = expect_done(&lab, leader, addition(&lab, Some(old))).await?;
    lab.cluster().set_level(new, 0);
    lab.start_new(new)?;
    expect_learner(&lab, new, Reason::Outdated).await?;
    lab.cluster().set_level(new, u16::MAX);
    restart(&lab, new);
    expect_voter(&lab, new, Some(old)).await?;
    end(&lab).await
}

async fn expect_hand_over(lab: &GatewayLab, next: NodeId, limit: Duration) -> Outcome {
    let term = || lab.status(next).map(|it| it.term);
    let (began, before) = (lab.now(), term());
    expect_done(lab, next, ChangeRequest::Lead(next)).await?;
    let time = lab.now().since(began);
    ensure!(
        term() == before.map(Term::next) && time <= limit,
        "hand-over",
        "{next} leads only after {time:?}, and the term went from {before:?} to {:?}",
        term()
    );
    Ok(())
}

pub(crate) async fn hand_overs_server(lab: GatewayLab) -> Outcome {
    let turns = begin(&lab).await.into_iter().cycle().skip(1).take(6);
    for next in turns.clone() {
        expect_hand_over(&lab, next, Duration::from_millis(200)).await?;
    }
    send_commands(&lab, usize::MAX);
    for next in turns {
        // With a slow disk, it has the last entry only if the leader stops proposing.
        lab.world(|world| world.set_sync_time(next, Duration::from_millis(5)));
        expect_hand_over(&lab, next, Duration::from_millis(999)).await?;
        lab.world(|world| world.set_sync_time(next, Duration::ZERO));
    }
    end(&lab).await
}
