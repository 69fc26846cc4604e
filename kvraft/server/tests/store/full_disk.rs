//! Servers whose disks are nearly full, or have more than their state needs.

use crate::cluster::{
    Cluster, Gateways, ME, SERVERS, gateways, leader, next_finished, run, server, start_op,
    start_with,
};
use crate::short_forms::{self, DONE, get, number, value, when, zeros};
use kvraft::rsm::{Outcome, Seq};
use kvraft_engine::{Config, Hosted, NoAnswer, OnceOp};
use kvraft_store::{Command, Failure, MAX_KEY, Response, Store};
use labrpc::{Context, CrashPoint, Notes, Persister};
use std::ops::Range;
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

#[test]
fn a_state_that_has_lost_a_quarter_should_be_saved() {
    let (max_raft_state, part_bytes) = (Some(100_000), Some(10_000));
    let config = Config { max_raft_state, part_bytes, ..Config::default() };
    let mut world = gateways::<Store>(&[ME], &config);
    world.run_for(Duration::from_secs(5)); // it elects itself
    // Does what the driver of a real server does. Returns whether that has saved the state.
    let write = |world: &mut Gateways<Store>, command| {
        start_op(world, ME, command);
        world.run_for(Duration::from_secs(1));
        let saves = world.poke(ME, |gateway, cx| {
            let has_shrunk = gateway.server().has_shrunk(cx.now, &*cx.disk);
            if has_shrunk {
                gateway.save(cx);
            }
            has_shrunk
        });
        world.run_for(Duration::from_secs(1));
        saves.unwrap()
    };
    let put = |key: u64| short_forms::put(&key.to_string(), zeros(20_000));
    let delete = |key: u64| Command::Delete { key: key.to_string().as_str().into() };
    assert!(!(0..10).any(|key| write(&mut world, put(key))));
    assert_eq!([0, 1].map(|key| write(&mut world, delete(key))), [false; 2]);
    world.crash(ME, CrashPoint::Now);
    world.restart(ME).unwrap();
    world.run_for(Duration::from_secs(5));
    assert!(!write(&mut world, get("0")));
    assert!(write(&mut world, Command::All((2..6).map(delete).collect())));
    assert!(!write(&mut world, delete(6)), "a quarter of the log's limit is more");
    assert!(write(&mut world, Command::Clear));
    let (manifest, _) = world.node(ME).unwrap().server().saved_state().unwrap();
    assert!(manifest.bytes < 5000, "{manifest:?}");
    assert!(!write(&mut world, put(0)) && !write(&mut world, delete(0)));
}

/// A disk that stores nothing but how many bytes of parts it expects.
struct Expecting(u64);

impl Persister for Expecting {
    fn expect_parts(&mut self, _: u64, bytes: u64) {
        self.0 = bytes;
    }
    fn state(&self) -> &[u8] {
        &[]
    }
    fn snapshot(&self) -> &[u8] {
        &[]
    }
    fn record(&self, _: u64) -> &[u8] {
        &[]
    }
    fn log(&self) -> Range<u64> {
        1..1
    }
    fn raft_state_bytes(&self) -> usize {
        0
    }
    fn save_state(&mut self, _: &[u8]) {}
    fn save_snapshot(&mut self, _: &[u8]) {}
    fn append(&mut self, _: u64, _: &[u8]) {}
    fn truncate(&mut self, _: u64) {}
    fn trim(&mut self, _: u64) {}
    fn save_part(&mut self, _: u64, _: u32, _: &[u8]) {}
}

/// Otherwise the disk would go by the last state, and keep its reserve although the new one fits into that.
#[test]
fn a_server_tells_its_disk_how_large_the_saved_state_will_be() {
    let mut world =
        gateways::<Store>(&[ME], &Config { part_bytes: Some(10_000), ..Config::default() });
    world.run_for(Duration::from_secs(5)); // it elects itself
    start_op(&mut world, ME, short_forms::put("a", zeros(100_000)));
    world.run_for(Duration::from_secs(1));
    let mut disk = Expecting(0);
    world.poke(ME, |gateway, cx| {
        let (outbox, notes) = (&mut Vec::new(), &mut Notes::off());
        gateway.save(&mut Context::new(ME, cx.now, cx.rng, &mut disk, outbox, notes));
    });
    world.run_for(Duration::from_secs(1));
    let (manifest, _) = world.node(ME).unwrap().server().saved_state().unwrap();
    assert!(
        (manifest.bytes..manifest.bytes + 1000).contains(&disk.0),
        "{} for {manifest:?}",
        disk.0
    );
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
