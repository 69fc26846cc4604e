//! Timers, drifting clocks, and running the world.

use crate::test_node::{
    TestNode, ask, at_ms, exactly, ms, received, run_to, set_timer, test_nodes, wake_ups,
};
use labrpc::{Instant, Network, NotReached, SimTime, Trace, World};
use std::assert_matches;
use std::time::Duration;

#[test]
fn a_timer_fires_once_and_on_time() {
    let (mut world, [a]) = test_nodes(1, Network::reliable());
    set_timer(&mut world, a, at_ms(100));
    run_to(&mut world, 99);
    assert_eq!(wake_ups(&world, a), []);
    run_to(&mut world, 1000);
    assert_eq!(wake_ups(&world, a), [at_ms(100)]);
    set_timer(&mut world, a, at_ms(1));
    run_to(&mut world, 1001);
    assert_eq!(wake_ups(&world, a)[1], at_ms(1000), "a time in the past means immediately");
}

#[test]
fn a_timer_can_be_moved_in_both_directions_and_cancelled() {
    let (mut world, [a]) = test_nodes(1, Network::reliable());
    set_timer(&mut world, a, at_ms(100));
    set_timer(&mut world, a, at_ms(50));
    run_to(&mut world, 200);
    assert_eq!(wake_ups(&world, a), [at_ms(50)]);
    set_timer(&mut world, a, at_ms(300));
    set_timer(&mut world, a, at_ms(400));
    run_to(&mut world, 1000);
    assert_eq!(wake_ups(&world, a), [at_ms(50), at_ms(400)]);
    set_timer(&mut world, a, at_ms(1100));
    world.poke(a, |process, _| process.timer = None);
    run_to(&mut world, 2000);
    assert_eq!(wake_ups(&world, a).len(), 2);
    assert!(!world.step(), "no event is left");
}

/// Many protocols postpone their timer with each message. The outdated timers must not fill the
/// queue.
#[test]
fn postponing_a_timer_at_each_step_costs_nothing() {
    let (mut world, [a]) = test_nodes(1, Network::reliable());
    let before = world.events();
    for millis in 0..10_000 {
        set_timer(&mut world, a, at_ms(millis + 100));
        run_to(&mut world, millis);
    }
    assert_eq!(wake_ups(&world, a), []);
    assert_eq!(world.events() - before, 10_000, "only the pokes");
    assert!(format!("{world:?}").contains("queued: 1,"), "{world:?}");
}

#[test]
fn the_largest_time_means_never() {
    let (mut world, [a]) = test_nodes(1, Network::reliable());
    set_timer(&mut world, a, Instant::from_nanos(u64::MAX));
    assert!(!world.step());
    world.set_drift(a, 100);
    assert!(!world.step());
    assert_eq!((world.now(), wake_ups(&world, a)), (SimTime::ZERO, vec![]));
}

#[test]
fn timers_follow_the_drift_of_the_clock() {
    for (ppm, wakes) in [(250_000, 800_000_000), (-200_000, 1_250_000_000), (0, 1_000_000_000)] {
        let (mut world, [a, b]) = test_nodes(1, Network::reliable());
        world.set_drift(a, ppm);
        set_timer(&mut world, a, at_ms(1000));
        world.run_until(ms(10_000), |world| !wake_ups(world, a).is_empty()).unwrap();
        assert_eq!(world.now().as_nanos(), wakes);
        assert_eq!((world.clock(a), wake_ups(&world, a)[0]), (at_ms(1000), at_ms(1000)));
        assert_eq!(world.clock(b).as_nanos(), wakes, "only this clock drifts");
    }
}

#[test]
fn a_change_of_drift_moves_the_timer_but_not_the_clock() {
    let (mut world, [a, b]) = test_nodes(1, Network::reliable());
    for id in [a, b] {
        set_timer(&mut world, id, at_ms(1000));
    }
    run_to(&mut world, 500);
    world.set_drift(a, 1_000_000);
    world.set_drift(b, -500_000);
    assert_eq!((world.clock(a), world.clock(b)), (at_ms(500), at_ms(500)));
    run_to(&mut world, 5000);
    assert_eq!((wake_ups(&world, a), wake_ups(&world, b)), (vec![at_ms(1000)], vec![at_ms(1000)]));
    assert_eq!(world.clock(a), at_ms(500 + 2 * 4500));
    assert_eq!(world.clock(b), at_ms(500 + 4500 / 2));
}

#[test]
fn drift_continues_after_a_crash() {
    let (mut world, [a]) = test_nodes::<1>(1, Network::reliable());
    world.set_drift(a, 100_000);
    run_to(&mut world, 1000);
    world.restart(a).unwrap();
    run_to(&mut world, 2000);
    assert_eq!(world.clock(a), at_ms(2200));
}

#[test]
#[should_panic(expected = "a clock can't stop or run backwards: -1000000 ppm")]
fn a_clock_cannot_stop() {
    let (mut world, [a]) = test_nodes::<1>(1, Network::reliable());
    world.set_drift(a, -1_000_000);
}

// ---- running ---------------------------------------------------------------------------------

#[test]
fn run_until_checks_the_condition_now_and_after_each_event_until_the_limit() {
    let (mut world, [a, b]) = test_nodes(1, exactly(ms(5)));
    assert_eq!(world.run_until(ms(50), |_| true), Ok(SimTime::ZERO));
    ask(&mut world, a, b, 1);
    let heard_by_b = |world: &World<TestNode>| !received(world, b).is_empty();
    assert_eq!(world.run_until(ms(4), heard_by_b), Err(NotReached::TimedOut(ms(4))));
    assert_eq!(world.now(), SimTime::ZERO + ms(4));
    assert_eq!(
        world.run_until(ms(1), heard_by_b),
        Ok(SimTime::ZERO + ms(5)),
        "exactly at the limit"
    );
    assert_eq!(NotReached::TimedOut(ms(4)).to_string(), "timed out after 4ms of simulated time");
    assert_eq!(world.run_until(Duration::MAX, |_| false), Err(NotReached::TimedOut(Duration::MAX)));
}

#[test]
fn time_advances_without_events_and_never_goes_back() {
    let (mut world, [a]) = test_nodes::<1>(1, Network::reliable());
    world.run_for(ms(10));
    assert_eq!((world.now(), world.clock(a)), (SimTime::ZERO + ms(10), at_ms(10)));
    assert!(!world.step_until(SimTime::ZERO + ms(3)));
    assert_eq!(world.now(), SimTime::ZERO + ms(10));
    assert!(!world.step());
    assert_eq!(
        world.now(),
        SimTime::ZERO + ms(10),
        "without a limit, time stays at the last event"
    );
}

/// Calls that process no event must not count towards the limit on events at the same time.
#[test]
fn running_for_no_time_a_million_times_does_not_halt_the_world() {
    let (mut world, [a]) = test_nodes(1, Network::reliable());
    set_timer(&mut world, a, at_ms(10));
    for _ in 0..1_000_100 {
        world.run_for(Duration::ZERO);
    }
    assert_eq!(world.halted(), None);
    world.run_for(ms(10));
    assert_eq!(wake_ups(&world, a), [at_ms(10)]);
}

#[test]
fn a_node_that_always_wakes_up_immediately_halts_the_world() {
    let (mut world, [a, b]) = test_nodes(1, exactly(ms(5)));
    ask(&mut world, b, a, 1);
    world.poke(a, |process, _| (process.timer, process.keeps_timer) = (Some(at_ms(3)), true));
    let why = "n0 woke up 1000 times at 3.000000ms: \
               after on_wakeup, next_wakeup must return a later time or None";
    assert_eq!(world.run_until(ms(100), |_| false), Err(NotReached::Halted(why.into())));
    assert_eq!(world.halted(), Some(why));
    assert_eq!((wake_ups(&world, a).len(), world.now()), (1000, SimTime::ZERO + ms(3)));
    assert!(!world.step() && world.poke(b, |_, _| ()).is_none(), "a halted world does nothing");
    assert_eq!(received(&world, a), []);
}

#[test]
fn a_busy_node_that_always_wakes_up_immediately_halts_the_world_too() {
    let (mut world, [a, b]) = test_nodes(1, exactly(ms(5)));
    world.set_service_time(a, ms(5));
    ask(&mut world, b, a, 1);
    world.poke(a, |process, _| (process.timer, process.keeps_timer) = (Some(at_ms(7)), true));
    assert_matches!(world.run_until(ms(100), |_| false), Err(NotReached::Halted(_)));
    assert!(world.halted().unwrap().starts_with("n0 woke up 1000 times at 10.0"));
}

#[test]
#[should_panic = "the world has halted: n0 woke up 1000 times at 3.000000ms"]
fn running_a_halted_world_for_some_time_panics() {
    let (mut world, [a]) = test_nodes(1, Network::reliable());
    world.poke(a, |process, _| (process.timer, process.keeps_timer) = (Some(at_ms(3)), true));
    world.run_for(ms(100));
}

#[test]
fn a_million_events_at_the_same_time_halt_the_world() {
    let mut world = World::new(1, exactly(Duration::ZERO));
    let echo = TestNode {
        after_message: Some(|_, cx, from, message| cx.send(from, message)),
        ..TestNode::default()
    };
    let [a, b] = [echo.clone(), echo].map(|echo| world.add(move |_| echo.clone()));
    ask(&mut world, a, b, 1);
    while world.step() {}
    assert_eq!(
        world.halted(),
        Some("more than 1000000 events at 0.000000ms: simulated time doesn't advance")
    );
    assert_eq!(world.now(), SimTime::ZERO);
    assert!(world.totals().delivered >= 1_000_000);
}

#[test]
fn halt_at_next_step_stops_before_a_message_or_a_boot() {
    let (mut world, [a, b]) = test_nodes(1, exactly(ms(5)));
    world.set_trace(Trace::all());
    ask(&mut world, a, b, 1);
    let last = |world: &World<TestNode>| world.trace().records().last().map(ToString::to_string);

    let mut message = world.clone();
    message.halt_at_next_step();
    assert!(message.step() && !message.step(), "only this event is processed");
    assert_eq!(message.halted(), Some("halted as requested, before a step of n1"));
    assert!(last(&message).is_some_and(|record| record.contains("n1   <- n0   Ask(1)")));
    assert_eq!((message.stepped(), message.totals().steps), (None, 3));

    world.halt_at_next_step();
    assert!(world.restart(b).is_ok() && world.node(b).is_none());
    assert_eq!(world.halted(), Some("halted as requested, before a step of n1"));
    assert!(last(&world).is_some_and(|record| record.ends_with("n1   boot    life 1")));
}
