//! A token ring under `labrpc::Simulation` of 0.6.0, with saved cases.

use labrpc::simulation::{Deviation, Failure, Report};
use labrpc::{AnyProcess, World};
use labrpc::{Context, Instant, NodeId, Process, Simulation};
use std::time::Duration;

#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
struct Token(u64); // its number grows at each hop
impl labrpc::Wire for Token {}

struct Node {
    number: u64, // of the last token that the node has got
    works: bool,
    timer: Instant,
    careless: bool, // plants a bug
}

impl Process for Node {
    type Message = Token;

    fn on_message(&mut self, cx: &mut Context<'_, Token>, _: NodeId, Token(number): Token) {
        if number > self.number {
            if !self.careless {
                cx.disk.save_state(&labgob::encode(&number));
            }
            (self.number, self.works) = (number, true);
            self.timer = cx.now + Duration::from_millis(10);
            cx.note("works", format_args!("with token {number}"));
        }
    }

    fn on_wakeup(&mut self, cx: &mut Context<'_, Token>) {
        self.works = false;
        cx.send(NodeId::new((cx.me.index() as u16 + 1) % 3), Token(self.number + 1));
        self.timer = cx.now + Duration::from_millis(20); // again and again, in case it is lost
    }

    fn next_wakeup(&self) -> Option<Instant> {
        (self.number > 0).then_some(self.timer)
    }
}

/// The `Failure::case` that 0.6.0 has found for the careless ring.
const SAVED: &str = "seed 0, crash n1#2 1ms";

/// A case with each kind of deviation.
const ALL_KINDS: &str = "seed 1, lose n0-n1#1, delay n1-n2#1 20ms, repeat n2-n0#1 20ms, \
    pause n0#8 20ms, isolate n1#12 20ms, crash n2#16 20ms, tear:0 n0#20 20ms, \
    partition:1 n1#24 20ms";

fn ring(careless: bool) -> Simulation<'static, Node> {
    Simulation::new(move |world| {
        for first_token in [1, 0, 0] {
            world.add(move |cx| {
                let number = labgob::decode(cx.disk.state()).unwrap_or(first_token);
                Node { number, works: false, timer: cx.now, careless }
            });
        }
    })
    .always("one node works", |world| world.processes().filter(|it| it.works).count() <= 1)
    .eventually("the token goes round", |world| world.processes().any(|it| it.number > 3))
    .sometimes("a node works", |world| world.processes().any(|it| it.works))
    .during(Duration::ZERO..Duration::from_millis(300))
    .durations([1, 20].map(Duration::from_millis))
    .within(Duration::from_secs(1))
    .jobs(1)
}

pub fn a_bug_is_found() {
    let report: Report = ring(false).seeds(0..5).check();
    assert!(report.runs() >= 5 && report.delivered() > 0, "{report}");
    let search = ring(true).deviations([Deviation::Crash]).search(1, 1_000);
    let failure: Box<Failure> = search.run().unwrap_err();
    assert_eq!(failure.deviations, 1, "{failure}");
    assert!(ring(true).replay(&failure.case.unwrap()).run().is_err());
}

pub fn saved_cases_are_replayed() {
    let failure = ring(true).replay(SAVED).run().unwrap_err();
    assert!(failure.property.contains("one node works"), "{failure}");
    for case in [SAVED, ALL_KINDS] {
        assert_eq!(ring(false).replay(case).check().runs(), 1);
    }
}

/// This function is only type-checked.
fn other_settings(boot: fn(&mut Context<'_, Token>) -> Node) -> Option<usize> {
    let first = NodeId::new(0);
    Simulation::new(move |world: &mut World<AnyProcess<Token>>| {
        world.keep_order();
        world.add_any(boot);
    })
    .poke_at(Duration::ZERO, first, |it, _| it.downcast_mut::<Node>().unwrap().number = 1)
    .always("one node", |world| world.processes_of::<Node>().count() <= 1)
    .eventually("it is up", move |world| world.node_as::<Node>(first).map(drop).ok_or("down"))
    .faulty_nodes([first])
    .max_faulty(1)
    .faulty_messages(|from, to, token| from != to && token.0 > 1)
    .on_failure(viewer::page("ring.html"))
    .check()
    .searched_up_to()
}
