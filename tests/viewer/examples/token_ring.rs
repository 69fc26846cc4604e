//! The program of the guide `docs/learn/PROTOCOLS.md`: tests a small protocol on a thousand seeds.
//!
//! ```console
//! cargo run -p viewer --example token_ring             # passes
//! cargo run -p viewer --example token_ring -- careless # with a bug
//! ```

use labrpc::{
    Context, FaultKind, FaultSchedule, Instant, Kind, Network, NodeId, Plan, Process, Rng, SimTime,
    Trace, World,
};
use serde::{Deserialize, Serialize};
use std::process::ExitCode;
use std::time::Duration;

// ---- the protocol ------------------------------------------------------------------------------

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum Message {
    Token { number: u64 }, // a request: the token, with a number that grows at each hop
    Received { number: u64 }, // its reply
}

impl labrpc::Wire for Message {
    fn kind(&self) -> Kind {
        if let Self::Token { .. } = self { Kind::Request } else { Kind::Reply }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
enum State {
    Waits,
    Works,  // has the token
    Passes, // sends the token to the next node until the reply arrives
}

pub(crate) struct Node {
    next: NodeId,
    number: u64, // the number of the last token that the node had
    state: State,
    timer: Instant,
    careless: bool, // plants a bug
}

impl Node {
    /// Creates the node from its disk, which is empty at the first start.
    fn boot(cx: &mut Context<'_, Message>, next: NodeId, is_first: bool, careless: bool) -> Self {
        let new = if is_first { (1, State::Works) } else { (0, State::Waits) };
        let (number, state) = labgob::decode(cx.disk.state()).unwrap_or(new);
        Self { next, number, state, timer: cx.now, careless }
    }

    fn set_state(&mut self, cx: &mut Context<'_, Message>, number: u64, state: State) {
        (self.number, self.state) = (number, state);
        cx.disk.save_state(&labgob::encode(&(number, state)));
        let what = match state {
            State::Waits => "waits",
            State::Works => "works",
            State::Passes => "passes",
        };
        cx.note(what, format_args!("token {number}"));
    }
}

impl Process for Node {
    type Message = Message;

    fn on_message(&mut self, cx: &mut Context<'_, Message>, from: NodeId, message: Message) {
        match message {
            Message::Token { number } => {
                if number > self.number || self.careless {
                    self.set_state(cx, number, State::Works);
                    self.timer = cx.now + Duration::from_millis(10);
                }
                cx.send(from, Message::Received { number }); // also if it is a duplicate
            }
            Message::Received { number } => {
                if self.state == State::Passes && number == self.number + 1 {
                    self.set_state(cx, self.number, State::Waits);
                }
            }
        }
    }

    fn on_wakeup(&mut self, cx: &mut Context<'_, Message>) {
        if self.state == State::Works {
            self.set_state(cx, self.number, State::Passes);
        }
        cx.send(self.next, Message::Token { number: self.number + 1 });
        self.timer = cx.now + Duration::from_millis(20);
    }

    fn next_wakeup(&self) -> Option<Instant> {
        (self.state != State::Waits).then_some(self.timer)
    }
}

// ---- the test ----------------------------------------------------------------------------------

/// Fails if two nodes have the token.
fn one_token(world: &mut World<Node>) -> Result<(), String> {
    let works = |id: &NodeId| world.node(*id).is_some_and(|node| node.state == State::Works);
    let workers: Vec<NodeId> = world.ids().filter(works).collect();
    if workers.len() > 1 { Err(format!("{workers:?} work at the same time")) } else { Ok(()) }
}

/// Makes a run with faults, then without. Returns the world at the end, or at the failure.
fn run(seed: u64, plan: &Plan, careless: bool, trace: Trace) -> (World<Node>, Result<(), String>) {
    let mut world = World::new(seed, Network::reliable());
    world.set_trace(trace);
    for next in [1, 2, 0].map(NodeId::new) {
        world.add(move |cx| Node::boot(cx, next, next == NodeId::new(1), careless));
    }
    let mut result = plan.run(&mut world, SimTime::ZERO + Duration::from_secs(5), one_token);
    if result.is_ok() {
        world.end_faults(Network::reliable());
        let latest =
            |world: &World<Node>| world.ids().map(|id| world.node(id).unwrap().number).max();
        let before = latest(&world);
        let goes_round = |world: &World<Node>| latest(world) > before.map(|number| number + 3);
        let end = world.run_until(Duration::from_secs(5), goes_round);
        result = end.map(drop).map_err(|error| format!("the token is lost: {error}"));
    }
    (world, result)
}

fn random_plan(seed: u64) -> Plan {
    // The protocol can't survive the loss of a disk, and a full disk makes no difference to it.
    let excluded = [FaultKind::LoseDisk, FaultKind::FullDisk];
    let kinds = FaultKind::ALL.into_iter().filter(|kind| !excluded.contains(kind));
    let schedule = FaultSchedule {
        nodes: (0..3).map(NodeId::new).collect(),
        during: SimTime::ZERO..SimTime::ZERO + Duration::from_secs(5),
        every: Duration::from_millis(200),
        lasts: Duration::from_millis(10)..Duration::from_secs(1),
        max_down: 2,
        network: Network::reliable(),
        kinds: kinds.collect(),
    };
    Plan::random(&mut Rng::stream(seed, [2, 0, 0]), &schedule)
}

/// Tests the protocol on a thousand seeds. Returns a report, and the world of the smallest run that fails.
pub(crate) fn test(careless: bool) -> (String, Option<World<Node>>) {
    for seed in 0..1_000 {
        let plan = random_plan(seed);
        if let Err(why) = run(seed, &plan, careless, Trace::off()).1 {
            let (report, world) = shrink(seed, &plan, careless, &why);
            return (report, Some(world));
        }
    }
    let (world, _) = run(0, &random_plan(0), careless, Trace::off());
    (format!("1000 seeds passed; seed 0: {}\n", world.totals()), None)
}

/// Looks for the smallest plan that fails in the same way, and runs it with a trace.
fn shrink(seed: u64, plan: &Plan, careless: bool, why: &str) -> (String, World<Node>) {
    let is_lost = |why: &str| why.contains("lost"); // the other way to fail
    let fails = |plan: &Plan, seed| {
        let result = run(seed, plan, careless, Trace::off()).1;
        result.is_err_and(|it| is_lost(&it) == is_lost(why))
    };
    let (smallest, new_seed) = plan.shrink(seed, 50, fails);
    let (world, _) = run(new_seed, &smallest, careless, Trace::all());
    let faults = plan.0.len();
    let report = format!(
        "seed {seed}, with {faults} faults: {why}\nseed {new_seed} fails with only:\n{smallest}"
    );
    (report, world)
}

fn main() -> ExitCode {
    let (report, failed) = test(std::env::args().nth(1).is_some_and(|it| it == "careless"));
    print!("{report}");
    let Some(world) = failed else { return ExitCode::SUCCESS };
    viewer::write_html(&world, "token_ring.html").expect("the file can be written");
    println!("open token_ring.html in a browser");
    ExitCode::FAILURE
}
