//! Nodes that take steps during their syncs.

use crate::test_node::{EARLY, Msg, TestNode, at_ms, exactly, ms, received, run_to, times};
use Msg::{Answer, Ask};
use labrpc::{CrashPoint, NodeId, Persister, World};
use std::collections::BTreeSet;

const WRITER: NodeId = NodeId::new(0);
const LISTENER: NodeId = NodeId::new(1);

/// Returns a world in which messages take 1 ms, and the writer's syncs 20 ms.
fn start(seed: u64) -> World<TestNode> {
    let mut world = World::new(seed, exactly(ms(1)));
    world.allow_steps_during_sync();
    world.add(|_| TestNode { reports_syncs_to: Some(LISTENER), ..TestNode::default() });
    world.add(|_| TestNode::default());
    world.set_sync_time(WRITER, ms(20));
    world
}

/// Lets the writer append some records, and then send messages.
fn step(world: &mut World<TestNode>, records: u64, messages: &[Msg]) -> Option<()> {
    world.poke(WRITER, |_, cx| {
        for _ in 0..records {
            cx.disk.append(cx.disk.log().end, b"x");
        }
        for message in messages {
            cx.send(LISTENER, *message);
        }
    })
}

#[test]
fn a_message_waits_for_all_writes_before_it_and_for_no_others() {
    let mut world = start(1);
    step(&mut world, 1, &[Ask(1), EARLY]).unwrap();
    step(&mut world, 0, &[Ask(2), Answer(0)]).unwrap();
    step(&mut world, 2, &[Ask(3)]).unwrap();
    run_to(&mut world, 50);
    step(&mut world, 0, &[Ask(4)]).unwrap();
    run_to(&mut world, 100);
    let messages = [EARLY, Answer(0), Ask(1), Ask(2), Answer(2), Ask(3), Answer(4), Ask(4)];
    assert_eq!(received(&world, LISTENER), messages.map(|it| (WRITER, it)));
    assert_eq!(times(&world, LISTENER), [1, 1, 21, 21, 21, 41, 41, 51].map(at_ms));
}

#[test]
fn a_crash_keeps_any_prefix_of_both_batches() {
    let mut ends = BTreeSet::new();
    for seed in 0..100 {
        let mut world = start(seed);
        step(&mut world, 1, &[]).unwrap();
        step(&mut world, 2, &[Ask(1)]).unwrap();
        run_to(&mut world, 30);
        step(&mut world, 2, &[]).unwrap();
        world.crash(WRITER, CrashPoint::Now);
        run_to(&mut world, 100);
        assert_eq!(received(&world, LISTENER), [(WRITER, Answer(2))]);
        ends.insert(world.disk(WRITER).log().end);
    }
    assert_eq!(Vec::from_iter(ends), [2, 3, 4, 5, 6], "record 1 was durable");
}

#[test]
fn a_write_that_survives_in_a_step_keeps_those_of_earlier_steps() {
    let mut world = start(1);
    step(&mut world, 2, &[]).unwrap();
    world.crash(WRITER, CrashPoint::AfterWrites(1));
    assert_eq!(step(&mut world, 3, &[]), None);
    assert_eq!(world.disk(WRITER).log(), 1..4);
}

#[test]
fn a_paused_node_learns_of_its_sync_when_it_goes_on() {
    let mut world = start(1);
    step(&mut world, 1, &[Ask(1)]).unwrap();
    world.pause(WRITER);
    run_to(&mut world, 50);
    world.resume(WRITER);
    run_to(&mut world, 100);
    assert_eq!(times(&world, LISTENER), [at_ms(51); 2]);
}

#[test]
fn both_the_world_and_the_process_must_agree() {
    for (allows, asks) in [(true, false), (false, true)] {
        let mut world = World::new(1, exactly(ms(1)));
        if allows {
            world.allow_steps_during_sync();
        }
        let reports_syncs_to = asks.then_some(LISTENER);
        world.add(move |_| TestNode { reports_syncs_to, ..TestNode::default() });
        world.set_sync_time(WRITER, ms(20));
        step(&mut world, 1, &[]).unwrap();
        assert_eq!((step(&mut world, 1, &[]), world.disk(WRITER).durable_end()), (None, None));
    }
}
