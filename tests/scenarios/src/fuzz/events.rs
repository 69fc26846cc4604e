//! Rare events that fuzzing should reach. If an event never occurs, fuzzing can't find bugs in the
//! code that handles it.
//!
//! The reference implementation reports most events with [`Context::note`](labrpc::Context::note),
//! and [`World::notes`](labrpc::World::notes) counts them. The harness detects the others from the
//! status of groups and the replies of the shard master.

use super::System;
use std::collections::BTreeMap;

/// How often each event occurred, by name.
pub type EventCounts = BTreeMap<String, u64>;

/// A rare event.
#[derive(Clone, Copy, Debug)]
pub struct Event {
    /// The name of the event, as in the trace.
    pub name: &'static str,
    /// What happens.
    pub meaning: &'static str,
    /// The event must occur at least once in this many runs of its system.
    pub within: u64,
}

macro_rules! events {
    ($($within:tt: $name:literal $meaning:literal;)*) => {
        &[$(Event { name: $name, meaning: $meaning, within: $within }),*]
    };
}

/// Returns the events of a system.
pub fn of(system: System) -> impl Iterator<Item = Event> {
    let (own, reads): (&[Event], &[Event]) = match system {
        System::Raft => (RAFT, &[]),
        System::Kv => (SERVICE, READS),
        System::ShardMaster => (MASTER, &[]),
        System::ShardKv => (SHARDS, &[]),
    };
    own.iter().chain(reads).copied()
}

pub(super) const LOCK: &[Event] = events! {
    200: "holds the lock after all" "a put that returned `Maybe` has acquired the lock";
};

pub(super) const RSM: &[Event] = events! {
    200: "gives up an entry" "a deposed leader ends an operation that it has proposed";
};

pub(super) const CONTROLLERS: &[Event] = events! {
    200: "shard has moved already" "a controller repeats a move that another has completed";
    200: "overtaken" "a controller gives up, because another has completed its change";
};

const RAFT: &[Event] = events! {
    200: "election timed out" "a candidate's election timer fires before it has a majority";
    200: "lost the election" "a candidate hears from the leader of its own term";
    200: "vote denied, log behind" "the candidate lacks entries of the voter (section 5.4.1)";
    200: "vote denied, already voted" "the voter has voted for another candidate";
    200: "stale vote request" "a vote request of an earlier term arrives";
    200: "stale vote" "a vote of an earlier election arrives and must not count";
    200: "pre-vote denied" "a server asks for pre-votes although others hear a leader";
    200: "pre-vote denied, log behind" "the asking server couldn't win an election";
    200: "lost the connection to the leader" "a connection breaks, which starts an early pre-vote";
    200: "stepped down" "a leader got no replies from a majority for an election timeout";
    200: "stale append" "an append of a deposed leader arrives";
    200: "stale append reply" "a reply to an append of an earlier term arrives";
    1000: "stale snapshot" "a snapshot of a deposed leader arrives";
    1000: "stale snapshot reply" "a reply to a snapshot of an earlier term arrives";
    1000: "reply to an earlier term" "a reply has the current term, but answers a message of an earlier term";
    200: "deposed with uncommitted entries" "a leader with uncommitted entries steps down";
    200: "dropped" "a follower replaces uncommitted entries with the leader's";
    2000: "dropped several terms" "the replaced entries are of several terms";
    200: "cannot commit yet" "a majority has an entry of an earlier term (figure 8)";
    200: "restarted with entries" "a server restarts with entries that may or may not be committed";
    200: "backed up to a shorter log" "a follower lacks the entry before those of an append";
    1000: "backed up past an unknown term" "a conflicting entry is of a term that the leader lacks";
    1000: "backed up into a shared term" "both logs have entries of the conflicting term";
    200: "resent entries" "an append with entries got no reply in time";
    200: "fell back to probing" "the resent entries got no reply either";
    200: "entries already in log" "a follower gets entries that it already has";
    200: "outdated append reply" "an acknowledgement arrives after a later one";
    200: "out-of-order append" "an append arrives before the previous one";
    200: "used out-of-order append" "the previous append has arrived, so the follower uses the early one";
    200: "snapshot" "a service takes a snapshot";
    200: "sent snapshot" "a follower needs entries that the leader has discarded";
    200: "installed snapshot" "a follower installs the leader's snapshot";
    200: "outdated snapshot" "a snapshot arrives at a server that has committed more";
    1000: "kept entries after snapshot" "a server keeps the entries after the snapshot (figure 13, rule 6)";
};

const SERVICE: &[Event] = events! {
    200: "repeats stored reply" "a client repeats a completed request and gets the stored reply";
    200: "already in progress" "a client repeats a request that the server has proposed";
    200: "stale request" "a request arrives after a newer one of the same client";
    200: "duplicate" "a request is in the log twice and executed once";
    50000: "stale duplicate" "a request is in the log again, after a newer one of the same client";
    200: "loaded snapshot" "a server restarts from its snapshot";
    200: "replaced state by snapshot" "a leader's snapshot replaces the state of a running server";
    200: "tells client to retry" "a deposed leader tells waiting clients to retry";
    200: "redirected to leader" "a client follows a server's hint";
    200: "no reply" "a client tries another server";
    200: "no leader found" "a client has asked all servers without success";
};

const READS: &[Event] = events! {
    200: "read cancelled" "a leader steps down while a read waits";
    200: "read waits for a commit" "a read waits for the first commit of the term (dissertation, 6.4)";
    200: "read waits for the next round" "a read arrives during a round of heartbeats";
    200: "resent round" "a round of heartbeats got too few replies in time";
};

const MASTER: &[Event] = events! {
    200: "invalid request" "an invalid request is refused";
    200: "request without effect" "a request would change nothing";
    200: "queried an earlier configuration" "a query for an earlier configuration";
    200: "queried a future configuration" "a query for a configuration that doesn't exist yet";
    200: "all groups have left" "no shard has a group";
    200: "more groups than shards" "some groups have no shard";
    200: "several groups joined at once" "one request adds several groups";
    200: "several groups left at once" "one request removes several groups";
    200: "moved a shard" "a move request gives a shard to another group";
};

const SHARDS: &[Event] = events! {
    200: "first owner of a shard" "no group had the shard before";
    200: "sends and receives shards at once" "a group sends some shards and waits for others";
    200: "served a shard while waiting for others" "a group serves shards as they arrive (challenge 2)";
    200: "parked a shard" "the last group has left and keeps the shard's data";
    200: "served a parked shard again" "the group that kept the data joins again and gets the shard";
    200: "sent a parked shard" "a group that has left sends the shard to a new owner";
    200: "transfer refused" "the new owner doesn't know the configuration yet";
    200: "transfer done" "a shard has arrived";
    1000: "deleted after the new owner crashed" "the crash is between the shard's arrival and its deletion";
    200: "asked the wrong group" "a client uses an outdated configuration";
    200: "asked too early" "a client asks for a shard that hasn't arrived yet";
    200: "switches groups" "a client repeats an unanswered operation at the next owner";
    200: "refused when applied" "the shard left while the operation was in the log";
    200: "refused before proposing" "the leader refuses a request without a log entry";
    200: "repeats stored reply" "the operation was already executed, perhaps by the previous owner";
};

/// For events that need not occur.
const OPTIONAL: u64 = u64::MAX;

pub(super) const SERVER: &[Event] = events! {
    200: "fetches snapshot" "a server gets a snapshot in parts from another one";
    200: "lost part" "a server's snapshot is damaged, so it asks another one for its state";
    200: "lost its disk" "a server that has lost its disk asks all others for their terms";
    200: "makes way" "a leader with a full disk lets a server with room take over";
    200: "client is refused" "a write is refused because the store or a majority of the disks is full";
    200: "client gets no answer" "a gateway gives up, and the write may still take effect";
    200: "client leaves" "a client leaves while it waits, and another takes over its session";
    200: "begins to use level" "servers begin to use commands that earlier programs don't know";
    200: "holds back entries" "a server with an earlier program, or one that nobody has asked, gets no entries";
    200: "reads after a tick" "a key expires while a read waits";
    200: "committed without own disk" "followers are a majority for an entry that the leader still syncs";
    200: "rounds overlap" "a leader starts a round for new reads while an earlier one is open";
    OPTIONAL: "history not decided" "the check of a pair of keys takes too long, and ends without a result";
    200: "session forgotten" "a repeated write of a session that was dropped is refused";
};

pub(super) const MEMBERS: &[Event] = events! {
    200: "changed the servers" "a leader appends a list";
    200: "promoted a learner" "a list with another voter is committed";
    200: "removed a voter" "a list with one voter less is committed";
    200: "dropped a list" "a later leader overwrites a change";
    200: "hands over" "a leader lets another server lead";
    200: "fetches snapshot" "a server gets a snapshot in parts from another one";
    200: "lost part" "a server's snapshot is damaged, so it asks another one for its state";
    OPTIONAL: "lost the majority" "the voters change just after a server has died, so only safety is checked";
    OPTIONAL: "history not decided" "the check of a pair of keys takes too long, and ends without a result";
};

pub(super) const GROUPS: &[Event] = events! {
    200: "slots have arrived" "a group has confirmed the last parcel of some slots";
    200: "waits for more parcels" "a group has a part of a slot";
    200: "move waits" "a step of a move is refused, or gets no answer";
    200: "slot has moved" "a group refuses a command for good, and names the next owner";
    200: "group doesn't answer" "a server gives up an operation, which may still take effect";
    200: "has left" "a group learns that the plan no longer has it";
    200: "learns of a loss" "a group learns that a person has given another one up";
    200: "session forgotten" "a write is refused because its session was dropped, or is older than the slot's arrival";
    200: "client leaves" "a client leaves while it waits, and another takes over its session";
    200: "fetches snapshot" "a server gets a snapshot in parts from another one";
    OPTIONAL: "history not decided" "the check of a pair of keys takes too long, and ends without a result";
};
