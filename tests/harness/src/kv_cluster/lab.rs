//! What scripts can do with a [`KvCluster`]: the functions of the Go tests (`kvraft/config.go`),
//! and more.

use super::{Client, KvCluster, KvImpl, Setup};
use crate::node::Node;
use crate::property::{NoProgress, Rule};
use crate::script::Script;
use crate::simulation::SLACK;
use crate::{Outcome, ensure};
use labrpc::{Disk, NodeId, Persister, Trace, World};

/// The handle with which a script of lab 3 controls its cluster. Servers are numbered from 0.
pub type KvLab = Script<KvCluster>;

/// The longest time that an election may take, in milliseconds: the labs' `electionTimeout`.
pub const ELECTION_MS: u64 = 1_000;

impl KvLab {
    /// Creates a cluster for a script.
    pub fn new(kv: KvImpl, setup: Setup, seed: u64, trace: Trace) -> Self {
        Self::on(KvCluster::new(kv, setup, seed, trace))
    }

    /// Returns the number of servers.
    pub fn servers(&self) -> usize {
        self.cluster().servers.len()
    }

    /// Returns the numbers of all servers.
    pub fn everyone(&self) -> Vec<usize> {
        (0..self.servers()).collect()
    }

    /// Returns the node id of a server.
    pub fn id(&self, server: usize) -> NodeId {
        self.cluster().servers[server]
    }

    // ---- clients -----------------------------------------------------------------------------

    /// Adds a client that is connected to all servers.
    pub fn client(&self) -> Client {
        let number = self.cluster().clients;
        self.client_as(number)
    }

    /// Adds a client that is connected to all servers. The history identifies it by `number`.
    pub fn client_as(&self, number: u64) -> Client {
        let (kv, mut servers) = (self.cluster().kv, self.cluster().servers.clone());
        self.rng(|rng| rng.shuffle(&mut servers));
        self.cluster_mut().clients += 1;
        let id = self.world(|world| world.add(move |cx| (kv.clerk)(cx, &servers)));
        Client { id, number }
    }

    /// Adds a client that is connected only to these servers.
    pub fn client_of(&self, servers: &[usize]) -> Client {
        let client = self.client();
        self.allow(client, servers);
        client
    }

    /// Connects a client to these servers, and disconnects it from the others.
    pub fn allow(&self, client: Client, servers: &[usize]) {
        for server in 0..self.servers() {
            self.set_link(client.id, server, servers.contains(&server));
        }
    }

    // ---- links between servers ---------------------------------------------------------------

    /// Splits the servers into groups that can't reach each other. Clients stay connected.
    pub fn partition(&self, groups: &[Vec<usize>]) {
        let ids: Vec<Vec<NodeId>> =
            groups.iter().map(|group| group.iter().map(|&it| self.id(it)).collect()).collect();
        self.world(|world| world.partition(&ids));
    }

    /// Ends a partition.
    pub fn heal(&self) {
        self.world(World::heal);
    }

    // ---- leaders -----------------------------------------------------------------------------

    /// Returns the servers that believe that they are the leader.
    pub fn leaders(&self) -> Vec<usize> {
        (0..self.servers()).filter(|&server| self.is_leader(server)).collect()
    }

    /// Returns the first server that believes that it is the leader.
    pub fn leader(&self) -> Option<usize> {
        self.leaders().first().copied()
    }

    /// Waits up to five seconds until a server believes that it is the leader, and returns it.
    pub async fn wait_for_leader(&self) -> Outcome<usize> {
        let has_leader = self.poll(50, 5_000, || self.leader().is_some()).await;
        ensure!(has_leader, NoProgress::OneLeader, "no server became leader within five seconds");
        Ok(self.leaders()[0])
    }

    // ---- disks -------------------------------------------------------------------------------

    /// Checks the disks of all servers, as the labs do at the end of a test. If the size of the
    /// Raft state is limited, it may be at most [`SLACK`] times the limit, and only twice before the first snapshot. If not,
    /// there must be no snapshot.
    pub fn check_disks(&self) -> Outcome {
        let cluster = self.cluster();
        let limit = cluster.setup.config.max_raft_state;
        check_group(cluster.world(), &cluster.servers, limit)
    }

    /// Returns the size of a server's snapshot in bytes.
    pub fn snapshot_size(&self, server: usize) -> usize {
        self.cluster().world().disk(self.id(server)).snapshot().len()
    }

    /// Returns the size of the largest snapshot of any server, in bytes.
    pub fn largest_snapshot(&self) -> usize {
        (0..self.servers()).map(|it| self.snapshot_size(it)).max().unwrap_or_default()
    }
}

/// Checks the disks of a group: see [`KvLab::check_disks`].
pub(crate) fn check_group(
    world: &World<Node>,
    servers: &[NodeId],
    limit: Option<usize>,
) -> Outcome {
    servers.iter().try_for_each(|&id| check_disk(id, world.disk(id), limit))?;
    let Some(limit) = limit else { return Ok(()) };
    let disks = || servers.iter().map(|&id| world.disk(id));
    // The entries of a minority may not be committed.
    let long = disks().filter(|it| it.raft_state_bytes() > 2 * limit).count();
    ensure!(
        2 * long <= servers.len() || disks().any(|it| !it.snapshot().is_empty()),
        Rule::StateSize,
        "no server has taken a snapshot, although most have more than twice the limit of {limit} bytes of Raft state"
    );
    Ok(())
}

/// Checks a server's disk.
pub(crate) fn check_disk(id: NodeId, disk: &Disk, limit: Option<usize>) -> Outcome {
    let (bytes, snapshot) = (disk.raft_state_bytes(), disk.snapshot().len());
    if let Some(limit) = limit {
        ensure!(
            bytes <= SLACK * limit,
            Rule::StateSize,
            "{id}'s Raft state has {bytes} bytes, more than {SLACK} times the limit of {limit}; \
             its snapshot has {snapshot} bytes"
        );
    } else {
        ensure!(
            snapshot == 0,
            Rule::NoSnapshots,
            "{id} has a snapshot of {snapshot} bytes, although there is no limit on the Raft state"
        );
    }
    Ok(())
}
