//! Connects state machines to the network: one that runs alone, and one that an [`Rsm`] replicates.

use crate::Failure;
use crate::node::{AnyMessage, LabServer};
use crate::panics::throw;
use crate::property::NoProgress;
use crate::simulation::Replica;
use kvsrv::{Op, Reply, Rsm, StateMachine, Submitted, Ticket};
use labrpc::{Context, Instant, Kind, NodeId, Process, Wire};
use litemap::LiteMap;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::any::Any;
use std::fmt::Debug;
use std::marker::PhantomData;
use std::time::Duration;

/// How long a server that doesn't lead may keep an operation open: this long, and this many steps, because it may be paused.
const MAX_OPEN: (Duration, u32) = (Duration::from_secs(1), 10);

/// What a message can contain.
pub(crate) trait Data: Clone + Debug + Serialize + DeserializeOwned + 'static {}

impl<T: Clone + Debug + Serialize + DeserializeOwned + 'static> Data for T {}

/// Any message of a lab. A reply has the number of its request.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum Message<Q, A, R> {
    Raft(R),
    Request(u64, Q),
    Reply(u64, A),
    ConfigRequest(u64, Op),
    ConfigReply(u64, Reply),
}

impl<Q: Data, A: Data, R: Wire> Wire for Message<Q, A, R> {
    fn kind(&self) -> Kind {
        match self {
            Self::Raft(message) => message.kind(),
            Self::Request(..) | Self::ConfigRequest(..) => Kind::Request,
            Self::Reply(..) | Self::ConfigReply(..) => Kind::Reply,
        }
    }

    fn may_precede_sync(&self) -> bool {
        matches!(self, Self::Raft(message) if message.may_precede_sync())
    }
}

impl<Q: Data, A: Data, R: Wire + 'static> Message<Q, A, R> {
    /// Returns the message for a client's request.
    pub(crate) fn pack(call: u64, request: Box<dyn Any>) -> AnyMessage {
        AnyMessage::new(match request.downcast() {
            Ok(request) => Self::Request(call, *request),
            Err(other) => Self::ConfigRequest(call, *other.downcast().expect("it is a request")),
        })
    }

    /// Returns the reply in a message to a client.
    pub(crate) fn unpack(message: AnyMessage) -> (u64, Box<dyn Any>) {
        match message.into_inner() {
            Self::Reply(call, reply) => (call, Box::new(reply)),
            Self::ConfigReply(call, reply) => (call, Box::new(reply)),
            other => panic!("a server has sent {other:?} to a client"),
        }
    }
}

/// A server that isn't replicated. `answer` handles a message of type `W`.
pub(crate) struct Single<M, W> {
    machine: M,
    answer: fn(&mut M, W) -> W,
}

impl<M: StateMachine + Default, W> Single<M, W> {
    /// Starts the server, from the snapshot that a script has put on its disk if there is one.
    pub(crate) fn boot(cx: &mut Context<'_, W>, answer: fn(&mut M, W) -> W) -> Self {
        let mut machine = M::default();
        if !cx.disk.snapshot().is_empty() {
            machine.restore(cx.disk.snapshot());
        }
        Self { machine, answer }
    }
}

impl<M: StateMachine, W: Wire> Process for Single<M, W> {
    type Message = W;

    fn on_message(&mut self, cx: &mut Context<'_, W>, from: NodeId, message: W) {
        cx.send(from, (self.answer)(&mut self.machine, message));
    }

    fn on_wakeup(&mut self, _: &mut Context<'_, W>) {}

    fn next_wakeup(&self) -> Option<Instant> {
        None
    }
}

impl<M: StateMachine, W: Wire> LabServer for Single<M, W> {
    fn is_leader(&self) -> bool {
        false
    }

    fn state(&self) -> Option<Vec<u8>> {
        Some(self.machine.snapshot())
    }
}

/// The messages of a replicated state machine.
pub(crate) type MessageOf<M, R> = Message<
    <M as StateMachine>::Op,
    Submitted<<M as StateMachine>::Reply>,
    <R as Process>::Message,
>;

/// A server that submits each request to its [`Rsm`], and sends the result to the client.
pub(crate) struct Replicated<M, R> {
    rsm: R,
    tickets: u64,
    /// The client and the number of each request without a result.
    open: LiteMap<Ticket, (NodeId, u64)>,
    /// Since when, and for how many steps, the oldest of them has been open at a server that doesn't lead.
    overdue: Option<(Ticket, Instant, u32)>,
    machine: PhantomData<M>,
}

impl<M: StateMachine, R: Rsm<M, Raft: Replica>> Replicated<M, R> {
    pub(crate) fn boot(
        cx: &mut Context<'_, MessageOf<M, R>>,
        servers: &[NodeId],
        machine: M,
        config: &kvraft::rsm::Config,
    ) -> Self {
        let rsm = cx.within(Message::Raft, |cx| R::boot(cx, servers, machine, config));
        Self { rsm, tickets: 0, open: LiteMap::new(), overdue: None, machine: PhantomData }
    }

    fn reply(&mut self, cx: &mut Context<'_, MessageOf<M, R>>) {
        let me = cx.me;
        while let Some((ticket, result)) = self.rsm.next_finished() {
            let Some((client, call)) = self.open.remove(&ticket) else {
                let facts = format!("{me} has finished {ticket:?} twice, or one that it never got");
                throw(Failure::new(NoProgress::SubmitReturns, facts));
            };
            cx.send(client, Message::Reply(call, result));
        }
        let oldest = self.open.keys().next().filter(|_| !self.is_leader());
        self.overdue = oldest.map(|&ticket| match self.overdue {
            Some((same, since, steps)) if same == ticket => (ticket, since, steps + 1),
            _ => (ticket, cx.now, 0),
        });
        if let Some((ticket, since, steps)) = self.overdue
            && cx.now.since(since) > MAX_OPEN.0
            && steps > MAX_OPEN.1
        {
            let facts = format!(
                "{me} has not been the leader for more than a second, but has not finished {ticket:?}"
            );
            throw(Failure::new(NoProgress::SubmitReturns, facts));
        }
    }
}

impl<M: StateMachine, R: Rsm<M, Raft: Replica>> Process for Replicated<M, R> {
    type Message = MessageOf<M, R>;

    fn on_message(
        &mut self,
        cx: &mut Context<'_, Self::Message>,
        from: NodeId,
        message: Self::Message,
    ) {
        match message {
            Message::Raft(it) => cx.within(Message::Raft, |cx| self.rsm.on_message(cx, from, it)),
            Message::Request(call, op) => {
                self.tickets += 1;
                let ticket = Ticket::new(self.tickets);
                self.open.insert(ticket, (from, call));
                cx.within(Message::Raft, |cx| self.rsm.submit(cx, ticket, op));
            }
            other => panic!("{from} has sent {other:?} to a replica"),
        }
        self.reply(cx);
    }

    fn on_wakeup(&mut self, cx: &mut Context<'_, Self::Message>) {
        cx.within(Message::Raft, |cx| self.rsm.on_wakeup(cx));
        self.reply(cx);
    }

    fn on_lost(&mut self, cx: &mut Context<'_, Self::Message>, peer: NodeId) {
        cx.within(Message::Raft, |cx| self.rsm.on_lost(cx, peer));
        self.reply(cx);
    }

    fn next_wakeup(&self) -> Option<Instant> {
        self.rsm.next_wakeup()
    }
}

impl<M: StateMachine, R: Rsm<M, Raft: Replica>> LabServer for Replicated<M, R> {
    fn is_leader(&self) -> bool {
        self.rsm.raft().status().is_leader
    }

    fn replica(&self) -> Option<&dyn Replica> {
        Some(self.rsm.raft())
    }

    fn state(&self) -> Option<Vec<u8>> {
        Some(self.rsm.machine().snapshot())
    }

    fn describe(&self, command: &[u8]) -> Option<String> {
        labgob::decode::<M::Op>(command).ok().map(|op| format!("{op:?}"))
    }
}
