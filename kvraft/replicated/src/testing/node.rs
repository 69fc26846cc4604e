//! A simulated server.

use crate::host::calls::TIMEOUT;
use crate::host::dispatch::Cx;
use crate::host::figures::Figures;
use crate::host::frontend::GatewayFrontend;
use crate::host::monitoring::Published;
use crate::host::protocol::{Server, ServerMessage};
use crate::replica::port::OperatorPort;
use crate::replica::requests::{Request, Requests};
use crate::replica::service::MachineService;
use crate::{Builder, Machine};
use kvraft::recorded::Setup;
use labrpc::{Instant, NodeId, Persister, Process};
use std::cell::RefCell;
use std::time::Duration;

pub const SERVERS: u16 = 3;

pub struct Node<M: Machine> {
    pub server: Server<MachineService<M>>,
    clients: GatewayFrontend<OperatorPort>,
    /// Answers leave between the steps.
    pub requests: RefCell<Requests<M>>,
}

impl<M: Machine> Node<M> {
    pub fn boot(cx: &mut Cx<'_, MachineService<M>>, service: MachineService<M>) -> Self {
        let id = cx.me.index() + 1;
        // Short times and a short log, so that a run has many elections, timeouts and snapshots.
        let builder =
            Builder::<M>::new(id, Vec::new()).election_timeout(Duration::from_millis(200));
        let config = builder.log_limit(2_000).options.config();
        let mut server = Setup::of::<MachineService<M>>(SERVERS, config, 0).boot(cx, service);
        server.embed();
        Self {
            server,
            clients: GatewayFrontend::new(
                || OperatorPort::new(None),
                Figures::new(0, Published::default()),
            ),
            requests: RefCell::new(Requests::new(id, TIMEOUT / 5)),
        }
    }

    pub fn advance(&mut self, cx: &mut Cx<'_, MachineService<M>>, request: Option<Request<M>>) {
        let requests = self.requests.get_mut();
        requests.add(request, cx.now);
        requests.advance(&mut self.clients, &mut self.server, cx, &runtime::Status::default());
    }
}

impl<M: Machine> Process for Node<M> {
    type Message = ServerMessage<MachineService<M>>;

    fn on_message(
        &mut self,
        cx: &mut Cx<'_, MachineService<M>>,
        from: NodeId,
        message: Self::Message,
    ) {
        self.server.on_message(cx, from, message);
        self.advance(cx, None);
    }

    fn on_wakeup(&mut self, cx: &mut Cx<'_, MachineService<M>>) {
        self.server.on_wakeup(cx);
        self.advance(cx, None);
    }

    fn on_lost(&mut self, cx: &mut Cx<'_, MachineService<M>>, peer: NodeId) {
        self.server.on_lost(cx, peer);
        self.advance(cx, None);
    }

    fn next_wakeup(&self) -> Option<Instant> {
        self.server.next_wakeup().into_iter().chain(self.requests.borrow().next_wakeup()).min()
    }

    fn steps_during_sync(&self) -> bool {
        self.server.steps_during_sync()
    }

    fn may_leave(&self, message: &Self::Message, disk: &dyn Persister) -> bool {
        self.server.may_leave(message, disk)
    }

    fn on_synced(&mut self, cx: &mut Cx<'_, MachineService<M>>) {
        self.server.on_synced(cx);
        self.advance(cx, None);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::At;
    use crate::host::inbox::Permit;
    use crate::replica::service::Op;
    use labrpc::{Network, World};
    use serde::{Deserialize, Serialize};

    #[derive(Default, Serialize, Deserialize)]
    struct Alarm {
        at: Option<Duration>,
        changes: u64,
    }

    impl Machine for Alarm {
        type Op = u64;
        type Reply = ();

        fn apply(&mut self, ms: &u64, at: At) {
            *self =
                Self { at: Some(at.now + Duration::from_millis(*ms)), changes: self.changes + 1 };
        }

        fn deadline(&self) -> Option<Duration> {
            self.at
        }

        fn expire(&mut self, _: At) {
            *self = Self { at: None, changes: self.changes + 1 };
        }
    }

    #[test]
    fn followers_see_changes_and_deadlines_before_the_next_heartbeat() {
        let mut world = World::new(1, Network::reliable());
        let boot = |cx: &mut Cx<'_, MachineService<Alarm>>| {
            Node::boot(cx, MachineService::new(Alarm::default()).unwrap())
        };
        let servers = [(); 3].map(|()| world.add(boot));
        world.run_for(Duration::from_secs(1));
        // The second deadline has passed when its operation is applied.
        for (ms, changes) in [(60_000, 1), (1, 3)] {
            let op = Op::of::<Alarm>(&ms, None).unwrap();
            world.poke(servers[0], |node, cx| {
                node.advance(cx, Some(Request::call(op, None, Permit::default()).0));
            });
            world.run_for(Duration::from_millis(35));
            let seen = servers.map(|id| {
                world.node(id).unwrap().server.server().service().service().machine.changes
            });
            assert_eq!(seen, [changes; 3]);
        }
    }
}
