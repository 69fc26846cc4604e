//! What a script can do to add and remove servers.

use super::GatewayLab;
use super::list_monitor::{ListMonitor, ON_MAJORITY};
use crate::node::Node;
use crate::store::group_cluster::ScriptCall;
use crate::{Outcome, ensure};
use kvraft_engine::{ChangeOutcome, ChangeRequest, WaitReason};
use labrpc::{Disk, NodeId, Process};
use raft::Members;

/// The pause between two questions of an operator, in milliseconds.
const PAUSE_MS: u64 = 40;

impl GatewayLab {
    /// Provides this many machines for new servers. They have no disks until they [start](Self::start_new). Call this first.
    pub fn allow_changes(&self, machines: usize) {
        let cluster = &mut *self.cluster_mut();
        cluster.0.simulation.drop_monitors();
        for _ in 0..machines {
            cluster.0.add_spare_machine();
        }
        cluster.add_monitor(cluster.0.simulation.world().ids().collect());
        cluster.0.simulation.tolerate(ON_MAJORITY);
        cluster.0.shared.borrow_mut().lists = Some(ListMonitor::new(&cluster.0.servers(0)));
    }

    /// Returns the latest committed list.
    pub fn list(&self) -> Members {
        let shared = self.cluster().0.shared.clone();
        shared.borrow().lists.as_ref().expect("changes are allowed").committed().clone()
    }

    /// Counts a rare event.
    pub fn count(&self, event: &'static str) {
        self.cluster()
            .0
            .shared
            .borrow_mut()
            .lists
            .as_mut()
            .expect("changes are allowed")
            .count(event);
    }

    /// Returns the latest list of a server that is up and has one.
    pub fn list_of(&self, server: NodeId) -> Option<Members> {
        self.simulation().world().node(server)?.any_store_replica()?.members().cloned()
    }

    /// Returns why a new server hasn't taken its place yet, as a leader says.
    pub fn wait_reason(&self, server: NodeId) -> Option<WaitReason> {
        let simulation = self.simulation();
        let world = simulation.world();
        world.ids().find_map(|it| world.node(it)?.any_store_replica()?.wait_reason(server).cloned())
    }

    /// Repeats a change at a server until it is done or refused, or for `most_ms`. Returns the last outcome.
    pub async fn request_change(
        &self,
        server: NodeId,
        change: &ChangeRequest,
        most_ms: u64,
    ) -> Option<ChangeOutcome> {
        let token = self.below(u64::MAX);
        let shared = self.cluster().0.shared.clone();
        let is_final = || {
            let call =
                shared.borrow_mut().enqueue(server, ScriptCall::Change(token, change.clone()));
            self.world(|world| world.poke(server, Node::on_wakeup));
            let shared = &mut *shared.borrow_mut();
            shared.cancel(call);
            matches!(
                shared.change_outcomes.get(&token),
                Some(ChangeOutcome::Done(_) | ChangeOutcome::Refused(_))
            )
        };
        self.poll(PAUSE_MS, most_ms, is_final).await;
        shared.borrow_mut().change_outcomes.remove(&token)
    }

    /// Starts a server whose addition a leader has confirmed.
    pub fn start_new(&self, server: NodeId) -> Outcome {
        ensure!(
            server <= self.list().highest && self.simulation().world().life(server) == 0,
            "new numbers",
            "a new server is {server}, but that number is taken, or isn't committed"
        );
        self.world(|world| {
            world.replace_disk(server, Disk::default());
            world.restart(server).expect("it has a disk");
        });
        Ok(())
    }

    /// Lets a server ignore all messages about the list. Its Raft still takes lists.
    pub fn set_ignorant(&self, server: Option<NodeId>) {
        self.cluster().0.shared.borrow_mut().ignorant = server;
    }
}
