//! What scripts can do with the servers of a [`KvsrvCluster`].

use super::KvsrvCluster;
use crate::kv_cluster::check_group;
use crate::node::Node;
use crate::property::NoProgress;
use crate::script::{Script, Task};
use crate::{Outcome, ensure, fail};
use kvsrv::shards::{FIRST_GROUP, Gid};
use labrpc::{CrashPoint, NodeId, Persister};

/// The handle with which a script controls a [`KvsrvCluster`].
pub type KvsrvLab = Script<KvsrvCluster>;

impl KvsrvLab {
    /// Returns the server that isn't replicated.
    pub fn single(&self) -> NodeId {
        self.cluster().single.expect("this lab has a single server")
    }

    /// Returns the servers of the first group, which is the only one unless the store is sharded.
    pub fn servers(&self) -> Vec<NodeId> {
        self.group(FIRST_GROUP)
    }

    /// Returns the servers of a group.
    pub fn group(&self, gid: Gid) -> Vec<NodeId> {
        self.cluster().groups[gid.get() as usize - 1].clone()
    }

    /// Returns all groups that have been started.
    pub fn gids(&self) -> Vec<Gid> {
        (1..=self.cluster().groups.len() as u64).map(Gid::new).collect()
    }

    /// Starts the servers of a new group.
    pub fn add_group(&self) -> Gid {
        self.cluster_mut().add_group()
    }

    /// Crashes nodes.
    pub fn shut_down(&self, nodes: &[NodeId]) {
        for &node in nodes {
            self.world(|world| world.crash(node, CrashPoint::Now));
        }
    }

    /// Restarts servers from their disks.
    pub fn switch_on(&self, servers: &[NodeId]) {
        for &server in servers {
            self.world(|world| world.restart(server)).expect("these scripts don't destroy disks");
        }
    }

    /// Waits up to five seconds until some of these servers believe that they lead, and returns the one with the highest term.
    pub async fn leader_of(&self, servers: &[NodeId]) -> Outcome<NodeId> {
        let leader = || {
            let leaders = servers.iter().filter(|server| self.is_leader(**server));
            leaders.max_by_key(|server| self.status(**server).map(|it| it.term)).copied()
        };
        self.poll(50, 5_000, || leader().is_some()).await;
        let Some(leader) = leader() else {
            fail!(NoProgress::OneLeader, "no server became leader within five seconds")
        };
        Ok(leader)
    }

    /// Runs the work of a task. Its failure ends the run at once, even if the script doesn't wait for the task.
    pub async fn vital<T>(self, work: impl Future<Output = Outcome<T>>) -> Outcome<T> {
        work.await.inspect_err(|failure| self.cluster_mut().simulation.fail(failure.clone()))
    }

    /// Waits for a task, and fails if it takes more than this many seconds. `what` names the task.
    pub async fn within<T>(&self, seconds: u64, what: &str, task: Task<T>) -> Outcome<T> {
        let has_ended = self.poll(10, seconds * 1_000, || task.is_finished()).await;
        ensure!(has_ended, NoProgress::Progress, "{what} has not ended within {seconds} s");
        Ok(task.await)
    }

    /// Returns the [snapshot](kvsrv::StateMachine::snapshot) of the state machine of a server that is up.
    pub fn state(&self, server: NodeId) -> Vec<u8> {
        self.simulation().world().node(server).and_then(Node::state).expect("the server is up")
    }

    /// Returns the size of the single server's state in bytes. Replaces the server by one that has only these bytes, so that
    /// it can't hide others.
    pub fn reload(&self) -> usize {
        let (server, state) = (self.single(), self.state(self.single()));
        self.world(|world| world.poke(server, |_, cx| cx.disk.save_snapshot(&state)));
        self.switch_on(&[server]);
        state.len()
    }

    /// Checks the sizes on the disks of all replicas, as [`KvLab::check_disks`](crate::kv_cluster::KvLab::check_disks) does.
    pub fn check_disks(&self) -> Outcome {
        let cluster = self.cluster();
        let (world, limit) = (cluster.simulation.world(), cluster.setup.config.max_raft_state);
        cluster.groups.iter().try_for_each(|servers| check_group(world, servers, limit))
    }

    /// Returns the sizes of the largest Raft state and of the largest snapshot on the disks of the first group, in bytes.
    pub fn largest_on_disk(&self) -> (usize, usize) {
        let sizes = self.servers().into_iter().map(|server| {
            let simulation = self.simulation();
            let disk = simulation.world().disk(server);
            (disk.raft_state_bytes(), disk.snapshot().len())
        });
        sizes.fold((0, 0), |most, it| (most.0.max(it.0), most.1.max(it.1)))
    }
}
