//! Windows, and faults that end the earlier ones.

use crate::{A, B, ms};
use labrpc::{
    Context, Deviation, Instant, Network, NodeId, Process, SimTime, Simulation, Trace, Wire, World,
};
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

const C: NodeId = NodeId::new(2);

#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
struct Number(u64);

impl Wire for Number {}

/// A sends the numbers 0 to 7 to B and C, one every 10 ms. Each takes 1 ms.
#[derive(Default)]
struct Node {
    next: Option<u64>,
    got: Vec<u64>,
}

impl Process for Node {
    type Message = Number;

    fn on_message(&mut self, _: &mut Context<'_, Number>, _: NodeId, Number(number): Number) {
        self.got.push(number);
    }

    fn on_wakeup(&mut self, cx: &mut Context<'_, Number>) {
        let number = self.next.unwrap();
        cx.send(B, Number(number));
        cx.send(C, Number(number));
        self.next = (number < 7).then_some(number + 1);
    }

    fn next_wakeup(&self) -> Option<Instant> {
        Some(Instant::ZERO + ms(10 * self.next?))
    }
}

fn setup(world: &mut World<Node>) {
    world.set_network(Network { delay: ms(1)..ms(1), ..Network::reliable() });
    for next in [Some(0), None, None] {
        world.add(move |_| Node { next, ..Node::default() });
    }
}

fn ordered_setup(world: &mut World<Node>) {
    world.keep_order();
    setup(world);
}

/// Returns what a node gets in a case, as `number@millisecond`.
fn arrivals(setup: fn(&mut World<Node>), node: NodeId, case: &str) -> String {
    let lines = Mutex::new(Vec::new());
    let test = Simulation::new(setup).always("it is noted", |world| {
        let mut lines = lines.lock().unwrap();
        if let Some(number) = world.node(node).unwrap().got.get(lines.len()) {
            lines.push(format!("{number}@{}", world.now().as_nanos() / 1_000_000));
        }
        true
    });
    test.replay_exactly(&format!("seed 0, {case}")).check();
    lines.into_inner().unwrap().join(" ")
}

#[test]
fn the_messages_of_a_window_share_its_fate() {
    for (window, expected) in [
        ("lose-from", "0@1 4@41 5@51 6@61 7@71"),
        ("delay-from:35ms", "0@1 4@41 1@46 5@51 2@56 6@61 3@66 7@71"),
        ("delay-at-once-from:35ms", "0@1 4@41 1@46 2@46 3@46 5@51 6@61 7@71"),
        ("delay-at-once-from:5ms", "0@1 1@36 2@36 3@36 4@41 5@51 6@61 7@71"),
        ("repeat-from:35ms", "0@1 1@11 2@21 3@31 4@41 1@46 5@51 2@56 6@61 3@66 7@71"),
        ("repeat-at-once-from:35ms", "0@1 1@11 2@21 3@31 4@41 1@46 2@46 3@46 5@51 6@61 7@71"),
    ] {
        let case = format!("{window} n0-n1#1 25ms");
        assert_eq!(arrivals(setup, B, &case), expected, "{case}");
        assert_eq!(arrivals(setup, C, &case), expected, "{case}");
        let case = case.replace("from", "to");
        assert_eq!(arrivals(setup, B, &case), expected, "{case}");
        assert_eq!(arrivals(setup, C, &case), "0@1 1@11 2@21 3@31 4@41 5@51 6@61 7@71", "{case}");
    }
}

#[test]
fn delays_do_not_add_up_on_an_ordered_link() {
    let got = arrivals(ordered_setup, B, "delay-to:15ms n0-n1#1 25ms");
    assert_eq!(got, "0@1 1@26 2@36 3@46 4@46 5@51 6@61 7@71");
}

#[test]
fn a_fault_can_end_the_earlier_ones() {
    for earlier in ["isolate n1#1 1s", "lose-to n0-n1#1 1s"] {
        for later in ["isolate n2#4 1s", "lose-to n0-n2#3 1s"] {
            assert_eq!(arrivals(setup, B, &format!("{earlier}, {later}")), "0@1");
            let case = format!("{earlier}, instead {later}");
            assert_eq!(arrivals(setup, B, &case), "0@1 4@41 5@51 6@61 7@71", "{case}");
            assert!(!arrivals(setup, C, &case).contains("4@"), "{case}");
        }
    }
}

/// Has only faults of messages. Clocks begin below 40 ms, so A may send some numbers at once.
fn random(
    setup: impl Fn(&mut World<Node>) + Sync + 'static,
    kinds: &[Deviation],
) -> Simulation<'static, Node> {
    let test = Simulation::new(setup).deviations(kinds.to_vec());
    test.durations([ms(20)]).seeds(0..300)
}

fn gets_each_once(world: &World<Node>, node: NodeId) -> bool {
    let mut got = world.node(node).unwrap().got.clone();
    got.sort_unstable();
    got.into_iter().eq(0..8)
}

const ALL: &[Deviation] = &[Deviation::Lose, Deviation::Delay, Deviation::Repeat];

/// Like [`random`], but fails unless some run has a window.
fn with_windows(setup: fn(&mut World<Node>), kinds: &[Deviation]) -> Simulation<'static, Node> {
    let traced = move |world: &mut World<Node>| {
        world.set_trace(Trace::all());
        setup(world);
    };
    random(traced, kinds).sometimes("a window opens", |world| {
        let is_last = world.node(A).unwrap().next.is_none();
        is_last && world.trace().to_string().contains(" all messages ")
    })
}

#[test]
fn random_windows_respect_the_settings() {
    let latest = SimTime::ZERO + ms(70 + 1 + 2 * 20);
    for setup in [setup, ordered_setup] {
        with_windows(setup, &[Deviation::Delay])
            .finally("none is lost or repeated", |world| gets_each_once(world, B))
            .check();
    }
    with_windows(setup, &[Deviation::Delay, Deviation::Repeat])
        .always("none is too late", move |world| world.stepped().is_none() || world.now() <= latest)
        .check();
    with_windows(ordered_setup, ALL)
        .always("the order is kept", |world| {
            world.processes().all(|it| it.got.is_sorted_by(|a, b| a < b))
        })
        .check();
    with_windows(setup, ALL)
        .faulty_messages(|_, to, _| to == B)
        .finally("C is spared", |world| gets_each_once(world, C))
        .check();
}

#[test]
fn a_window_closes_when_the_time_for_deviations_ends() {
    Simulation::new(setup)
        .during(ms(0)..ms(25))
        .finally("later messages arrive", |world| world.node(B).unwrap().got == [0, 3, 4, 5, 6, 7])
        .replay_exactly("seed 0, lose-to n0-n1#1 1s")
        .check();
}

#[test]
fn most_runs_lose_a_message_even_if_no_node_may_fail() {
    static WHOLE: AtomicU64 = AtomicU64::new(0);
    let report = random(setup, &[Deviation::Lose])
        .max_faulty(0)
        .finally("it is counted", |world| {
            let has_all = gets_each_once(world, B) && gets_each_once(world, C);
            WHOLE.fetch_add(has_all.into(), Relaxed);
            true
        })
        .check();
    let whole = WHOLE.load(Relaxed);
    assert!(whole * 10 < report.runs(), "{whole} runs lose nothing");
}

#[test]
fn a_window_is_a_fault_of_its_node() {
    let misses = |test: Simulation<'_, Node>, case| test.replay_exactly(case).run().is_err();
    let both = "seed 0, lose-to n0-n1#1 1s, lose-to n0-n2#2 1s";
    assert!(!misses(Simulation::new(setup).faulty_nodes([B, C]).max_faulty(2), both));
    assert!(misses(Simulation::new(setup).faulty_nodes([B]), both));
    assert!(misses(Simulation::new(setup).max_faulty(1), both));
}

#[test]
fn a_window_shrinks_and_takes_one_line() {
    let failure = random(setup, &[Deviation::Lose])
        .durations([ms(500)])
        .finally("no two numbers are lost", |world| world.node(B).unwrap().got.len() > 6)
        .run()
        .unwrap_err();
    let (case, story) = (failure.case.clone().unwrap(), failure.to_string());
    assert_eq!((failure.deviations, story.matches(" ! ").count()), (1, 1), "{story}");
    assert!(story.contains("is lost, and so are all messages"), "{story}");
    let lasts = labrpc::parse_time(case.rsplit(' ').next().unwrap()).unwrap();
    assert!(lasts <= ms(63), "{case}");
}

#[test]
fn the_number_of_threads_changes_no_run() {
    let fingerprint = |jobs| random(setup, ALL).jobs(jobs).check().fingerprint();
    assert_eq!(fingerprint(1), fingerprint(3));
}

#[test]
fn an_invalid_window_is_refused() {
    let refusal = |window: &str| {
        let replay = || Simulation::new(setup).replay(&format!("seed 1, {window} 1s"));
        std::panic::catch_unwind(replay).err().map(|it| *it.downcast::<String>().unwrap())
    };
    for (invalid, valid) in [
        ("lose-from:1s n0-n1#1", "lose-from n0-n1#1"),
        ("delay-to n0-n1#1", "delay-to:1s n0-n1#1"),
        ("lose-at n0-n1#1", "lose-to n0-n1#1"),
        ("lose-to n0#1", "lose-to n0-n1#1"),
    ] {
        assert_eq!(refusal(valid), None);
        let message = refusal(invalid).expect(invalid);
        assert!(message.starts_with(&format!("can't replay \"{invalid} 1s\"")), "{message}");
    }
}
