//! Lets the clients of a [Sentinel](crate::sentinel) follow the leader.
//!
//! They look for another server only when their connection breaks, or at an announcement. A server
//! that is cut off would keep them, and answer with errors until the network heals. So it
//! disconnects them. It can't tell them from other clients, so it disconnects all that have used
//! keys, and only if Sentinel is in use.

use crate::hub::Hub;
use crate::internal_names::NAMED_MASTER;
use crate::sentinel::{SWITCH_MASTER, ip_and_port};
use crate::shared::Shared;
use kvraft::store::Store;
use labrpc::{Instant, NodeId};
use replicated::host::dispatch::Cx;
use replicated::host::health::live_leader;
use replicated::host::{ClusterView, Server};
use std::time::Duration;

/// A server without a leader disconnects its clients after this time. An election takes less.
const MAX_WITHOUT_LEADER: Duration = Duration::from_millis(1_500);

/// How often a server tells the same leader that it has sent clients there.
const TELL_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Default)]
pub struct Failover {
    /// The latest leader that this server has heard, and its address.
    leader: Option<(NodeId, String)>,
    disconnect_at: Option<Instant>,
    told_at: Option<Instant>,
}

impl Failover {
    pub fn advance(
        &mut self,
        server: &Server<Store>,
        cx: &Cx<'_, Store>,
        founders: &[String],
        shared: &Shared,
        hub: &mut Hub,
    ) {
        let Some(leader) = live_leader(server) else {
            return self.on_no_leader(cx.now, shared);
        };
        self.disconnect_at = None;
        if self.leader.as_ref().is_none_or(|(known, _)| *known != leader) {
            let member = ClusterView::new(server, cx.me, founders).leader;
            self.on_new_leader(
                leader,
                member.map(|it| it.address).unwrap_or_default(),
                shared,
                hub,
            );
        }
        let is_due = self.told_at.is_none_or(|at| cx.now >= at + TELL_INTERVAL);
        let mut sentinel = shared.sentinel.borrow_mut();
        if sentinel.has_named_leader && is_due && leader != cx.me && cfg!(feature = "types") {
            sentinel.has_named_leader = false;
            self.told_at = Some(cx.now);
            hub.tell_leader(NAMED_MASTER);
        }
    }

    fn on_no_leader(&mut self, now: Instant, shared: &Shared) {
        if now < *self.disconnect_at.get_or_insert(now + MAX_WITHOUT_LEADER) {
            return;
        }
        self.disconnect_at = Some(now + MAX_WITHOUT_LEADER);
        let clients = shared.clients.borrow().users_of_store();
        if !clients.is_empty() {
            log::warn!(
                "disconnected {} clients, because this server hears no leader. Those that use \
                 Sentinel look for another server then",
                clients.len()
            );
            shared.kill(&clients);
        }
    }

    fn on_new_leader(&mut self, leader: NodeId, address: String, shared: &Shared, hub: &mut Hub) {
        self.told_at = None;
        let new = ip_and_port(&address).join(" ");
        let Some((_, old)) = self.leader.replace((leader, address)) else { return };
        let old = ip_and_port(&old).join(" ");
        for name in &shared.sentinel.borrow().names {
            hub.announce(SWITCH_MASTER, &format!("{name} {old} {new}"));
        }
    }

    pub fn next_wakeup(&self) -> Option<Instant> {
        self.disconnect_at
    }
}
