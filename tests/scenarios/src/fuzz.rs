//! Fuzzing: random clusters, workloads and faults.
//!
//! A run depends only on its seed, and has two phases:
//!
//! 1. **Faults.** Random faults occur while clients send requests, and monitors check safety after
//!    every step. Each run uses only about half of the fault types, because some bugs appear only
//!    when other faults are off (Groce et al., *Swarm Testing*, 2012).
//! 2. **Recovery.** All faults end, except for a few lasting ones, which affect only a minority of
//!    each cluster. Every client must now get its replies within a time limit.
//!
//! At the end, the clients' histories are checked for linearizability.
//!
//! A [`FuzzCase`] describes such a run. It is [drawn](FuzzCase::draw) from a seed. It can be
//! [written](FuzzCase::to_json) to a file and edited. If the run fails, the case can be
//! [shrunk](shrink::shrink) to a smaller one that still fails.

pub(crate) mod draw;
pub mod events;
mod json;
pub(crate) mod kv;
mod kvsrv;
mod master;
mod patterns;
pub(crate) mod phases;
mod raft;
mod shards;
pub mod shrink;
mod subject;
mod syncs;
#[cfg(not(feature = "reference"))]
mod without_server;

pub use json::InvalidCase;
pub use kvsrv::Topic;
pub use subject::{CaseRunner, Subject};

#[cfg(feature = "reference")]
use crate::store::fuzz::{groups, members, server};
#[cfg(not(feature = "reference"))]
use {without_server as groups, without_server as members, without_server as server};

use crate::suites::Scenario;
use harness::kv_cluster::KvImpl;
use harness::raft_cluster::RaftImpl;
use harness::run::{Options, Report};
use harness::shard_cluster::ShardImpl;
use harness::simulation::Limits;
use kvraft::rsm::{self, Reads};
use labrpc::{Fault, Network, NodeId, Plan};
use serde::{Deserialize, Serialize};
use std::fmt;
use std::time::Duration;

/// The system under test.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum System {
    /// A Raft with the labs' service: lab 2.
    Raft,
    /// A key/value store: lab 3.
    Kv,
    /// A shard master: lab 4A.
    ShardMaster,
    /// A sharded store: lab 4B.
    ShardKv,
}

impl System {
    /// All systems.
    pub const ALL: [Self; 4] = [Self::Raft, Self::Kv, Self::ShardMaster, Self::ShardKv];

    /// Returns the name of the system, as used in commands and files.
    pub fn name(self) -> &'static str {
        match self {
            Self::Raft => "raft",
            Self::Kv => "kv",
            Self::ShardMaster => "shardmaster",
            Self::ShardKv => "shardkv",
        }
    }

    /// Returns the scenario that reports show for fuzzing runs of this system.
    pub fn scenario(self) -> Scenario {
        Scenario {
            name: self.name(),
            part: "fuzz",
            about: "a random cluster, workload and faults",
            go: &[],
            servers: 0,
            unreliable: false,
            snapshots: false,
            max_raft_state: None,
            pipelined: false,
            real: false,
        }
    }
}

impl fmt::Display for System {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// Everything that a fuzzing run depends on.
///
/// Nodes are numbered in this order: the servers of the cluster (in lab 4, of the shard master),
/// the servers of each group, in `moves` the server of the configurations, and the clients.
///
/// For the real server, `clients` is the number of clients of each server, and `operations` that of
/// all commands. For [`Subject::Groups`], `groups` doesn't count the first group, and `keys` is the
/// number of keys that the store begins with. For [`Subject::Members`], `servers` counts addresses.
///
/// ```
/// use scenarios::fuzz::{FuzzCase, System};
/// let case = FuzzCase::draw(System::Raft, 17);
/// assert_eq!(case, FuzzCase::draw(System::Raft, 17));
/// assert_eq!(FuzzCase::from_json(&case.to_json()), Ok(case));
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[allow(clippy::struct_excessive_bools, reason = "they don't depend on each other")]
pub struct FuzzCase {
    /// How the run failed, for people who read the file. Doesn't affect the run.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub failure: Vec<String>,
    /// The system under test.
    #[serde(rename = "system")]
    pub subject: Subject,
    /// Whether the real server takes [steps during syncs](labrpc::Process::steps_during_sync). It
    /// does in each drawn case.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub steps_during_sync: bool,
    /// The seed of all random choices that the other fields don't determine.
    pub seed: u64,
    /// The number of servers in each cluster.
    pub servers: usize,
    /// The number of groups of a sharded store; 0 for other systems.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub groups: usize,
    /// The number of clients.
    pub clients: usize,
    /// The number of keys that the clients share; 0 for systems without keys.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub keys: usize,
    /// The maximum number of operations of each client.
    pub operations: u64,
    /// The average time that a client waits between two operations, in milliseconds.
    pub pause_ms: u64,
    /// The delays and losses of the network, while no fault changes them.
    #[serde(with = "json::text")]
    pub network: Network,
    /// The maximum number of entries in one append.
    pub max_entries: usize,
    /// The maximum number of appends in flight to one follower.
    pub max_in_flight: usize,
    /// How many entries stay in the log although the latest snapshot covers them.
    pub snapshot_tail: u64,
    /// Whether a server asks for pre-votes before it starts an election.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub pre_vote: bool,
    /// Whether a leader steps down if no majority replies.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub check_quorum: bool,
    /// Whether a leader sends new commands and reads only at its next wake-up, which is due at once.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub batching: bool,
    /// When to take a snapshot: after this many entries (`raft`), or above this many bytes of Raft
    /// state (other systems). `None` means never.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub snapshots: Option<usize>,
    /// The smallest size of the parts in which the real server saves and sends its snapshots.
    /// `None` means that they have no parts. The labs' systems ignore it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub part_bytes: Option<usize>,
    /// How servers serve reads: `log` or `index`.
    #[serde(with = "json::reads")]
    pub reads: Reads,
    /// Whether each group of a sharded store restarts soon after it has received shards.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub restart_receivers: bool,
    /// How long the phase with faults lasts, in milliseconds.
    pub fault_phase_ms: u64,
    /// How long clients may wait for their replies after the phase with faults, in milliseconds.
    pub recovery_limit_ms: u64,
    /// The faults of the first phase, with their times.
    #[serde(with = "json::plan")]
    pub faults: Plan,
    /// The faults that begin when all others end, and last until the end of the run.
    #[serde(with = "json::lasting")]
    pub lasting_faults: Vec<Fault>,
}

#[allow(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
fn is_zero(number: &usize) -> bool {
    *number == 0
}

impl FuzzCase {
    pub(crate) fn clusters(&self) -> usize {
        1 + self.groups
    }

    /// Returns the servers of a cluster.
    pub(crate) fn servers_of(&self, cluster: usize) -> Vec<NodeId> {
        let first = cluster * self.servers;
        (first..first + self.servers).map(|node| NodeId::new(node as u16)).collect()
    }

    pub(crate) fn all_servers(&self) -> Vec<NodeId> {
        (0..self.clusters()).flat_map(|cluster| self.servers_of(cluster)).collect()
    }

    /// Returns the number of nodes in the phase with faults. The clients of a Raft are not nodes.
    pub(crate) fn nodes(&self) -> usize {
        self.servers * self.clusters()
            + match self.subject.system() {
                System::Raft => 0,
                System::Kv | System::ShardMaster => self.clients,
                // One more client makes groups join and leave.
                System::ShardKv => self.clients + 1,
            }
    }

    pub(crate) fn raft_config(&self) -> ::raft::Config {
        ::raft::Config {
            max_entries: self.max_entries,
            max_in_flight: self.max_in_flight,
            snapshot_tail: self.snapshot_tail,
            pre_vote: self.pre_vote,
            check_quorum: self.check_quorum,
            batching: self.batching,
            ..::raft::Config::default()
        }
    }

    pub(crate) fn rsm_config(&self) -> rsm::Config {
        rsm::Config { raft: self.raft_config(), max_raft_state: self.snapshots, reads: self.reads }
    }

    pub(crate) fn fault_phase(&self) -> Duration {
        Duration::from_millis(self.fault_phase_ms)
    }

    pub(crate) fn recovery_limit(&self) -> Duration {
        Duration::from_millis(self.recovery_limit_ms)
    }

    /// Returns limits that stop a simulation that would never end.
    pub(crate) fn limits(&self) -> Limits {
        let time = self.fault_phase() + self.recovery_limit() * 2 + Duration::from_secs(10);
        Limits { time, steps: 5_000_000, rate: u64::MAX }
    }
}

/// An implementation that can run [cases](FuzzCase).
#[derive(Clone, Copy, Debug)]
pub enum FuzzTarget {
    /// A Raft.
    Raft(RaftImpl),
    /// A key/value store.
    Kv(KvImpl),
    /// A shard master.
    ShardMaster(ShardImpl),
    /// A sharded store.
    ShardKv(ShardImpl),
}

impl FuzzTarget {
    /// Returns the system that this target implements.
    pub fn system(&self) -> System {
        match self {
            Self::Raft(_) => System::Raft,
            Self::Kv(_) => System::Kv,
            Self::ShardMaster(_) => System::ShardMaster,
            Self::ShardKv(_) => System::ShardKv,
        }
    }

    /// Runs a case.
    ///
    /// # Panics
    /// If the case is for another system.
    pub fn run(&self, case: &FuzzCase, options: &Options) -> Report {
        assert_eq!(case.subject.system(), self.system(), "the case is for another system");
        match *self {
            Self::Raft(raft) => raft::run(raft, case, options),
            Self::Kv(kv) => kv::run(kv, case, options),
            Self::ShardMaster(master) => master::run(master, case, options),
            Self::ShardKv(store) => shards::run(store, case, options),
        }
    }
}
