//! The same seed and the same calls give the same run, on every machine and in every build profile,
//! with or without a trace.

use crate::test_node::{Cx, Msg, TestNode, ask, exactly, ms, test_nodes};
use Msg::{Answer, Ask};
use labrpc::{
    CrashPoint, Fault, FaultKind, FaultSchedule, Network, NodeId, Plan, Record, Rng, SimTime,
    Trace, World, first_difference,
};
use std::collections::BTreeSet;
use std::time::Duration;

const NODES: u16 = 4;

fn write_and_answer(_: &mut TestNode, cx: &mut Cx<'_>, from: NodeId, message: Msg) {
    let (Ask(number) | Answer(number)) = message;
    let index = cx.disk.log().end;
    cx.disk.append(index, &number.to_le_bytes());
    cx.disk.trim(index.saturating_sub(8));
    cx.note("received", format_args!("{number} from {from}"));
    if message == Ask(number) {
        cx.send(from, Answer(number + 1));
    }
}

fn ask_any_node(node: &mut TestNode, cx: &mut Cx<'_>) {
    let to = NodeId::new(cx.rng.below(u64::from(NODES)) as u16);
    let number = cx.rng.below(1000) as u32;
    cx.send(to, Ask(number));
    node.timer = Some(cx.now + cx.rng.duration(&(ms(1)..ms(20))));
}

/// Creates nodes that send requests to random nodes at random times, and write what they receive to their disks.
fn chat(seed: u64) -> World<TestNode> {
    let network = Network::unreliable().with_late_messages().with_long_reordering();
    let mut world = World::new(seed, network);
    for _ in 0..NODES {
        world.add(|cx| TestNode {
            timer: Some(cx.now + cx.rng.duration(&(ms(1)..ms(20)))),
            after_message: Some(write_and_answer),
            after_wakeup: Some(ask_any_node),
            ..TestNode::default()
        });
    }
    world
}

fn plan(seed: u64) -> Plan {
    let schedule = FaultSchedule {
        nodes: (0..NODES).map(NodeId::new).collect(),
        during: SimTime::ZERO..SimTime::ZERO + ms(2000),
        every: ms(20),
        lasts: ms(10)..ms(200),
        max_down: 2,
        network: Network::unreliable(),
        kinds: FaultKind::ALL.to_vec(),
    };
    Plan::random(&mut Rng::stream(seed, [2, 0, 0]), &schedule)
}

/// Runs a world with all kinds of faults.
fn run(seed: u64, trace: Trace) -> World<TestNode> {
    let mut world = chat(seed);
    world.set_trace(trace);
    plan(seed).run(&mut world, SimTime::ZERO + ms(3000), |_| Ok(())).unwrap();
    world
}

fn lines(world: &World<TestNode>) -> Vec<String> {
    world.trace().records().map(ToString::to_string).collect()
}

#[test]
fn runs_are_equal_if_and_only_if_their_seeds_are() {
    let prints: Vec<u64> = (0..20).map(|seed| run(seed, Trace::off()).fingerprint()).collect();
    let again: Vec<u64> = (0..20).map(|seed| run(seed, Trace::off()).fingerprint()).collect();
    assert_eq!(prints, again);
    assert_eq!(BTreeSet::from_iter(prints).len(), 20);
}

#[test]
fn tracing_does_not_change_the_run() {
    for seed in 0..5 {
        let (off, all) = (run(seed, Trace::off()), run(seed, Trace::all()));
        let last = run(seed, Trace::last(10));
        assert_eq!(off.fingerprint(), all.fingerprint());
        assert_eq!(off.fingerprint(), last.fingerprint());
        assert_eq!(off.totals(), all.totals());
        assert_eq!((off.trace().records().len(), last.trace().records().len()), (0, 10));
        assert!(last.trace().records().eq(all.trace().records().rev().take(10).rev()));
        assert!(lines(&all).len() as u64 > off.events());
    }
}

#[test]
fn a_cloned_world_continues_like_the_original() {
    let mut world = chat(1);
    world.set_trace(Trace::all());
    let plan = plan(1);
    for (at, fault) in &plan.0 {
        while world.step_until(*at) {}
        fault.apply(&mut world);
        if *at > SimTime::ZERO + ms(1000) {
            break;
        }
    }
    let mut other = world.clone();
    assert_eq!(world.fingerprint(), other.fingerprint());
    // Runs the original in a single call and the clone in many short calls. Both must give the same
    // run.
    world.run_for(ms(3000));
    for _ in 0..30_000 {
        other.run_for(Duration::from_micros(100));
    }
    assert_eq!(first_difference(lines(&world), lines(&other)), None);
    assert_eq!(world.fingerprint(), other.fingerprint());
    for id in world.ids() {
        assert_eq!(world.disk(id), other.disk(id));
        assert_eq!(world.traffic(id), other.traffic(id));
    }
}

#[test]
fn each_fault_changes_the_fingerprint() {
    let base = test_nodes::<3>(1, exactly(ms(5))).0;
    let faults = [
        "crash n0",
        "crash n1",
        "pause n0",
        "cut n0 -> n1",
        "cut n1 -> n0",
        "clog n0 -> n1",
        "isolate n0",
        "partition n0 | n1",
        "partition n0 n1",
        "heal",
        "service n0 0.000005ms",
        "sync n0 0.000005ms",
        "notice-crashes 1ms",
        "drift n0 5ppm",
        "network reliable",
        "network unreliable",
        "lose-disk n0",
        "restart n0",
    ];
    let mut prints = BTreeSet::from([base.fingerprint()]);
    for fault in faults {
        let mut world = base.clone();
        fault.parse::<Fault>().unwrap().apply(&mut world);
        assert!(prints.insert(world.fingerprint()), "{fault}");
    }
    let mut other = base.clone();
    other.set_link(NodeId::new(0), NodeId::new(1), Some(Network::reliable()));
    assert!(prints.insert(other.fingerprint()));
}

/// A small run with a known fingerprint and trace. If they change, the simulator has changed, and
/// every seed now gives a different run.
fn golden() -> World<TestNode> {
    let (mut world, [a, b, c]) = test_nodes(2024, Network::unreliable().with_late_messages());
    world.set_trace(Trace::all());
    world.poke(b, |process, cx| {
        process.writes = 2;
        cx.note("ready", format_args!("to write"));
    });
    for number in 0..6 {
        ask(&mut world, a, b, number);
    }
    world.run_for(ms(12));
    world.crash(b, CrashPoint::AfterWrites(1));
    ask(&mut world, c, b, 6);
    world.cut(c, a);
    world.pause(a);
    world.run_for(ms(40));
    world.restart(b).unwrap();
    world.resume(a);
    world.set_drift(a, 500);
    world.set_service_time(b, ms(2));
    world.clog(a, c);
    ask(&mut world, a, c, 7);
    ask(&mut world, c, a, 8);
    world.partition(&[vec![a], vec![b, c]]);
    ask(&mut world, a, b, 9);
    world.isolate(b);
    world.rejoin(b);
    world.heal();
    world.set_network(Network::reliable());
    world.poke(c, |process, cx| process.timer = Some(cx.now + ms(10)));
    world.inject(a, b, &[0, 9, 9]);
    world.run_for(ms(10));
    world.unclog(a, c);
    world.run_for(ms(5000));
    world.lose_disk(b);
    world
}

#[test]
fn fingerprints_match_the_golden_values() {
    assert_eq!(golden().fingerprint(), 4_462_110_920_100_037_793);
    assert_eq!(run(1, Trace::off()).fingerprint(), 12_484_878_263_959_607_130);
}

#[test]
fn the_trace_matches_the_golden_file() {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/golden/trace.txt");
    let text: String = golden().trace().records().map(|record| record.to_string() + "\n").collect();
    if std::env::var_os("UPDATE_GOLDENFILES").is_some() {
        std::fs::write(path, &text).unwrap();
    }
    let expected = std::fs::read_to_string(path).unwrap();
    let difference = first_difference(expected.lines(), text.lines());
    assert_eq!(difference, None, "set UPDATE_GOLDENFILES=1 to update {path}");
}

#[test]
fn each_record_can_be_converted_to_a_line_of_json_and_back() {
    let (long, small) = (run(3, Trace::all()), golden());
    for record in long.trace().records().chain(small.trace().records()) {
        let json = serde_json::to_string(record).unwrap();
        assert_eq!(json.lines().count(), 1);
        assert_eq!(serde_json::from_str::<Record>(&json).unwrap(), *record);
        assert_eq!(record.to_string().lines().count(), 1);
    }
}

#[test]
fn first_difference_finds_where_two_runs_diverge() {
    let (mut left, [a, b]) = test_nodes(1, exactly(ms(5)));
    left.set_trace(Trace::all());
    ask(&mut left, a, b, 1);
    let mut right = left.clone();
    right.run_for(ms(6));
    right.cut(b, a);
    left.run_for(ms(20));
    right.run_for(ms(20));
    let difference = first_difference(left.trace().records(), right.trace().records()).unwrap();
    assert_eq!(difference.common, 2, "the poke and the request");
    assert!(difference.left.unwrap().to_string().contains("<- n1   Answer(1)"));
    assert!(difference.right.unwrap().to_string().contains("link    to n0: cut"));
    let shorter = left.trace().records().take(1);
    let difference = first_difference(left.trace().records(), shorter).unwrap();
    assert_eq!((difference.common, difference.right), (1, None));
}
