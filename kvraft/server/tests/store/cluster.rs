//! Servers in a simulated world. Each kind of world takes long to compile, so there are only two:
//! [`Cluster`], and gateways.

use crate::short_forms::{DONE, put};
use kvraft::rsm::{Clerk, ClientId, ClientMessage, Outcome};
use kvraft_engine::{Config, Finished, Gateway, Hosted, Message, MessageOf, Once, Server};
use kvraft_store::{Command, Response, Store};
use labrpc::{Context, Instant, Network, NodeId, Process, World};
use raft::Raft;
use std::time::Duration;

pub const SECOND: Duration = Duration::from_secs(1);

pub const SERVERS: [NodeId; 3] = [NodeId::new(0), NodeId::new(1), NodeId::new(2)];

/// The server of a cluster of one.
pub const ME: NodeId = SERVERS[0];

/// Returns a configuration in which a server that comes back deposes no leader.
pub fn with_pre_vote(max_raft_state: Option<usize>, part_bytes: Option<usize>) -> Config {
    let raft = raft::Config { pre_vote: true, ..raft::Config::default() };
    Config { raft, max_raft_state, part_bytes, ..Config::default() }
}

// ---- servers and clients of the store ----------------------------------------------------------

pub type Cluster = World<Actor>;

#[allow(clippy::large_enum_variant, reason = "there are few nodes")]
pub enum Actor {
    Server(Server<Store, Raft>),
    Clerk(Clerk<Command, Response>),
}

impl Process for Actor {
    type Message = MessageOf<Store, Raft>;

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
            (Self::Clerk(_), message) => panic!("a clerk has got {message:?}"),
        }
    }

    fn on_wakeup(&mut self, cx: &mut Context<'_, Self::Message>) {
        match self {
            Self::Server(server) => server.on_wakeup(cx),
            Self::Clerk(clerk) => clerk.on_wakeup(cx),
        }
    }

    fn on_lost(&mut self, cx: &mut Context<'_, Self::Message>, peer: NodeId) {
        match self {
            Self::Server(server) => server.on_lost(cx, peer),
            Self::Clerk(clerk) => clerk.on_lost(cx, peer),
        }
    }

    fn next_wakeup(&self) -> Option<Instant> {
        match self {
            Self::Server(server) => server.next_wakeup(),
            Self::Clerk(clerk) => clerk.next_wakeup(),
        }
    }
}

pub fn boot(seed: u64, servers: &'static [NodeId], config: &Config) -> Cluster {
    let mut world = World::new(seed, Network::reliable());
    for _ in servers {
        let config = config.clone();
        world.add(move |cx| {
            Actor::Server(Server::boot(cx, servers, Store::default(), config.clone()))
        });
    }
    world
}

/// Starts a cluster that has a hundred keys. Returns its leader, too. See [`Config`] for the
/// arguments.
pub fn start_with(max_raft_state: usize, part_bytes: Option<usize>) -> (Cluster, NodeId) {
    let config = Config { shares_room: true, ..with_pre_vote(Some(max_raft_state), part_bytes) };
    let mut world = boot(1, &SERVERS, &config);
    let outcome = run(&mut world, (0..100).map(|key| put(&key.to_string(), "v")).collect());
    assert_eq!(outcome, Outcome::Done(DONE));
    let leader = leader(&world);
    (world, leader)
}

/// Does commands one after the other, and returns the outcome of the last.
pub fn run(world: &mut Cluster, commands: Vec<Command>) -> Outcome<Response> {
    let id = world.add(|cx| Actor::Clerk(Clerk::new(ClientId::random(cx.rng), SERVERS.to_vec())));
    let reply = |world: &Cluster| match world.node(id) {
        Some(Actor::Clerk(clerk)) => clerk.reply().cloned(),
        _ => None,
    };
    for command in commands {
        world.poke(id, |actor, cx| {
            let Actor::Clerk(clerk) = actor else { unreachable!("it is a clerk") };
            clerk.start(cx, command);
        });
        world.run_until(30 * SECOND, |world| reply(world).is_some()).expect("a majority is up");
    }
    reply(world).expect("there was a command")
}

#[track_caller]
pub fn server(world: &Cluster, id: NodeId) -> &Server<Store, Raft> {
    let Some(Actor::Server(server)) = world.node(id) else { panic!("{id} is no live server") };
    server
}

pub fn leader(world: &Cluster) -> NodeId {
    let term = |id: &NodeId| server(world, *id).leading_term();
    SERVERS.into_iter().max_by_key(term).expect("there are servers")
}

// ---- gateways ----------------------------------------------------------------------------------

pub type Gateways<S> = World<Gateway<S, Raft>>;

pub fn gateways<S: Hosted + Default + 'static>(
    servers: &'static [NodeId],
    config: &Config,
) -> Gateways<S> {
    let mut world = World::new(1, Network::reliable());
    for _ in servers {
        let config = config.clone();
        world.add(move |cx| {
            let server = Server::boot(cx, servers, Once::new(S::default()), config.clone());
            Gateway::new(cx, server)
        });
    }
    world
}

/// Starts an operation in a new session.
pub fn start_op<S: Hosted>(world: &mut Gateways<S>, id: NodeId, op: S::Op) {
    world.poke(id, |gateway, cx| {
        let session = gateway.open();
        gateway.start(cx, session, op);
    });
}

pub fn next_finished<S: Hosted>(world: &mut Gateways<S>, id: NodeId) -> Option<Finished<S::Reply>> {
    world.poke(id, |gateway, _| gateway.next_finished()).expect("the server is up")
}
