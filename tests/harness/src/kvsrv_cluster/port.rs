//! The node of a client. The client's code runs in a task of the script; its node only sends one request at a time, and
//! waits for the reply.

use super::KvsrvLab;
use super::handovers::Request;
use crate::node::{AnyMessage, Cx, KvClerk, Node};
use kvraft::kv;
use kvsrv::shards::GroupReply;
use kvsrv::{Driver, Pending, Submitted};
use labrpc::{Instant, NodeId, Process};
use std::any::Any;
use std::cell::{Cell, RefCell};
use std::fmt;
use std::rc::Rc;
use std::time::Duration;

/// The shortest sleep. Without one, a client could loop for ever while simulated time stands still.
const MIN_SLEEP: Duration = Duration::from_millis(1);

/// The latest call of a client.
#[derive(Default)]
struct Exchange {
    number: Cell<u64>,
    /// When the call ends without a reply. `None` if it has ended.
    deadline: Cell<Option<Instant>>,
    reply: RefCell<Option<Box<dyn Any>>>,
}

struct Port {
    exchange: Rc<Exchange>,
    unpack: fn(AnyMessage) -> (u64, Box<dyn Any>),
}

impl Process for Port {
    type Message = AnyMessage;

    fn on_message(&mut self, _: &mut Cx<'_>, _: NodeId, message: AnyMessage) {
        let (number, reply) = (self.unpack)(message);
        if number == self.exchange.number.get() && self.exchange.deadline.take().is_some() {
            self.exchange.reply.replace(Some(reply));
        }
    }

    fn on_wakeup(&mut self, _: &mut Cx<'_>) {
        self.exchange.deadline.set(None);
    }

    fn next_wakeup(&self) -> Option<Instant> {
        self.exchange.deadline.get()
    }
}

/// The simulation wakes a task when its clerk has a reply.
impl KvClerk for Port {
    fn start(&mut self, _: &mut Cx<'_>, _: kv::Op) {
        unreachable!("the driver sends the requests");
    }

    fn reply(&self) -> Option<&str> {
        self.exchange.deadline.get().is_none().then_some("")
    }
}

struct PortDriver {
    lab: KvsrvLab,
    id: NodeId,
    exchange: Rc<Exchange>,
}

impl Driver for PortDriver {
    fn call(
        &self,
        server: NodeId,
        request: Box<dyn Any>,
        timeout: Duration,
    ) -> Pending<'_, Option<Box<dyn Any>>> {
        Box::pin(async move {
            let Exchange { number, deadline, reply } = &*self.exchange;
            assert!(deadline.get().is_none(), "a client makes one call at a time");
            number.set(number.get() + 1);
            let handover = request.downcast_ref().and_then(Request::of);
            let message = (self.lab.cluster().solution.pack)(number.get(), request);
            self.lab.world(|world| {
                // If the node has crashed, nothing ends the call, and so the client stops for good.
                deadline.set(Some(world.clock(self.id) + timeout));
                world.poke(self.id, |_, cx| cx.send(server, message));
            });
            while deadline.get().is_some() {
                self.lab.until_done(self.id).await;
            }
            let reply = reply.take()?;
            if let Some(request) = handover
                && let Some(Ok(reply)) = reply.downcast_ref::<Submitted<GroupReply>>()
            {
                self.lab.cluster_mut().configs.handovers.record(request, reply);
            }
            Some(reply)
        })
    }

    fn sleep(&self, time: Duration) -> Pending<'_, ()> {
        Box::pin(self.lab.sleep(time.max(MIN_SLEEP)))
    }

    fn random(&self) -> u64 {
        self.lab.rng(labrpc::Rng::next_u64)
    }

    fn note(&self, what: &'static str, detail: fmt::Arguments<'_>) {
        self.lab.world(|world| world.poke(self.id, |_, cx| cx.note(what, detail)));
    }
}

impl KvsrvLab {
    /// Adds the node of a client.
    pub(super) fn add_port(&self) -> (NodeId, Rc<dyn Driver>) {
        let (exchange, unpack) = (Rc::<Exchange>::default(), self.cluster().solution.unpack);
        let shared = Rc::clone(&exchange);
        let boot = move |_: &mut Cx<'_>| {
            Node::KvClerk(Box::new(Port { exchange: Rc::clone(&shared), unpack }))
        };
        let id = self.world(|world| world.add(boot));
        (id, Rc::new(PortDriver { lab: self.clone(), id, exchange }))
    }
}
