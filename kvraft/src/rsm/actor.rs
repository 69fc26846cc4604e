//! One node type for both servers and clerks, because all nodes of a simulated world have the same
//! type.

use super::{Clerk, Client, ClientMessage, Message, MessageOf, Outcome, Server, Service};
use labrpc::{Context, Instant, NodeId, Process};
use raft::Consensus;

/// A node of a world that runs a service: a server, a clerk that a test controls, or a client that
/// runs [by itself](super::Clients). Clerks and clients drop messages that are meant for a server,
/// and note them in the trace.
///
/// ```
/// use kvraft::rsm::{Actor, Clerk, ClientId, Config, Outcome, Server};
/// use kvraft::{kv::Op, server::Store};
/// use labrpc::{Network, NodeId, World};
/// use raft::Raft;
/// use std::time::Duration;
///
/// let mut world: World<Actor<Store, Raft>> = World::new(1, Network::reliable());
/// let server = NodeId::new(0);
/// world.add(move |cx| Server::boot(cx, &[server], Store::default(), Config::default()).into());
/// let clerk = world.add(move |cx| Clerk::new(ClientId::random(cx.rng), vec![server]).into());
/// world.poke(clerk, |node, cx| node.clerk().start(cx, Op::Get { key: "x".into() }));
/// world.run_until(Duration::from_secs(9), |world| world.node(clerk).unwrap().reply().is_some());
/// let reply = world.node(clerk).unwrap().reply();
/// assert_eq!(reply, Some(&Outcome::Done(String::new())));
/// ```
#[derive(Debug)]
#[allow(clippy::large_enum_variant, reason = "there are few nodes, and they are rarely moved")]
pub enum Actor<S: Service, R: Consensus> {
    /// A server.
    Server(Server<S, R>),
    /// A clerk.
    Clerk(Clerk<S::Op, S::Reply>),
    /// A client that [`Clients`](super::Clients) has added.
    Client(Client<S>),
}

impl<S: Service, R: Consensus> Actor<S, R> {
    /// Returns the server.
    ///
    /// # Panics
    /// If the node is not a server.
    pub fn server(&self) -> &Server<S, R> {
        match self {
            Self::Server(server) => server,
            Self::Clerk(clerk) | Self::Client(Client { clerk, .. }) => {
                panic!("expected a server, found {clerk:?}")
            }
        }
    }

    /// Returns the clerk.
    ///
    /// # Panics
    /// If the node is not a clerk.
    pub fn clerk(&mut self) -> &mut Clerk<S::Op, S::Reply> {
        match self {
            Self::Clerk(clerk) => clerk,
            Self::Client(client) => panic!("expected a clerk, found {client:?}"),
            Self::Server(server) => {
                panic!("expected a clerk, found a server that has applied {}", server.applied())
            }
        }
    }

    /// Returns the outcome of the clerk's latest operation. Returns `None` if it has not arrived
    /// yet, or if the node is not a clerk.
    pub fn reply(&self) -> Option<&Outcome<S::Reply>> {
        match self {
            Self::Clerk(clerk) => clerk.reply(),
            Self::Server(_) | Self::Client(_) => None,
        }
    }
}

impl<S: Service, R: Consensus> From<Server<S, R>> for Actor<S, R> {
    fn from(server: Server<S, R>) -> Self {
        Self::Server(server)
    }
}

impl<S: Service, R: Consensus> From<Clerk<S::Op, S::Reply>> for Actor<S, R> {
    fn from(clerk: Clerk<S::Op, S::Reply>) -> Self {
        Self::Clerk(clerk)
    }
}

impl<S: Service, R: Consensus> Process for Actor<S, R> {
    type Message = MessageOf<S, R>;

    fn on_message(
        &mut self,
        cx: &mut Context<'_, Self::Message>,
        from: NodeId,
        message: Self::Message,
    ) {
        match (self, message) {
            (Self::Server(server), message) => server.on_message(cx, from, message),
            (Self::Clerk(clerk), Message::Client(ClientMessage::Reply(reply))) => {
                clerk.on_reply(cx, from, reply);
            }
            (Self::Client(client), Message::Client(ClientMessage::Reply(reply))) => {
                client.on_reply(cx, from, reply);
            }
            (Self::Clerk(_) | Self::Client(_), message) => {
                cx.note("refused", format_args!("{message:?}"));
            }
        }
    }

    fn on_wakeup(&mut self, cx: &mut Context<'_, Self::Message>) {
        match self {
            Self::Server(server) => server.on_wakeup(cx),
            Self::Clerk(clerk) | Self::Client(Client { clerk, .. }) => clerk.on_wakeup(cx),
        }
    }

    fn on_lost(&mut self, cx: &mut Context<'_, Self::Message>, peer: NodeId) {
        match self {
            Self::Server(server) => server.on_lost(cx, peer),
            Self::Clerk(clerk) | Self::Client(Client { clerk, .. }) => clerk.on_lost(cx, peer),
        }
    }

    fn next_wakeup(&self) -> Option<Instant> {
        match self {
            Self::Server(server) => server.next_wakeup(),
            Self::Clerk(clerk) | Self::Client(Client { clerk, .. }) => clerk.next_wakeup(),
        }
    }
}
