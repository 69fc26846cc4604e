//! What scripts can do with a [`ShardCluster`]: the functions of the Go tests (`shardkv/config.go`
//! and `shardctrler/config.go`), and more.

use super::{Setup, ShardCluster, ShardImpl};
use crate::kv_cluster::{Client, check_disk};
use crate::node::{Cx, GroupStatus, Node};
use crate::property::Rule;
use crate::script::Script;
use crate::{Outcome, fail};
use labrpc::{NodeId, Persister, Trace};
use shardmaster::{Config, ConfigNum, Gid, Op, Reply, Shard};

/// The handle with which a script of lab 4 controls its cluster.
pub type ShardLab = Script<ShardCluster>;

/// A client of the shard master. It makes groups join and leave.
#[derive(Clone, Copy, Debug)]
pub struct Admin {
    /// The client's node.
    pub id: NodeId,
    /// The client's number in the history.
    pub number: u64,
    /// The number of the master that the client sends its requests to.
    master: usize,
}

impl ShardLab {
    /// Creates a cluster for a script.
    pub fn new(nodes: ShardImpl, setup: Setup, seed: u64, trace: Trace) -> Self {
        Self::on(ShardCluster::new(nodes, setup, seed, trace))
    }

    /// Boots the servers of groups. They have no shards until they [join](Self::join).
    pub fn add_groups(&self, gids: impl IntoIterator<Item = u64>) {
        for gid in gids {
            self.cluster_mut().add_group(Gid::new(gid));
        }
    }

    /// Returns the number of shards.
    pub fn shards(&self) -> u16 {
        self.cluster().setup.shards
    }

    /// Returns whether the solution is in Go, so that only the course's rules apply.
    pub fn is_opaque(&self) -> bool {
        self.cluster().nodes.foreign.is_some()
    }

    // ---- the master --------------------------------------------------------------------------

    /// Boots another master, which groups don't use, and returns its number.
    pub fn add_master(&self) -> usize {
        self.cluster_mut().add_master()
    }

    /// Adds a client of the master.
    pub fn admin(&self) -> Admin {
        self.admin_of(0)
    }

    /// Adds a client of the master with the number `master`.
    pub fn admin_of(&self, master: usize) -> Admin {
        let boot = self.cluster().nodes.master_clerk;
        let Client { id, number } = self.add_client(master, boot);
        Admin { id, number, master }
    }

    /// Adds a client that gets the servers of a master, in a random order.
    fn add_client(&self, master: usize, boot: fn(&mut Cx<'_>, &[NodeId]) -> Node) -> Client {
        let mut masters = self.cluster().masters[master].servers.clone();
        self.rng(|rng| rng.shuffle(&mut masters));
        let number = self.cluster().clients;
        self.cluster_mut().clients += 1;
        let substitution = self.cluster().substitution.clone();
        let boot = move |cx: &mut Cx<'_>| match &substitution {
            Some(substitution) => substitution.wrap(boot(cx, &masters)),
            None => boot(cx, &masters),
        };
        Client { id: self.world(|world| world.add(boot)), number }
    }

    /// Sends a request to the master, records it in the history, and returns the reply. Never
    /// returns if the client crashes before it gets the reply.
    pub async fn ask(&self, admin: Admin, op: Op) -> Reply {
        let start = |node: &mut Node, cx: &mut Cx<'_>, op| match node {
            Node::MasterClerk(clerk) => clerk.start(cx, op),
            _ => unreachable!("{} is a client of the master", admin.id),
        };
        let reply = |node: &Node| match node {
            Node::MasterClerk(clerk) => clerk.reply().cloned(),
            _ => None,
        };
        let client = (admin.id, admin.number);
        self.execute(client, op, |it| &mut it.masters[admin.master].calls, start, reply).await
    }

    /// Requests a change, and returns the number of the new configuration. Fails if the master
    /// makes no new configuration.
    pub async fn change(&self, admin: Admin, op: Op) -> Outcome<ConfigNum> {
        match self.ask(admin, op.clone()).await {
            Reply::Made(num) => Ok(num),
            other => fail!(
                Rule::ChangeAccepted,
                "the master's reply to {op:?} is {other:?} instead of a new configuration"
            ),
        }
    }

    /// Returns the configuration with the number `num`, or the latest one if `num` is `None`.
    pub async fn query(&self, admin: Admin, num: Option<ConfigNum>) -> Outcome<Config> {
        match self.ask(admin, Op::Query { num }).await {
            Reply::Config(config) => Ok(config),
            other => fail!(
                Rule::Query,
                "the master's reply to a query is {other:?} instead of a configuration"
            ),
        }
    }

    /// Makes groups join. They must have been [added](Self::add_groups).
    pub async fn join(&self, admin: Admin, gids: &[u64]) -> Outcome<ConfigNum> {
        let groups = gids.iter().map(|&gid| (Gid::new(gid), self.group(gid))).collect();
        self.change(admin, Op::Join { groups }).await
    }

    /// Makes groups leave.
    pub async fn leave(&self, admin: Admin, gids: &[u64]) -> Outcome<ConfigNum> {
        let gids = gids.iter().map(|&gid| Gid::new(gid)).collect();
        self.change(admin, Op::Leave { gids }).await
    }

    /// Moves a shard to a group. Returns false if the group already has it.
    pub async fn give(&self, admin: Admin, shard: Shard, gid: u64) -> Outcome<bool> {
        match self.ask(admin, Op::Move { shard, gid: Gid::new(gid) }).await {
            Reply::Made(_) => Ok(true),
            Reply::Unchanged(_) => Ok(false),
            other => fail!(
                Rule::ChangeAccepted,
                "the master's reply to moving {shard} to g{gid} is {other:?}"
            ),
        }
    }

    // ---- the store ---------------------------------------------------------------------------

    /// Adds a client of the store.
    pub fn client(&self) -> Client {
        self.client_of(0)
    }

    /// Adds a client of the store that gets the configurations from the master with the number
    /// `master`.
    pub fn client_of(&self, master: usize) -> Client {
        let boot = self.cluster().nodes.clerk;
        self.add_client(master, boot)
    }

    // ---- servers -----------------------------------------------------------------------------

    /// Returns the master's servers.
    pub fn masters(&self) -> Vec<NodeId> {
        self.cluster().masters[0].servers.clone()
    }

    /// Returns a group's servers.
    pub fn group(&self, gid: u64) -> Vec<NodeId> {
        match self.cluster().groups.get(&Gid::new(gid)) {
            Some(servers) => servers.clone(),
            None => panic!("group {gid} has no servers: call `add_groups([{gid}])` first"),
        }
    }

    /// Returns all groups that have been added, with their servers.
    pub fn groups(&self) -> Vec<(u64, Vec<NodeId>)> {
        self.cluster().groups.iter().map(|(gid, servers)| (gid.get(), servers.clone())).collect()
    }

    /// Crashes all servers of a group.
    pub fn crash_group(&self, gid: u64) {
        self.group(gid).into_iter().for_each(|id| self.crash(id));
    }

    /// Starts all servers of a group again.
    pub fn restart_group(&self, gid: u64) {
        self.group(gid).into_iter().for_each(|id| self.restart(id));
    }

    /// Returns the first of these servers that believes that it is the leader.
    pub fn leader_of(&self, servers: &[NodeId]) -> Option<NodeId> {
        servers.iter().copied().find(|&id| self.is_leader(id))
    }

    /// Returns which shards a group has, according to its most advanced live server. Returns `None`
    /// if no server shows this, or if [`Setup::across_groups`] is off.
    pub fn group_status(&self, gid: u64) -> Option<GroupStatus<'static>> {
        let cluster = self.cluster();
        if !cluster.setup.across_groups {
            return None;
        }
        let servers = cluster.groups.get(&Gid::new(gid))?;
        let shown = servers.iter().filter_map(|id| cluster.world().node(*id)?.group_status());
        shown.max_by_key(|status| status.applied).map(GroupStatus::into_owned)
    }

    // ---- disks -------------------------------------------------------------------------------

    /// Checks the disks of all groups' servers: see
    /// [`KvLab::check_disks`](crate::kv_cluster::KvLab::check_disks).
    pub fn check_disks(&self) -> Outcome {
        let cluster = self.cluster();
        let (world, mut limit) = (cluster.world(), cluster.setup.config.max_raft_state);
        if self.is_opaque() {
            // The course's limit is 1,000. Go's descriptions of types alone exceed a smaller one.
            limit = limit.map(|bytes| bytes.max(1_000));
        }
        let mut servers = cluster.groups.values().flatten();
        servers.try_for_each(|&id| check_disk(id, world.disk(id), limit))
    }

    /// Returns the total number of bytes on the disks of all groups' servers.
    pub fn bytes_kept(&self) -> usize {
        let cluster = self.cluster();
        let kept = |id: &NodeId| {
            let disk = cluster.world().disk(*id);
            disk.raft_state_bytes() + disk.snapshot().len()
        };
        cluster.groups.values().flatten().map(kept).sum()
    }
}
