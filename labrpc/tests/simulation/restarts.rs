//! Faults at restarts, nodes that recover, and lost disks.

use crate::{A, B, ms};
use labrpc::simulation::Report;
use labrpc::{
    Context, Deviation, Instant, Network, NodeId, Persister, Process, Simulation, Wire, World,
};

const C: NodeId = NodeId::new(2);

#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
enum Message {
    Ask { life: u8 },
    Answer { life: u8 },
    Beat,
}

impl Wire for Message {}

/// Asks both peers every 10 ms until both have answered, and then sends heartbeats.
struct Node {
    /// Counts its boots on this disk, from 1.
    life: u8,
    answered: Vec<NodeId>,
    has_old_answer: bool,
    timer: Instant,
}

impl Node {
    fn is_recovering(&self) -> bool {
        self.life > 1 && self.answered.len() < 2
    }
}

impl Process for Node {
    type Message = Message;

    fn on_message(&mut self, cx: &mut Context<'_, Message>, from: NodeId, message: Message) {
        match message {
            Message::Ask { life } if !self.is_recovering() => {
                cx.send(from, Message::Answer { life });
            }
            Message::Answer { life } if life != self.life => self.has_old_answer = true,
            Message::Answer { .. } if !self.answered.contains(&from) => self.answered.push(from),
            _ => {}
        }
    }

    fn on_wakeup(&mut self, cx: &mut Context<'_, Message>) {
        self.timer = cx.now + ms(10);
        let life = self.life;
        for peer in [A, B, C] {
            if peer != cx.me {
                cx.send(
                    peer,
                    if self.is_recovering() { Message::Ask { life } } else { Message::Beat },
                );
            }
        }
    }

    fn next_wakeup(&self) -> Option<Instant> {
        Some(self.timer)
    }
}

fn simulation() -> Simulation<'static, Node> {
    let test = Simulation::new(|world| {
        world.set_network(Network { delay: ms(1)..ms(1), ..Network::reliable() });
        for _ in 0..3 {
            world.add(|cx| {
                let life = cx.disk.state().first().map_or(1, |it| it.saturating_add(1));
                cx.disk.save_state(&[life]);
                Node { life, answered: Vec::new(), has_old_answer: false, timer: cx.now }
            });
        }
    });
    test.during(ms(0)..ms(200)).durations([ms(5), ms(100)]).within(ms(100)).seeds(0..200)
}

fn story(case: &str) -> String {
    let report = simulation().max_lost_disks(1).replay_exactly(case).check();
    report.story().unwrap().into()
}

#[test]
fn a_late_message_arrives_just_after_the_restart_or_else_at_its_time() {
    for fault in ["delay-to-restart", "repeat-at-restart"] {
        for (lag, crash, arrival) in
            [(0, ", crash n1#9 5ms", "26.0"), (3, ", crash n1#9 5ms", "29.0"), (0, "", "101.0")]
        {
            // A delayed message is one step fewer before the crash.
            let crash =
                if fault.starts_with("delay") { crash.replace("#9", "#8") } else { crash.into() };
            let story = story(&format!("seed 0, {fault}:{lag}ms n0-n1#0 100ms{crash}"));
            let line = format!("{arrival}ms   n1 gets Beat from n0, sent at 0.0ms [n0-n1#0 n1#");
            assert_eq!(story.matches(", sent at").count(), 1, "{story}");
            assert!(story.contains(&line), "{line} in {story}");
        }
    }
}

#[test]
fn random_runs_deliver_old_answers_while_a_node_recovers() {
    let is_fooled = |it: &Node| it.has_old_answer && it.answered.is_empty() && it.life > 2;
    let test =
        simulation().always("no answer is old", move |world| !world.processes().any(is_fooled));
    let report = test.count_failures();
    assert!(report.failed_runs() * 10 > report.runs(), "{report}");
}

#[test]
fn a_recovering_node_counts_as_faulty() {
    let all_recover = |world: &World<Node>| !world.processes().any(Node::is_recovering);
    let test = || simulation().max_faulty(1).eventually("all recover", all_recover);
    assert!(test().count_failures().failed_runs() > 0);
    test()
        .recovering(Node::is_recovering)
        .sometimes("one recovers", move |world| !all_recover(world))
        .check();
}

#[test]
fn a_chain_waits_for_a_recovering_node() {
    let stuck_runs = |test: Simulation<'_, Node>| {
        let test = test.deviations([Deviation::Crash, Deviation::Isolate]);
        let all_recover = |world: &World<Node>| !world.processes().any(Node::is_recovering);
        test.eventually("all recover", all_recover).count_failures().failed_runs()
    };
    assert!(stuck_runs(simulation().recovering(Node::is_recovering)) < stuck_runs(simulation()));
}

#[test]
fn disks_are_lost_only_up_to_the_limit() {
    let test = |allowed: usize, expected: usize| {
        let test = Simulation::new(|world| {
            for _ in 0..3 {
                let node = world.add(|_| ());
                world.poke(node, |(), cx| cx.disk.save_state(b"data"));
            }
        });
        test.max_lost_disks(allowed).always("few disks are lost", move |world| {
            world.ids().filter(|id| world.disk(*id).state().is_empty()).count() <= expected
        })
    };
    for limit in 0..3 {
        test(limit, limit).search(3, 2_000).check();
        test(limit, limit).seeds(0..200).check();
        assert_eq!(
            test(limit + 1, limit)
                .search(3, 100_000)
                .deviations([Deviation::Crash])
                .run()
                .unwrap_err()
                .deviations,
            limit + 1
        );
    }
    let failure = test(1, 0).run().unwrap_err();
    assert!(failure.to_string().contains("crashes, and loses its disk"), "{failure}");
    let case = failure.case.unwrap();
    assert_eq!(test(0, 0).replay_exactly(&case).run().unwrap_err().property, "faults happen");
}

#[test]
fn a_story_states_only_what_has_happened() {
    let text = story("seed 0, isolate n1#1 500ms, instead isolate n2#7 20ms");
    assert!(text.contains("n1 is cut off for 21.0ms\n"), "{text}");
    let text = story("seed 0, lose-to n0-n1#1 1s");
    assert!(text.contains("all messages to n1 for 189.0ms"), "{text}");
    let text = story("seed 0, tear-sends:2 n1#1 500ms");
    assert!(text.contains("n1 wakes up; sends Beat to n2 [n1#1]"), "{text}");
    assert!(text.contains("n1 crashes before it has sent Beat to n0"), "{text}");
    assert!(!text.contains("n0 misses"), "{text}");
}

#[test]
fn the_numbers_of_a_story_name_its_points_in_a_case() {
    let text = story("seed 0");
    let line = text.lines().find(|it| it.contains("21.0ms   n2 gets Beat from n1")).unwrap();
    let (message, step) =
        line.rsplit_once('[').unwrap().1.trim_end_matches(']').split_once(' ').unwrap();
    assert!(
        story(&format!("seed 0, lose {message}")).contains("21.0ms ! Beat from n1 to n2 is lost")
    );
    let paused = story(&format!("seed 0, pause {step} 5ms"));
    let next = paused.split_once(line).unwrap().1.lines().nth(1).unwrap();
    assert!(next.contains("21.0ms ! n2 pauses"), "{paused}");
}

#[test]
fn a_time_limit_ends_the_runs() {
    let endless = || simulation().seeds(5..u64::MAX).time_limit(ms(0)).jobs(1);
    let report = endless().count_failures();
    assert!(report.to_string().contains("1 run with random faults, seeds 5..6"), "{report}");
    let report = simulation().seeds(0..9).search(3, u64::MAX).time_limit(ms(0)).jobs(1).run();
    let text = report.map_or_else(|it| it.to_string(), |it| it.to_string());
    assert!(
        text.contains("with 0 deviations: ONLY the first 1 of 9, then the time was up"),
        "{text}"
    );
    assert_eq!(simulation().time_limit(ms(3_600_000)).check().runs(), 200);
}

#[test]
fn each_counted_failure_is_a_seed_that_fails_by_itself() {
    let test = |seeds| simulation().seeds(seeds).always("A is up", |world| world.node(A).is_some());
    let report = test(0..20).count_failures();
    let failing = (0..20).filter(|it| test(*it..it + 1).count_failures().failed_runs() == 1);
    assert_eq!(report.failed_runs(), failing.count() as u64);
    assert!(report.to_string().starts_with(&format!("{} of 20 runs", report.failed_runs())));
    let failure = test(0..1).replay_exactly(&report.example("A is up").unwrap()).run().unwrap_err();
    assert_eq!(failure.property, "A is up");
}

#[test]
fn runs_go_on_from_a_rare_situation_whatever_the_number_of_threads() {
    let is_rare = |world: &World<Node>| world.life(A) == 1 && world.is_paused(B);
    let test = || simulation().during(ms(0)..ms(60)).seeds(0..768).sometimes("rare", is_rare);
    let runs_with_it = |report: &Report| {
        let text = report.to_string();
        let (_, count) = text.split_once("\"rare\": in ").unwrap();
        count.split_once(' ').unwrap().0.parse::<u64>().unwrap()
    };
    let (alone, continued) = (test().count_failures(), test().jobs(1).check());
    assert!(runs_with_it(&continued) > runs_with_it(&alone) + 200, "{alone}\n{continued}");
    assert_eq!(test().jobs(3).check().fingerprint(), continued.fingerprint());
}
