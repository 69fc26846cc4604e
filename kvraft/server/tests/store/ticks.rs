//! What servers do without clients: tell the time, free memory, and catch up.

use crate::blob::Blob;
use crate::cluster::{Actor, Cluster, SECOND, SERVERS, leader, run, server, start_with};
use crate::short_forms::{at, put, set, store, tick};
use allocation_counter::measure;
use kvraft::rsm::Outcome;
use kvraft_engine::{Hosted, Once, OnceOp};
use kvraft_store::{Command, Store};
use std::time::Duration;

#[test]
fn a_leader_that_has_lost_entries_tells_the_time_when_it_leads_again() {
    let (mut world, first) = start_with(1 << 20, None);
    run(&mut world, vec![set(0, "k", "1", 1)]);
    world.isolate(first);
    for _ in 0..200 {
        world.poke(first, |actor, cx| {
            let Actor::Server(server) = actor else { unreachable!("it is a server") };
            server.propose_internal(cx, tick(0)).unwrap();
        });
    }
    let leads_again = (0..50).any(|_| {
        let last = leader(&world);
        world.isolate(last);
        world.run_for(2 * SECOND);
        world.rejoin(last);
        world.run_for(2 * SECOND);
        leader(&world) == first
    });
    assert!(leads_again);
    run(&mut world, vec![set(0, "k", "1", 3_000)]);
    world.run_for(4 * SECOND);
    assert_eq!(server(&world, first).service().values().get(b"k"), None);
}

#[test]
fn on_a_full_disk_only_a_tick_that_frees_something_causes_a_snapshot() {
    let (mut world, leader) = start_with(1 << 20, Some(100));
    run(&mut world, vec![set(0, "k", "1", 25_000)]);
    for server in SERVERS {
        world.set_disk_full(server, true);
    }
    let [first, later, expired] = [(); 3].map(|()| {
        world.run_for(10 * SECOND);
        server(&world, leader).saved_state().unwrap().0
    });
    assert_eq!(first, later);
    assert!(expired.bytes < later.bytes);
}

#[test]
fn ticks_free_the_memory_of_a_cleared_store() {
    let mut store = store([]);
    let memory = measure(|| {
        store.apply(&Command::All((0..9_999).map(|key| put(&key.to_string(), "1")).collect()));
        store.apply(&Command::Clear);
        for _ in 0..20 {
            if store.time_left(at(0)) == Some(Duration::ZERO) {
                store.apply(&tick(0));
            }
        }
    });
    assert!(memory.bytes_current < 10_000, "{memory:?}");
    assert_eq!(store.time_left(at(0)), None);
}

#[test]
fn short_entries_that_fill_long_gaps_are_applied_in_several_steps() {
    let (mut world, leader) = start_with(1 << 20, None);
    let follower = SERVERS[(leader.index() + 1) % 3];
    world.run_for(SECOND);
    world.isolate(follower);
    let write = Command::Write { key: "k".into(), offset: 2 << 20, value: "1".into() };
    run(&mut world, vec![write; 5]);
    world.rejoin(follower);
    let applied = |world: &Cluster, id| server(world, id).applied();
    while applied(&world, follower) < applied(&world, leader) {
        let before = applied(&world, follower);
        world.step();
        assert!(applied(&world, follower) <= before.next());
    }
}

#[test]
fn ticks_need_no_level() {
    let (mut clock, tick) = (Once::new(Blob::default()), Once::<Blob>::tick().unwrap());
    for count in 1..3 {
        assert_eq!(clock.apply(&tick), Outcome::Done(Ok(count)));
    }
}

#[test]
fn clients_cannot_write_in_the_session_of_ticks() {
    let write = OnceOp { op: set(0, "k", "1", 1), ..Once::<Store>::tick().unwrap() };
    assert!(Once::new(Store::default()).apply(&write).reply().is_err());
}
