//! Checks for the scenarios about Raft's snapshots, which a Raft from outside the lab may lack.

use harness::property::{Rule, Skipped};
use harness::raft_cluster::RaftLab;
use harness::{Outcome, ensure};
use raft::Freedom;

/// Ends a script that is about snapshots, if the Raft declares that it has none.
pub(super) fn require_snapshots(lab: &RaftLab) -> Outcome {
    ensure!(!lab.allows(Freedom::NoSnapshots), Skipped::NoSnapshots, "the Raft has no snapshots");
    Ok(())
}

/// Fails unless a service has got a snapshot from a leader. A Raft from outside the lab may instead
/// keep the entries that its snapshots cover.
pub(super) fn check_installed(lab: &RaftLab, facts: &str) -> Outcome {
    if lab.cluster().snapshots_installed() > 0 {
        return Ok(());
    }
    ensure!(!lab.is_of_lab(), Rule::SnapshotInstalled, "{facts}");
    // A restart shows whether the Raft has snapshots at all.
    let cluster = lab.cluster();
    let has_snapshot = |id| {
        let (copy, _) = cluster.world().boot_copy(id);
        copy.replica().is_some_and(|it| it.apply_records().since(0).iter().any(|it| it.is_snapshot))
    };
    ensure!(
        lab.allows(Freedom::NoDisk) || cluster.world().ids().any(has_snapshot),
        Rule::SnapshotInstalled,
        "{facts}. If the Raft has no snapshots, declare `Freedom::NoSnapshots`"
    );
    lab.note_reached(false);
    Ok(())
}
