//! Paused nodes and slow nodes.

use crate::test_node::{
    Msg, TestNode, ask, at_ms, exactly, ms, received, run_to, set_timer, test_nodes, times,
    wake_ups,
};
use Msg::{Answer, Ask};
use labrpc::{CrashPoint, NodeId, World};
use std::time::Duration;

fn messages(world: &World<TestNode>, id: NodeId) -> Vec<Msg> {
    received(world, id).into_iter().map(|(_, message)| message).collect()
}

#[test]
fn a_paused_node_does_nothing_but_its_clock_continues() {
    let (mut world, [a, b]) = test_nodes(1, exactly(ms(5)));
    set_timer(&mut world, b, at_ms(50));
    world.pause(b);
    assert!(world.is_paused(b) && !world.is_paused(a));
    ask(&mut world, a, b, 1);
    run_to(&mut world, 100);
    assert_eq!((received(&world, b), wake_ups(&world, b)), (vec![], vec![]));
    assert_eq!(world.poke(b, |_, _| ()), None);
    assert_eq!(world.clock(b), at_ms(100));
    assert!(world.node(b).is_some() && world.totals().dropped == 0);
}

#[test]
fn a_resumed_node_first_handles_an_overdue_timer_and_then_its_messages() {
    let (mut world, [a, b]) = test_nodes(1, exactly(ms(5)));
    set_timer(&mut world, b, at_ms(50));
    world.pause(b);
    for number in 0..3 {
        ask(&mut world, a, b, number);
        run_to(&mut world, 10 * u64::from(number) + 10);
    }
    run_to(&mut world, 95);
    ask(&mut world, a, b, 3); // arrives exactly when the node resumes
    run_to(&mut world, 100);
    ask(&mut world, a, b, 4);
    world.resume(b);
    run_to(&mut world, 200);
    assert_eq!(
        world.node(b).unwrap().wake_ups,
        [(at_ms(100), 0)],
        "the timer comes before all messages"
    );
    assert_eq!(messages(&world, b), [Ask(0), Ask(1), Ask(2), Ask(3), Ask(4)]);
    assert_eq!(times(&world, b)[..4], [at_ms(100); 4]);
    assert_eq!(times(&world, b)[4], at_ms(105));
    assert_eq!(received(&world, a).len(), 5, "it replies as usual");
}

#[test]
fn a_pause_does_not_move_a_later_timer() {
    let (mut world, [a]) = test_nodes(1, exactly(ms(5)));
    set_timer(&mut world, a, at_ms(50));
    world.pause(a);
    run_to(&mut world, 40);
    world.resume(a);
    run_to(&mut world, 100);
    assert_eq!(wake_ups(&world, a), [at_ms(50)]);
}

#[test]
fn faults_that_make_no_sense_change_nothing() {
    let (mut world, [a, b]) = test_nodes::<2>(1, exactly(ms(5)));
    world.crash(b, CrashPoint::Now);
    let before = world.fingerprint();
    world.resume(a);
    world.resume(b);
    world.pause(b);
    world.crash(b, CrashPoint::Now);
    world.mend(a, b);
    world.unclog(a, b);
    world.rejoin(a);
    assert_eq!(world.fingerprint(), before);
    assert!(!world.is_paused(b), "a node that is down can't be paused");
    world.pause(a);
    world.clog(a, b);
    world.cut(a, b);
    world.isolate(a);
    let before = world.fingerprint();
    world.pause(a);
    world.clog(a, b);
    world.cut(a, b);
    world.isolate(a);
    assert_eq!(world.fingerprint(), before);
}

#[test]
fn a_paused_node_can_crash() {
    let (mut world, [a]) = test_nodes::<1>(1, exactly(ms(5)));
    world.pause(a);
    world.crash(a, CrashPoint::Now);
    assert!(world.node(a).is_none() && !world.is_paused(a));
}

// ---- slow nodes ------------------------------------------------------------------------------

/// Returns two nodes. A message takes 5 ms, and the second node needs 10 ms for each.
fn with_slow_node() -> (World<TestNode>, [NodeId; 2]) {
    let (mut world, [a, b]) = test_nodes(1, exactly(ms(5)));
    world.set_service_time(b, ms(10));
    (world, [a, b])
}

#[test]
fn a_slow_node_handles_one_message_per_service_time() {
    let (mut world, [a, b]) = with_slow_node();
    (1..=5).for_each(|number| ask(&mut world, a, b, number));
    run_to(&mut world, 1000);
    assert_eq!(messages(&world, b), [Ask(1), Ask(2), Ask(3), Ask(4), Ask(5)]);
    assert_eq!(times(&world, b), [15, 25, 35, 45, 55].map(at_ms));
    assert_eq!(
        times(&world, a),
        [20, 30, 40, 50, 60].map(at_ms),
        "replies leave at the end of the service time"
    );
    ask(&mut world, a, b, 6);
    run_to(&mut world, 2000);
    assert_eq!(times(&world, b)[5], at_ms(1015), "an idle node takes the same time");
}

#[test]
fn messages_wait_while_a_slow_node_is_busy() {
    let (mut world, [a, b]) = with_slow_node();
    for (number, millis) in [(1, 0), (2, 3), (3, 22)] {
        run_to(&mut world, millis);
        ask(&mut world, a, b, number);
    }
    run_to(&mut world, 1000);
    assert_eq!(times(&world, b), [15, 25, 37].map(at_ms));
}

#[test]
fn a_timer_that_fires_while_a_node_is_busy_is_handled_at_the_end_before_the_message() {
    let (mut world, [a, b]) = with_slow_node();
    set_timer(&mut world, b, at_ms(8));
    (1..=2).for_each(|number| ask(&mut world, a, b, number));
    run_to(&mut world, 1000);
    assert_eq!(world.node(b).unwrap().wake_ups, [(at_ms(15), 0)]);
    assert_eq!(times(&world, b), [15, 25].map(at_ms), "the wake-up takes no time");
}

#[test]
fn a_wake_up_that_waits_can_be_postponed() {
    let (mut world, [a, b]) = with_slow_node();
    set_timer(&mut world, b, at_ms(8));
    ask(&mut world, a, b, 1);
    run_to(&mut world, 10);
    set_timer(&mut world, b, at_ms(40));
    run_to(&mut world, 1000);
    assert_eq!(wake_ups(&world, b), [at_ms(40)]);
    assert_eq!(times(&world, b), [at_ms(15)]);
}

#[test]
fn a_slow_node_handles_an_overdue_timer_as_soon_as_it_resumes() {
    let (mut world, [a, b]) = with_slow_node();
    set_timer(&mut world, b, at_ms(20));
    world.pause(b);
    (1..=2).for_each(|number| ask(&mut world, a, b, number));
    run_to(&mut world, 100);
    world.resume(b);
    run_to(&mut world, 1000);
    assert_eq!(world.node(b).unwrap().wake_ups, [(at_ms(100), 0)]);
    assert_eq!(times(&world, b), [110, 120].map(at_ms));
}

#[test]
fn after_a_pause_a_slow_node_starts_its_message_again() {
    for (pause, resume) in [(8, 12), (8, 30)] {
        let (mut world, [a, b]) = with_slow_node();
        (1..=2).for_each(|number| ask(&mut world, a, b, number));
        run_to(&mut world, pause);
        world.pause(b);
        run_to(&mut world, resume);
        world.resume(b);
        run_to(&mut world, 1000);
        assert_eq!(times(&world, b), [resume + 10, resume + 20].map(at_ms));
        assert_eq!(messages(&world, b), [Ask(1), Ask(2)]);
    }
}

#[test]
fn a_node_that_is_fast_again_handles_waiting_messages_in_order() {
    let (mut world, [a, b]) = with_slow_node();
    (1..=3).for_each(|number| ask(&mut world, a, b, number));
    run_to(&mut world, 10);
    world.set_service_time(b, Duration::ZERO);
    ask(&mut world, a, b, 4); // arrives exactly when the first message is finished
    run_to(&mut world, 1000);
    assert_eq!(messages(&world, b), [Ask(1), Ask(2), Ask(3), Ask(4)]);
    assert_eq!(times(&world, b), [15, 15, 15, 15].map(at_ms));
    assert_eq!(messages(&world, a).last(), Some(&Answer(4)));
}

#[test]
fn a_slow_node_that_crashes_loses_its_waiting_messages() {
    let (mut world, [a, b]) = test_nodes(1, exactly(ms(5)));
    world.poke(b, |process, _| process.writes = 1);
    world.set_service_time(b, ms(10));
    world.crash(b, CrashPoint::Unsent);
    (1..=3).for_each(|number| ask(&mut world, a, b, number));
    run_to(&mut world, 16);
    assert!(world.node(b).is_none());
    assert_eq!(world.totals().dropped, 2);
    world.restart(b).unwrap();
    ask(&mut world, a, b, 4);
    run_to(&mut world, 1000);
    assert_eq!((messages(&world, b), times(&world, b)), (vec![Ask(4)], vec![at_ms(31)]));
}

#[test]
fn work_from_before_a_restart_does_not_affect_the_next_message() {
    let (mut world, [a, b]) = with_slow_node();
    ask(&mut world, a, b, 1);
    run_to(&mut world, 6);
    world.restart(b).unwrap();
    ask(&mut world, a, b, 2);
    run_to(&mut world, 1000);
    assert_eq!((messages(&world, b), times(&world, b)), (vec![Ask(2)], vec![at_ms(21)]));
}
