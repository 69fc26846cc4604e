//! The program of the guide `docs/learn/PROTOCOLS.md`: tests a small protocol on a thousand seeds.
//!
//! ```console
//! cargo run -p viewer --example token_ring             # passes
//! cargo run -p viewer --example token_ring -- careless # with a bug
//! ```

use labrpc::{Context, Instant, NodeId, Process, Simulation};
use std::time::Duration;

#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub(crate) struct Token(u64); // its number grows at each hop
impl labrpc::Wire for Token {}

pub(crate) struct Node {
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

pub(crate) fn simulation(careless: bool) -> Simulation<'static, Node> {
    let mut after_faults = None; // each run gets its own copy
    Simulation::new(move |world| {
        for first_token in [1, 0, 0] {
            world.add(move |cx| {
                let number = labgob::decode(cx.disk.state()).unwrap_or(first_token);
                Node { number, works: false, timer: cx.now, careless }
            });
        }
    })
    .always("one node works", |world| world.processes().filter(|it| it.works).count() <= 1)
    .eventually("the token goes round", move |world| {
        let latest = world.processes().map(|it| it.number).max().unwrap();
        latest > *after_faults.get_or_insert(latest) + 3
    })
    .sometimes("all nodes are down", |world| world.processes().count() == 0)
}

fn main() {
    let careless = std::env::args().any(|it| it == "careless");
    simulation(careless).on_failure(viewer::page("token_ring.html")).check();
}
