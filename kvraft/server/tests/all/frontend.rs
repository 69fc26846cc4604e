//! The frontend with a real gateway, in the simulator.

use kvraft_engine::{Config, Gateway, Once, Server};
use kvraft_host::{Figures, GatewayFrontend, Published};
use kvraft_redis::{Connection, Shared};
use kvraft_server::{Protocol, TextProtocol};
use kvraft_store::{Command, Store};
use labrpc::{Disk, Network, NodeId, Process, World};
use raft::{InstallSnapshot, LogId, Raft, Term};
use runtime::internal::Stall;
use runtime::{Frontend, Status};
use std::time::Duration;

type Servers = World<Gateway<Store, Raft>>;

/// Starts the first of these servers. Returns it with its frontend, to which client 0 is connected.
pub fn start(servers: &[NodeId]) -> (Servers, GatewayFrontend<Connection>) {
    let mut world = World::new(1, Network::reliable());
    add(&mut world, servers, Config::default());
    (world, frontend())
}

pub fn add(world: &mut Servers, servers: &[NodeId], config: Config) {
    let servers = servers.to_vec();
    world.add(move |cx| {
        let store = Once::new(Store::default());
        let server = Server::boot(cx, &servers, store, config.clone());
        Gateway::new(cx, server)
    });
}

fn frontend() -> GatewayFrontend<Connection> {
    let shared = Shared::new(None, 0);
    connect(move || Connection::new(&shared))
}

fn connect<C: Protocol<Store>>(client: impl FnMut() -> C + 'static) -> GatewayFrontend<C> {
    let mut frontend = GatewayFrontend::new(client, Figures::new(0, Published::default()));
    frontend.open(0);
    frontend
}

/// Sends requests of client 0 to a server. Returns what it answers at once, and whether it closes the connection.
fn ask<C: Protocol<Store>>(
    world: &mut Servers,
    server: NodeId,
    frontend: &mut GatewayFrontend<C>,
    requests: &str,
) -> (String, bool) {
    frontend.receive(0, requests.as_bytes());
    world.poke(server, |gateway, cx| frontend.advance(gateway, cx, &Status::default()));
    let output = frontend.next_output();
    output.map_or_else(Default::default, |output| {
        (String::from_utf8(std::mem::take(output.bytes)).unwrap(), output.close)
    })
}

/// Gives a server an empty disk, as after `kvraft rejoin`.
pub fn lose_disk(world: &mut Servers, server: NodeId) {
    world.lose_disk(server);
    let mut disk = Disk::default();
    raft::prepare_to_rejoin(&mut disk);
    world.replace_disk(server, disk);
    world.restart(server).unwrap();
}

/// The runtime gives the number of a connection that has ended to the next client.
#[test]
fn a_new_client_never_gets_an_answer_of_its_predecessor() {
    let id = NodeId::new(0);
    let (mut world, mut frontend) = start(&[id]);
    world.run_for(Duration::from_secs(2)); // it becomes the leader
    let mut advance = |frontend: &mut GatewayFrontend<Connection>| {
        world.poke(id, |gateway, cx| frontend.advance(gateway, cx, &Status::default())).unwrap();
        world.run_for(Duration::from_secs(1));
    };

    frontend.receive(0, b"APPEND x 1\r\n");
    advance(&mut frontend);
    assert!(!frontend.is_idle());
    frontend.close(0); // while the answer is ready
    frontend.open(0);
    frontend.receive(0, b"APPEND x 23\r\n");
    advance(&mut frontend);
    advance(&mut frontend);
    assert_eq!(frontend.next_output().unwrap().bytes, b":3\r\n");
    assert!(frontend.is_idle());
}

#[test]
fn a_server_that_stops_says_that_the_outcome_is_unknown() {
    let servers = [0, 1].map(NodeId::new);
    let (mut world, mut frontend) = start(&servers);
    frontend.receive(0, b"SET a 1\r\n");
    world.poke(servers[0], |gateway, cx| frontend.advance(gateway, cx, &Status::default()));
    assert!(frontend.next_output().is_none(), "there is no majority");
    frontend.give_up();
    assert!(frontend.next_output().unwrap().bytes.starts_with(b"-UNKNOWN outcome"));
}

#[test]
fn after_a_stall_little_input_is_read_ahead_before_a_login() {
    let id = NodeId::new(0);
    let (mut world, _) = start(&[id]);
    let shared = Shared::new(Some("password".into()), 0);
    let mut frontend = connect(move || Connection::new(&shared));
    let stall = Stall { frozen_for: Duration::ZERO, full: vec![0] };
    world.poke(id, |gateway, cx| frontend.extension().unwrap().on_stall(gateway, cx.now, &stall));
    assert!(frontend.wants_input(0));
    frontend.receive(0, &vec![b'\n'; 1 << 20]);
    assert!(!frontend.wants_input(0));
}

#[test]
fn a_server_that_cannot_read_a_snapshot_says_so() {
    let servers = [0, 1].map(NodeId::new);
    let (mut world, mut frontend) = start(&servers);
    let mut info = || {
        frontend.receive(0, b"INFO\r\n");
        world.poke(servers[0], |gateway, cx| {
            frontend.advance(gateway, cx, &Status::default());
            let snapshot = InstallSnapshot {
                term: Term::new(9),
                last: LogId::new(1, 9),
                state: "?".into(),
                members: None,
            };
            let message = raft::Message::InstallSnapshot(snapshot);
            gateway.on_message(cx, servers[1], kvraft_engine::Message::Raft(message));
        });
        let output = frontend.next_output().unwrap().bytes;
        String::from_utf8(std::mem::take(output)).unwrap()
    };
    assert!(info().contains("\r\nstopped:0\r\n"));
    assert!(info().contains("\r\nstopped:1\r\n"));
}

/// Client libraries repeat all commands of a pipeline after `LOADING`, so those after the refused one must not be
/// done.
#[test]
fn a_server_without_data_and_leader_refuses_at_once() {
    const ERROR: &str =
        "this server has no data yet, and has done nothing: try again, or another server\n";
    let servers = [0, 1, 2].map(NodeId::new);
    let (mut world, mut redis) = start(&servers);
    lose_disk(&mut world, servers[0]);
    let (answer, _) = ask(&mut world, servers[0], &mut redis, "INFO raft\r\n");
    assert!(answer.contains("\r\nrejoining:1\r\n"), "{answer}");
    for commands in ["INCR a\r\nINCR a\r\nPING\r\n", "GET a\r\n", "MULTI\r\nGET a\r\nEXEC\r\n"] {
        let (answer, is_closed) = ask(&mut world, servers[0], &mut frontend(), commands);
        let error = answer.trim_start_matches("+OK\r\n+QUEUED\r\n").replace('\r', "");
        assert_eq!((error, is_closed), (format!("-LOADING {ERROR}"), true));
    }

    let parse = |key: &str| Ok(Command::Add { key: key.into(), amount: 1 });
    let mut text = connect(move || TextProtocol::new(parse, |response| format!("{response:?}")));
    let answer = ask(&mut world, servers[0], &mut text, "a\nb\n");
    assert_eq!(answer, (format!("error: {ERROR}").repeat(2), false));
    assert!(text.is_idle());
}

#[test]
fn a_server_that_fetches_its_data_passes_on_what_it_can() {
    let servers = [0, 1, 2].map(NodeId::new);
    let mut world = World::new(1, Network::reliable());
    let config =
        Config { max_raft_state: Some(5_000), part_bytes: Some(1_000), ..Config::default() };
    for _ in servers {
        add(&mut world, &servers, config.clone());
    }
    world.run_for(Duration::from_secs(2));
    let mut client = frontend();
    for number in 0..100 {
        ask(&mut world, servers[1], &mut client, &format!("SET {number} {number:01000}\r\n"));
        world.run_for(Duration::from_millis(100));
    }

    lose_disk(&mut world, servers[0]);
    let fetches = |world: &Servers| {
        let server = world.node(servers[0]).unwrap();
        server.leader().is_some() && !server.server().has_state()
    };
    world.run_until(Duration::from_secs(10), fetches).unwrap();
    let (answer, _) = ask(&mut world, servers[0], &mut frontend(), "SET 1 x\r\n");
    assert!(answer.starts_with("-LOADING "), "{answer}");
    for (command, expected) in
        [("ONCE 0-0 1 APPEND 1 x\r\n", ":1001\r\n"), ("STRLEN 1\r\n", ":1001\r\n")]
    {
        let mut client = frontend();
        ask(&mut world, servers[0], &mut client, command);
        world.run_for(Duration::from_millis(60));
        assert!(fetches(&world), "{command}");
        assert_eq!(ask(&mut world, servers[0], &mut client, "").0, expected);
    }
    // This server can't open a session yet, so it closes the connection, but only after the answer.
    let mut client = frontend();
    let transaction = "MULTI\r\nSTRLEN 1\r\nSESSION\r\nEXEC\r\n";
    let queued = ("+OK\r\n+QUEUED\r\n+QUEUED\r\n".into(), false);
    assert_eq!(ask(&mut world, servers[0], &mut client, transaction), queued);
    world.run_for(Duration::from_millis(60));
    let (answer, is_closed) = ask(&mut world, servers[0], &mut client, "");
    assert!(answer.starts_with("*2\r\n:1001\r\n-LOADING ") && is_closed, "{answer}");
}
