//! Servers in a simulated world. Each kind of world takes long to compile, so there are only two: [`Cluster`], and
//! gateways.

use crate::short_forms::{DONE, put};
use kvraft::rsm::{Actor, Clients, Config, Finished, Gateway, Once, Outcome, Server, Service};
use kvraft::store::{Command, Response, Store};
use labrpc::{Network, NodeId, World};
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

pub type Cluster = World<Actor<Store, Raft>>;

pub fn boot(seed: u64, servers: &'static [NodeId], config: &Config) -> Cluster {
    let mut world = World::new(seed, Network::reliable());
    for _ in servers {
        let config = config.clone();
        world.add(move |cx| Server::boot(cx, servers, Store::default(), config.clone()).into());
    }
    world
}

/// Starts a cluster that has a hundred keys. Returns its leader, too. See [`Config`] for the arguments.
pub fn start_with(max_raft_state: usize, part_bytes: Option<usize>) -> (Cluster, NodeId) {
    let config = Config { shares_room: true, ..with_pre_vote(Some(max_raft_state), part_bytes) };
    let mut world = boot(1, &SERVERS, &config);
    let outcome = run(&mut world, (0..100).map(|key| put(&key.to_string(), "v")).collect());
    assert_eq!(outcome, Outcome::Done(DONE));
    let leader = leader(&world);
    (world, leader)
}

/// Does commands one after the other, and returns the outcome of the last.
pub fn run(world: &mut Cluster, mut commands: Vec<Command>) -> Outcome<Response> {
    commands.reverse();
    let (clients, count) = (Clients::default(), commands.len());
    clients.add(world, &SERVERS, move |_, _| commands.pop());
    world.run_until(30 * SECOND, |_| clients.completed() == count).expect("a majority is up");
    let last = clients.calls()[count - 1].returned.clone();
    last.expect("all commands have returned").1
}

#[track_caller]
pub fn server(world: &Cluster, id: NodeId) -> &Server<Store, Raft> {
    world.node(id).expect("the server is up").server()
}

pub fn leader(world: &Cluster) -> NodeId {
    let term = |id: &NodeId| server(world, *id).leading_term();
    SERVERS.into_iter().max_by_key(term).expect("there are servers")
}

// ---- gateways ----------------------------------------------------------------------------------

pub type Gateways<S> = World<Gateway<S, Raft>>;

pub fn gateways<S: Service + Default + 'static>(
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
pub fn start_op<S: Service>(world: &mut Gateways<S>, id: NodeId, op: S::Op) {
    world.poke(id, |gateway, cx| {
        let session = gateway.open();
        gateway.start(cx, session, op);
    });
}

pub fn next_finished<S: Service>(
    world: &mut Gateways<S>,
    id: NodeId,
) -> Option<Finished<S::Reply>> {
    world.poke(id, |gateway, _| gateway.next_finished()).expect("the server is up")
}
