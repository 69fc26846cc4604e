//! Directed scenarios about what a group knows of its clients, and about its snapshots.

use super::random_faults::start_groups;
use crate::suites::sessions::Store;
use crate::suites::sessions::crashes::crash_while_saving;
use crate::suites::sessions::late_acks::get_before_late_acks;
use crate::suites::sessions::lost_entries::replace_entries;
use crate::suites::sessions::repeats::{Repeaters, repeat_last_entry};
use crate::suites::sessions::target::{Source, Target};
use harness::Outcome;
use harness::shard_cluster::{ShardCluster, ShardLab};
use shardkv::shard_of;
use shardmaster::Shard;

/// The group of the server that the scripts prepare.
pub(super) const HOME: u64 = 100;

/// The other group.
pub(super) const AWAY: u64 = 101;

pub(super) fn shard(lab: &ShardLab, key: &str) -> Shard {
    shard_of(key, usize::from(lab.shards()))
}

pub(super) fn store(lab: &ShardLab, gids: &[u64]) -> Store<ShardCluster> {
    Store::new(lab, ShardLab::client, gids.iter().flat_map(|&gid| lab.group(gid)).collect())
}

pub(super) async fn repeated_requests_4x(lab: ShardLab) -> Outcome {
    let admin = start_groups(&lab, &[HOME, AWAY], 2).await?;
    let (reader, store) = (lab.client(), store(&lab, &[HOME, AWAY]));
    let keys = ["0", "1", "2"];
    let [moves, returns, stays] = keys;
    for key in keys {
        lab.give(admin, shard(&lab, key), HOME).await?;
        lab.get(reader, key).await;
    }
    for source in [Source::Log, Source::Restart, Source::Install] {
        let mut clients = Repeaters::new(&store, &keys).await;
        let target = Target::follower(&lab, &lab.group(HOME)).await?;
        if source == Source::Install {
            target.fall_behind();
        }
        clients.leave_copies(&target).await;
        lab.give(admin, shard(&lab, moves), AWAY).await?;
        // A new client knows the latest configuration, so its read waits for the shard.
        lab.get(lab.client(), moves).await;
        clients.lose_replies().await?;
        // The first shard brings newer sessions of its own clients, and older ones of the others.
        for (key, gid) in [(moves, HOME), (returns, AWAY), (returns, HOME)] {
            lab.give(admin, shard(&lab, key), gid).await?;
            lab.get(lab.client(), key).await;
        }
        clients.repeat(&target, source).await?;
    }
    repeat_last_entry(&store, &lab.group(HOME), stays).await
}

pub(super) async fn lost_entries_4x(lab: ShardLab) -> Outcome {
    start_groups(&lab, &[HOME], 1).await?;
    let store = store(&lab, &[HOME]);
    replace_entries(&store).await?;
    get_before_late_acks(&store).await
}

pub(super) async fn snapshot_crashes_4x(lab: ShardLab) -> Outcome {
    start_groups(&lab, &[HOME], 1).await?;
    crash_while_saving(&store(&lab, &[HOME])).await
}
