//! The connections of a simulated client. They stall, break, or lose everything in silence.

use super::server::Node;
use kvraft_host::Sockets;
use kvraft_host::resp::Writer;
use labrpc::{Instant, NodeId, Rng, World};
use std::collections::BTreeMap;
use std::mem;

/// A leader of another cluster, which has a higher term.
const FOREIGN_LEADER: &str = "cluster_id:9\r\nserver_id:1\r\nleader_id:1\r\nterm:999\r\n";

#[derive(Default)]
pub(crate) struct Wires {
    all: BTreeMap<usize, Wire>,
    opened: usize,
    /// The server that the client doesn't reach, although the other servers may.
    pub unreachable: Option<NodeId>,
    /// The server whose address another cluster has taken.
    pub taken_over: Option<NodeId>,
}

struct Wire {
    server: NodeId,
    /// The life in which the server has accepted it.
    life: Option<u32>,
    requests: Vec<u8>,
    replies: Vec<u8>,
    /// For how many more ticks its requests are held.
    stall: u64,
    state: State,
}

#[derive(PartialEq)]
enum State {
    Open,
    Broken,
    /// The client has closed it. Its requests can still arrive.
    Closed,
}

impl Wires {
    /// Carries the bytes of one tick. `faults` is the chance in 1,000 of each fault of a request.
    pub(crate) fn carry(&mut self, world: &mut World<Node>, rng: &mut Rng, faults: u32) {
        for id in world.ids().filter(|id| Some(*id) != self.unreachable && !world.is_syncing(*id)) {
            for (link, bytes) in world.node(id).map_or_default(|it| it.output.take()) {
                if let Some(wire) = self.all.get_mut(&link) {
                    wire.replies.extend(bytes);
                }
            }
        }
        self.all.retain(|&link, wire| {
            if wire.stall > 0 || Some(wire.server) == self.unreachable {
                wire.stall = wire.stall.saturating_sub(1);
                return true;
            }
            if Some(wire.server) == self.taken_over && wire.life.is_none() {
                wire.answer_as_foreign_leader();
                return wire.state != State::Closed;
            }
            if !wire.requests.is_empty() && rng.chance(faults, 1_000) {
                wire.stall = *rng.pick(&[5, 50, 300, 300, u64::MAX]).unwrap();
                return true;
            }
            if !wire.requests.is_empty() && rng.chance(faults, 1_000) {
                wire.requests.truncate(rng.below(2 * wire.requests.len() as u64) as usize);
                wire.break_off();
            }
            wire.deliver(link, world)
        });
    }
}

impl Wire {
    fn break_off(&mut self) {
        if self.state == State::Open {
            self.state = State::Broken;
        }
    }

    /// Returns whether the wire is still needed.
    fn deliver(&mut self, link: usize, world: &mut World<Node>) -> bool {
        let (life, is_closed) = (world.life(self.server), self.state == State::Closed);
        if world.node(self.server).is_none() || self.life.is_some_and(|it| it != life) {
            self.break_off();
            return !is_closed;
        }
        if self.requests.is_empty() && !is_closed {
            return true;
        }
        let step = world.poke(self.server, |node, cx| {
            if self.life.replace(life).is_none() {
                node.port().open(link);
            }
            node.port().receive(link, &mem::take(&mut self.requests));
            node.advance(cx);
            if is_closed {
                node.port().close(link);
            }
        });
        step.is_none() || !is_closed
    }

    fn answer_as_foreign_leader(&mut self) {
        let mut writer = Writer::default();
        for line in String::from_utf8_lossy(&mem::take(&mut self.requests)).lines() {
            match line {
                "AUTH" | "CALLS" => writer.status("OK"),
                "INFO" => writer.text(FOREIGN_LEADER),
                "SESSION" => writer.text("0-0"),
                "CALL" | "QUERY" => panic!("the client calls another cluster"),
                _ => {}
            }
        }
        self.replies.extend(writer.output);
    }
}

impl Sockets for Wires {
    fn open(&mut self, _: Instant, address: &str, requests: Vec<u8>) -> usize {
        let server = NodeId::new(address.split_once('.').unwrap().0.parse().unwrap());
        let wire = Wire {
            server,
            life: None,
            requests,
            replies: Vec::new(),
            stall: 0,
            state: State::Open,
        };
        self.opened += 1;
        self.all.insert(self.opened, wire);
        self.opened
    }

    fn close(&mut self, link: usize) {
        self.all.get_mut(&link).unwrap().state = State::Closed;
    }

    fn send(&mut self, link: usize, bytes: &[u8]) {
        self.all.get_mut(&link).unwrap().requests.extend(bytes);
    }

    fn unsent(&self, _: usize) -> usize {
        0
    }

    fn read(&mut self, _: Instant, take: &mut dyn FnMut(usize, Result<&[u8], String>)) {
        for (link, wire) in &mut self.all {
            match wire.state {
                State::Broken => take(*link, Err("it broke".into())),
                State::Open if !wire.replies.is_empty() => {
                    take(*link, Ok(&mem::take(&mut wire.replies)));
                }
                State::Open | State::Closed => {}
            }
        }
    }

    fn next_wakeup(&self, _: Instant) -> Option<Instant> {
        None
    }
}
