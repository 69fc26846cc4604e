//! A process whose fields control what it does. It records its messages and wake-ups.

use labrpc::{Context, Instant, Kind, Network, NodeId, Persister, Process, SimTime, Wire, World};
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// A request or a reply, with a number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Msg {
    Ask(u32),
    Answer(u32),
}

/// A request that may precede the sync.
pub const EARLY: Msg = Msg::Ask(u32::MAX);

impl Wire for Msg {
    fn kind(&self) -> Kind {
        match self {
            Self::Ask(_) => Kind::Request,
            Self::Answer(_) => Kind::Reply,
        }
    }

    fn may_precede_sync(&self) -> bool {
        *self == EARLY
    }
}

/// A received message: the time by the node's clock, the sender, and the message.
pub type Heard = (Instant, NodeId, Msg);

pub type Cx<'a> = Context<'a, Msg>;

/// A process for tests. Each other kind of process compiles the simulator once more, so tests extend this one. Set
/// its fields through `World::poke`.
#[derive(Clone, Debug, Default)]
pub struct TestNode {
    /// How many replies the node sends to each request.
    pub answers: u32,
    /// How many records the node appends to its log at each message and wake-up.
    pub writes: u64,
    /// When the node wakes up next, or `None` for never.
    pub timer: Option<Instant>,
    /// Whether the timer stays set after it has fired.
    pub keeps_timer: bool,
    /// Runs at the end of each step for a message.
    pub after_message: Option<fn(&mut Self, &mut Cx<'_>, NodeId, Msg)>,
    /// Runs at the end of each wake-up.
    pub after_wakeup: Option<fn(&mut Self, &mut Cx<'_>)>,
    /// Whether the node takes steps during syncs. Its answers then leave at once, and after each
    /// sync it sends its durable end to this node, as an answer.
    pub reports_syncs_to: Option<NodeId>,
    pub received: Vec<Heard>,
    /// The time of each wake-up, and how many messages had been received by then.
    pub wake_ups: Vec<(Instant, usize)>,
    /// The time at which the node learned of each broken connection, and the other node.
    pub lost: Vec<(Instant, NodeId)>,
}

impl Process for TestNode {
    type Message = Msg;

    fn on_message(&mut self, cx: &mut Cx<'_>, from: NodeId, message: Msg) {
        self.received.push((cx.now, from, message));
        self.write(cx);
        if let Msg::Ask(number) = message {
            for _ in 0..self.answers {
                cx.send(from, Msg::Answer(number));
            }
        }
        if let Some(after_message) = self.after_message {
            after_message(self, cx, from, message);
        }
    }

    fn on_wakeup(&mut self, cx: &mut Cx<'_>) {
        self.wake_ups.push((cx.now, self.received.len()));
        if !self.keeps_timer {
            self.timer = None;
        }
        self.write(cx);
        if let Some(after_wakeup) = self.after_wakeup {
            after_wakeup(self, cx);
        }
    }

    fn on_lost(&mut self, cx: &mut Cx<'_>, peer: NodeId) {
        self.lost.push((cx.now, peer));
    }

    fn next_wakeup(&self) -> Option<Instant> {
        self.timer
    }

    fn steps_during_sync(&self) -> bool {
        self.reports_syncs_to.is_some()
    }

    fn may_leave(&self, message: &Msg, _: &dyn Persister) -> bool {
        matches!(message, Msg::Answer(_))
    }

    fn on_synced(&mut self, cx: &mut Cx<'_>) {
        let end = cx.disk.durable_end().expect("it takes steps during syncs");
        cx.send(self.reports_syncs_to.expect("it has asked for that"), Msg::Answer(end as u32));
    }
}

impl TestNode {
    fn write(&self, cx: &mut Cx<'_>) {
        for _ in 0..self.writes {
            let index = cx.disk.log().end;
            cx.disk.append(index, &index.to_le_bytes());
        }
    }
}

pub const fn ms(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

/// Returns the time that a clock without drift shows `millis` milliseconds after the start.
pub fn at_ms(millis: u64) -> Instant {
    Instant::ZERO + ms(millis)
}

/// A network on which every message takes `delay`.
pub fn exactly(delay: Duration) -> Network {
    Network { delay: delay..delay, ..Network::reliable() }
}

/// Creates a world with `N` nodes that answer each request once.
pub fn test_nodes<const N: usize>(seed: u64, network: Network) -> (World<TestNode>, [NodeId; N]) {
    let mut world = World::new(seed, network);
    let ids = [(); N].map(|()| world.add(|_| TestNode { answers: 1, ..TestNode::default() }));
    (world, ids)
}

pub fn ask(world: &mut World<TestNode>, from: NodeId, to: NodeId, number: u32) {
    send(world, from, to, Msg::Ask(number));
}

pub fn send(world: &mut World<TestNode>, from: NodeId, to: NodeId, message: Msg) {
    world.poke(from, |_, cx| cx.send(to, message)).expect("the sender is up");
}

/// Returns the messages that a node has received since its last restart, each with its sender.
pub fn received(world: &World<TestNode>, id: NodeId) -> Vec<(NodeId, Msg)> {
    let process = world.node(id).expect("the node is up");
    process.received.iter().map(|&(_, from, message)| (from, message)).collect()
}

/// Returns the time at which a node received each message, by the node's clock.
pub fn times(world: &World<TestNode>, id: NodeId) -> Vec<Instant> {
    world.node(id).expect("the node is up").received.iter().map(|&(at, ..)| at).collect()
}

pub fn wake_ups(world: &World<TestNode>, id: NodeId) -> Vec<Instant> {
    world.node(id).expect("the node is up").wake_ups.iter().map(|&(at, _)| at).collect()
}

pub fn set_timer(world: &mut World<TestNode>, id: NodeId, timer: Instant) {
    world.poke(id, |process, _| process.timer = Some(timer)).expect("the node is up");
}

/// Runs the world until `millis` milliseconds after its start.
pub fn run_to(world: &mut World<TestNode>, millis: u64) {
    let end = SimTime::ZERO + ms(millis);
    while world.step_until(end) {}
}
