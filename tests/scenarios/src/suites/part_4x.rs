//! Part 4x, beyond the labs: scenarios with faults that the Go suite of lab 4 doesn't have.
//!
//! Examples are partitions inside groups, partitions between a group and the master, crashes of the
//! master, and faults while shards move. Every history is checked for linearizability, including
//! the histories of the master's clients.

mod changes;
mod directed;
mod moves;
mod phases;
mod random_faults;
mod snapshots;
mod stepper;

use super::scenarios;
use crate::adversary::{one_run, service::shards::SHARDS};
use harness::shard_cluster::ShardCluster;
#[allow(clippy::wildcard_imports, reason = "the list below names each script")]
use {changes::*, directed::*, moves::*, phases::*, random_faults::*, snapshots::*};

scenarios! { "4x" names_4x, ShardCluster;
    lost_answer_4x: 3 reliable 100 []
        "an append loses its reply, its shard moves, and the new owner must not append again";
    stale_client_4x: 3 reliable 100 []
        "a client with an old configuration reads from the old owner, which must refuse";
    late_deletion_4x: 3 reliable 1000, 1 results []
        "a late request to delete a shard must have no effect when the shard has come back";
    quiet_groups_4x: 3 reliable 100, 1 speed []
        "all groups restart during a migration and must finish it without client requests";
    fresh_query_4x: 3 reliable 100, 1 results []
        "a deposed leader of the master must not answer with an old configuration; then a shard moves to a group without a leader";
    busy_giver_4x: 3 reliable 100, 1 speed []
        "a group serves its other shards while it can't hand one over";
    exchange_4x: 3 reliable 100, 1 speed []
        "two groups leave, join again, and hand shards to each other at the same time";
    lopsided_4x: 3 reliable 1000, 1 results []
        "groups join and leave after move requests have given one group most shards";
    limp_4x: 3 reliable 1000, 1 speed []
        "one server of each group stays down while groups join and leave";
    many_groups_4x: 3 reliable 1000, 1 results []
        "the store grows from one group to twenty, with ten shards, and shrinks again";
    concurrent_moves_4x: 3 reliable 1000 []
        "eleven clients append, read and move shards at the same time";
    concurrent_moves_unreliable_4x: 3 unreliable 1000, 1 results []
        "like concurrent_moves_4x, over a network that loses requests and replies"
        => concurrent_moves_4x();
    many_changes_4x: 3 reliable 300, 1 results []
        "250 configuration changes in quick succession, under load";
    server_crashes_4x: 3 unreliable 300, 1 results []
        "servers of all groups crash and restart while shards move, under load";
    master_crashes_4x: 3 unreliable 300, 1 results []
        "servers of the master crash, one by one and all together, while groups join and leave";
    partitions_4x: 3 unreliable 300, 1 results []
        "partitions inside groups, between groups, and between groups and master";
    migration_faults_4x: 3 reliable 300, 1 results []
        "crashes, pauses and cut links at each step of a shard's migration";
    late_messages_4x: 3 unreliable 300, 1 results []
        "messages arrive twice, seconds late, and after their receiver has restarted";
    master_requests_4x: 3 reliable 1000, 1 results []
        "old requests reach a new leader of the master, and clients wait at a deposed one";
    snapshot_crashes_4x: 3 reliable 1000, 1 results []
        "a server crashes after each write of a step that saves a snapshot, and then leads";
    lost_entries_4x: 3 reliable 1000, 1 results []
        "clients wait at a deposed leader, whose entries are replaced, or acknowledged late";
    snapshot_phases_4x: 3 reliable 1, 1 results []
        "a server loads a snapshot from each phase of a shard's move, and then leads";
    repeated_requests_4x: 3 reliable 1000, 1 results []
        "old requests reach a leader that knows them from the log, a snapshot or a moved shard";
    old_messages_4x: 3 reliable 1000, 1 results []
        "messages between groups are lost in turn, and come again in each later phase of later moves";
    cut_off_4x: 3 reliable 1000, 1 results []
        "in each phase of a move, a leader loses its followers, or a group loses the master";
    phase_restarts_4x: 3 reliable 1, 1 results []
        "groups restart from their snapshots in each phase of a move, also after one has left";
    adversary_4x: 3 reliable 1000, 2 results []
        "many short runs, in which the seed chooses the load and the faults"
        => one_run(SHARDS);
}
