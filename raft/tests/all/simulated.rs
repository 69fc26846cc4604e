//! Three servers in a simulated world.

use labrpc::{Context, Instant, Network, NodeId, Process, World};
use raft::{Config, Consensus, Message, Raft, Status};
use std::collections::VecDeque;
use std::time::Duration;

pub const PEERS: [NodeId; 3] = [NodeId::new(0), NodeId::new(1), NodeId::new(2)];

/// A service that drops its commands.
pub struct Server {
    raft: Raft,
    /// If set, the server is behind a slow link: an append with entries needs this time, and they come one after the
    /// other. Other messages overtake them.
    delay: Option<Duration>,
    arriving: VecDeque<(Instant, NodeId, Message)>,
    /// The number of delayed appends.
    pub appends: u32,
}

impl Server {
    fn apply(&mut self, cx: &Context<'_, Message>) {
        while self.raft.next_applied(&*cx.disk).is_some() {}
    }
}

impl Process for Server {
    type Message = Message;

    fn on_message(&mut self, cx: &mut Context<'_, Message>, from: NodeId, message: Message) {
        if let Some(delay) = self.delay
            && matches!(&message, Message::AppendEntries(append) if !append.entries.is_empty())
        {
            let start = self.arriving.back().map_or(cx.now, |(at, ..)| *at);
            self.arriving.push_back((start + delay, from, message));
            self.appends += 1;
        } else {
            self.raft.on_message(cx, from, message);
        }
        self.apply(cx);
    }

    fn on_wakeup(&mut self, cx: &mut Context<'_, Message>) {
        while self.arriving.front().is_some_and(|(at, ..)| *at <= cx.now) {
            let (_, from, message) = self.arriving.pop_front().expect("there is a first one");
            self.raft.on_message(cx, from, message);
        }
        if self.raft.next_wakeup().is_some_and(|at| at <= cx.now) {
            self.raft.on_wakeup(cx);
        }
        self.apply(cx);
    }

    fn next_wakeup(&self) -> Option<Instant> {
        self.arriving.front().map(|(at, ..)| *at).into_iter().chain(self.raft.next_wakeup()).min()
    }

    fn on_lost(&mut self, cx: &mut Context<'_, Message>, peer: NodeId) {
        self.arriving.retain(|(_, from, _)| *from != peer);
        self.raft.on_lost(cx, peer);
    }
}

/// Starts the servers. See [`Server`] for `delay`.
pub fn start(
    seed: u64,
    delay: Option<Duration>,
    config: &dyn Fn(NodeId) -> Config,
) -> World<Server> {
    let mut world = World::new(seed, Network::reliable());
    for config in PEERS.map(config) {
        world.add(move |cx| {
            let raft = Raft::boot(cx, &PEERS, config.clone());
            Server { raft, delay, arriving: VecDeque::new(), appends: 0 }
        });
    }
    world
}

pub fn status(world: &World<Server>, id: NodeId) -> Status {
    world.node(id).expect("the server is up").raft.status()
}

pub fn leader(world: &World<Server>) -> Option<NodeId> {
    PEERS.into_iter().find(|&id| status(world, id).is_leader)
}

pub fn propose(world: &mut World<Server>, leader: NodeId, command: &[u8]) {
    world.poke(leader, |server, cx| server.raft.propose(cx, command)).unwrap().unwrap();
}
