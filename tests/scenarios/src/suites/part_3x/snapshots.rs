//! Directed scenarios about what a server knows of its clients, and about snapshots.

use super::random_faults::ids;
use crate::suites::sessions::Store;
use crate::suites::sessions::crashes::crash_while_saving;
use crate::suites::sessions::lost_entries::{replace_entries, replace_only_entry};
use crate::suites::sessions::repeats::{Repeaters, repeat_last_entry};
use crate::suites::sessions::target::{Source, Target};
use harness::Outcome;
use harness::kv_cluster::{KvCluster, KvLab};

pub(super) fn store(lab: &KvLab) -> Store<KvCluster> {
    Store::new(lab, KvLab::client, ids(lab, &lab.everyone()))
}

pub(super) async fn repeated_requests_3x(lab: KvLab) -> Outcome {
    let (store, servers) = (store(&lab), ids(&lab, &lab.everyone()));
    for source in [Source::Log, Source::Restart, Source::Install] {
        let mut clients = Repeaters::new(&store, &["x"]).await;
        let target = Target::follower(&lab, &servers).await?;
        if source == Source::Install {
            target.fall_behind();
        }
        clients.leave_copies(&target).await;
        clients.lose_replies().await?;
        clients.repeat(&target, source).await?;
    }
    repeat_last_entry(&store, &servers, "x").await
}

pub(super) async fn lost_entries_3x(lab: KvLab) -> Outcome {
    replace_entries(&store(&lab)).await
}

pub(super) async fn lost_append_3x(lab: KvLab) -> Outcome {
    replace_only_entry(&store(&lab)).await
}

pub(super) async fn snapshot_crashes_3x(lab: KvLab) -> Outcome {
    crash_while_saving(&store(&lab)).await
}
