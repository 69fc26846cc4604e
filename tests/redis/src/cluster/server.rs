//! One server with its real frontend, driven as the package `runtime` drives it.

use super::wires::{Content, Host, Packet, Stream, address, server_at};
use crate::case::Limits;
use crate::history::EPOCH_MS;
use kvraft::rsm::{self, Once};
use kvraft::store::Store;
use kvraft_server::metrics::Published;
use kvraft_server::{Figures, Server, ServerMessage, StoreDispatch};
use kvraft_server::{Shared, Sockets};
use labrpc::{Context, Instant, NodeId, Persister, Process};
use runtime::internal::Work;
use runtime::{Frontend, Output, Status};
use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::path::PathBuf;
use std::rc::Rc;
use std::time::Duration;

/// How many bytes one read returns at most.
const BUFFER: usize = 64 << 10;

/// The time until the next turn, if input is left.
const TURN: Duration = Duration::from_micros(20);

/// How often a timer can fire in one turn.
const MAX_WAKEUPS: usize = 16;

type Cx<'a> = Context<'a, ServerMessage>;

thread_local! {
    /// The time of day in the present step. The frontend takes a function for it.
    static TIME_OF_DAY: Cell<Duration> = const { Cell::new(Duration::ZERO) };
    /// See [`Limits::clock_skew_ms`].
    static CLOCK_SKEW: Cell<Duration> = const { Cell::new(Duration::ZERO) };
}

pub struct Node {
    /// The first server of the group. The servers themselves count from 0 in each group.
    first: usize,
    size: usize,
    server: Server,
    frontend: Box<dyn Frontend<Server>>,
    status: Status,
    loopback: VecDeque<ServerMessage>,
    /// The accepted connections by their numbers, which are used again.
    clients: BTreeMap<usize, Client>,
    /// The connections to read in the next turn. As with real sockets, no other is looked at.
    unread: BTreeSet<usize>,
    next_turn: Instant,
    links: Links,
}

#[derive(PartialEq)]
enum Input {
    Open,
    /// The client has closed its direction, but there may be bytes to read.
    Ending,
    Ended,
}

struct Client {
    stream: Stream,
    bytes: VecDeque<u8>,
    input: Input,
    has_more: bool,
}

/// The links that the server has opened, and all packets that it wants to send.
#[derive(Clone)]
struct Links(Rc<RefCell<LinkState>>);

struct LinkState {
    me: NodeId,
    last_number: u64,
    open: BTreeMap<usize, Link>,
    packets: Vec<Packet>,
}

struct Link {
    stream: Stream,
    greeting: Vec<u8>,
    arrived: Vec<Content>,
}

fn free_number<T>(used: &BTreeMap<usize, T>) -> usize {
    (0..=used.len()).find(|number| !used.contains_key(number)).expect("one of them is free")
}

/// Runs a step of a server in which its group is alone. Messages to itself stay in `loopback`.
fn step<T>(
    cx: &mut Cx<'_>,
    first: usize,
    loopback: &mut VecDeque<ServerMessage>,
    step: impl FnOnce(&mut Cx<'_>) -> T,
) -> T {
    let start =
        Duration::from_millis(EPOCH_MS.unsigned_abs()) + CLOCK_SKEW.get() * cx.me.index() as u32;
    TIME_OF_DAY.set(start + cx.now.since(Instant::ZERO));
    let (me, mut outbox) = (NodeId::new((cx.me.index() - first) as u16), Vec::new());
    let mut inner = cx.nested(&mut outbox);
    inner.me = me;
    let result = step(&mut inner);
    for (to, message) in outbox {
        if to == me {
            loopback.push_back(message);
        } else {
            cx.send(NodeId::new((first + to.index()) as u16), message);
        }
    }
    result
}

/// Lets a leader run a round, which takes no simulated time. Returns whether there was one.
fn work(cx: &mut Cx<'_>, frontend: &mut dyn Frontend<Server>, server: &Server) -> bool {
    frontend.extension().is_some_and(|it| it.work(server, Work { now: cx.now, disk: &*cx.disk }))
}

/// Returns the settings of `kvraft serve`.
fn config(me: usize, limits: Limits) -> rsm::Config {
    let options = replicated::host::Options {
        election_timeout: Duration::from_millis(500),
        has_machine: false,
        users: None,
        segment_bytes: 0,
        me: me as u16,
        peers: Vec::new(),
        through: Vec::new(),
        listen: None,
        metrics: None,
        certificates: None,
        password: None,
        data: PathBuf::new(),
        record: None,
        log_limit: limits.log_limit.unwrap_or(256 << 20),
        part_bytes: limits.log_limit.map_or(1 << 20, |limit| limit as usize / 8),
        max_data: 0,
        max_output: 0,
        max_clients: 0,
    };
    options.config()
}

impl Node {
    pub fn boot(cx: &mut Cx<'_>, group: &[NodeId], limits: Limits) -> Self {
        CLOCK_SKEW.set(Duration::from_millis(limits.clock_skew_ms.unwrap_or(0)));
        let (first, mut loopback) = (group[0].index(), VecDeque::new());
        let server = step(cx, first, &mut loopback, |cx| {
            let ids: Vec<NodeId> = (0..group.len() as u16).map(NodeId::new).collect();
            let store = Store::with_executor(limits.max_data.unwrap_or(1 << 30));
            let once = match limits.sessions {
                Some(sessions) => Once::with_min_sessions(store, sessions),
                None => Once::new(store),
            };
            let replica = rsm::Server::boot(cx, &ids, once, config(cx.me.index(), limits));
            Server::new(cx, replica)
        });
        let shared = Shared::new(None, cx.rng.next_u64());
        shared.set_time_of_day(|| TIME_OF_DAY.get());
        if let Some(limit) = limits.max_input {
            shared.limit_input(limit);
        }
        let (me, last_number) = (cx.me, cx.rng.next_u64() >> 1);
        let state = LinkState { me, last_number, open: BTreeMap::new(), packets: Vec::new() };
        let links = Links(Rc::new(RefCell::new(state)));
        let addresses = group.iter().copied().map(address).collect();
        let mut dispatch = StoreDispatch::new(shared, links.clone(), addresses);
        if let Some(bytes) = limits.parcel_bytes {
            dispatch = dispatch.with_parcel_bytes(bytes);
        }
        let connect = dispatch.connector();
        let figures = Figures::new(1, Published::default());
        let frontend = Box::new(replicated::host::simulated_frontend(connect, dispatch, figures));
        let (status, clients, unread) = Default::default();
        let (size, next_turn) = (group.len(), cx.now);
        let mut node = Self {
            first,
            size,
            server,
            frontend,
            status,
            loopback,
            clients,
            unread,
            next_turn,
            links,
        };
        node.turn(cx);
        node
    }

    pub fn knows_leader(&self) -> bool {
        self.server.leader().is_some()
    }

    pub fn store(&self) -> &Store {
        self.server.server().service().service()
    }

    /// Returns the last entry that the store has, unless it is loading a snapshot.
    pub fn applied(&self) -> Option<raft::Index> {
        (!self.server.server().is_loading()).then(|| self.server.server().applied())
    }

    /// Returns what the server has sent. Call this only when its writes are durable.
    pub fn take_packets(&self) -> Vec<Packet> {
        std::mem::take(&mut self.links.0.borrow_mut().packets)
    }

    fn send(&self, packet: Packet) {
        self.links.0.borrow_mut().packets.push(packet);
    }

    pub fn on_packets(&mut self, cx: &mut Cx<'_>, packets: Vec<Packet>) {
        for Packet { stream, is_reply, content } in packets {
            if is_reply {
                let links = &mut self.links.0.borrow_mut().open;
                if let Some(link) = links.values_mut().find(|link| link.stream == stream) {
                    link.arrived.push(content);
                }
                continue;
            }
            let client = self.clients.iter_mut().find(|(_, client)| client.stream == stream);
            match (content, client) {
                (Content::Open, _) => self.accept(stream),
                (_, None) => {}
                (Content::Data(bytes), Some((number, client))) => {
                    client.bytes.extend(&bytes);
                    self.unread.insert(*number);
                }
                (Content::End, Some((number, client))) => {
                    client.input = Input::Ending;
                    self.unread.insert(*number);
                }
                (Content::Reset, Some((&number, _))) => self.close(number),
            }
        }
        self.turn(cx);
    }

    fn accept(&mut self, stream: Stream) {
        let number = free_number(&self.clients);
        let client = Client { stream, bytes: VecDeque::new(), input: Input::Open, has_more: false };
        self.clients.insert(number, client);
        self.frontend.open(number);
        self.send(stream.reply(Content::Open));
    }

    fn close(&mut self, number: usize) {
        self.clients.remove(&number);
        self.unread.remove(&number);
        self.frontend.close(number);
    }

    /// Does one turn of the runtime's loop.
    fn turn(&mut self, cx: &mut Cx<'_>) {
        let touched = self.read();
        let Self { first, server, frontend, status, loopback, .. } = self;
        status.has_room = cx.disk.has_room();
        let (mut wakeups, mut has_worked) = (0, false);
        loop {
            step(cx, *first, loopback, |cx| frontend.advance(server, cx, status));
            if loopback.is_empty() {
                if !has_worked && step(cx, *first, loopback, |cx| work(cx, &mut **frontend, server))
                {
                    has_worked = true;
                    continue;
                }
                wakeups += 1;
                if wakeups > MAX_WAKEUPS || server.next_wakeup().is_none_or(|at| at > cx.now) {
                    break;
                }
                step(cx, *first, loopback, |cx| server.on_wakeup(cx));
            }
            while let Some(message) = loopback.pop_front() {
                step(cx, *first, loopback, |cx| server.on_message(cx, cx.me, message));
            }
        }
        self.write(touched);
        self.status.last_sent = Some(cx.now);
        self.next_turn = cx.now + TURN;
    }

    /// Gives input to the frontend. Returns the connections that `write` must look at.
    fn read(&mut self) -> BTreeSet<usize> {
        let mut touched = BTreeSet::new();
        for number in std::mem::take(&mut self.unread) {
            let client = self.clients.get_mut(&number).expect("it is open");
            if std::mem::take(&mut client.has_more) {
                self.frontend.receive(number, &[]);
                touched.insert(number);
            } else if !self.frontend.wants_input(number) {
                // It is read again when it has output, or more input.
            } else if !client.bytes.is_empty() {
                let (bytes, _) = client.bytes.as_slices();
                let length = bytes.len().min(BUFFER);
                self.frontend.receive(number, &bytes[..length]);
                client.bytes.drain(..length);
                touched.insert(number);
            } else if client.input == Input::Ending {
                client.input = Input::Ended;
                self.frontend.end_input(number);
                touched.insert(number);
            }
        }
        touched
    }

    fn write(&mut self, mut touched: BTreeSet<usize>) {
        let mut closing = BTreeSet::new();
        while let Some(Output { client: number, bytes, close, has_more }) =
            self.frontend.next_output()
        {
            let bytes = std::mem::take(bytes);
            let Some(client) = self.clients.get_mut(&number) else { continue };
            client.has_more |= has_more;
            let packet = (!bytes.is_empty()).then(|| client.stream.reply(Content::Data(bytes)));
            self.links.0.borrow_mut().packets.extend(packet);
            closing.extend(close.then_some(number));
            touched.insert(number);
        }
        for number in touched {
            let Client { stream, bytes, input, has_more } = &self.clients[&number];
            let is_done = *input == Input::Ended && !has_more && self.frontend.is_answered(number);
            if is_done || closing.contains(&number) {
                self.send(stream.reply(Content::End));
                self.close(number);
            } else if *has_more || !bytes.is_empty() || *input == Input::Ending {
                self.unread.insert(number);
            }
        }
    }

    /// Returns the number that a server has within this group, if it belongs to it.
    fn peer(&self, id: NodeId) -> Option<NodeId> {
        id.index()
            .checked_sub(self.first)
            .filter(|it| *it < self.size)
            .map(|it| NodeId::new(it as u16))
    }
}

impl Process for Node {
    type Message = ServerMessage;

    fn on_message(&mut self, cx: &mut Cx<'_>, from: NodeId, message: ServerMessage) {
        let from = self.peer(from).expect("only its own group sends it messages");
        step(cx, self.first, &mut self.loopback, |cx| self.server.on_message(cx, from, message));
        self.turn(cx);
    }

    fn on_wakeup(&mut self, cx: &mut Cx<'_>) {
        self.turn(cx);
    }

    fn on_lost(&mut self, cx: &mut Cx<'_>, peer: NodeId) {
        if let Some(peer) = self.peer(peer) {
            step(cx, self.first, &mut self.loopback, |cx| self.server.on_lost(cx, peer));
            self.turn(cx);
        }
    }

    fn next_wakeup(&self) -> Option<Instant> {
        let turn = (!self.unread.is_empty()).then_some(self.next_turn);
        [self.server.next_wakeup(), self.frontend.next_wakeup(), turn].into_iter().flatten().min()
    }

    fn steps_during_sync(&self) -> bool {
        self.server.steps_during_sync()
    }

    fn may_leave(&self, message: &ServerMessage, disk: &dyn Persister) -> bool {
        self.server.may_leave(message, disk)
    }

    fn on_synced(&mut self, cx: &mut Cx<'_>) {
        step(cx, self.first, &mut self.loopback, |cx| self.server.on_synced(cx));
        self.turn(cx);
    }
}

impl Sockets for Links {
    fn open(&mut self, _: Instant, address: &str, greeting: Vec<u8>) -> usize {
        let LinkState { me, last_number, open, packets } = &mut *self.0.borrow_mut();
        *last_number += 1;
        let (opener, server) = (Host::Server(*me), server_at(address));
        let (stream, link) = (Stream { opener, server, number: *last_number }, free_number(open));
        open.insert(link, Link { stream, greeting, arrived: Vec::new() });
        packets.push(stream.request(Content::Open));
        link
    }

    fn close(&mut self, link: usize) {
        let LinkState { open, packets, .. } = &mut *self.0.borrow_mut();
        packets.extend(open.remove(&link).map(|link| link.stream.request(Content::Reset)));
    }

    fn send(&mut self, link: usize, bytes: &[u8]) {
        let LinkState { open, packets, .. } = &mut *self.0.borrow_mut();
        packets.extend(open.get(&link).map(|it| it.stream.request(Content::Data(bytes.into()))));
    }

    /// The sockets take any number of bytes.
    fn unsent(&self, _: usize) -> usize {
        0
    }

    fn read(&mut self, _: Instant, take: &mut dyn FnMut(usize, Result<&[u8], String>)) {
        let LinkState { open, packets, .. } = &mut *self.0.borrow_mut();
        for (number, Link { stream, greeting, arrived }) in open {
            for content in arrived.drain(..) {
                match content {
                    Content::Open => packets.push(stream.request(Content::Data(greeting.clone()))),
                    Content::Data(bytes) => take(*number, Ok(&bytes)),
                    Content::End | Content::Reset => take(*number, Err("it broke".into())),
                }
            }
        }
    }

    fn next_wakeup(&self, _: Instant) -> Option<Instant> {
        None
    }
}
