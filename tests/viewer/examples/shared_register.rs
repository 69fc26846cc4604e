//! Clients that share a register on three servers without a leader. They read and write at a majority of the
//! servers. Their answers are checked for linearizability, and shown in the picture.
//!
//! ```console
//! cargo run --release -p viewer --example shared_register
//! cargo run --release -p viewer --example shared_register -- careless
//! ```
//!
//! With `careless`, a client returns what it has read before a majority has it. So a later read may return
//! an older value.

use labrpc::{Context, Instant, NodeId, Process};
use linearizability::{CasRegister, RegisterOp, RegisterRet};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::time::Duration;
use workload::{Service, Workload};

const SERVERS: usize = 3;
const CLIENTS: usize = 3;

/// A value of the register. Later writes have higher versions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
struct Value {
    version: u64,
    writer: u64, // if two clients write at the same time, the higher one wins
    number: i64,
}

/// `round` is the number of the client's request. A late reply has an old one.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
enum Message {
    Load { round: u64 },
    Loaded { round: u64, value: Value },
    Store { round: u64, value: Value },
    Stored { round: u64 },
}

impl labrpc::Wire for Message {}

/// Keeps its value on its disk.
struct Server;

/// A client that does one operation after the other.
struct Client {
    call: Option<(u64, RegisterOp)>,
    answer: Option<(u64, RegisterRet)>,
    round: u64,
    request: Option<Message>, // `None` between two operations
    replied: BTreeSet<NodeId>,
    latest: Value,
    timer: Instant,
    careless: bool,
}

impl Service for Client {
    type Model = CasRegister;

    fn on_call(&mut self, cx: &mut Context<'_, Message>, id: u64, op: &RegisterOp) -> bool {
        if self.request.is_some() {
            return false;
        }
        self.call = Some((id, *op));
        self.latest = Value::default();
        self.round += 1;
        self.send(cx, Message::Load { round: self.round });
        true
    }

    fn next_answer(&mut self) -> Option<(u64, RegisterRet)> {
        self.answer.take()
    }
}

impl Client {
    /// Sends a request to all servers.
    fn send(&mut self, cx: &mut Context<'_, Message>, request: Message) {
        self.request = Some(request);
        self.replied.clear();
        self.repeat(cx);
    }

    /// Repeats the request to all servers that haven't replied.
    fn repeat(&mut self, cx: &mut Context<'_, Message>) {
        let Some(request) = self.request else { return };
        let servers = (0..SERVERS as u16).map(NodeId::new);
        servers.filter(|id| !self.replied.contains(id)).for_each(|id| cx.send(id, request));
        self.timer = cx.now + Duration::from_millis(20);
    }
}

impl Process for Client {
    type Message = Message;

    fn on_message(&mut self, cx: &mut Context<'_, Message>, from: NodeId, reply: Message) {
        let (Message::Loaded { round, .. } | Message::Stored { round }) = reply else { return };
        if round != self.round || self.request.is_none() {
            return;
        }
        if let Message::Loaded { value, .. } = reply {
            self.latest = self.latest.max(value);
        }
        self.replied.insert(from);
        if self.replied.len() <= SERVERS / 2 {
            return;
        }
        let (id, op) = self.call.expect("a request belongs to an operation");
        let is_loaded = matches!(reply, Message::Loaded { .. });
        let answer = match op {
            RegisterOp::Write(_) => RegisterRet::Written,
            _ => RegisterRet::Value(self.latest.number),
        };
        if is_loaded && !(self.careless && op == RegisterOp::Read) {
            if let RegisterOp::Write(number) = op {
                let writer = cx.me.index() as u64;
                self.latest = Value { version: self.latest.version + 1, writer, number };
            }
            self.round += 1;
            self.send(cx, Message::Store { round: self.round, value: self.latest });
        } else {
            self.answer = Some((id, answer));
            self.request = None;
        }
    }

    fn on_wakeup(&mut self, cx: &mut Context<'_, Message>) {
        self.repeat(cx);
    }

    fn next_wakeup(&self) -> Option<Instant> {
        self.request.is_some().then_some(self.timer)
    }
}

impl Process for Server {
    type Message = Message;

    fn on_message(&mut self, cx: &mut Context<'_, Message>, from: NodeId, message: Message) {
        let saved: Value = labgob::decode(cx.disk.state()).unwrap_or_default();
        match message {
            Message::Load { round } => cx.send(from, Message::Loaded { round, value: saved }),
            Message::Store { round, value } => {
                if value > saved {
                    cx.disk.save_state(&labgob::encode(&value));
                }
                cx.send(from, Message::Stored { round });
            }
            Message::Loaded { .. } | Message::Stored { .. } => {}
        }
    }

    fn on_wakeup(&mut self, _: &mut Context<'_, Message>) {}

    fn next_wakeup(&self) -> Option<Instant> {
        None
    }
}

fn main() {
    let careless = std::env::args().any(|it| it == "careless");
    let workload = Workload::register().interval(Duration::from_millis(5));
    let test = workload.simulation(|world, clients| {
        for _ in 0..SERVERS {
            world.add_any(|_| Server);
        }
        for _ in 0..CLIENTS {
            clients.add(world, move |cx| Client {
                call: None,
                answer: None,
                round: 0,
                request: None,
                replied: BTreeSet::new(),
                latest: Value::default(),
                timer: cx.now,
                careless,
            });
        }
    });
    test.faulty_nodes((0..SERVERS as u16).map(NodeId::new))
        .during(Duration::ZERO..Duration::from_millis(200))
        .durations([Duration::from_millis(40)])
        .on_failure(workload::page("shared_register.html"))
        .check();
}
