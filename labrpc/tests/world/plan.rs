//! Plans: their text form, random plans, and a protocol that runs with them.

#[path = "../../examples/letters.rs"]
mod letters;

use crate::test_node::{TestNode, ms, test_nodes};
use labrpc::{
    BadPlan, Chance, CrashPoint, Fault, FaultKind, FaultSchedule, Network, NodeId, Persister, Plan,
    Rng, SimTime, World,
};
use letters::{Node, received};
use proptest::prelude::*;
use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;
use support::{one_of, properties};

// ---- plans as text ---------------------------------------------------------------------------

fn node() -> impl Strategy<Value = NodeId> {
    any::<u16>().prop_map(NodeId::new)
}

fn duration() -> impl Strategy<Value = Duration> {
    one_of![(0..10_000_u64).prop_map(ms), any::<u64>().prop_map(Duration::from_nanos)]
}

fn range() -> impl Strategy<Value = Range<Duration>> {
    (duration(), duration()).prop_map(|(start, end)| start..end)
}

fn chance() -> impl Strategy<Value = Chance> {
    (any::<u32>(), 1..=u32::MAX).prop_map(|(num, den)| Chance { num, den })
}

fn network() -> impl Strategy<Value = Network> {
    let presets =
        (any::<bool>(), any::<bool>(), any::<bool>()).prop_map(|(loses, reorders, late)| {
            let network = if loses { Network::unreliable() } else { Network::reliable() };
            let network = if reorders { network.with_long_reordering() } else { network };
            if late { network.with_late_messages() } else { network }
        });
    let changes = one_of![
        3 => Just(None),
        1 => (range(), range(), chance(), (duration(), duration()), any::<bool>()).prop_map(Some),
    ];
    (presets, changes).prop_map(|(network, changes)| match changes {
        None => network,
        Some((delay, late_delay, reply_loss, reorder_delay, across_lives)) => {
            Network { delay, late_delay, reply_loss, reorder_delay, across_lives, ..network }
        }
    })
}

fn fault() -> impl Strategy<Value = Fault> {
    let point = one_of![
        Just(CrashPoint::Now),
        Just(CrashPoint::Undone),
        any::<u32>().prop_map(CrashPoint::AfterWrites),
        Just(CrashPoint::Unsent),
        Just(CrashPoint::Unsynced),
    ];
    let group = prop::collection::vec(node(), 0..4);
    one_of![
        (node(), point).prop_map(|(node, point)| Fault::Crash { node, point }),
        node().prop_map(|node| Fault::Restart { node }),
        node().prop_map(|node| Fault::LoseDisk { node }),
        node().prop_map(|node| Fault::Pause { node }),
        node().prop_map(|node| Fault::Resume { node }),
        (node(), node()).prop_map(|(from, to)| Fault::Cut { from, to }),
        (node(), node()).prop_map(|(from, to)| Fault::Mend { from, to }),
        node().prop_map(|node| Fault::Isolate { node }),
        node().prop_map(|node| Fault::Rejoin { node }),
        prop::collection::vec(group, 2..5).prop_map(|groups| Fault::Partition { groups }),
        Just(Fault::Heal),
        (node(), node()).prop_map(|(from, to)| Fault::Clog { from, to }),
        (node(), node()).prop_map(|(from, to)| Fault::Unclog { from, to }),
        (node(), duration()).prop_map(|(node, each)| Fault::ServiceTime { node, each }),
        (node(), duration()).prop_map(|(node, each)| Fault::SyncTime { node, each }),
        node().prop_map(|node| Fault::FillDisk { node }),
        node().prop_map(|node| Fault::FreeDisk { node }),
        (node(), node()).prop_map(|(a, b)| Fault::Disconnect { a, b }),
        prop::option::of(duration()).prop_map(|after| Fault::CrashNotice { after }),
        (node(), any::<i32>()).prop_map(|(node, ppm)| Fault::Drift { node, ppm }),
        network().prop_map(Fault::Network),
    ]
}

fn plan() -> impl Strategy<Value = Plan> {
    let at = any::<u64>().prop_map(SimTime::from_nanos);
    prop::collection::vec((at, fault()), 0..8).prop_map(Plan::new)
}

properties! {
    #[test]
    fn a_network_can_be_formatted_and_parsed(network in network()) {
        prop_assert_eq!(network.to_string().parse(), Ok(network));
    }

    #[test]
    fn a_fault_can_be_formatted_as_one_line_and_parsed(fault in fault()) {
        let line = fault.to_string();
        prop_assert!(!line.contains('\n'));
        prop_assert_eq!(line.parse(), Ok(fault));
    }

    #[test]
    fn a_plan_can_be_converted_to_text_or_json_and_back(plan in plan()) {
        let text = plan.to_string();
        prop_assert_eq!(text.lines().count(), plan.0.len());
        prop_assert_eq!(text.parse(), Ok(plan.clone()));
        let json = serde_json::to_string(&plan).unwrap();
        prop_assert_eq!(serde_json::from_str::<Plan>(&json).unwrap(), plan);
    }

    #[test]
    fn parsing_random_text_does_not_panic(text in "[ -~\n]{0,60}") {
        let _ = text.parse::<Plan>();
        let _ = text.parse::<Fault>();
        let _ = text.parse::<Network>();
    }
}

#[test]
fn example_of_a_plan_as_text() {
    let text = "\
        5.000000ms crash n0
        5.000000ms crash n1 after 2 writes
        6.500000ms partition n0 n1 | - | n2
      100.000000ms cut n0 -> n1
      101.000000ms service n2 2.5ms
      102.000000ms drift n2 -200ppm
      103.000000ms network unreliable reordering late
      104.000000ms network reliable delay=0.000001ms..5ms
      105.000000ms heal";
    let plan: Plan = text.parse().unwrap();
    assert_eq!(plan.0.len(), 9);
    let lines = |text: &str| text.lines().map(|l| l.trim().to_string()).collect::<Vec<_>>();
    assert_eq!(lines(&plan.to_string()), lines(text));
}

#[test]
fn invalid_faults_are_refused() {
    for bad in [
        "crash",
        "crash n0 later",
        "crash n0 after x writes",
        "crash 0",
        "crash n65536",
        "cut n0 n1",
        "cut n0 -> n1 -> n2",
        "burn n0 -> n1",
        "service n0 2.5",
        "service n0 1.0000001ms",
        "service n0 .5.5ms",
        "service n0 .5ms",
        "service n0 5.ms",
        "service n0 +5ms",
        "service n0 1.5",
        "service n0 3days",
        "service n0 1.0000000001s",
        "service n0 -1ms",
        "service n0 99999999999999999999ms",
        "sync n0",
        "disconnect n0",
        "disconnect n0 -> n1",
        "notice-crashes",
        "notice-crashes n0",
        "drift n0 5",
        "partition n0 | | n1",
        "heal n0",
        "network fine",
        "network reliable late=1/0",
        "network reliable delay=1ms",
    ] {
        assert!(bad.parse::<Fault>().is_err(), "{bad}");
        let plan = format!("1ms heal\n\n5ms {bad}").parse::<Plan>();
        assert_eq!(plan, Err(BadPlan { line: 3, text: format!("5ms {bad}") }));
    }
}

#[test]
fn an_error_says_what_is_expected() {
    for (line, expected) in [
        ("soon heal", "`soon` is not a time; expected for example `500ms`, `1.5s` or `2m`"),
        ("heal", "`heal` is not a time"),
        ("5ms burn n0", "expected one of crash, restart, "),
        ("5ms cut n0 n1", "expected for example `cut n0 -> n1`"),
        ("5ms service n0 2", "expected for example `service n0 2.5ms`"),
        ("5ms partition n0 n1", "cuts nothing without a second group"),
        ("5ms partition", "cuts nothing without a second group"),
    ] {
        let error = line.parse::<Plan>().unwrap_err().to_string();
        assert!(error.starts_with(&format!("invalid fault `{line}` in line 1: ")), "{error}");
        assert!(error.contains(expected), "{error}");
    }
    // The examples are valid themselves.
    let verbs = "burn".parse::<Fault>().unwrap_err().to_string();
    for verb in verbs.split("expected one of ").nth(1).unwrap().split(", ") {
        let error = format!("{verb} ?").parse::<Fault>().unwrap_err().to_string();
        let example = error.split("expected for example `").nth(1).unwrap().trim_end_matches('`');
        assert!(example.starts_with(verb) && example.parse::<Fault>().is_ok(), "{error}");
    }
}

#[test]
fn times_have_the_usual_units() {
    let plan: Plan =
        "20ns heal\n5us heal\n500ms heal\n1s heal\n1.5s heal\n2m heal\n0.5h heal".parse().unwrap();
    let times: Vec<u64> = plan.0.iter().map(|(at, _)| at.as_nanos()).collect();
    let (second, minute) = (1_000_000_000, 60_000_000_000);
    let expected = [20, 5_000, second / 2, second, second * 3 / 2, 2 * minute, 30 * minute];
    assert_eq!(times, expected);
    let fault: Fault = "service n0 0.0025s".parse().unwrap();
    assert_eq!(fault.to_string(), "service n0 2.5ms");
}

/// Runs a plan with three nodes.
fn run_plan(plan: &Plan) -> Result<(), String> {
    let (mut world, _) = test_nodes::<3>(1, Network::reliable());
    plan.run(&mut world, plan.end(), |_| Ok(()))
}

#[test]
fn a_plan_that_cannot_work_is_refused() {
    let at = SimTime::ZERO + ms(500);
    let partition = |groups: &[&[u16]]| {
        let group = |group: &&[u16]| group.iter().map(|it| NodeId::new(*it)).collect();
        Fault::Partition { groups: groups.iter().map(group).collect() }
    };
    let fault = |line: &str| line.parse::<Fault>().unwrap();
    for (fault, expected) in [
        (fault("crash n9"), "`crash n9` at 500.000000ms: there is no n9; the last node is n2"),
        (fault("cut n0 -> n3"), "there is no n3"),
        (fault("partition n0 | n1 n7"), "there is no n7"),
        (fault("partition n0 n1 | n1"), "n1 is there twice"),
        (fault("drift n0 -1000000ppm"), "a clock can't stop or run backwards"),
        (fault("disconnect n1 n1"), "n1 has no connection to itself"),
        (partition(&[&[0, 1]]), "cuts nothing without a second group"),
        (partition(&[]), "cuts nothing without a second group"),
    ] {
        let error = run_plan(&Plan::new(vec![(at, fault)])).unwrap_err();
        assert!(error.starts_with("the plan is wrong: ") && error.contains(expected), "{error}");
    }
    // A fault that isn't due doesn't matter.
    let (mut world, _) = test_nodes::<3>(1, Network::reliable());
    let plan = Plan::new(vec![(at, fault("crash n9"))]);
    assert_eq!(plan.run(&mut world, SimTime::ZERO + ms(499), |_| Ok(())), Ok(()));
}

#[test]
#[should_panic(expected = "`crash n9` can't be applied: there is no n9; the last node is n2")]
fn a_fault_for_an_unknown_node_panics_with_the_reason() {
    let (mut world, _) = test_nodes::<3>(1, Network::reliable());
    "crash n9".parse::<Fault>().unwrap().apply(&mut world);
}

#[test]
fn a_partition_with_a_single_group_can_end_another() {
    let plan: Plan = "1ms partition n0 | n1 n2\n2ms partition n0 n1 n2".parse().unwrap();
    assert_eq!(run_plan(&plan), Ok(()));
    // A shorter plan must not fail just because it is refused.
    let (smallest, _) = plan.shrink(1, 50, |plan, _| run_plan(plan).is_err() || plan.0.len() == 2);
    assert_eq!(smallest.to_string().matches("heal").count(), 1, "{smallest}");
    // `-` says that the other side is meant to be empty, as after `Fault::map_nodes`.
    let plan: Plan = "1ms partition n0 n1 | -".parse().unwrap();
    assert_eq!(run_plan(&plan), Ok(()));
}

#[test]
fn a_plan_is_sorted_by_time_and_otherwise_keeps_its_order() {
    let plan: Plan = "5ms heal\n1ms pause n0\n5ms resume n0".parse().unwrap();
    let order: Vec<String> = plan.0.iter().map(|(_, fault)| fault.to_string()).collect();
    assert_eq!(order, ["pause n0", "heal", "resume n0"]);
}

#[test]
fn each_fault_calls_the_method_of_the_same_name() {
    let (mut world, [a, b, c]) = test_nodes::<3>(1, Network::reliable());
    let mut apply = |line: &str, holds: &dyn Fn(&World<TestNode>) -> bool| {
        line.parse::<Fault>().unwrap().apply(&mut world);
        assert!(holds(&world), "{line}");
    };
    apply("crash n0", &|w| w.node(a).is_none());
    apply("restart n0", &|w| w.node(a).is_some() && w.life(a) == 1);
    apply("pause n1", &|w| w.is_paused(b));
    apply("resume n1", &|w| !w.is_paused(b));
    apply("cut n0 -> n1", &|w| w.links().is_cut(a, b) && !w.links().is_cut(b, a));
    apply("mend n0 -> n1", &|w| !w.links().is_cut(a, b));
    apply("isolate n2", &|w| w.links().is_isolated(c));
    apply("rejoin n2", &|w| !w.links().is_isolated(c));
    apply("partition n0 | n1 n2", &|w| w.links().is_cut(a, b) && !w.links().is_cut(b, c));
    apply("heal", &|w| !w.links().is_cut(a, b));
    apply("clog n0 -> n1", &|w| w.links().is_clogged(a, b) && !w.links().is_clogged(b, a));
    apply("unclog n0 -> n1", &|w| !w.links().is_clogged(a, b));
    apply("network unreliable", &|w| *w.network() == Network::unreliable());
    apply("lose-disk n2", &|w| w.is_disk_lost(c));
    apply("restart n2", &|w| w.node(c).is_none());
    apply("disconnect n0 n1", &|w| !w.links().is_cut(a, b));
    apply("notice-crashes 1ms", &|_| true);
    apply("crash n1 unsynced", &|w| w.node(b).is_some());
    apply("sync n0 2ms", &|w| !w.is_syncing(a));
    apply("fill-disk n0", &|w| !w.disk(a).has_room() && w.disk(b).has_room());
    apply("free-disk n0", &|w| w.disk(a).has_room());
    apply("drift n0 100000ppm", &|_| true);
    apply("service n0 3ms", &|_| true);
    world.run_for(ms(10));
    assert_eq!(world.clock(a).to_string(), "11.000000ms");
}

// ---- random plans ----------------------------------------------------------------------------

fn schedule(nodes: u16, max_down: usize, kinds: Vec<FaultKind>) -> FaultSchedule {
    FaultSchedule {
        nodes: (0..nodes).map(NodeId::new).collect(),
        during: SimTime::ZERO + ms(100)..SimTime::ZERO + ms(3000),
        every: ms(50),
        lasts: ms(10)..ms(400),
        max_down,
        network: Network::unreliable(),
        kinds,
    }
}

fn is_down(world: &World<TestNode>, id: NodeId) -> bool {
    world.node(id).is_none() || world.is_paused(id)
}

#[test]
fn a_random_plan_respects_its_schedule_and_ends_all_faults() {
    for seed in 0..100 {
        let schedule = schedule(5, 2, FaultKind::ALL.to_vec());
        let plan = Plan::random(&mut Rng::new(seed), &schedule);
        assert!(plan.0.len() > 40, "{plan}");
        assert!(plan.0.is_sorted_by_key(|(at, _)| *at));
        assert!(schedule.during.start <= plan.0[0].0);
        assert!(plan.0.last().unwrap().0 <= schedule.during.end);
        let (mut world, ids) = test_nodes::<5>(seed, Network::unreliable());
        for (at, fault) in &plan.0 {
            while world.step_until(*at) {}
            fault.apply(&mut world);
            assert!(ids.iter().filter(|&&id| is_down(&world, id)).count() <= 2, "{seed}\n{plan}");
        }
        let (links, lost) = (world.links(), |id: &NodeId| world.is_disk_lost(*id));
        for from in ids {
            assert!(!is_down(&world, from) || lost(&from), "{seed}\n{plan}");
            for to in ids {
                assert!(!links.is_cut(from, to) && !links.is_clogged(from, to), "{seed}\n{plan}");
            }
        }
        assert_eq!(*world.network(), Network::unreliable());
        assert!(ids.iter().filter(|id| lost(id)).count() <= 2);
    }
}

#[test]
fn a_random_plan_contains_exactly_the_given_kinds() {
    for kind in FaultKind::ALL {
        let plan = Plan::random(&mut Rng::new(1), &schedule(5, 2, vec![kind]));
        let verb =
            |(_, fault): &(_, Fault)| fault.to_string().split(' ').next().unwrap().to_string();
        let verbs: Vec<String> = plan.0.iter().map(verb).collect();
        let expected: &[&str] = match kind {
            FaultKind::Crash => &["crash", "restart"],
            FaultKind::LoseDisk => &["lose-disk"],
            FaultKind::Pause => &["pause", "resume"],
            FaultKind::Cut => &["cut", "mend"],
            FaultKind::Isolate => &["isolate", "rejoin"],
            FaultKind::Partition => &["heal", "partition"],
            FaultKind::Clog => &["clog", "unclog"],
            FaultKind::Slow => &["service"],
            FaultKind::Drift => &["drift"],
            FaultKind::SlowDisk => &["sync"],
            FaultKind::FullDisk => &["fill-disk", "free-disk"],
            FaultKind::Disconnect => &["disconnect"],
            FaultKind::Network => &["network"],
        };
        assert!(verbs.iter().all(|verb| expected.contains(&verb.as_str())), "{verbs:?}");
        assert!(expected.iter().all(|verb| verbs.iter().any(|it| it == verb)), "{verbs:?}");
    }
    assert_eq!(
        Plan::random(&mut Rng::new(1), &schedule(5, 0, vec![FaultKind::Crash])),
        Plan::default()
    );
    assert_eq!(Plan::random(&mut Rng::new(1), &schedule(5, 2, vec![])), Plan::default());
    for kind in [FaultKind::Cut, FaultKind::Clog, FaultKind::Partition, FaultKind::Disconnect] {
        let single_node = schedule(1, 0, vec![kind]);
        assert_eq!(Plan::random(&mut Rng::new(1), &single_node), Plan::default());
    }
}

#[test]
fn random_partitions_have_no_empty_group_and_contain_each_node_once() {
    for (nodes, max_groups) in [(2, 2), (3, 3), (5, 3)] {
        let schedule = schedule(nodes, 0, vec![FaultKind::Partition]);
        let mut counts = BTreeSet::new();
        for (_, fault) in Plan::random(&mut Rng::new(1), &schedule).0 {
            let Fault::Partition { groups } = fault else { continue };
            assert!(groups.iter().all(|group| !group.is_empty()), "{groups:?}");
            let mut all = groups.concat();
            all.sort_unstable();
            assert_eq!(all, schedule.nodes);
            counts.insert(groups.len() as u64);
        }
        assert_eq!(counts, (2..=max_groups).collect(), "with {nodes} nodes");
    }
}

// ---- with a protocol -------------------------------------------------------------------------

fn without_lost_disks() -> FaultSchedule {
    schedule(2, 2, FaultKind::ALL.into_iter().filter(|&kind| kind != FaultKind::LoseDisk).collect())
}

/// Runs the example `letters` with a plan, and asserts that all letters arrive after the faults.
fn deliver_letters(seed: u64, plan: &Plan) -> World<Node> {
    let mut world = World::new(seed, Network::unreliable());
    let to = world.add(|_| Node::Receiver);
    world.add(move |cx| Node::Sender { to, next: 1, timer: cx.now });
    let check = |world: &mut World<Node>| {
        received(world, to);
        Ok(())
    };
    plan.run(&mut world, plan.end(), check).unwrap();
    world.end_faults(Network::reliable());
    let done = world.run_until(ms(5000), |world| received(world, to) == 10);
    assert!(done.is_ok(), "seed {seed}: {:?} after\n{plan}", world.halted());
    world
}

#[test]
fn all_letters_arrive_after_a_hundred_random_plans() {
    for seed in 0..100 {
        let plan = Plan::random(&mut Rng::stream(seed, [2, 0, 0]), &without_lost_disks());
        let world = deliver_letters(seed, &plan);
        assert!(world.totals().dropped > 0, "the plan had no effect");
        assert_eq!(deliver_letters(seed, &plan).fingerprint(), world.fingerprint());
    }
}

#[test]
fn a_plan_stays_valid_if_faults_are_removed() {
    for seed in 0..50 {
        let mut rng = Rng::new(seed);
        let mut plan = Plan::random(&mut rng, &without_lost_disks());
        plan.0.retain(|_| rng.chance(1, 2));
        deliver_letters(seed, &plan);
    }
}

#[test]
fn the_example_runs() {
    letters::main();
}
