//! Servers whose disks are nearly full.

use crate::cluster::{
    Cluster, Gateways, ME, SERVERS, gateways, leader, next_finished, run, server, start_op,
    start_with,
};
use crate::short_forms::{self, DONE, get, number, value, when, zeros};
use kvraft::rsm::{Config, NoAnswer, OnceOp, Outcome, Seq, Service};
use kvraft::store::{Command, Failure, MAX_KEY, Response, Store};
use labrpc::{CrashPoint, Persister};
use std::time::Duration;

const NO_ROOM: Response = Response::Failed(Failure::NoRoom);

fn put(key: u64) -> Command {
    short_forms::put(&key.to_string(), "v")
}

#[test]
fn if_a_majority_is_full_clients_can_only_delete() {
    let (mut world, leader) = start_with(10_000, None);
    assert!(world.disk(leader).snapshot().is_empty(), "the log is far below its limit");
    let other = SERVERS.into_iter().find(|&server| server != leader).unwrap();
    world.set_disk_full(leader, true);
    world.set_disk_full(other, true);
    world.run_for(Duration::from_secs(5));
    assert_eq!(run(&mut world, vec![put(7)]), Outcome::Refused(NO_ROOM));
    let transaction = Command::All(vec![get("7"), put(7)]);
    let refused = Response::All(vec![NO_ROOM; 2]);
    assert_eq!(run(&mut world, vec![transaction]), Outcome::Refused(refused));
    assert_eq!(run(&mut world, vec![get("7")]), Outcome::Done(value("v")));
    let delete = Command::Delete { key: "7".into() };
    assert_eq!(run(&mut world, vec![delete]), Outcome::Done(number(1)));
    assert!(!world.disk(leader).snapshot().is_empty(), "the log was shortened");

    world.set_disk_full(other, false);
    world.run_for(Duration::from_millis(500));
    assert_eq!(run(&mut world, vec![put(7)]), Outcome::Done(DONE));
}

#[test]
fn a_full_leader_makes_way_for_a_server_with_room() {
    let (mut world, full) = start_with(10_000, None);
    world.set_disk_full(full, true);
    world.run_for(Duration::from_secs(10));
    assert_ne!(leader(&world), full);
    assert_eq!(run(&mut world, vec![put(7)]), Outcome::Done(DONE));
}

/// The server with room can't win an election, so the old leader goes on.
#[test]
fn a_full_leader_stays_if_too_few_others_are_up() {
    let (mut world, full) = start_with(10_000, None);
    let other = SERVERS.into_iter().find(|&server| server != full).unwrap();
    world.crash(other, CrashPoint::Now);
    world.set_disk_full(full, true);
    world.run_for(Duration::from_secs(10));
    assert_eq!(run(&mut world, vec![get("7")]), Outcome::Done(value("v")));
}

/// Otherwise a client could fill the last space with writes that will be refused later.
#[test]
fn a_full_disk_logs_no_write_that_the_client_has_numbered() {
    let mut world = gateways::<Store>(&[ME], &Config::default());
    world.run_for(Duration::from_secs(2)); // it elects itself
    let write = |world: &mut Gateways<Store>, session: &str, seq| {
        let op = OnceOp { session: session.parse().unwrap(), seq: Seq::new(seq), op: put(7) };
        world.poke(ME, |gateway, cx| {
            let session = gateway.open();
            gateway.start_once(cx, session, op);
        });
        world.run_for(Duration::from_secs(1));
        (next_finished(world, ME).unwrap().1, world.node(ME).unwrap().server().applied())
    };
    let (outcome, applied) = write(&mut world, "0-1", 5);
    assert_eq!(outcome, Ok(Outcome::Done(DONE)));
    world.set_disk_full(ME, true);
    assert_eq!(write(&mut world, "0-1", 5), (outcome, applied), "the result is remembered");
    let refused = Ok(Outcome::Refused(NO_ROOM));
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
    let refused = Response::All(vec![NO_ROOM; 40]);
    assert_eq!(store.without_room(&delete(40)), Some(refused));
    assert_eq!(store.refuses(&delete(40)), None, "only the disk needs room for it");
    let release = |keys| Command::All(vec![when(&[], vec![delete(keys)])]);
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
    let put = |key: u64| short_forms::put(&key.to_string(), zeros(1_000_000));
    run(&mut world, (0..4).map(put).collect());
    for server in SERVERS {
        world.set_disk_full(server, true);
    }
    let saved = |world: &Cluster| {
        let state = server(world, leader).saved_state();
        state.map_or(0, |(manifest, _)| manifest.bytes)
    };
    world.run_for(Duration::from_secs(5));
    let before = saved(&world);
    assert!(before > 4_000_000, "{before} bytes");
    let delete = Command::Delete { key: "2".into() };
    assert_eq!(run(&mut world, vec![delete]), Outcome::Done(number(1)));
    world.run_for(Duration::from_secs(5));
    assert!(saved(&world) < before - 900_000, "{} bytes", saved(&world));
}

/// It gets no messages from others, so only its own timer can wake it.
#[test]
fn a_full_server_that_is_alone_also_saves_its_state_after_the_last_deletion() {
    let (max_raft_state, part_bytes) = (Some(100_000_000), Some(10_000));
    let config = Config { max_raft_state, part_bytes, shares_room: true, ..Config::default() };
    let mut world = gateways::<Store>(&[ME], &config);
    world.run_for(Duration::from_secs(5)); // it elects itself
    let write = |world: &mut Gateways<Store>, command| {
        start_op(world, ME, command);
        world.run_for(Duration::from_millis(100));
    };
    for key in 0..4 {
        write(&mut world, put(key));
    }
    world.set_disk_full(ME, true);
    for key in 0..4 {
        write(&mut world, Command::Delete { key: key.to_string().as_str().into() });
    }
    world.run_for(Duration::from_secs(10));
    let server = world.node(ME).unwrap().server();
    assert_eq!(server.saved_state().map(|(_, up_to)| up_to), Some(server.applied()));
}

/// It would fill up completely, and then couldn't even store a vote.
#[test]
fn a_full_follower_takes_no_more_than_its_disk_can() {
    let (mut world, leader) = start_with(100_000_000, None);
    let full = SERVERS.into_iter().find(|&server| server != leader).unwrap();
    world.set_disk_full(full, true);
    let append = |_| short_forms::put("x", zeros(100_000));
    run(&mut world, (0..40).map(append).collect());
    let bytes = |world: &Cluster| world.disk(full).raft_state_bytes();
    assert!((900_000..1_100_000).contains(&bytes(&world)), "{} bytes", bytes(&world));
    world.set_disk_full(full, false);
    world.run_for(Duration::from_secs(5));
    assert_eq!(server(&world, full).applied(), server(&world, leader).applied());
}
