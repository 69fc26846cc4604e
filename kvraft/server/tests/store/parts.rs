//! Snapshots in parts.

mod catch_up;

use crate::blob::Blob;
use crate::cluster::{
    Actor, Cluster, Gateways, ME, SECOND, SERVERS, boot, gateways, next_finished, server, start_op,
    with_pre_vote,
};
use crate::short_forms::{put, request};
use crate::sum::{Op, Sum};
use kvraft::rsm::ClientMessage;
use kvraft_engine::{Config, Gateway, Manifest, Message, MessageOf, OfflineState, PartMessage};
use kvraft_store::Store;
use labrpc::{CrashPoint, Disk, NodeId, Persister, Process};
use raft::{Index, InstallSnapshot, LogId, Raft, Term};
use std::ops::RangeInclusive;

fn deliver(world: &mut Cluster, from: NodeId, to: NodeId, message: MessageOf<Store, Raft>) {
    world.poke(to, |it, cx| it.on_message(cx, from, message)).expect("the server is up");
}

fn write(world: &mut Cluster, id: NodeId, seq: u64) {
    let request = request(1, seq, put(&seq.to_string(), "value"));
    deliver(world, id, id, ClientMessage::Request(request).into());
}

/// Gives each write the time to be committed.
fn write_all(world: &mut Cluster, leader: NodeId, seqs: RangeInclusive<u64>) {
    for seq in seqs {
        write(world, leader, seq);
        world.run_for(SECOND / 100);
    }
}

fn begin_to_save(world: &mut Cluster, id: NodeId) {
    world.poke(id, |actor, cx| {
        let Actor::Server(server) = actor else { unreachable!("it is a server") };
        server.save(cx);
    });
}

/// Returns the new snapshot, and the last entry in it.
fn save(world: &mut Cluster, id: NodeId) -> (Manifest, Index) {
    begin_to_save(world, id);
    world.run_for(3 * SECOND);
    saved(world, id)
}

fn saved(world: &Cluster, id: NodeId) -> (Manifest, Index) {
    server(world, id).saved_state().expect("the server has a snapshot")
}

fn lose_parts(world: &mut Cluster, id: NodeId) {
    world.poke(id, |_, cx| cx.disk.keep_parts(&[]));
}

fn keys(world: &Cluster, id: NodeId) -> usize {
    server(world, id).service().values().keys().count()
}

/// Nothing changes between the two, so the second must not delete the parts of the first.
#[test]
fn a_state_that_is_saved_twice_can_be_loaded() {
    let mut world = boot(1, &[ME], &Config { part_bytes: Some(5), ..Config::default() });
    world.run_for(SECOND);
    for seq in 1..=3 {
        write(&mut world, ME, seq);
        let (saved, _) = save(&mut world, ME);
        assert!(saved.parts > 1, "{saved:?}");
        save(&mut world, ME);
    }
    write(&mut world, ME, 4);
    world.crash(ME, CrashPoint::Now);
    world.restart(ME).unwrap();
    world.run_for(SECOND);
    let server = server(&world, ME);
    assert_eq!(server.stop_reason(), None);
    let keys: Vec<_> = server.service().values().keys().cloned().collect();
    assert_eq!(keys, ["1", "2", "3", "4"].map(Into::into));
}

/// Starts three servers. Returns their world, the leader and the others.
fn start_three(seed: u64) -> (Cluster, NodeId, [NodeId; 2]) {
    let mut world = boot(seed, &SERVERS, &with_pre_vote(None, Some(5)));
    world.set_crash_notice(Some(SECOND / 1000));
    world.run_for(2 * SECOND);
    let leads = |id| server(&world, id).leading_term().is_some();
    let leader = SERVERS.into_iter().position(leads).expect("there is a leader");
    (world, SERVERS[leader], [SERVERS[(leader + 1) % 3], SERVERS[(leader + 2) % 3]])
}

/// Starts three servers, and lets one of them miss so much that it needs a snapshot of the leader. Returns
/// their world, the leader and this follower, which has crashed.
fn fall_behind(seed: u64) -> (Cluster, NodeId, NodeId) {
    let (mut world, leader, [follower, other]) = start_three(seed);
    write_all(&mut world, leader, 1..=100);
    // It has a snapshot of its own before it misses the rest.
    save(&mut world, follower);
    world.crash(follower, CrashPoint::Now);
    write_all(&mut world, leader, 101..=300);
    for server in [leader, other] {
        save(&mut world, server);
    }
    (world, leader, follower)
}

/// Like [`fall_behind`], but the follower has restarted, and has fetched some parts.
fn fetch(seed: u64) -> (Cluster, NodeId, NodeId) {
    let (mut world, leader, follower) = fall_behind(seed);
    world.restart(follower).unwrap();
    let has_part = |world: &Cluster, number| {
        world.disk(follower).part(saved(world, leader).0.set, number).is_some()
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

/// The first set is that of envelopes. This version handles the second set as version 0.4.0 handles
/// both: as parts that it hasn't asked for.
#[test]
fn envelopes_and_unknown_parts_change_nothing_during_a_fetch() {
    let run = |sets: &[u64]| {
        let (mut world, leader, follower) = fetch(1);
        for server in SERVERS {
            world.poke(server, |actor, cx| {
                for &set in sets {
                    // One of these is the number that the follower waits for. Lower numbers are
                    // kinds of envelopes that this version may know.
                    for number in 20..100 {
                        let part = PartMessage::Part { set, number, part: Some("new".into()) };
                        actor.on_message(cx, leader, Message::Part(part));
                    }
                }
            });
        }
        world.run_until(5 * SECOND, |world| keys(world, follower) == 300).unwrap();
        let refused = SERVERS.map(|id| server(&world, id).refused());
        (world.fingerprint(), SERVERS.map(|id| world.disk(id).clone()), refused)
    };
    assert!(run(&[u64::MAX - 2, u64::MAX - 3]) == run(&[]), "the parts have changed the run");
}

/// The leader no longer has the parts that the follower asks for, and can't say so.
#[test]
fn a_fetch_begins_anew_if_the_leader_has_a_later_snapshot() {
    let (mut world, leader, follower) = fetch(1);
    world.cut(follower, leader);
    // The leader keeps the parts for ten seconds.
    world.run_for(11 * SECOND);
    write(&mut world, leader, 301);
    save(&mut world, leader);
    world.mend(follower, leader);
    world.run_until(5 * SECOND, |world| keys(world, follower) == 301).unwrap();
}

#[test]
fn a_fetch_goes_on_after_a_crash() {
    for seed in 0..10 {
        let (mut world, leader, follower) = fetch(seed);
        let (saved, _) = saved(&world, leader);
        world.crash(follower, CrashPoint::Now);
        world.restart(follower).unwrap();
        world.run_until(SECOND, |world| !server(world, follower).is_loading()).unwrap();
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
    write_all(&mut world, leader, 1..=600);
    world.isolate(follower);
    write_all(&mut world, leader, 601..=700);
    save(&mut world, leader);
    begin_to_save(&mut world, follower);
    world.rejoin(follower);
    let (saved, _) = saved(&world, leader);
    let has_part = |world: &Cluster| world.disk(follower).part(saved.set, 0).is_some();
    world.run_until(SECOND / 3, has_part).unwrap();
}

/// Otherwise the follower would need the new snapshot too.
#[test]
fn a_leader_delays_its_next_snapshot_during_a_fetch() {
    let (mut world, leader, follower) = fall_behind(1);
    let old = saved(&world, leader);
    write(&mut world, leader, 301);
    begin_to_save(&mut world, leader);
    world.restart(follower).unwrap();
    world.run_until(5 * SECOND, |world| keys(world, follower) == 301).unwrap();
    assert_eq!(saved(&world, leader), old);
    world.run_for(5 * SECOND);
    assert_ne!(saved(&world, leader), old);
}

#[test]
fn a_long_log_is_applied_in_several_steps() {
    let mut world = boot(1, &[ME], &Config::default());
    world.run_for(SECOND);
    (1..=10_000).for_each(|seq| write(&mut world, ME, seq));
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
        write_all(&mut world, leader, 1..=100);
        save(&mut world, damaged);
        write_all(&mut world, leader, 101..=100 + before);
        lose_parts(&mut world, damaged);
        world.crash(damaged, CrashPoint::Now);
        write_all(&mut world, leader, 101 + before..=100 + before + meanwhile);
        if others_save {
            save(&mut world, leader);
            save(&mut world, other);
        }
        for restarts in 0..2 {
            world.restart(damaged).unwrap();
            assert_eq!(server(&world, damaged).has_lost_state(), restarts == 0);
            world.run_for(5 * SECOND);
            let [expected, server] = [leader, damaged].map(|id| server(&world, id));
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
    write(&mut world, leader, 1);
    world.run_for(SECOND);
    save(&mut world, damaged);
    lose_parts(&mut world, damaged);
    world.crash(damaged, CrashPoint::Now);
    write_all(&mut world, leader, 2..=300);
    save(&mut world, leader);
    save(&mut world, other);
    world.restart(damaged).unwrap();
    let offered = [leader, other].map(|id| saved(&world, id).0);
    let has_last_part = |world: &Cluster| {
        let has = |it: Manifest| world.disk(damaged).part(it.set, it.parts - 1).is_some();
        offered.into_iter().any(has)
    };
    world.run_until(9 * SECOND, has_last_part).unwrap();
    world.isolate(damaged);
    world.run_for(SECOND);
    world.fill_disk(damaged, 0);
    let term = Term::new(9);
    let applied = server(&world, leader).applied();
    let loading = server(&world, damaged);
    assert!(loading.is_loading());
    assert_eq!(loading.snapshot_of_service(), Some(applied), "monitors must see the replacement");
    let manifest = Manifest { set: 7, parts: 2, bytes: 10 };
    for index in [applied.next(), applied] {
        let last = LogId { term, index };
        let offer =
            InstallSnapshot { term, last, state: labgob::encode(&manifest).into(), members: None };
        let offer = Message::Raft(raft::Message::InstallSnapshot(offer));
        deliver(&mut world, leader, damaged, offer);
        let part = PartMessage::Part { set: manifest.set, number: 0, part: Some("value".into()) };
        deliver(&mut world, leader, damaged, Message::Part(part));
    }
    world.set_disk_full(damaged, false);
    world.rejoin(damaged);
    world.run_for(5 * SECOND);
    assert_eq!(server(&world, damaged).service(), server(&world, leader).service());
}

/// The leader's snapshot is older than the damaged one, so some entries would be missing.
#[test]
fn an_older_snapshot_is_no_replacement() {
    let (mut world, leader, [damaged, _]) = start_three(1);
    write(&mut world, leader, 1);
    let (old, index) = save(&mut world, leader);
    write(&mut world, leader, 2);
    save(&mut world, damaged);
    lose_parts(&mut world, damaged);
    world.crash(damaged, CrashPoint::Now);
    world.restart(damaged).unwrap();
    let offer = PartMessage::Offer(LogId { term: Term::new(1), index }, old);
    deliver(&mut world, leader, damaged, Message::Part(offer));
    world.run_for(5 * SECOND);
    assert_eq!(server(&world, damaged).service(), server(&world, leader).service());
}

/// After a power cut, only the server with a damaged snapshot has the latest entry, so no other can lead.
#[test]
fn a_server_without_state_leads_if_no_other_can() {
    let (mut world, leader, [damaged, behind]) = start_three(1);
    write(&mut world, leader, 1);
    write(&mut world, leader, 2);
    world.run_for(SECOND);
    save(&mut world, damaged);
    world.isolate(behind);
    write(&mut world, leader, 3);
    world.run_for(SECOND);
    lose_parts(&mut world, damaged);
    for id in [leader, damaged, behind] {
        world.crash(id, CrashPoint::Now);
    }
    world.rejoin(behind);
    for id in [damaged, behind] {
        world.restart(id).unwrap();
    }
    world.run_for(20 * SECOND);
    for id in [damaged, behind] {
        let keys: Vec<_> = server(&world, id).service().values().keys().cloned().collect();
        assert_eq!(keys, ["1", "2", "3"].map(Into::into), "{id}");
    }
}

/// A service that saves its whole state at once can have any size, because its only part is cut into pieces.
#[test]
fn a_long_first_part_travels_in_pieces() {
    let config = Config { part_bytes: Some(5), ..Config::default() };
    let mut world = gateways::<Sum>(&SERVERS, &config);
    world.run_for(2 * SECOND);
    let leader = world.node(ME).unwrap().leader().expect("a leader has been elected");
    let follower = SERVERS[(leader.index() + 1) % 3];
    world.crash(follower, CrashPoint::Now);
    // Their sessions make the state long: about 20 bytes each.
    for _ in 0..150 {
        start_op(&mut world, leader, Op::Add(1));
    }
    world.run_for(SECOND);
    world.poke(leader, Gateway::save);
    let saved = |world: &Gateways<Sum>| world.node(leader).unwrap().server().saved_state();
    world.run_until(20 * SECOND, |world| saved(world).is_some()).unwrap();
    let (saved, up_to) = saved(&world).unwrap();
    assert!(saved.parts > 50, "{saved:?}");
    world.restart(follower).unwrap();
    let total =
        |world: &Gateways<Sum>| world.node(follower).unwrap().server().service().service().total;
    world.run_until(60 * SECOND, |world| total(world) == 150).unwrap();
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
    let reason = world.node(follower).unwrap().server().stop_reason();
    assert!(reason.is_some_and(|why| why.ends_with("its end is missing")), "{reason:?}");
}

/// The results of the sessions can have deleted data.
#[test]
fn a_backup_drops_the_sessions_of_a_state_in_pieces() {
    let config = Config { part_bytes: Some(5), ..Config::default() };
    let mut world = gateways::<Blob>(&SERVERS, &config);
    world.run_for(2 * SECOND);
    let session = world.poke(ME, |gateway, _| gateway.open()).unwrap();
    for _ in 0..1_500 {
        world.poke(ME, |gateway, cx| gateway.start(cx, session, ()));
        world.run_for(SECOND / 5);
        assert!(next_finished(&mut world, ME).is_some());
    }
    world.poke(ME, Gateway::save);
    world.run_for(20 * SECOND);
    let (saved, _) = world.node(ME).unwrap().server().saved_state().unwrap();
    assert!(saved.parts > 50, "{saved:?}");

    let part = |number| world.disk(ME).part(saved.set, number).unwrap().into_owned();
    let first = OfflineState::<Blob>::first_part_for_backup(&part(0)).unwrap();
    assert!(first.len() < part(0).len());
    let parts = [first].into_iter().chain((1..saved.parts).map(part));
    assert_eq!(OfflineState::of_parts(Blob::default(), parts).unwrap().service().0.len(), 1_500);
}
