//! The connections of one server: those that it has accepted, and its links to other groups.

use super::wires::{Content, Host, Packet, Stream, server_at};
use kvraft_host::Sockets;
use kvraft_server::{Server, ServerMessage};
use labrpc::{Context, Instant, NodeId};
use runtime::internal::{FULL_BUFFER, Hangup};
use runtime::{Frontend, Output};
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::rc::Rc;
use std::time::Duration;

/// How many bytes one read returns at most.
const BUFFER: usize = 64 << 10;

/// After a wait of this length, a server starts nothing for a client whose input has ended.
pub(crate) const BOUND: Duration = Duration::from_secs(1);

pub(crate) struct Connections {
    /// The accepted connections by their numbers, which are used again.
    clients: BTreeMap<usize, Client>,
    /// The connections to read in the next turn. As with real sockets, no other is looked at.
    unread: BTreeSet<usize>,
    pub links: Links,
}

#[derive(PartialEq)]
enum Input {
    Open,
    /// The client has closed its direction or has gone, but there may be bytes to read.
    Ending,
    Ended,
}

struct Client {
    stream: Stream,
    bytes: VecDeque<u8>,
    input: Input,
    has_more: bool,
    /// When it was accepted, or last got output.
    served_at: Instant,
    /// When a stall last ended, or a wait for output that has reached the bound.
    late_at: Option<Instant>,
}

impl Client {
    fn on_output(&mut self, now: Instant) {
        if now >= self.served_at + BOUND {
            self.late_at = Some(now);
        }
        self.served_at = now;
    }

    /// Returns whether the server may take the client for gone.
    fn may_be_dropped(&self, now: Instant) -> bool {
        let was_late = self.late_at.is_some_and(|at| now < at + BOUND);
        self.input != Input::Open && (was_late || now >= self.served_at + BOUND)
    }
}

impl Connections {
    /// The links of server `me` get the numbers after `last_number`.
    pub(crate) fn new(me: NodeId, last_number: u64) -> Self {
        let links = Links::new(Host::Server(me), last_number);
        Self { clients: BTreeMap::new(), unread: BTreeSet::new(), links }
    }

    pub(crate) fn has_unread(&self) -> bool {
        !self.unread.is_empty()
    }

    /// Returns what the server has sent. Call this only when its writes are durable.
    pub(crate) fn take_packets(&self) -> Vec<Packet> {
        self.links.take_packets()
    }

    fn send(&self, packet: Packet) {
        self.links.0.borrow_mut().packets.push(packet);
    }

    pub(crate) fn on_packets(
        &mut self,
        frontend: &mut dyn Frontend<Server>,
        packets: Vec<Packet>,
        now: Instant,
    ) {
        for Packet { stream, is_reply, content } in packets {
            if is_reply {
                self.links.on_reply(stream, content);
                continue;
            }
            let client = self.clients.iter_mut().find(|(_, client)| client.stream == stream);
            match (content, client) {
                (Content::Open, _) => self.accept(frontend, stream, now),
                (_, None) => {}
                (Content::Data(bytes), Some((number, client))) => {
                    client.bytes.extend(&bytes);
                    self.unread.insert(*number);
                }
                (Content::Reset, Some((&number, _)))
                    if frontend.extension().is_some_and(|it| it.is_link(number)) =>
                {
                    self.close(frontend, number);
                }
                (end @ (Content::End | Content::Reset), Some((number, client))) => {
                    if client.input == Input::Open {
                        client.input = Input::Ending;
                    }
                    let is_reset = matches!(end, Content::Reset);
                    let hangup = if is_reset { Hangup::Reset } else { Hangup::InputEnds };
                    if let Some(extension) = frontend.extension() {
                        extension.on_hangup(*number, hangup);
                    }
                    self.unread.insert(*number);
                }
            }
        }
    }

    fn accept(&mut self, frontend: &mut dyn Frontend<Server>, stream: Stream, now: Instant) {
        let number = free_number(&self.clients);
        let client = Client {
            stream,
            bytes: VecDeque::new(),
            input: Input::Open,
            has_more: false,
            served_at: now,
            late_at: None,
        };
        self.clients.insert(number, client);
        frontend.open(number);
        self.send(stream.reply(Content::Open));
    }

    fn close(&mut self, frontend: &mut dyn Frontend<Server>, number: usize) {
        self.clients.remove(&number);
        self.unread.remove(&number);
        frontend.close(number);
    }

    /// Notes that a stall has ended, and returns the connections with full buffers.
    pub(crate) fn on_stall(&mut self, now: Instant) -> Vec<usize> {
        let mut full = Vec::new();
        for (number, client) in &mut self.clients {
            client.late_at = Some(now);
            if client.bytes.len() >= FULL_BUFFER {
                full.push(*number);
            }
        }
        full
    }

    /// Gives input to the frontend. Returns the connections that `write` must look at.
    pub(crate) fn read(&mut self, frontend: &mut dyn Frontend<Server>) -> BTreeSet<usize> {
        let mut touched = BTreeSet::new();
        for number in std::mem::take(&mut self.unread) {
            let client = self.clients.get_mut(&number).expect("it is open");
            if std::mem::take(&mut client.has_more) {
                frontend.receive(number, &[]);
                touched.insert(number);
            } else if !frontend.wants_input(number) {
                // It is read again when it has output, or more input.
            } else if !client.bytes.is_empty() {
                let (bytes, _) = client.bytes.as_slices();
                let length = bytes.len().min(BUFFER);
                frontend.receive(number, &bytes[..length]);
                client.bytes.drain(..length);
                touched.insert(number);
            } else if client.input == Input::Ending {
                client.input = Input::Ended;
                frontend.end_input(number);
                touched.insert(number);
            }
        }
        touched
    }

    pub(crate) fn write(
        &mut self,
        frontend: &mut dyn Frontend<Server>,
        mut touched: BTreeSet<usize>,
        cx: &mut Context<'_, ServerMessage>,
    ) {
        let mut closing = BTreeSet::new();
        while let Some(Output { client: number, bytes, close, has_more }) = frontend.next_output() {
            let bytes = std::mem::take(bytes);
            let Some(client) = self.clients.get_mut(&number) else { continue };
            client.has_more |= has_more;
            if !bytes.is_empty() {
                client.on_output(cx.now);
            }
            let packet = (!bytes.is_empty()).then(|| client.stream.reply(Content::Data(bytes)));
            self.links.0.borrow_mut().packets.extend(packet);
            closing.extend(close.then_some(number));
            touched.insert(number);
        }
        for number in touched {
            let Some(client) = self.clients.get(&number) else { continue };
            let Client { stream, bytes, input, has_more, .. } = client;
            let is_done = *input == Input::Ended && !has_more && frontend.is_answered(number);
            if is_done || closing.contains(&number) {
                // The oracle demands all answers before an end, but not before a reset.
                if !frontend.is_answered(number) && client.may_be_dropped(cx.now) {
                    cx.note("drops a late client", format_args!("{:?}", stream.opener));
                    self.send(stream.reply(Content::Reset));
                } else {
                    self.send(stream.reply(Content::End));
                }
                self.close(frontend, number);
            } else if *has_more || !bytes.is_empty() || *input == Input::Ending {
                self.unread.insert(number);
            }
        }
    }
}

/// The links that a server or a clerk has opened, and all packets that it wants to send.
#[derive(Clone)]
pub(crate) struct Links(Rc<RefCell<LinkState>>);

struct LinkState {
    me: Host,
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

impl Links {
    pub(crate) fn new(me: Host, last_number: u64) -> Self {
        let state = LinkState { me, last_number, open: BTreeMap::new(), packets: Vec::new() };
        Self(Rc::new(RefCell::new(state)))
    }

    pub(crate) fn take_packets(&self) -> Vec<Packet> {
        std::mem::take(&mut self.0.borrow_mut().packets)
    }

    pub(crate) fn on_reply(&self, stream: Stream, content: Content) {
        let links = &mut self.0.borrow_mut().open;
        if let Some(link) = links.values_mut().find(|link| link.stream == stream) {
            link.arrived.push(content);
        }
    }
}

impl Sockets for Links {
    fn open(&mut self, _: Instant, address: &str, greeting: Vec<u8>) -> usize {
        let LinkState { me, last_number, open, packets } = &mut *self.0.borrow_mut();
        *last_number += 1;
        let (opener, server) = (*me, server_at(address));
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
