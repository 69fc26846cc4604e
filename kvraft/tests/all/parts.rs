//! Snapshots in parts.

use crate::short_forms::put;
use crate::sum::{Op, Sum};
use kvraft::rsm::{
    ClientId, ClientMessage, Config, Manifest, Message, PartMessage, Request, Seq, Server,
};
use kvraft::store::Store;
use labrpc::{CrashPoint, Disk, Network, NodeId, Persister, Process, World};
use raft::{InstallSnapshot, LogId, Raft, Term};
use std::time::Duration;

type Replica = Server<Store, Raft>;

const SECOND: Duration = Duration::from_secs(1);

const ME: NodeId = NodeId::new(0);

fn write(world: &mut World<Replica>, seq: u64) {
    write_to(world, ME, seq);
}

fn write_to(world: &mut World<Replica>, server: NodeId, seq: u64) {
    let op = put(&seq.to_string(), "value");
    let request = Request { client: ClientId::new(1), seq: Seq::new(seq), op };
    let request = ClientMessage::Request(request).into();
    world.poke(server, |it, cx| it.on_message(cx, server, request)).expect("the server is up");
}

fn save(world: &mut World<Replica>, server: NodeId) {
    world.poke(server, Replica::save);
    world.run_for(3 * SECOND);
    assert!(world.node(server).unwrap().saved_state().is_some());
}

fn keys(world: &World<Replica>, server: NodeId) -> usize {
    world.node(server).unwrap().service().values().keys().count()
}

/// Nothing changes between the two, so the second must not delete the parts of the first.
#[test]
fn a_state_that_is_saved_twice_can_be_loaded() {
    let config = Config { part_bytes: Some(5), ..Config::default() };
    let mut world = World::new(1, Network::reliable());
    world.add(move |cx| Replica::boot(cx, &[ME], Store::default(), config.clone()));
    world.run_for(SECOND);
    for seq in 1..=3 {
        write(&mut world, seq);
        save(&mut world, ME);
        let saved = world.node(ME).unwrap().saved_state();
        assert!(saved.is_some_and(|(saved, _)| saved.parts > 1), "{saved:?}");
        save(&mut world, ME);
    }
    write(&mut world, 4);
    world.crash(ME, CrashPoint::Now);
    world.restart(ME).unwrap();
    world.run_for(SECOND);
    let server = world.node(ME).unwrap();
    assert_eq!(server.stop_reason(), None);
    let keys: Vec<_> = server.service().values().keys().cloned().collect();
    assert_eq!(keys, ["1", "2", "3", "4"].map(Into::into));
}

/// Starts three servers. Returns their world, the leader and the others.
fn start_three(seed: u64) -> (World<Replica>, NodeId, [NodeId; 2]) {
    let mut world = World::new(seed, Network::reliable());
    let ids = [0, 1, 2].map(NodeId::new);
    let raft = raft::Config { pre_vote: true, ..raft::Config::default() };
    let config = Config { raft, part_bytes: Some(5), ..Config::default() };
    for _ in ids {
        let config = config.clone();
        world.add(move |cx| Replica::boot(cx, &ids, Store::default(), config.clone()));
    }
    world.set_crash_notice(Some(SECOND / 1000));
    world.run_for(2 * SECOND);
    let leads = |id| world.node(id).unwrap().leading_term().is_some();
    let leader = ids.into_iter().position(leads).expect("there is a leader");
    (world, ids[leader], [ids[(leader + 1) % 3], ids[(leader + 2) % 3]])
}

/// Starts three servers, and lets one of them miss so much that it needs a snapshot of the leader. Returns
/// their world, the leader and this follower, which has crashed.
fn fall_behind(seed: u64) -> (World<Replica>, NodeId, NodeId) {
    let (mut world, leader, [follower, other]) = start_three(seed);
    for seq in 1..=300 {
        write_to(&mut world, leader, seq);
        world.run_for(SECOND / 100);
        // It has a snapshot of its own before it misses the rest.
        if seq == 100 {
            save(&mut world, follower);
            world.crash(follower, CrashPoint::Now);
        }
    }
    for server in [leader, other] {
        save(&mut world, server);
    }
    (world, leader, follower)
}

/// Like [`fall_behind`], but the follower has restarted, and has fetched some parts.
fn fetch(seed: u64) -> (World<Replica>, NodeId, NodeId) {
    let (mut world, leader, follower) = fall_behind(seed);
    world.restart(follower).unwrap();
    let has_part = |world: &World<Replica>, number| {
        let saved = world.node(leader).and_then(Replica::saved_state);
        saved.is_some_and(|(saved, _)| world.disk(follower).part(saved.set, number).is_some())
    };
    world.run_until(5 * SECOND, |world| has_part(world, 20)).unwrap();
    assert!(!has_part(&world, 100), "the fetch is still in progress");
    (world, leader, follower)
}

#[test]
fn a_follower_fetches_from_the_next_leader_if_the_first_crashes() {
    for seed in 0..10 {
        let (mut world, leader, follower) = fetch(seed);
        world.crash(leader, CrashPoint::Now);
        world.run_until(5 * SECOND, |world| keys(world, follower) == 300).unwrap();
    }
}

/// The leader no longer has the parts that the follower asks for, and can't say so.
#[test]
fn a_fetch_begins_anew_if_the_leader_has_a_later_snapshot() {
    let (mut world, leader, follower) = fetch(1);
    world.cut(follower, leader);
    world.run_for(5 * SECOND);
    write_to(&mut world, leader, 301);
    save(&mut world, leader);
    world.mend(follower, leader);
    world.run_until(5 * SECOND, |world| keys(world, follower) == 301).unwrap();
}

#[test]
fn a_fetch_goes_on_after_a_crash() {
    for seed in 0..10 {
        let (mut world, leader, follower) = fetch(seed);
        let (saved, _) = world.node(leader).unwrap().saved_state().unwrap();
        world.crash(follower, CrashPoint::Now);
        world.restart(follower).unwrap();
        world.run_until(SECOND, |world| !world.node(follower).unwrap().is_loading()).unwrap();
        // A crash can lose some parts, but not all.
        let has_parts =
            (0..20).any(|number| world.disk(follower).part(saved.set, number).is_some());
        assert!(has_parts, "seed {seed}: all parts must be fetched again");
    }
}

/// The state that it saves is older than the one that it is offered.
#[test]
fn a_follower_that_saves_its_state_fetches_at_once() {
    let (mut world, leader, [follower, _]) = start_three(1);
    for seq in 1..=700 {
        write_to(&mut world, leader, seq);
        world.run_for(SECOND / 100);
        if seq == 600 {
            world.isolate(follower);
        }
    }
    save(&mut world, leader);
    world.poke(follower, Replica::save);
    world.rejoin(follower);
    let (saved, _) = world.node(leader).unwrap().saved_state().unwrap();
    let has_part = |world: &World<Replica>| world.disk(follower).part(saved.set, 0).is_some();
    world.run_until(SECOND / 3, has_part).unwrap();
}

/// Otherwise the follower would need the new snapshot too.
#[test]
fn a_leader_delays_its_next_snapshot_during_a_fetch() {
    let (mut world, leader, follower) = fall_behind(1);
    let saved = |world: &World<Replica>| world.node(leader).unwrap().saved_state().unwrap();
    let old = saved(&world);
    write_to(&mut world, leader, 301);
    world.poke(leader, Replica::save);
    world.restart(follower).unwrap();
    world.run_until(5 * SECOND, |world| keys(world, follower) == 301).unwrap();
    assert_eq!(saved(&world), old);
    world.run_for(5 * SECOND);
    assert_ne!(saved(&world), old);
}

#[test]
fn a_long_log_is_applied_in_several_steps() {
    let mut world = World::new(1, Network::reliable());
    world.add(|cx| Replica::boot(cx, &[ME], Store::default(), Config::default()));
    world.run_for(SECOND);
    (1..=10_000).for_each(|seq| write(&mut world, seq));
    world.crash(ME, CrashPoint::Now);
    world.restart(ME).unwrap();
    world.run_until(SECOND, |world| keys(world, ME) > 0).unwrap();
    assert!(keys(&world, ME) < 5_000, "{} entries were applied in one step", keys(&world, ME));
    let now = world.now();
    world.run_until(SECOND, |world| keys(world, ME) == 10_000).unwrap();
    assert_eq!(world.now(), now, "the next steps follow at once");
}

/// A server loses parts of its snapshot in different situations. It gets the state of another server.
#[test]
fn a_damaged_snapshot_is_replaced() {
    // How many entries follow before the crash, and while the server is down. Whether the others have
    // snapshots.
    for (before, meanwhile, others_save) in
        [(0, 0, true), (0, 0, false), (5, 0, true), (5, 5, false), (0, 200, true), (5, 200, true)]
    {
        let (mut world, leader, [damaged, other]) = start_three(1);
        let mut seq = 0;
        let mut write = |world: &mut World<Replica>, count: u64| {
            for _ in 0..count {
                seq += 1;
                write_to(world, leader, seq);
                world.run_for(SECOND / 100);
            }
        };
        write(&mut world, 100);
        save(&mut world, damaged);
        write(&mut world, before);
        world.poke(damaged, |_, cx| cx.disk.keep_parts(&[]));
        world.crash(damaged, CrashPoint::Now);
        write(&mut world, meanwhile);
        if others_save {
            save(&mut world, leader);
            save(&mut world, other);
        }
        for restarts in 0..2 {
            world.restart(damaged).unwrap();
            assert_eq!(world.node(damaged).unwrap().has_lost_state(), restarts == 0);
            world.run_for(5 * SECOND);
            let [expected, server] = [leader, damaged].map(|id| world.node(id).unwrap());
            let case =
                format!("{before} entries, then {meanwhile}, {others_save}, {restarts} restarts");
            assert!(!server.has_lost_state(), "{case}");
            assert_eq!(server.applied(), expected.applied(), "{case}");
            assert_eq!(server.service(), expected.service(), "{case}");
            world.crash(damaged, CrashPoint::Now);
        }
    }
}

/// The server has the state of another server, but Raft doesn't have the snapshot yet. Meanwhile a leader offers a later
/// one, whose parts don't fit on the disk, and then the next leader an earlier one.
#[test]
fn on_a_full_disk_the_replacement_does_not_wait_for_other_parts() {
    let (mut world, leader, [damaged, other]) = start_three(1);
    write_to(&mut world, leader, 1);
    world.run_for(SECOND);
    save(&mut world, damaged);
    world.poke(damaged, |_, cx| cx.disk.keep_parts(&[]));
    world.crash(damaged, CrashPoint::Now);
    for seq in 2..=300 {
        write_to(&mut world, leader, seq);
        world.run_for(SECOND / 100);
    }
    save(&mut world, leader);
    save(&mut world, other);
    world.restart(damaged).unwrap();
    let offered = [leader, other].map(|id| world.node(id).unwrap().saved_state().unwrap().0);
    let has_last_part = |world: &World<Replica>| {
        let has = |it: Manifest| world.disk(damaged).part(it.set, it.parts - 1).is_some();
        offered.into_iter().any(has)
    };
    world.run_until(9 * SECOND, has_last_part).unwrap();
    world.isolate(damaged);
    world.run_for(SECOND);
    world.fill_disk(damaged, 0);
    let term = Term::new(9);
    let applied = world.node(leader).unwrap().applied();
    let server = world.node(damaged).unwrap();
    assert!(server.is_loading());
    assert_eq!(server.snapshot_of_service(), Some(applied), "monitors must see the replacement");
    let manifest = Manifest { set: 7, parts: 2, bytes: 10 };
    for index in [applied.next(), applied] {
        let last = LogId { term, index };
        let offer = InstallSnapshot { term, last, state: labgob::encode(&manifest).into() };
        let offer = Message::Raft(raft::Message::InstallSnapshot(offer));
        world.poke(damaged, |it, cx| it.on_message(cx, leader, offer));
        let part = PartMessage::Part { set: manifest.set, number: 0, part: Some("value".into()) };
        world.poke(damaged, |it, cx| it.on_message(cx, leader, Message::Part(part)));
    }
    world.set_disk_full(damaged, false);
    world.rejoin(damaged);
    world.run_for(5 * SECOND);
    let [expected, server] = [leader, damaged].map(|id| world.node(id).unwrap().service());
    assert_eq!(server, expected);
}

/// The leader's snapshot is older than the damaged one, so some entries would be missing.
#[test]
fn an_older_snapshot_is_no_replacement() {
    let (mut world, leader, [damaged, _]) = start_three(1);
    write_to(&mut world, leader, 1);
    save(&mut world, leader);
    let (old, index) = world.node(leader).unwrap().saved_state().unwrap();
    write_to(&mut world, leader, 2);
    save(&mut world, damaged);
    world.poke(damaged, |_, cx| cx.disk.keep_parts(&[]));
    world.crash(damaged, CrashPoint::Now);
    world.restart(damaged).unwrap();
    let offer = PartMessage::Offer(LogId { term: Term::new(1), index }, old);
    world.poke(damaged, |it, cx| it.on_message(cx, leader, Message::Part(offer)));
    world.run_for(5 * SECOND);
    let [expected, server] = [leader, damaged].map(|id| world.node(id).unwrap().service());
    assert_eq!(server, expected);
}

/// After a power cut, only the server with a damaged snapshot has the latest entry, so no other can lead.
#[test]
fn a_server_without_state_leads_if_no_other_can() {
    let (mut world, leader, [damaged, behind]) = start_three(1);
    write_to(&mut world, leader, 1);
    write_to(&mut world, leader, 2);
    world.run_for(SECOND);
    save(&mut world, damaged);
    world.isolate(behind);
    write_to(&mut world, leader, 3);
    world.run_for(SECOND);
    world.poke(damaged, |_, cx| cx.disk.keep_parts(&[]));
    for id in [leader, damaged, behind] {
        world.crash(id, CrashPoint::Now);
    }
    world.rejoin(behind);
    for id in [damaged, behind] {
        world.restart(id).unwrap();
    }
    world.run_for(20 * SECOND);
    for id in [damaged, behind] {
        let keys: Vec<_> = world.node(id).unwrap().service().values().keys().cloned().collect();
        assert_eq!(keys, ["1", "2", "3"].map(Into::into), "{id}");
    }
}

/// A service that saves its whole state at once can have any size, because its only part is cut into pieces.
#[test]
fn a_long_first_part_travels_in_pieces() {
    type Replica = Server<Sum, Raft>;
    let ids = [0, 1, 2].map(NodeId::new);
    let config = Config { part_bytes: Some(5), ..Config::default() };
    let mut world = World::new(1, Network::reliable());
    for _ in ids {
        let config = config.clone();
        world.add(move |cx| Replica::boot(cx, &ids, Sum::default(), config.clone()));
    }
    world.run_for(2 * SECOND);
    let leads = |id| world.node(id).unwrap().leading_term().is_some();
    let leader = ids.into_iter().position(leads).unwrap();
    let [leader, follower] = [ids[leader], ids[(leader + 1) % 3]];
    world.crash(follower, CrashPoint::Now);
    for client in 1..=600 {
        let request = Request { client: ClientId::new(client), seq: Seq::new(1), op: Op::Add(1) };
        let request = ClientMessage::Request(request).into();
        world.poke(leader, |it, cx| it.on_message(cx, leader, request)).unwrap();
    }
    world.run_for(SECOND);
    world.poke(leader, Replica::save);
    let has_saved = |world: &World<Replica>| world.node(leader).unwrap().saved_state().is_some();
    world.run_until(20 * SECOND, has_saved).unwrap();
    let (saved, up_to) = world.node(leader).unwrap().saved_state().unwrap();
    assert!(saved.parts > 50, "{saved:?}");
    world.restart(follower).unwrap();
    let total = |world: &World<Replica>| world.node(follower).unwrap().service().total;
    world.run_until(60 * SECOND, |world| total(world) == 600).unwrap();
    assert!(world.disk(follower).part(saved.set, saved.parts - 1).is_some(), "it has fetched them");

    // A snapshot that ends too early is no state.
    let mut disk = Disk::default();
    let parts = saved.parts - 1;
    for number in 0..parts {
        disk.save_part(saved.set, number, &world.disk(leader).part(saved.set, number).unwrap());
    }
    Manifest { parts, ..saved }.restore(&mut disk, up_to);
    world.crash(follower, CrashPoint::Now);
    world.replace_disk(follower, disk);
    world.restart(follower).unwrap();
    world.run_for(SECOND);
    let reason = world.node(follower).unwrap().stop_reason();
    assert!(reason.is_some_and(|why| why.ends_with("its end is missing")), "{reason:?}");
}
