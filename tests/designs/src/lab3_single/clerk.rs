//! A clerk that asks one server at a time.

use super::cache_mistakes::{
    ACCEPTS_OLD_REPLIES, NO_TIMEOUT, RENUMBERS_RETRIES, SAME_ID, SKIPS_LAST_SERVER,
    TIMEOUT_IS_SUCCESS,
};
use super::mistakes::SUCCESS_AFTER_100_TRIES;
use super::{Action, Cx, Message, Reply, Request, RequestId, Variant};
use crate::harmless::WAITS_LONG;
use lab::KvClerk;
use lab::kvraft::kv::Op;
use lab::labrpc::{Instant, NodeId, Process};
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_millis(300);
const LONG_TIMEOUT: Duration = Duration::from_millis(500);
const PAUSE: Duration = Duration::from_millis(50);

enum Timer {
    Off,
    Timeout(Instant),
    Pause(Instant),
}

pub(super) struct Clerk {
    servers: Vec<NodeId>,
    retries_at_random: bool,
    must_register: bool,
    id: RequestId,
    /// The position in `servers` of the server that was asked last, or has answered.
    current: usize,
    /// The running operation.
    op: Option<Op>,
    tries: usize,
    timer: Timer,
    reply: Option<String>,
}

impl Clerk {
    pub(crate) fn new<V: Variant>(cx: &mut Cx<'_>, servers: &[NodeId]) -> Self {
        Self {
            servers: servers.to_vec(),
            retries_at_random: V::RETRIES_AT_RANDOM,
            must_register: V::REGISTERS,
            id: RequestId {
                client: if SAME_ID.is_active() { 7 } else { cx.rng.next_u64() },
                seq: 0,
            },
            current: 0,
            op: None,
            tries: 0,
            timer: Timer::Off,
            reply: None,
        }
    }

    fn send(&mut self, cx: &mut Cx<'_>) {
        let Some(op) = self.op.clone() else { return };
        if SUCCESS_AFTER_100_TRIES.is_active() && self.tries == 100 {
            return self.finish(String::new());
        }
        let action = if self.must_register { Action::Register } else { Action::Execute(op) };
        cx.send(self.servers[self.current], Message::Request(Request { id: self.id, action }));
        self.tries += 1;
        let waits_long = self.retries_at_random || WAITS_LONG.is_active();
        let timeout = if waits_long { LONG_TIMEOUT } else { TIMEOUT };
        self.timer = Timer::Timeout(cx.now + timeout);
    }

    fn send_to_next(&mut self, cx: &mut Cx<'_>) {
        let known = self.servers.len() - usize::from(SKIPS_LAST_SERVER.is_active());
        self.current = (self.current + 1) % known;
        if RENUMBERS_RETRIES.is_active() {
            self.id.seq += 1;
        }
        self.send(cx);
    }

    fn finish(&mut self, value: String) {
        self.op = None;
        self.timer = Timer::Off;
        self.reply = Some(value);
    }

    fn on_reply(&mut self, cx: &mut Cx<'_>, server: usize, reply: Reply) {
        let is_awaited = server == self.current && matches!(self.timer, Timer::Timeout(_));
        match reply {
            // Replies to other copies of the registration have the old ID, so they are ignored.
            Reply::Registered { client } => {
                self.id.client = client;
                self.must_register = false;
                self.current = server;
                self.send(cx);
            }
            Reply::Done(value) => {
                self.current = server;
                self.finish(value);
            }
            Reply::TryAnother if !is_awaited => {}
            Reply::TryAnother if self.tries.is_multiple_of(self.servers.len()) => {
                self.timer = Timer::Pause(cx.now + PAUSE);
            }
            Reply::TryAnother => self.send_to_next(cx),
        }
    }
}

impl KvClerk for Clerk {
    fn start(&mut self, cx: &mut Cx<'_>, op: Op) {
        self.id.seq += 1;
        self.op = Some(op);
        self.tries = 0;
        self.reply = None;
        self.send(cx);
    }

    fn reply(&self) -> Option<&str> {
        self.reply.as_deref()
    }
}

impl Process for Clerk {
    type Message = Message;

    fn on_message(&mut self, cx: &mut Cx<'_>, from: NodeId, message: Message) {
        let Message::Reply(id, reply) = message else { return };
        let Some(server) = self.servers.iter().position(|server| *server == from) else { return };
        if (id == self.id || ACCEPTS_OLD_REPLIES.is_active()) && self.op.is_some() {
            self.on_reply(cx, server, reply);
        }
    }

    fn on_wakeup(&mut self, cx: &mut Cx<'_>) {
        match self.timer {
            Timer::Off => {}
            Timer::Timeout(_) if TIMEOUT_IS_SUCCESS.is_active() => self.finish(String::new()),
            Timer::Timeout(_) if self.retries_at_random => {
                self.current = cx.rng.below(self.servers.len() as u64) as usize;
                self.send(cx);
            }
            Timer::Timeout(_) | Timer::Pause(_) => self.send_to_next(cx),
        }
    }

    fn next_wakeup(&self) -> Option<Instant> {
        match self.timer {
            Timer::Off => None,
            Timer::Timeout(_) if NO_TIMEOUT.is_active() => None,
            Timer::Timeout(end) | Timer::Pause(end) => Some(end),
        }
    }
}
