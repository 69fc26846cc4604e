//! A service with seven handlers, and its clients, for the labs' own tests of labrpc.

use labrpc::{Context, Instant, Kind, Network, NodeId, Process, Wire, World};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

pub const SERVER: NodeId = NodeId::new(0);

/// A request to one of the handlers.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Request {
    /// Logs a text and parses it as a number.
    H1(String),
    /// Logs a number and returns it as text.
    H2(i64),
    /// Negates a number, after 20 seconds.
    H3(i64),
    /// Takes a `Pair` in a `Box`, like the pointer in the labs.
    H4(Box<Pair>),
    /// Takes a `Pair` as a plain value.
    H5(Pair),
    /// Counts the bytes of a text.
    H6(String),
    /// Returns a text with this number of letters.
    H7(usize),
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Pair {
    pub x: i64,
    pub y: i64,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Reply {
    Number(i64),
    Text(String),
}

impl Reply {
    pub fn text(text: &str) -> Self {
        Self::Text(text.to_string())
    }

    /// Returns the reply of the handler `H2` to this number.
    pub fn named(number: i64) -> Self {
        Self::Text(format!("handler2-{number}"))
    }
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Message {
    Call { number: u64, request: Request },
    Return { number: u64, reply: Reply },
}

impl Wire for Message {
    fn kind(&self) -> Kind {
        match self {
            Self::Call { .. } => Kind::Request,
            Self::Return { .. } => Kind::Reply,
        }
    }
}

/// A server or a client. Each uses only some of the fields.
#[derive(Clone, Debug, Default)]
pub struct Node {
    /// The arguments logged by H1 and H2.
    pub log: Vec<String>,
    /// Replies that the server will send later.
    slow: VecDeque<(Instant, NodeId, Message)>,
    calls: u64,
    /// The replies that the client has received, by the number of the call.
    pub replies: BTreeMap<u64, Reply>,
    /// The client's next requests. Each is sent when the previous call has returned.
    pub to_do: VecDeque<Request>,
}

impl Node {
    fn handle(&mut self, request: Request) -> Reply {
        match request {
            Request::H1(text) => {
                self.log.push(text.clone());
                Reply::Number(text.parse().unwrap_or(0))
            }
            Request::H2(number) => {
                self.log.push(number.to_string());
                Reply::named(number)
            }
            Request::H3(number) => Reply::Number(-number),
            Request::H4(_) => Reply::text("pointer"),
            Request::H5(_) => Reply::text("no pointer"),
            Request::H6(text) => Reply::Number(i64::try_from(text.len()).unwrap()),
            Request::H7(letters) => Reply::Text("y".repeat(letters)),
        }
    }

    fn call(&mut self, cx: &mut Context<'_, Message>, request: Request) -> u64 {
        self.calls += 1;
        cx.send(SERVER, Message::Call { number: self.calls, request });
        self.calls
    }
}

impl Process for Node {
    type Message = Message;

    fn on_message(&mut self, cx: &mut Context<'_, Message>, from: NodeId, message: Message) {
        match message {
            Message::Call { number, request } => {
                let takes_long = matches!(request, Request::H3(_));
                let answer = Message::Return { number, reply: self.handle(request) };
                if takes_long {
                    self.slow.push_back((cx.now + Duration::from_secs(20), from, answer));
                } else {
                    cx.send(from, answer);
                }
            }
            Message::Return { number, reply } => {
                self.replies.insert(number, reply);
                if let Some(next) = self.to_do.pop_front() {
                    self.call(cx, next);
                }
            }
        }
    }

    fn on_wakeup(&mut self, cx: &mut Context<'_, Message>) {
        while self.next_wakeup().is_some_and(|due| due <= cx.now) {
            let (_, to, answer) = self.slow.pop_front().expect("a reply is due");
            cx.send(to, answer);
        }
    }

    fn next_wakeup(&self) -> Option<Instant> {
        self.slow.front().map(|&(due, ..)| due)
    }
}

/// A world with one server, and methods like those of the labs.
pub struct Lab {
    pub world: World<Node>,
}

impl Lab {
    pub fn new(network: Network) -> Self {
        let mut world = World::new(1, network);
        world.add(|_| Node::default());
        Self { world }
    }

    pub fn client(&mut self) -> NodeId {
        self.world.add(|_| Node::default())
    }

    /// Starts a call and returns its number.
    pub fn start(&mut self, client: NodeId, request: Request) -> u64 {
        self.world.poke(client, |node, cx| node.call(cx, request)).expect("the client is up")
    }

    /// Starts a sequence of calls. Each begins when the previous one has returned.
    pub fn start_all(&mut self, client: NodeId, requests: impl IntoIterator<Item = Request>) {
        let started = self.world.poke(client, |node, cx| {
            node.to_do.extend(requests);
            let first = node.to_do.pop_front().expect("a request");
            node.call(cx, first);
        });
        started.expect("the client is up");
    }

    pub fn reply(&self, client: NodeId, call: u64) -> Option<&Reply> {
        self.world.node(client).expect("the client is up").replies.get(&call)
    }

    /// Makes a call and waits for the reply, for at most a second of simulated time.
    pub fn call(&mut self, client: NodeId, request: Request) -> Option<Reply> {
        let call = self.start(client, request);
        let returned =
            |world: &World<Node>| world.node(client).unwrap().replies.contains_key(&call);
        self.world.run_until(Duration::from_secs(1), returned).ok()?;
        self.reply(client, call).cloned()
    }

    /// Returns how many requests the server has handled.
    pub fn count(&self) -> u64 {
        self.world.traffic(SERVER).rpcs_in_this_life
    }

    pub fn log(&self) -> &[String] {
        &self.world.node(SERVER).expect("the server is up").log
    }
}
