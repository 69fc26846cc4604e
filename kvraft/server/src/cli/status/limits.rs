//! Finds the clusters and databases that refuse writes because they are full, or soon will.

use super::cluster::Cluster;
use super::roster::infos;
use crate::admin::client::{Info, number, part, role};
use crate::cli::output::warn;
use kvraft_store::DATABASES;

/// Warns of limits that are reached or near. Returns whether one makes a cluster refuse writes.
pub(crate) fn warn_of_limits(clusters: &[Cluster]) -> bool {
    let mut is_any_full = false;
    for cluster in clusters {
        let mut servers: Vec<_> = infos(&cluster.states).collect();
        // Only the leader knows of its refusals, and the user may not have named it.
        if servers.iter().all(|it| role(it) != "leader") {
            servers.extend(&cluster.leader);
        }
        let Some(leader) = servers.iter().max_by_key(|it| role(it) == "leader") else { continue };
        let name = cluster.group.map_or("the store".into(), |it| format!("group {it}"));
        let lacks_room =
            |it: &Info| number(it, "disk_has_room") == Some(0) && role(it) != "learner";
        let full_disks = servers.iter().filter(|it| lacks_room(it)).count();
        if full_disks > 0 && 2 * full_disks >= cluster.voter_count() {
            is_any_full = true;
            warn(&format!(
                "kvraft: {name} refuses writes, because no majority of its disks has room. Free \
                 some space, or delete keys"
            ));
        }
        if let Some(limit) = number(leader, "max_data_bytes")
            && number(leader, "data_bytes") >= Some(limit)
        {
            is_any_full = true;
            warn(&format!(
                "kvraft: {name} has reached its --max-data of {limit} bytes, and refuses writes. \
                 Delete keys, or raise the limit"
            ));
        }
        // The limit of a split database has no effect.
        let is_split = leader.get("database_0").is_some_and(|it| it == "split");
        for database in u8::from(is_split)..DATABASES {
            is_any_full |= warn_of_database(database, leader, &servers);
        }
    }
    is_any_full
}

/// Returns whether a database is full. It stops short of its limit, so refusals have to show that.
fn warn_of_database(database: u8, leader: &Info, servers: &[&Info]) -> bool {
    let field = format!("database{database}");
    let Some(limit) = part(leader, &field, "limit") else { return false };
    let bytes = part(leader, &field, "bytes").unwrap_or(0);
    let refusals: u64 = servers.iter().filter_map(|it| part(it, &field, "refusals")).sum();
    // Servers show `evictable` only for the policy `volatile-lru`.
    let evicts_all = leader[&field].contains("allkeys-lru");
    let evictable = if evicts_all { bytes } else { part(leader, &field, "evictable").unwrap_or(0) };
    let is_near = bytes.saturating_sub(evictable) >= limit - limit / 10;
    let state = match (is_near, refusals) {
        (false, 0) => return false,
        (false, _) => "has refused writes",
        (true, 0) => "is nearly full",
        (true, _) => "is full",
    };
    warn(&format!(
        "kvraft: database {database} {state}: it has {bytes} bytes, and a --database-limit of \
         {limit} (refusals since the servers started: {refusals}). Delete keys, or raise the limit"
    ));
    is_near && refusals > 0
}
