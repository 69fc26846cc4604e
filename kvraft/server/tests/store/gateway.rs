//! When a gateway repeats a request.

use crate::cluster::{Gateways, SERVERS, gateways, next_finished, start_op, with_pre_vote};
use crate::short_forms::{get, put};
use kvraft::rsm::Reads;
use kvraft_engine::{Config, NoAnswer};
use kvraft_store::Store;
use labrpc::Process;
use std::time::Duration;

#[test]
fn a_large_request_has_more_time_and_is_seldom_repeated() {
    let mut world = gateways::<Store>(&SERVERS, &Config::default());
    world.run_for(Duration::from_secs(2));
    let leader = world.node(SERVERS[0]).unwrap().leader().expect("a leader has been elected");
    let follower = SERVERS.into_iter().find(|id| *id != leader).expect("there are three servers");
    world.cut(follower, leader);
    let sent_before = world.totals().bytes;
    start_op(&mut world, follower, put("x", vec![7; 8 << 20]));
    let mut outcome_after = |time| {
        world.run_for(time);
        let finished = next_finished(&mut world, follower);
        (finished.map(|(_, outcome)| outcome), world.totals().bytes - sent_before)
    };
    assert_eq!(outcome_after(Duration::from_millis(6_900)).0, None);
    let (outcome, sent) = outcome_after(Duration::from_millis(200));
    assert_eq!(outcome, Some(Err(NoAnswer::NoMajority)));
    assert!((16 << 20..17 << 20).contains(&sent), "sent {sent} bytes, but should repeat it once");
}

#[test]
fn reads_that_wait_behind_others_are_neither_repeated_nor_given_up() {
    let config = Config { reads: Reads::Index, ..with_pre_vote(None, None) };
    let mut world = gateways::<Store>(&SERVERS, &config);
    world.run_for(Duration::from_secs(2));
    let leader = world.node(SERVERS[0]).unwrap().leader().expect("a leader has been elected");
    let follower = SERVERS.into_iter().find(|id| *id != leader).expect("there are three servers");
    start_op(&mut world, leader, put("x", vec![7; 100_000]));
    world.run_for(Duration::from_secs(1));
    let sent_before = world.totals().bytes;
    (0..100).for_each(|_| start_op(&mut world, follower, get("x")));
    world.set_service_time(follower, Duration::from_millis(50));
    world.run_for(Duration::from_secs(10));
    let outcomes = std::iter::from_fn(|| next_finished(&mut world, follower));
    assert_eq!(outcomes.filter(|(_, outcome)| outcome.is_ok()).count(), 100);
    let sent = world.totals().bytes - sent_before;
    assert!(sent < 102 * 100_000, "sent {sent} bytes");
}

#[test]
fn a_step_answers_only_some_reads_of_a_long_value() {
    let mut world =
        gateways::<Store>(&SERVERS, &Config { reads: Reads::Index, ..Config::default() });
    world.run_for(Duration::from_secs(2));
    let leader = world.node(SERVERS[0]).unwrap().leader().expect("a leader has been elected");
    start_op(&mut world, leader, put("x", vec![7; 4 << 20]));
    world.run_for(Duration::from_secs(1));
    world.poke(leader, |gateway, cx| {
        for _ in 0..20 {
            let session = gateway.open();
            gateway.start(cx, session, get("x"));
        }
    });
    let waiting = |world: &Gateways<Store>| world.node(leader).unwrap().server().waiting();
    world.run_until(Duration::from_secs(1), |world| waiting(world) == 20).unwrap();
    while let before @ 1.. = waiting(&world) {
        world.run_until(Duration::from_secs(1), |world| waiting(world) < before).unwrap();
        assert!(before - waiting(&world) <= 4, "{before} reads waited before the step");
    }
}

#[test]
fn a_request_that_the_answer_to_a_roll_call_overtakes_starts_only_if_it_is_wanted() {
    let mut world = gateways::<Store>(&SERVERS, &Config::default());
    world.run_for(Duration::from_secs(2));
    let leader = world.node(SERVERS[0]).unwrap().leader().expect("a leader has been elected");
    let follower = SERVERS.into_iter().find(|id| *id != leader).expect("there are three servers");
    let keys = ["first", "withdrawn", "closed", "wanted"];
    let mut on_link = Vec::new();
    world.poke(follower, |gateway, cx| {
        let [first, withdrawn, closed, wanted] =
            keys.map(|key| (gateway.open(), put(key, vec![7])));
        let (withdrawn_session, closed_session) = (withdrawn.0, closed.0);
        for (session, write) in [first, withdrawn, closed, wanted] {
            gateway.start(&mut cx.nested(&mut on_link), session, write);
        }
        gateway.withdraw(withdrawn_session);
        gateway.close(closed_session);
    });
    world.poke(leader, |gateway, cx| gateway.recover(cx.now, Duration::ZERO));
    // The first request causes the roll call, whose answer arrives before the second request.
    for (_, request) in on_link {
        world.poke(leader, |gateway, cx| {
            gateway.on_message(cx, follower, request);
            gateway.maybe_call_roll(cx);
        });
        world.run_for(Duration::from_millis(100));
    }
    let values = world.node(leader).unwrap().server().service().service().values();
    let is_done = keys.map(|key| values.get(key.as_bytes()).is_some());
    assert_eq!(is_done, [true, false, false, true]);
}
