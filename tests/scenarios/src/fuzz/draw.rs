//! Draws a [`FuzzCase`] from a seed.
//!
//! Most kinds of faults are on in half of the cases, because some bugs appear only when other faults are off. Two
//! [sequences of faults](super::patterns) are each on in a quarter of the clusters.
//!
//! In a quarter of the `shardkv` cases, each group restarts soon after it has received shards. With this workspace's shard
//! master, groups that have left also ask to join with other servers, which it must refuse. The labs don't say what should happen.
//!
//! The store's cases are drawn in `server.rs` and `groups.rs`. Their limits are low, so clients reach them. Clients repeat writes
//! through other servers, and leave in the middle of a command.
//!
//! - `server`: keys expire unless the seed is a multiple of 3. If the remainder is 2, servers also restart with programs of
//!   different levels.
//! - `groups`: a script gives random orders, a leaving group may join again, and in some runs a group is destroyed and given up
//!   for good. The orders come from the seed, so shrinking removes them only by shortening the run. No case restores a backup or
//!   mixes levels.

use super::{FuzzCase, System};
use crate::random::{any_scale, pick};
use kvraft::rsm::Reads;
use labrpc::{Chance, Fault, FaultKind, FaultSchedule, Network, NodeId, Plan, Rng, SimTime};
use std::ops::Range;
use std::time::Duration;

/// The kinds of faults that affect links between any two nodes, including clients and servers of
/// different clusters.
pub(crate) const LINK_FAULTS: [FaultKind; 5] = [
    FaultKind::Cut,
    FaultKind::Clog,
    FaultKind::Isolate,
    FaultKind::Partition,
    FaultKind::Disconnect,
];

impl FuzzCase {
    /// Draws a random case. The same seed gives the same case.
    pub(super) fn draw_for_lab(system: System, seed: u64) -> Self {
        let rng = &mut Rng::stream(seed, [3, system as u64, 0]);
        let mut case = Self::without_faults(system, seed, rng);
        let mut faults = Vec::new();
        // How many servers of each cluster may have a lasting fault.
        let mut expendable = Vec::new();
        let mut server_faults = FaultKind::ALL.to_vec();
        server_faults.retain(|it| *it != FaultKind::FullDisk); // drawn below
        for cluster in 0..case.clusters() {
            let servers = case.servers_of(cluster);
            let minority = (servers.len() - 1) / 2;
            let mut kinds = some_of(rng, &server_faults);
            let max_down = if rng.chance(1, 3) { servers.len() } else { minority };
            if max_down > minority {
                // If a majority loses its disks, the cluster can't recover.
                kinds.retain(|it| *it != FaultKind::LoseDisk);
            }
            let plan = case.draw_faults(rng, servers, kinds, max_down);
            let lost = plan.iter().filter(|(_, it)| matches!(it, Fault::LoseDisk { .. })).count();
            expendable.push(minority.saturating_sub(lost));
            faults.extend(plan);
        }
        faults.extend(case.draw_link_faults(rng));
        case.faults = Plan::new(faults);
        case.lasting_faults = (0..case.clusters())
            .flat_map(|cluster| case.draw_lasting_faults(rng, cluster, expendable[cluster]))
            .collect();
        for cluster in 0..case.clusters() {
            case.faults.0.extend(case.draw_patterns(rng, cluster));
        }
        case.faults.0.extend(draw_crash_notice(rng));
        if rng.chance(1, 4) {
            let each = labrpc::random_sync_time(rng);
            let slow = |node| (SimTime::ZERO, Fault::SyncTime { node, each });
            case.faults.0.extend(case.all_servers().into_iter().map(slow));
        }
        // The other systems don't react to a full disk.
        if matches!(system, System::Kv | System::ShardKv) && rng.chance(1, 4) {
            for cluster in 0..case.clusters() {
                let (servers, kinds) = (case.servers_of(cluster), vec![FaultKind::FullDisk]);
                case.faults.0.extend(case.draw_faults(rng, servers, kinds, 0));
            }
        }
        case.faults = Plan::new(case.faults.0);
        // In this order, the seeds that the documentation names keep their cases.
        let one_in_four = [false, true, false, false];
        case.restart_receivers = system == System::ShardKv && pick(rng, &one_in_four);
        case
    }

    /// Draws everything except the faults.
    pub(crate) fn without_faults(system: System, seed: u64, rng: &mut Rng) -> Self {
        let (servers, groups, clients): (&[usize], Range<u64>, _) = match system {
            System::Raft => (&[1, 2, 3, 3, 3, 4, 5, 5, 5, 7], 0..1, 1..4),
            System::Kv => (&[1, 2, 3, 3, 3, 4, 5], 0..1, 1..6),
            System::ShardMaster => (&[1, 3, 3, 3, 5], 0..1, 1..4),
            System::ShardKv => (&[1, 3, 3, 3], 1..5, 1..5),
        };
        let mut network = pick(rng, &[Network::reliable(), Network::unreliable()]);
        if rng.chance(1, 4) {
            network = network.with_long_reordering();
        }
        if rng.chance(1, 4) {
            network = network.with_late_messages();
        }
        let snapshots = match system {
            // As in the labs, the shard master takes no snapshots.
            System::ShardMaster => None,
            System::Raft => pick(rng, &[None, Some(3), Some(10), Some(50)]),
            System::Kv | System::ShardKv => pick(rng, &[None, Some(100), Some(500), Some(2_000)]),
        };
        let has_keys = matches!(system, System::Kv | System::ShardKv);
        let check_quorum = rng.chance(1, 2);
        Self {
            failure: Vec::new(),
            subject: system.into(),
            steps_during_sync: false,
            seed,
            servers: pick(rng, servers),
            groups: rng.between(groups) as usize,
            clients: rng.between(clients) as usize,
            keys: if has_keys { pick(rng, &[1, 2, 5, 10]) } else { 0 },
            // The shard master gets only a few operations, because its histories are expensive to
            // check.
            operations: match system {
                System::ShardMaster => 25,
                // More operations would take too long: a leader that is cut off still accepts
                // commands, and the recovery may have to commit them all.
                System::Raft => 120,
                System::Kv | System::ShardKv => 400,
            },
            pause_ms: pick(rng, &[0, 5, 20, 100]),
            network,
            max_entries: pick(rng, &[1, 3, 64]),
            max_in_flight: pick(rng, &[1, 1, 4, 16]),
            // The entries that stay in the log count towards the limit that triggers the next
            // snapshot, so only high limits leave room for them.
            snapshot_tail: if snapshots > Some(500) { 5 } else { 0 },
            snapshots,
            part_bytes: None,
            // Pre-vote alone may wait for ever for a leader that hears no replies.
            pre_vote: check_quorum && rng.chance(2, 3),
            check_quorum,
            batching: rng.chance(1, 2),
            reads: pick(rng, &[Reads::Log, Reads::Index]),
            restart_receivers: false, // drawn last
            fault_phase_ms: any_scale(rng, 2_000..12_000),
            // A group that lags behind takes long to recover: it applies configurations one by one.
            recovery_limit_ms: if system == System::ShardKv { 120_000 } else { 60_000 },
            faults: Plan::default(),
            lasting_faults: Vec::new(),
        }
    }

    /// Draws how often faults of these kinds occur and how long they last, and then the faults.
    pub(crate) fn draw_faults(
        &self,
        rng: &mut Rng,
        nodes: Vec<NodeId>,
        kinds: Vec<FaultKind>,
        max_down: usize,
    ) -> Vec<(SimTime, Fault)> {
        let shortest = any_scale(rng, 5..500);
        let longest = any_scale(rng, 500..5_000);
        let schedule = FaultSchedule {
            nodes,
            during: SimTime::ZERO..SimTime::ZERO + self.fault_phase(),
            every: Duration::from_millis(any_scale(rng, 100..3_000)),
            lasts: Duration::from_millis(shortest)..Duration::from_millis(longest),
            max_down,
            network: self.network.clone(),
            kinds,
        };
        Plan::random(rng, &schedule).0
    }

    /// Draws faults of the links between all nodes.
    pub(crate) fn draw_link_faults(&self, rng: &mut Rng) -> Vec<(SimTime, Fault)> {
        let (nodes, kinds) =
            ((0..self.nodes() as u16).map(NodeId::new), some_of(rng, &LINK_FAULTS));
        self.draw_faults(rng, nodes.collect(), kinds, self.nodes())
    }

    /// Changes all networks of the case, so that they deliver no message twice.
    pub(crate) fn remove_duplicates(&mut self) {
        self.network.duplicate = Chance::NEVER;
        for (_, fault) in &mut self.faults.0 {
            if let Fault::Network(network) = fault {
                network.duplicate = Chance::NEVER;
            }
        }
    }

    /// Draws lasting faults for up to `most` servers of a cluster: crashes, pauses, isolation, or
    /// isolation in one direction.
    pub(crate) fn draw_lasting_faults(
        &self,
        rng: &mut Rng,
        cluster: usize,
        most: usize,
    ) -> Vec<Fault> {
        let lost = |node: &NodeId| {
            let lost = |fault: &Fault| matches!(fault, Fault::LoseDisk { node: it } if it == node);
            self.faults.0.iter().any(|(_, fault)| lost(fault))
        };
        let mut servers = self.servers_of(cluster);
        servers.retain(|node| !lost(node));
        rng.shuffle(&mut servers);
        let healthy = servers.split_off(rng.below(most as u64 + 1) as usize);
        let cut = |from: NodeId, to: NodeId| Fault::Cut { from, to };
        // A server that hears no other, but is heard, deposes each leader with its vote requests.
        // Raft then needs short delays to make progress.
        let kinds = if self.network.reorder == Chance::NEVER { 4 } else { 3 };
        let draw_fault = |node: NodeId| match rng.below(kinds) {
            0 => vec![Fault::Crash { node, point: labrpc::CrashPoint::Now }],
            1 => vec![Fault::Pause { node }],
            2 => vec![Fault::Isolate { node }],
            // All others except one still hear the server. If it leads, that one must start an
            // election, and the others must then ignore the old leader.
            _ => {
                let others = self.servers_of(cluster).into_iter().filter(|&other| other != node);
                others.map(|other| cut(other, node)).chain([cut(node, healthy[0])]).collect()
            }
        };
        servers.into_iter().flat_map(draw_fault).collect()
    }
}

/// In half of the cases, the other nodes notice a crash after a millisecond.
pub(crate) fn draw_crash_notice(rng: &mut Rng) -> Option<(SimTime, Fault)> {
    let after = Some(Duration::from_millis(1));
    rng.chance(1, 2).then_some((SimTime::ZERO, Fault::CrashNotice { after }))
}

/// Picks each kind with probability 1/2, because some bugs appear only when other faults are off.
pub(crate) fn some_of(rng: &mut Rng, kinds: &[FaultKind]) -> Vec<FaultKind> {
    kinds.iter().copied().filter(|_| rng.chance(1, 2)).collect()
}
