//! Scripts for a Raft from outside the lab. With a [freedom](raft::Freedom), it reaches some
//! situations only if the script chooses each delivery. Monitors make the checks.

use super::situations::elect;
use crate::suites::background::connect;
use harness::Outcome;
use harness::internal::ManualCluster;
use harness::property::Skipped;
use harness::raft_cluster::{RaftLab, Retry};
use harness::scenario::ScriptFuture;
use labrpc::Network;
use raft::Config;

/// Runs a script. If it can't reach its situation, the Raft must still recover when the faults end.
pub(crate) async fn or_recover(lab: RaftLab, script: ScriptFuture) -> Outcome {
    let Err(failure) = script.await else { return Ok(()) };
    if failure.property == Skipped::NotReached.name() && !lab.is_of_lab() {
        lab.end_faults(Network::reliable());
        connect(&lab, 0..lab.servers());
        if let Err(mut stuck) = lab.one("the end", lab.servers(), Retry::Yes).await {
            stuck.facts = format!("{}. Then all faults ended, but {}", failure.facts, stuck.facts);
            return Err(stuck);
        }
    }
    Err(failure)
}

/// What happens to the old entries in figure 8: (d) or (e).
#[derive(Clone, Copy)]
pub(super) enum Figure8 {
    Replaced,
    Committed,
}

/// Plays figure 8 with more old entries than fit into an append, so that some reach a majority
/// before the leader's no-op. Server 4 must not lead without a committed entry.
pub(super) fn figure_8_with_no_ops(lab: &RaftLab, end: Figure8) -> Outcome<ManualCluster> {
    let mut cluster = ManualCluster::new(lab);
    let old_entries = Config::default().max_entries as u64 + 1;
    elect(&mut cluster, 0, &[1, 2, 3, 4])?;
    cluster.try_commit(0, &[1, 2, 3, 4])?;
    let shared = cluster.status(0).last;
    // (a) The entries of server 0 reach server 1 only.
    cluster.propose(0, old_entries)?;
    cluster.exchange(0, 1, old_entries)?;
    // (b) Server 4 leads, and has another entry.
    elect(&mut cluster, 4, &[2, 3])?;
    cluster.propose(4, 1)?;
    // (c) Server 0 leads again, until server 2 has acknowledged some of the old entries.
    elect(&mut cluster, 0, &[2, 1])?;
    cluster.exchange(0, 1, 3)?;
    for _ in 0..2 * old_entries {
        if cluster.status(2).last == shared {
            cluster.exchange(0, 2, 1)?;
        }
    }
    if let Figure8::Committed = end {
        cluster.try_commit(0, &[1, 2])?;
    }
    if cluster.try_elect(4, &[2, 3])? {
        cluster.try_commit(4, &[2, 3])?;
    }
    Ok(cluster)
}

/// Lets a server begin a term, and delivers none of its vote requests.
fn begin_term(cluster: &mut ManualCluster, server: usize, pre_voters: &[usize]) -> Outcome {
    cluster.campaign(server)?;
    cluster.collect_pre_votes(server, pre_voters)
}

/// Delivers all that one server has ever sent to another.
fn deliver_all(cluster: &mut ManualCluster, from: usize, to: usize) -> Outcome {
    for sent in cluster.sent_to(to).to_vec() {
        if sent.from() == from {
            cluster.deliver(&sent)?;
        }
    }
    Ok(())
}

/// Lets servers 0 and 1 campaign in the same term. Server 2 restarts between their requests.
pub(super) fn double_vote_with_pre_vote(lab: &RaftLab) -> Outcome<ManualCluster> {
    let mut cluster = ManualCluster::new(lab);
    begin_term(&mut cluster, 0, &[2])?;
    begin_term(&mut cluster, 1, &[2])?;
    for candidate in [0, 1] {
        deliver_all(&mut cluster, candidate, 2)?;
        deliver_all(&mut cluster, 2, candidate)?;
        cluster.restart(2)?;
    }
    deliver_all(&mut cluster, 0, 1)?;
    Ok(cluster)
}

/// Lets server 0 campaign in the term that server 1 leads. It gets two votes of the term before,
/// and one current vote twice.
pub(super) fn stale_votes_with_pre_vote(lab: &RaftLab) -> Outcome<ManualCluster> {
    let mut cluster = ManualCluster::new(lab);
    begin_term(&mut cluster, 0, &[2, 3])?;
    for voter in [1, 2, 3] {
        deliver_all(&mut cluster, 0, voter)?;
    }
    begin_term(&mut cluster, 0, &[2, 3])?;
    deliver_all(&mut cluster, 0, 4)?;
    elect(&mut cluster, 1, &[2, 3])?;
    for voter in [4, 4, 2, 3] {
        deliver_all(&mut cluster, voter, 0)?;
    }
    Ok(cluster)
}
