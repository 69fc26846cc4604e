//! Part 3x, beyond the labs: scenarios with faults that the Go suite of lab 3 doesn't have.
//!
//! Directed scenarios create the exact situation in which a known error does harm. The other
//! scenarios inject random faults. All of them work with any implementation, because they don't
//! depend on the servers' internal state. Every history is checked for linearizability.

mod directed;
mod random_faults;
mod snapshots;

use super::scenarios;
use crate::adversary::{one_run, service::kv::KV};
use harness::kv_cluster::KvCluster;
#[allow(clippy::wildcard_imports, reason = "the list below names each script")]
use {directed::*, random_faults::*, snapshots::*};

scenarios! { "3x" names_3x, KvCluster;
    cut_from_leader_3x: 5 reliable plain, 2 speed []
        "clients that can't reach the leader, get no replies from it, or find none for long, complete in the end";
    late_request_3x: 3 reliable plain, 1 results []
        "a request that arrives seconds late, after newer ones of the same client, changes nothing";
    lost_answer_3x: 3 reliable 1000, 1 results []
        "the retry of an append, after all servers restarted from snapshots, must not append again";
    missed_append_3x: 3 reliable 1000, 1 results []
        "a new leader that got an append in a snapshot must not append again for a retry";
    promised_index_3x: 5 reliable plain, 1 results []
        "a cut-off leader accepts requests; then other commands, or none, take their log indexes";
    quiet_leader_3x: 5 reliable plain, 2 speed []
        "a new leader commits the entries of a crashed one without waiting for a client's request";
    new_leader_read_3x: 5 reliable plain, 2 results []
        "reads at a new leader, before its first commit, see all acknowledged writes";
    paused_leader_3x: 5 reliable plain, 2 results []
        "a leader that pauses during reads and is replaced must not return old values";
    late_replies_3x: 3 reliable plain, 1 results []
        "late replies of followers must not let a replaced leader answer newer reads";
    server_crashes_3x: 5 unreliable 1000, 1 results []
        "servers crash and restart one by one, under load";
    crash_points_3x: 5 reliable 1000, 1 results []
        "servers crash during a step: between two writes, or before the messages leave";
    client_crashes_3x: 5 unreliable 1000, 1 results []
        "clients crash while they wait for a reply, and servers crash too";
    late_messages_3x: 5 unreliable 1000, 1 results []
        "messages arrive twice, seconds late, and after their receiver has restarted";
    restless_3x: 5 unreliable 1000, 1 results []
        "one-way cuts, pauses, slow servers, and crashes of servers and clients, all mixed";
    snapshot_crashes_3x: 3 reliable 1000, 1 results []
        "a server crashes after each write of a step that saves a snapshot, and then leads";
    lost_entries_3x: 3 reliable 1000, 1 results []
        "clients wait at a deposed leader, whose entries other entries or a snapshot replace";
    repeated_requests_3x: 3 reliable 1000, 1 results []
        "old gets, puts and appends reach a leader that knows them from the log or a snapshot";
    lost_append_3x: 3 reliable 1000, 1 results []
        "like lost_entries_3x, with a single append";
    adversary_3x: 3 reliable 1000, 3 results []
        "many short runs, in which the seed chooses the load and the faults"
        => one_run(KV);
}
