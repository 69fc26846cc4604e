//! Servers whose disks are nearly full.

use kvraft::rsm::{
    Actor, Clients, Config, Gateway, NoAnswer, Once, OnceOp, Outcome, Seq, Server, Service, Stamp,
};
use kvraft::store::{Command, Failure, MAX_KEY, Response, Store};
use labrpc::{CrashPoint, Network, NodeId, Persister, World};
use raft::Raft;
use std::time::Duration;

pub type Cluster = World<Actor<Store, Raft>>;

pub const SERVERS: [NodeId; 3] = [NodeId::new(0), NodeId::new(1), NodeId::new(2)];

fn put(key: u64) -> Command {
    Command::Put { key: key.to_string().as_str().into(), value: "v".into() }
}

/// Does commands one after the other, and returns the outcome of the last.
pub fn run(world: &mut Cluster, mut commands: Vec<Command>) -> Outcome<Response> {
    commands.reverse();
    let (clients, count) = (Clients::default(), commands.len());
    clients.add(world, &SERVERS, move |_, _| commands.pop());
    let limit = Duration::from_secs(30);
    world.run_until(limit, |_| clients.completed() == count).expect("a majority is up");
    let last = clients.calls()[count - 1].returned.clone();
    last.expect("all commands have returned").1
}

/// Starts a cluster that has a hundred keys. Returns its leader, too.
fn start() -> (Cluster, NodeId) {
    start_with(10_000, None)
}

/// See [`Config`] for the arguments.
pub fn start_with(max_raft_state: usize, part_bytes: Option<usize>) -> (Cluster, NodeId) {
    let mut world = World::new(1, Network::reliable());
    for _ in SERVERS {
        let raft = raft::Config { pre_vote: true, ..raft::Config::default() };
        let max_raft_state = Some(max_raft_state);
        let config =
            Config { raft, max_raft_state, part_bytes, shares_room: true, ..Config::default() };
        world.add(move |cx| Server::boot(cx, &SERVERS, Store::default(), config.clone()).into());
    }
    let outcome = run(&mut world, (0..100).map(put).collect());
    assert_eq!(outcome, Outcome::Done(Response::Stored));
    let leader = leader(&world);
    (world, leader)
}

pub fn leader(world: &Cluster) -> NodeId {
    let term = |id: &NodeId| world.node(*id).unwrap().server().leading_term();
    SERVERS.into_iter().max_by_key(term).expect("there are servers")
}

#[test]
fn if_a_majority_is_full_clients_can_only_delete() {
    let (mut world, leader) = start();
    assert!(world.disk(leader).snapshot().is_empty(), "the log is far below its limit");
    let other = SERVERS.into_iter().find(|&server| server != leader).unwrap();
    world.set_disk_full(leader, true);
    world.set_disk_full(other, true);
    world.run_for(Duration::from_secs(5));
    let no_room = Response::Failed(Failure::NoRoom);
    assert_eq!(run(&mut world, vec![put(7)]), Outcome::Refused(no_room));
    let transaction = Command::All(vec![Command::Get { key: "7".into() }, put(7)]);
    let refused = Response::All(vec![Response::Failed(Failure::NoRoom); 2]);
    assert_eq!(run(&mut world, vec![transaction]), Outcome::Refused(refused));
    let get = Command::Get { key: "7".into() };
    assert_eq!(run(&mut world, vec![get]), Outcome::Done(Response::Value(Some("v".into()))));
    let delete = Command::Delete { key: "7".into() };
    assert_eq!(run(&mut world, vec![delete]), Outcome::Done(Response::Integer(1)));
    assert!(!world.disk(leader).snapshot().is_empty(), "the log was shortened");

    world.set_disk_full(other, false);
    world.run_for(Duration::from_millis(500));
    assert_eq!(run(&mut world, vec![put(7)]), Outcome::Done(Response::Stored));
}

#[test]
fn a_full_leader_makes_way_for_a_server_with_room() {
    let (mut world, full) = start();
    world.set_disk_full(full, true);
    world.run_for(Duration::from_secs(10));
    assert_ne!(leader(&world), full);
    assert_eq!(run(&mut world, vec![put(7)]), Outcome::Done(Response::Stored));
}

/// The server with room can't win an election, so the old leader goes on.
#[test]
fn a_full_leader_stays_if_too_few_others_are_up() {
    let (mut world, full) = start();
    let other = SERVERS.into_iter().find(|&server| server != full).unwrap();
    world.crash(other, CrashPoint::Now);
    world.set_disk_full(full, true);
    world.run_for(Duration::from_secs(10));
    let get = Command::Get { key: "7".into() };
    assert_eq!(run(&mut world, vec![get]), Outcome::Done(Response::Value(Some("v".into()))));
}

/// Otherwise a client could fill the last space with writes that will be refused later.
#[test]
fn a_full_disk_logs_no_write_that_the_client_has_numbered() {
    let id = NodeId::new(0);
    let mut world = World::new(1, Network::reliable());
    world.add(move |cx| {
        let store = Once::new(Store::default());
        let server = Server::<_, Raft>::boot(cx, &[id], store, Config::default());
        Gateway::new(cx, server)
    });
    world.run_for(Duration::from_secs(2)); // it elects itself
    let write = |world: &mut World<Gateway<Store, Raft>>, session: &str, seq| {
        let op = OnceOp { session: session.parse().unwrap(), seq: Seq::new(seq), op: put(7) };
        world.poke(id, |gateway, cx| {
            let session = gateway.open();
            gateway.start_once(cx, session, op);
        });
        world.run_for(Duration::from_secs(1));
        let finished = world.poke(id, |gateway, _| gateway.next_finished()).unwrap();
        (finished.unwrap().1, world.node(id).unwrap().server().applied())
    };
    let (outcome, applied) = write(&mut world, "0-1", 5);
    assert_eq!(outcome, Ok(Outcome::Done(Response::Stored)));
    world.set_disk_full(id, true);
    assert_eq!(write(&mut world, "0-1", 5), (outcome, applied), "the result is remembered");
    let refused = Ok(Outcome::Refused(Response::Failed(Failure::NoRoom)));
    assert_eq!(write(&mut world, "0-1", 4), (Err(NoAnswer::Superseded), applied));
    for (session, seq) in [("0-1", 6), ("99999999999-2", 1)] {
        assert_eq!(write(&mut world, session, seq), (refused.clone(), applied), "{session} {seq}");
    }
}

#[test]
fn a_full_disk_takes_no_long_deletion() {
    let delete = |keys| {
        let key = vec![0; MAX_KEY].into();
        Command::All(vec![Command::Delete { key }; keys])
    };
    let store = Store::large(0);
    assert_eq!(store.without_room(&delete(30)), None);
    let refused = Response::All(vec![Response::Failed(Failure::NoRoom); 40]);
    assert_eq!(store.without_room(&delete(40)), Some(refused));
    assert_eq!(store.refuses(&delete(40)), None, "only the disk needs room for it");
    let release = |keys| {
        let stamp = Stamp::default();
        Command::All(vec![Command::When {
            expected: Vec::new(),
            versions: Vec::new(),
            then: vec![delete(keys)],
            stamp,
        }])
    };
    assert_eq!(
        store.without_room(&release(1)),
        None,
        "deletions under conditions are possible, too"
    );
    assert!(store.without_room(&release(40)).is_some());
}

/// Room is measured by the latest snapshot, so only a new one shows that the state is smaller.
#[test]
fn after_deletions_a_full_disk_gets_a_smaller_snapshot() {
    let (mut world, leader) = start_with(100_000_000, Some(10_000));
    let put = |key: u64| Command::Put {
        key: key.to_string().as_str().into(),
        value: vec![0; 1_000_000].into(),
    };
    run(&mut world, (0..4).map(put).collect());
    for server in SERVERS {
        world.set_disk_full(server, true);
    }
    let saved = |world: &Cluster| {
        let state = world.node(leader).unwrap().server().saved_state();
        state.map_or(0, |(manifest, _)| manifest.bytes)
    };
    world.run_for(Duration::from_secs(5));
    let before = saved(&world);
    assert!(before > 4_000_000, "{before} bytes");
    let delete = Command::Delete { key: "2".into() };
    assert_eq!(run(&mut world, vec![delete]), Outcome::Done(Response::Integer(1)));
    world.run_for(Duration::from_secs(5));
    assert!(saved(&world) < before - 900_000, "{} bytes", saved(&world));
}

/// It gets no messages from others, so only its own timer can wake it.
#[test]
fn a_full_server_that_is_alone_also_saves_its_state_after_the_last_deletion() {
    let id = NodeId::new(0);
    let mut world = World::new(1, Network::reliable());
    world.add(move |cx| {
        let (max_raft_state, part_bytes) = (Some(100_000_000), Some(10_000));
        let config = Config { max_raft_state, part_bytes, shares_room: true, ..Config::default() };
        let server = Server::<_, Raft>::boot(cx, &[id], Once::new(Store::default()), config);
        Gateway::new(cx, server)
    });
    world.run_for(Duration::from_secs(5)); // it elects itself
    let write = |world: &mut World<Gateway<Store, Raft>>, command| {
        world.poke(id, |gateway, cx| {
            let session = gateway.open();
            gateway.start(cx, session, command);
        });
        world.run_for(Duration::from_millis(100));
    };
    for key in 0..4 {
        write(&mut world, put(key));
    }
    world.set_disk_full(id, true);
    for key in 0..4 {
        write(&mut world, Command::Delete { key: key.to_string().as_str().into() });
    }
    world.run_for(Duration::from_secs(10));
    let server = world.node(id).unwrap().server();
    assert_eq!(server.saved_state().map(|(_, up_to)| up_to), Some(server.applied()));
}

/// It would fill up completely, and then couldn't even store a vote.
#[test]
fn a_full_follower_takes_no_more_than_its_disk_can() {
    let (mut world, leader) = start_with(100_000_000, None);
    let full = SERVERS.into_iter().find(|&server| server != leader).unwrap();
    world.set_disk_full(full, true);
    let append = |_| Command::Put { key: "x".into(), value: vec![0; 100_000].into() };
    run(&mut world, (0..40).map(append).collect());
    let bytes = |world: &Cluster| world.disk(full).raft_state_bytes();
    assert!((900_000..1_100_000).contains(&bytes(&world)), "{} bytes", bytes(&world));
    world.set_disk_full(full, false);
    world.run_for(Duration::from_secs(5));
    let applied = |server| world.node(server).unwrap().server().applied();
    assert_eq!(applied(full), applied(leader));
}
