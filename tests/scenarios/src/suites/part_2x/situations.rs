//! Scenarios that choose each timeout and each delivery, so that every message meets servers in
//! every state. `tests/scenarios/SITUATIONS.md` lists the situations that they reach.

use crate::suites::raft_snapshots::{check_installed, require_snapshots};
use harness::internal::ManualCluster;
use harness::property::{NoProgress, Skipped};
use harness::raft_cluster::{RaftLab, Retry};
use harness::{Outcome, ensure};
use raft::Term;

/// Makes a server the leader. Its log must be up-to-date.
pub(super) fn elect(cluster: &mut ManualCluster, leader: usize, voters: &[usize]) -> Outcome {
    let has_won = cluster.try_elect(leader, voters)?;
    let property = cluster.lab().or_unreached(NoProgress::Election);
    ensure!(has_won, property, "n{leader} did not get the votes of {voters:?}");
    Ok(())
}

/// Returns whether a part of a script has reached its situation. The script can only guess the logs
/// and timers of an opaque Raft, so it then goes on with its next part.
fn has_reached(lab: &RaftLab, part: Outcome) -> Outcome<bool> {
    match part {
        Err(why) if lab.is_opaque() && why.property == Skipped::NotReached.name() => Ok(false),
        other => other.map(|()| true),
    }
}

/// Lets a leader commit new commands with one follower, which then learns that they are committed.
fn commit(cluster: &mut ManualCluster, leader: usize, follower: usize, commands: u64) -> Outcome {
    cluster.propose(leader, commands)?;
    let still_leads = cluster.try_commit(leader, &[follower])?;
    ensure!(
        still_leads,
        cluster.lab().or_unreached(NoProgress::Election),
        "n{leader} stepped down while it sent entries to n{follower}. Likely cause: a server \
         campaigns before its election timeout is over, for example after it has stepped down"
    );
    cluster.exchange(leader, follower, 2)
}

/// Makes one of three servers the leader. It commits new commands, and all servers apply them.
fn lead_all(cluster: &mut ManualCluster, leader: usize, commands: u64) -> Outcome {
    let followers = [(leader + 1) % 3, (leader + 2) % 3];
    elect(cluster, leader, &followers)?;
    commit(cluster, leader, followers[0], commands)?;
    commit(cluster, leader, followers[1], 0)
}

/// Delivers the latest messages to a server once more, but not the answers to them.
fn deliver_recent_again(cluster: &mut ManualCluster, server: usize) -> Outcome {
    let all = cluster.sent_to(server);
    let recent = all[all.len().saturating_sub(12)..].to_vec();
    for sent in recent {
        cluster.deliver(&sent)?;
    }
    Ok(())
}

/// Delivers each message that was ever sent to a server once more, and the answers to it.
fn deliver_all_again(cluster: &mut ManualCluster, server: usize) -> Outcome {
    for sent in cluster.sent_to(server).to_vec() {
        cluster.deliver_with_answers(&sent)?;
    }
    Ok(())
}

pub(super) async fn stale_snapshot_2x(lab: RaftLab) -> Outcome {
    require_snapshots(&lab)?;
    let cluster = &mut ManualCluster::new(&lab);
    elect(cluster, 0, &[1, 2])?;
    // Server 1 gets the appends from entry 1 on again: before it has a snapshot, when its log is
    // empty after a snapshot, and when entries follow the snapshot.
    for _ in 0..3 {
        commit(cluster, 0, 1, 1 + lab.below(2))?;
        deliver_all_again(cluster, 1)?;
        cluster.take_snapshot(1)?;
        deliver_all_again(cluster, 1)?;
    }
    // Server 2 has got nothing so far, and needs a snapshot. It gets that snapshot again when it
    // has applied later entries, and when it has a later snapshot.
    cluster.take_snapshot(0)?;
    cluster.await_message(0, 2)?;
    commit(cluster, 0, 2, 0)?;
    cluster.let_react(2)?;
    check_installed(&lab, "the service of n2 got no snapshot")?;
    for _ in 0..2 {
        deliver_all_again(cluster, 2)?;
        commit(cluster, 0, 2, 1)?;
        deliver_all_again(cluster, 2)?;
        cluster.take_snapshot(2)?;
    }
    // Server 0 leads again. Its followers refuse its old requests, and these refusals have the
    // current term. The log of server 1 is shorter than the leader's, that of server 2 is not.
    elect(cluster, 0, &[1, 2])?;
    for follower in [1, 2] {
        cluster.repeat_latest(0, follower)?;
        deliver_all_again(cluster, follower)?;
        commit(cluster, 0, follower, 1)?;
    }
    deliver_all_again(cluster, 0)?;
    for known in [Known::AsLastEntries, Known::WithLaterEntries, Known::AsApplied] {
        // Server 2 gets a snapshot of entries that it has: first in the term of the snapshot, and
        // then in later terms, as a candidate, a leader and a follower.
        for refuses_first in [false, true] {
            overtake_snapshot(cluster, known, refuses_first)?;
            deliver_recent_again(cluster, 2)?;
        }
        overtake_snapshot(cluster, known, false)?;
        cluster.campaign(2)?;
        deliver_recent_again(cluster, 2)?;
        cluster.try_elect(2, &[1])?;
        deliver_recent_again(cluster, 2)?;
        cluster.restart(2)?;
        deliver_recent_again(cluster, 2)?;
    }
    for refuses_first in [false, true] {
        overtake_snapshot(cluster, Known::WithLaterApplied, refuses_first)?;
        deliver_recent_again(cluster, 2)?;
    }
    cluster.try_elect(2, &[1])?;
    deliver_all_again(cluster, 2)?;
    cluster.release_and_agree().await
}

/// How a follower knows the entries of a snapshot that arrives late.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Known {
    AsLastEntries,
    WithLaterEntries,
    AsApplied,
    WithLaterApplied,
}

/// Lets server 0 send a snapshot to server 2, and delivers only the appends before it. Some
/// leaders send a snapshot only after a refusal, so server 2 can refuse a request first.
fn overtake_snapshot(cluster: &mut ManualCluster, known: Known, refuses_first: bool) -> Outcome {
    lead_all(cluster, 0, 1)?;
    let (old_to_1, old_to_2) = (cluster.sent_to(1).len(), cluster.sent_to(2).len());
    cluster.propose(0, 1)?;
    cluster.await_message(0, 1)?;
    let with_first_entry = cluster.sent_to(1)[old_to_1..].to_vec();
    if known == Known::WithLaterEntries {
        cluster.propose(0, 1)?;
        cluster.await_message(0, 2)?;
    }
    for sent in with_first_entry {
        cluster.deliver_with_answers(&sent)?;
    }
    if known == Known::AsApplied {
        cluster.await_message(0, 2)?;
    }
    let appends = cluster.sent_to(2)[old_to_2..].to_vec();
    cluster.take_snapshot(0)?;
    cluster.await_message(0, 2)?;
    if refuses_first {
        // The leader may repeat its entries, before it asks whether they have arrived.
        for _ in 0..10 {
            cluster.await_message(0, 2)?;
        }
        cluster.exchange(0, 2, 1)?;
    }
    if known == Known::WithLaterApplied {
        for sent in appends {
            cluster.deliver_with_answers(&sent)?;
        }
        return commit(cluster, 0, 2, 1);
    }
    for sent in appends {
        cluster.deliver(&sent)?;
    }
    Ok(())
}

/// What a deposed leader is when the first message of its successor arrives.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Deposed {
    Leader,
    FollowerInOldTerm,
    FollowerInNewTerm,
    CandidateInOldTerm,
    CandidateInNewTerm,
}

/// Server 0 leads, and has `surplus` entries that are nowhere else. Server 1 succeeds it, and
/// commits two other entries.
fn depose(cluster: &mut ManualCluster, deposed: Deposed, surplus: u64) -> Outcome {
    cluster.take_snapshot(0)?;
    cluster.propose(0, surplus)?;
    elect(cluster, 1, &[2])?;
    match deposed {
        Deposed::Leader => {}
        Deposed::FollowerInOldTerm => cluster.restart(0)?,
        Deposed::FollowerInNewTerm => cluster.exchange(0, 2, 2)?,
        Deposed::CandidateInOldTerm | Deposed::CandidateInNewTerm => {
            cluster.restart(0)?;
            cluster.campaign(0)?;
        }
    }
    if deposed == Deposed::CandidateInOldTerm {
        elect(cluster, 1, &[2])?;
    }
    if deposed == Deposed::CandidateInNewTerm {
        // If a server has ignored vote requests (section 6), the election has taken several terms.
        let term = cluster.status(1).term;
        cluster.campaign_past(0, Term::new(term.get() - 1))?;
        cluster.lab().note_reached(cluster.status(0).term == term);
    }
    commit(cluster, 1, 2, 2)
}

/// Deposes server 0, which then gets the entries or the snapshot of its successor, and may crash.
fn succeed(
    cluster: &mut ManualCluster,
    deposed: Deposed,
    surplus: u64,
    gets_snapshot: bool,
) -> Outcome {
    let lab = cluster.lab().clone();
    lead_all(cluster, 0, 1 + lab.below(3))?;
    depose(cluster, deposed, surplus)?;
    if gets_snapshot {
        cluster.take_snapshot(1)?;
    }
    if lab.chance(1, 2) {
        cluster.plan_crash(0, 1 + lab.below(3) as u32);
    }
    cluster.repeat_latest(1, 0)?;
    cluster.exchange(1, 0, 3)?;
    cluster.cancel_crash(0);
    commit(cluster, 1, 0, 1)?;
    cluster.restart(0)
}

/// Server 1 leads, and gets vote requests of server 0, whose log ends in a later term.
fn ask_leader_for_votes(cluster: &mut ManualCluster, surplus: u64) -> Outcome {
    lead_all(cluster, 1, 1)?;
    cluster.propose(1, 3)?;
    elect(cluster, 0, &[2])?;
    cluster.propose(0, surplus)?;
    cluster.restart(0)?;
    cluster.campaign(0)?;
    for _ in 0..2 {
        elect(cluster, 1, &[2])?;
        deliver_recent_again(cluster, 1)?;
    }
    commit(cluster, 1, 2, 1)?;
    commit(cluster, 1, 0, 0)
}

pub(super) async fn deposed_leader_2x(lab: RaftLab) -> Outcome {
    let cluster = &mut ManualCluster::new(&lab);
    // Server 0 leads again before it has a snapshot, and server 1 refuses its old requests.
    lead_all(cluster, 0, 2)?;
    elect(cluster, 0, &[1, 2])?;
    deliver_all_again(cluster, 1)?;
    commit(cluster, 0, 1, 1)?;
    for deposed in [
        Deposed::Leader,
        Deposed::FollowerInOldTerm,
        Deposed::FollowerInNewTerm,
        Deposed::CandidateInOldTerm,
        Deposed::CandidateInNewTerm,
    ] {
        for (surplus, gets_snapshot) in [(0, false), (5, false), (2, true), (5, true)] {
            let part = succeed(cluster, deposed, surplus, gets_snapshot);
            lab.note_reached(has_reached(&lab, part)?);
        }
    }
    ask_leader_for_votes(cluster, 1)?;
    ask_leader_for_votes(cluster, 5)?;
    // A leader must also give up its term for a candidate with a longer log.
    cluster.propose(1, 1)?;
    elect(cluster, 0, &[2])?;
    cluster.restart(1)?;
    cluster.campaign(1)?;
    cluster.campaign(1)?;
    deliver_recent_again(cluster, 0)?;
    lead_all(cluster, 1, 1)?;
    // Server 0 leads again, with a shorter log than server 2, which refuses its old requests.
    elect(cluster, 2, &[0, 1])?;
    cluster.propose(2, 5)?;
    elect(cluster, 0, &[1])?;
    cluster.exchange(2, 1, 2)?;
    let old_requests = cluster.sent_to(2).to_vec();
    for sent in old_requests.iter().filter(|it| it.from() == 0 && it.sender.is_leader) {
        if sent.sender.term < cluster.status(0).term {
            cluster.deliver_with_answers(sent)?;
        }
    }
    commit(cluster, 0, 2, 1)?;
    cluster.release_and_agree().await
}

pub(super) async fn single_server_2x(lab: RaftLab) -> Outcome {
    for _ in 0..3 {
        let leader = lab.check_one_leader().await?;
        for _ in 0..7 {
            lab.one_random(1, Retry::No).await?;
        }
        lab.restart_connected(leader);
    }
    lab.one_random(1, Retry::Yes).await?;
    Ok(())
}

pub(super) async fn any_order_2x(lab: RaftLab) -> Outcome {
    const TERMS: u32 = 120;
    let mut adversary = Adversary { cluster: ManualCluster::new(&lab), lab };
    let mut reached = 0;
    for _ in 0..TERMS {
        let term = adversary.run_term();
        reached += u32::from(has_reached(&adversary.lab, term)?);
    }
    adversary.lab.note_reached(reached >= TERMS / 4);
    adversary.cluster.release_and_agree().await
}

/// Chooses actions at random.
struct Adversary {
    lab: RaftLab,
    cluster: ManualCluster,
}

impl Adversary {
    /// Lets a server campaign, and lead a bare majority for a while. The other servers hear nothing
    /// until the end, so they keep their roles and their logs of earlier terms.
    fn run_term(&mut self) -> Outcome {
        let mut servers: Vec<usize> = (0..self.lab.servers()).collect();
        self.lab.rng(|rng| rng.shuffle(&mut servers));
        let (leader, voters) = (servers[0], &servers[1..=servers.len() / 2]);
        if self.cluster.try_elect(leader, voters)? {
            for _ in 0..self.lab.below(12) {
                self.lead(leader, voters)?;
            }
            // The messages of this heartbeat are delayed, and so are those with the next entries.
            self.cluster.await_message(leader, voters[0])?;
            if self.lab.chance(1, 2) {
                self.cluster.propose(leader, 1 + self.lab.below(6))?;
            }
        }
        for &server in servers.iter().rev() {
            self.disturb(server)?;
        }
        Ok(())
    }

    fn lead(&mut self, leader: usize, voters: &[usize]) -> Outcome {
        let follower = voters[self.lab.below(voters.len() as u64) as usize];
        match self.lab.below(12) {
            0..=2 => self.cluster.propose(leader, 1 + self.lab.below(2)),
            3 | 4 => self.cluster.try_commit(leader, voters).map(drop),
            5 | 6 => {
                self.maybe_plan_crash(follower);
                self.cluster.exchange(leader, follower, 1 + self.lab.below(3))?;
                self.cluster.cancel_crash(follower);
                Ok(())
            }
            7 | 8 => self.cluster.take_snapshot(leader),
            9 => self.cluster.take_snapshot(follower),
            10 => self.deliver_late_messages(follower),
            _ => self.deliver_late_messages(leader),
        }
    }

    fn disturb(&mut self, server: usize) -> Outcome {
        self.maybe_plan_crash(server);
        match self.lab.below(16) {
            0..=4 => {
                self.cluster.campaign(server)?;
                let servers: Vec<usize> = (0..self.lab.servers()).collect();
                self.cluster.collect_pre_votes(server, &servers)?;
            }
            5 | 6 => self.cluster.take_snapshot(server)?,
            7 => self.cluster.restart(server)?,
            _ => {}
        }
        self.deliver_late_messages(server)?;
        if self.lab.chance(1, 2) {
            self.deliver_first_news(server)?;
        }
        self.cluster.cancel_crash(server);
        Ok(())
    }

    /// Delivers some messages that aren't of a later term than the server's. Most are recent.
    fn deliver_late_messages(&mut self, server: usize) -> Outcome {
        for _ in 0..self.lab.below(10) {
            let age = self.lab.below(4 << self.lab.below(6)) as usize;
            let Some(sent) = self.cluster.sent_to(server).iter().nth_back(age).cloned() else {
                continue;
            };
            let term = self.cluster.status(server).term;
            if sent.sender.term > term {
                continue;
            }
            // An answer with a later term would depose the sender. That should be rare.
            if self.cluster.status(sent.from()).term >= term || self.lab.chance(1, 8) {
                self.cluster.deliver_with_answers(&sent)?;
            } else {
                self.cluster.deliver(&sent)?;
            }
        }
        Ok(())
    }

    /// Delivers any one of the recent messages that are of a later term than the server's.
    fn deliver_first_news(&mut self, server: usize) -> Outcome {
        let term = self.cluster.status(server).term;
        let recent = self.cluster.sent_to(server).iter().rev().take(30);
        let news: Vec<_> = recent.filter(|it| it.sender.term > term).cloned().collect();
        match self.lab.rng(|rng| rng.pick(&news)) {
            Some(sent) => self.cluster.deliver(sent),
            None => Ok(()),
        }
    }

    fn maybe_plan_crash(&self, server: usize) {
        if self.lab.chance(1, 8) {
            self.cluster.plan_crash(server, self.lab.below(5) as u32);
        }
    }
}
