//! What holds under any network and any settings.

use crate::ms;
use labrpc::{
    Chance, Context, CrashPoint, Deviation, Instant, Network, NodeId, Process, Simulation, Wire,
    World,
};
use proptest::prelude::*;
use proptest::sample::subsequence;

const NODES: [NodeId; 3] = [NodeId::new(0), NodeId::new(1), NodeId::new(2)];

#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
struct Beat(u64);

impl Wire for Beat {}

/// Saves a sum of all that it has heard, and sends it every 10 ms. Any other event changes the run.
struct Node {
    sum: u64,
    timer: Instant,
}

impl Process for Node {
    type Message = Beat;

    fn on_message(&mut self, _: &mut Context<'_, Beat>, _: NodeId, Beat(sum): Beat) {
        self.sum = self.sum.wrapping_mul(31).wrapping_add(sum);
    }

    fn on_wakeup(&mut self, cx: &mut Context<'_, Beat>) {
        self.timer = cx.now + ms(10);
        cx.disk.save_state(&labgob::encode(&self.sum));
        for peer in NODES {
            if peer != cx.me {
                cx.send(peer, Beat(self.sum));
            }
        }
    }

    fn steps_during_sync(&self) -> bool {
        true
    }

    fn next_wakeup(&self) -> Option<Instant> {
        Some(self.timer)
    }
}

fn add_nodes(world: &mut World<Node>) {
    for _ in NODES {
        world.add(|cx| Node { sum: labgob::decode(cx.disk.state()).unwrap_or(1), timer: cx.now });
    }
}

fn count_faulty(world: &World<Node>) -> usize {
    let is_faulty = |id: &NodeId| {
        world.node(*id).is_none() || world.is_paused(*id) || world.links().is_isolated(*id)
    };
    world.ids().filter(is_faulty).count()
}

#[derive(Clone, Debug)]
struct Settings {
    network: Network,
    is_ordered: bool,
    sync_millis: u64,
    kinds: Vec<Deviation>,
    max_faulty: Option<usize>,
    max_lost_disks: usize,
    start_millis: u64,
    first_seed: u64,
}

impl Settings {
    fn simulation(&self) -> Simulation<'_, Node> {
        let test = Simulation::new(|world| {
            world.set_network(self.network.clone());
            if self.is_ordered {
                world.keep_order();
            }
            add_nodes(world);
            world.set_sync_time(NODES[0], ms(self.sync_millis));
        });
        let during = ms(self.start_millis)..ms(self.start_millis + 100);
        let test = test.deviations(self.kinds.clone()).during(during).durations([ms(4), ms(25)]);
        let test = test.max_lost_disks(self.max_lost_disks);
        match self.max_faulty {
            Some(most) => test
                .max_faulty(most)
                .always("few are faulty", move |world| count_faulty(world) <= most),
            None => test,
        }
    }

    fn allows(&self, kind: Deviation) -> bool {
        match kind {
            Deviation::Repeat if self.is_ordered => false,
            Deviation::Partition if self.max_faulty.is_some() => false,
            _ => self.kinds.contains(&kind),
        }
    }
}

fn any_network() -> impl Strategy<Value = Network> {
    let chance = || (0..3u32).prop_map(|it| Chance::of(it, 6));
    let parts = (chance(), chance(), chance(), 0..30u64, any::<bool>(), 1..8u64);
    parts.prop_map(|(duplicate, request_loss, late, spread, across_lives, longest)| Network {
        delay: ms(1)..ms(longest),
        request_loss,
        duplicate,
        duplicate_delay: ms(0)..ms(spread / 10 * 10),
        late,
        late_delay: ms(0)..ms(spread),
        across_lives,
        ..Network::reliable()
    })
}

prop_compose! {
    fn any_settings()(
        network in any_network(),
        is_ordered in proptest::bool::weighted(0.25),
        sync_millis in 0..3u64,
        kinds in subsequence(Deviation::ALL, 3..=Deviation::ALL.len()),
        max_faulty in proptest::option::of(1..3usize),
        max_lost_disks in 0..2usize,
        start_millis in 0..30u64,
        first_seed in 0..1_000_000u64,
    ) -> Settings {
        Settings {
            network, is_ordered, sync_millis, kinds, max_faulty, max_lost_disks, start_millis,
            first_seed,
        }
    }
}

support::properties! {
    #![proptest_config(ProptestConfig::with_cases(12))]

    /// A simulation repeats its first runs from their cases.
    #[test]
    fn each_run_replays_and_each_allowed_kind_occurs(settings in any_settings()) {
        let seeds = settings.first_seed..settings.first_seed + 320;
        let is_rare =
            |world: &World<Node>| world.seed().is_multiple_of(4) && world.totals().steps > 20;
        let test = settings.simulation().sometimes("runs go on from here", is_rare);
        let report = test.seeds(seeds).jobs(1).run().unwrap().to_string();
        for &kind in Deviation::ALL {
            let occurs = !report.contains(&format!(" 0 {kind:?}"));
            prop_assert_eq!(occurs, settings.allows(kind), "{:?} in {}", kind, report);
        }
    }

    #[test]
    fn the_text_of_a_case_replays_its_run(settings in any_settings()) {
        let test = settings.simulation().seeds(settings.first_seed..settings.first_seed + 1);
        let report = test.sometimes("it runs", |_| true).count_failures();
        let case = report.example("it runs").unwrap();
        let replay = settings.simulation().replay_exactly(&case).run().unwrap();
        prop_assert_eq!(replay.fingerprint(), report.fingerprint(), "{}", case);
    }
}

#[test]
fn copies_of_the_network_raise_no_false_alarm() {
    let test = || {
        Simulation::new(|world| {
            world.set_network(Network::reliable().with_late_messages());
            let receiver = world.add(|_| ());
            world.add(move |cx| (0..50).for_each(|_| cx.send(receiver, ())));
        })
    };
    test().check();
    test().deviations([Deviation::Lose]).search(1, 1_000).check();
}

#[test]
fn a_fault_can_take_over_from_the_only_faulty_node() {
    let faults = ["isolate", "crash", "pause"].map(|it| format!("{it} n0#1 1s"));
    for earlier in faults.iter().map(String::as_str).chain(["lose-to n1-n0#1 1s"]) {
        for later in ["isolate n1#9 1s", "crash n1#9 1s", "lose-from n1-n2#4 1s"] {
            let test = || {
                let test = Simulation::new(add_nodes).max_faulty(1);
                test.always("one is faulty", |world| count_faulty(world) <= 1)
            };
            test().replay_exactly(&format!("seed 0, {earlier}, instead {later}")).check();
            let both = test().replay_exactly(&format!("seed 0, {earlier}, {later}")).run();
            assert_eq!(both.unwrap_err().property, "faults happen");
        }
    }
}

#[test]
fn no_fault_takes_over_from_one_of_the_setup() {
    let faults: [fn(&mut World<Node>); 3] = [
        |world| world.isolate(NODES[0]),
        |world| world.pause(NODES[0]),
        |world| world.crash(NODES[0], CrashPoint::Unsent),
    ];
    for fault in faults {
        let test = Simulation::new(|world| {
            add_nodes(world);
            fault(world);
        });
        let test = test.max_faulty(1).replay_exactly("seed 0, instead isolate n1#9 1s");
        assert_eq!(test.run().unwrap_err().property, "faults happen");
    }
}

#[test]
fn a_window_that_has_ended_early_leaves_room() {
    let case = "seed 0, lose-to n1-n0#0 900ms, instead isolate n1#5 5ms, crash n2#25 5ms";
    Simulation::new(add_nodes).max_faulty(1).replay_exactly(case).check();
}

#[test]
fn the_copy_of_a_message_takes_over_from_no_later_fault() {
    let test = Simulation::new(|world| {
        let (duplicate, duplicate_delay) = (Chance::of(1, 1), ms(30)..ms(30));
        let delay = ms(1)..ms(1);
        world.set_network(Network { delay, duplicate, duplicate_delay, ..Network::reliable() });
        add_nodes(world);
    });
    let test = test.max_faulty(1).always("n2 is back early", |world| {
        !world.links().is_isolated(NODES[2]) || world.now().as_nanos() < 60_000_000
    });
    let test = test.replay_exactly("seed 0, instead lose-to n1-n0#0 5ms, isolate n2#6 60ms");
    assert_eq!(test.run().unwrap_err().property, "n2 is back early");
}

#[test]
fn no_chain_waits_for_a_node_that_stays_down() {
    let has_takeover = |seed| {
        let test = Simulation::new(|world| {
            add_nodes(world);
            world.crash(NODES[2], CrashPoint::Now);
        });
        let test = test.recovering(|_| false).during(ms(0)..ms(100)).durations([ms(25)]);
        let report = test.seeds(seed..seed + 1).sometimes("it runs", |_| true).count_failures();
        report.example("it runs").unwrap().contains("instead")
    };
    assert!((0..30).any(has_takeover));
}

#[test]
fn random_chains_move_on_under_a_limit() {
    let mut earlier = None;
    let moves_on = move |world: &World<Node>| {
        let isolated = world.ids().find(|id| world.links().is_isolated(*id));
        let before = std::mem::replace(&mut earlier, isolated);
        before.is_some() && isolated.is_some() && before != isolated
    };
    let test = Simulation::new(add_nodes).deviations([Deviation::Isolate]).max_faulty(1);
    let test = test.during(ms(0)..ms(100)).durations([ms(1_000)]).seeds(0..20);
    test.sometimes("it moves on", moves_on).check();
}
