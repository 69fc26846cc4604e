//! The search makes exactly the runs that a count by hand gives.

use crate::{A, B, ms, paxos, two_phase};
use labrpc::Deviation::{Crash, Delay, Isolate, Lose, Pause, Repeat};
use labrpc::{Context, Instant, NodeId, Persister, Process, Simulation, Trace, World};
use std::collections::BTreeSet;
use std::sync::Mutex;

/// A sends one ping. B makes two writes for each ping, and replies.
struct Node;

impl Process for Node {
    type Message = ();
    fn on_message(&mut self, cx: &mut Context<'_, ()>, from: NodeId, (): ()) {
        if cx.me == B {
            cx.disk.append(cx.disk.log().end, b"first");
            cx.disk.append(cx.disk.log().end, b"second");
            cx.send(from, ());
        }
    }
    fn on_wakeup(&mut self, _: &mut Context<'_, ()>) {}
    fn next_wakeup(&self) -> Option<Instant> {
        None
    }
}

fn setup(world: &mut World<Node>) {
    world.set_network("reliable delay=5ms..5ms".parse().unwrap());
    world.set_trace(Trace::all());
    world.add(|_| Node);
    world.add(|_| Node);
    world.poke(A, |_, cx| cx.send(B, ()));
}

fn ping<'a>() -> Simulation<'a, Node> {
    Simulation::new(setup).durations([ms(20)])
}

fn runs(test: Simulation<'_, Node>, max_deviations: usize) -> u64 {
    let report = test.search(max_deviations, 100_000).check();
    assert_eq!(report.searched_up_to(), Some(max_deviations));
    report.runs()
}

/// Each reply has four fates, of which three deviate.
///
/// | the ping | replies | runs with 0, 1, 2 and 3 deviations |
/// |---|---|---|
/// | arrives | 1 | 1, 3, 0, 0 |
/// | is lost | 0 | 0, 1, 0, 0 |
/// | is delayed | 1 | 0, 1, 3, 0 |
/// | is repeated | 2 | 0, 1, 6, 9 |
#[test]
fn each_fate_of_each_message_is_tried_once() {
    let test = || ping().deviations([Lose, Delay, Repeat]);
    assert_eq!([0, 1, 2, 3, 9].map(|most| runs(test(), most)), [1, 7, 16, 25, 25]);

    let distinct = Mutex::new(BTreeSet::new());
    let test = ping().deviations([Lose, Delay, Repeat]).eventually("it ends", |world| {
        distinct.lock().unwrap().insert(world.trace().to_string());
        true
    });
    assert_eq!(runs(test, 9), 25);
    assert_eq!(distinct.lock().unwrap().len(), 25);
}

/// There are four steps: the setup of each node, the ping and the reply. B can also crash within
/// its step, after 0, 1 or 2 writes. A step has seven faults: two kinds of pauses, isolation, a
/// crash, a cut in each direction and a disconnect. Each clock can be fast or slow.
#[test]
fn each_fault_of_a_node_is_tried_at_each_step() {
    assert_eq!(runs(ping().deviations([Pause, Isolate]), 1), 1 + 3 * 4);
    assert_eq!(runs(ping().deviations([Crash]), 1), 1 + 4 + 3);
    assert_eq!(runs(ping(), 1), 1 + 6 + 7 * 4 + 3 + 4);
    assert_eq!(runs(ping().durations([ms(20), ms(30)]), 1), 1 + 10 + 2 * 31);
    assert_eq!(runs(ping().seeds(0..3), 1), 3 * 42);
    // After each of B's five crashes, it can crash once more, at the end of its boot.
    assert_eq!(runs(ping().deviations([Crash]).faulty_nodes([B]), 2), 1 + 5 + 5);
}

#[test]
fn a_search_can_be_narrowed() {
    let ping = || ping().max_drift(0);
    assert_eq!(runs(ping().faulty_nodes([]).faulty_messages(|from, _, ()| from == B), 9), 1 + 3);
    assert_eq!(runs(ping().during(ms(6)..ms(11)), 1), 1 + 7 * 3 + 3);
    let ordered = Simulation::new(|world| {
        world.keep_order();
        setup(world);
    });
    assert_eq!(runs(ordered.durations([ms(20)]).max_drift(0).max_faulty(0), 9), 1 + 4 + 2);

    let one_is_up = || ping().always("one is up", |world| world.processes().count() > 0);
    assert_eq!(one_is_up().search(3, 100_000).run().unwrap_err().deviations, 2);
    one_is_up().max_faulty(1).search(3, 100_000).check();
    one_is_up().max_faulty(1).check();
}

#[test]
fn a_spent_budget_is_no_proof() {
    for (budget, complete, line) in [
        (7, 1, "with 2 deviations: ONLY 0 of 9, then the budget was spent"),
        (15, 1, "with 2 deviations: ONLY 8 of 9"),
        (24, 2, "with 3 deviations: ONLY 8 of 9"),
        (25, 5, "no run has more deviations"),
    ] {
        let report = ping().deviations([Lose, Delay, Repeat]).search(5, budget).check();
        assert_eq!((report.runs(), report.searched_up_to()), (budget, Some(complete)));
        assert!(report.to_string().contains(line), "{report}");
    }
    let without_faults = ping().seeds(0..u64::MAX).search(1, 5).run().unwrap_err();
    assert_eq!(without_faults.property, "faults happen");
}

#[test]
fn the_first_failure_has_the_fewest_deviations() {
    let test = || {
        let mistake = paxos::protocol::Mistake::ForgetsValue;
        paxos::simulation(Some(mistake)).deviations([Lose, Crash])
    };
    assert_eq!(test().search(5, 100_000).run().unwrap_err().deviations, 2);
    assert_eq!(test().search(1, 100_000).check().searched_up_to(), Some(1));
}

#[test]
fn a_crash_can_interrupt_the_boot_after_a_restart() {
    let test = Simulation::new(|world| {
        world.add(|cx| {
            cx.disk.save_state(b"");
            cx.disk.save_state(b"whole");
        });
        // With this further step in the setup, no crash interrupts the first boot.
        world.poke(A, |(), _| {});
    });
    let test = test.always("it is whole", |world| world.disk(A).state() == b"whole");
    let failure = test.search(2, 1_000).run().unwrap_err();
    assert_eq!(failure.case.unwrap(), "seed 0, crash n0#0 20ms, tear:1 n0#1 20ms");
}

#[test]
fn results_do_not_depend_on_the_threads() {
    let results = |jobs| {
        [None, Some(two_phase::Mistake::ForgetsDecision)].map(|mistake| {
            let test = two_phase::simulation(mistake).jobs(jobs);
            format!("{:?} {:?}", test.run(), test.search(2, 5_000).run())
        })
    };
    assert_eq!(results(1), results(5));
}
