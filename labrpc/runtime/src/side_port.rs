//! A second port for clients, with its own limit on connections.
//!
//! The frontend serves it within its steps. Replies leave at once, without waiting for a sync, so
//! they must depend on no write.

use crate::handshakes::Queues;
use crate::listener::Listeners;
use crate::logging::warn;
use crate::stream::Stream;
use crate::tls::Certificates;
use labrpc::Instant;
use mio::event::Event;
use mio::net::TcpStream;
use mio::{Registry, Token};
use slab::Slab;
use std::collections::BTreeSet;
use std::io::{self, Write};
use std::net::SocketAddr;
use std::sync::mpsc::Receiver;
use std::time::Duration;

/// The token of the listeners. Those of the connections follow it, and links have lower ones.
pub(crate) const FIRST_TOKEN: usize = usize::MAX / 4 * 3;

/// How many connections a turn accepts, and how many it serves. The node must not wait for a flood.
const PER_ITERATION: usize = 16;

/// How many bytes a turn reads from a connection.
const READ_AT_ONCE: usize = 1 << 10;

/// A client is disconnected if more bytes than this wait for it.
const MAX_UNSENT: usize = 64 << 10;

const WARNING_PAUSE: Duration = Duration::from_secs(60);

/// The protocol of a connection to a [`SidePort`].
pub trait SideClient {
    /// The reply to a client that finds no room.
    const REFUSAL: &[u8];
    /// What the log says then.
    const ADVICE: &str;

    /// Returns whether to read from the client now.
    fn wants_input(&self) -> bool;
    /// Returns whether a new connection may take this one's place.
    fn is_unauthenticated(&self) -> bool;
    /// Returns whether to close the connection when its output is sent.
    fn is_closing(&self) -> bool;
    /// Returns the bytes for the client.
    fn output(&mut self) -> &mut Vec<u8>;
}

/// What a [`SidePort`] gets from its node. It can be sent to the node's thread.
pub struct SidePortSetup {
    pub(crate) registry: Registry,
    pub(crate) events: Receiver<Event>,
    /// The addresses that aren't open yet.
    pub(crate) addresses: Vec<SocketAddr>,
    pub(crate) certificates: Option<Certificates>,
    pub(crate) is_tls_optional: bool,
    pub(crate) limit: usize,
}

struct Connection<C> {
    stream: Stream,
    client: C,
    since: Instant,
    /// Whether it is in [`SidePort::due`].
    is_due: bool,
    /// Whether the client has closed its direction. Input may be left.
    has_hung_up: bool,
}

impl<C: SideClient> Connection<C> {
    /// Reads, answers and writes once. Returns whether the connection stays open.
    fn exchange(&mut self, answer: impl FnOnce(&mut C, &[u8])) -> io::Result<bool> {
        let Self { stream, client, .. } = self;
        let mut buffer = [0; READ_AT_ONCE];
        let length = if client.wants_input() { stream.read(&mut buffer)? } else { None };
        answer(client, &buffer[..length.unwrap_or(0)]);
        stream.queue(&std::mem::take(client.output()));
        stream.flush()?;
        let has_left_login =
            self.has_hung_up && client.is_unauthenticated() && !client.wants_input();
        let has_ended = length == Some(0) || has_left_login || client.is_closing();
        Ok(!has_ended && stream.unsent() <= MAX_UNSENT)
    }
}

/// The port and its connections. Each has a small number, which is used again when it has ended.
pub struct SidePort<C> {
    setup: SidePortSetup,
    listeners: Listeners,
    may_accept: bool,
    connections: Slab<Connection<C>>,
    /// The connections of [strangers](SideClient::is_unauthenticated), the oldest first.
    unauthenticated: BTreeSet<(Instant, usize)>,
    /// The connections to serve next.
    due: Queues,
    /// Whether the next turn serves all of them, except for some handshakes.
    serves_all: bool,
    next_warning: Instant,
}

impl<C: SideClient> SidePort<C> {
    /// Creates a port that opens at its first [turn](Self::serve). Clients would wait until then.
    pub fn new(setup: SidePortSetup) -> Self {
        Self {
            setup,
            listeners: Listeners::new(Token(FIRST_TOKEN), "client"),
            may_accept: false,
            connections: Slab::new(),
            unauthenticated: BTreeSet::new(),
            due: Queues::default(),
            serves_all: false,
            next_warning: Instant::ZERO,
        }
    }

    /// Returns the number of connections.
    pub fn clients(&self) -> usize {
        self.connections.len()
    }

    /// Returns whether a new client would be refused.
    pub fn is_full(&self) -> bool {
        self.connections.len() >= self.setup.limit && self.unauthenticated.is_empty()
    }

    /// Lets a connection be served soon, even without input.
    pub fn wake(&mut self, number: usize) {
        if let Some(connection) = self.connections.get_mut(number)
            && !std::mem::replace(&mut connection.is_due, true)
        {
            self.due.push(number, &connection.stream);
        }
    }

    /// Lets the next turn try every socket. During long work, the node gets no events.
    pub fn wake_all(&mut self) {
        self.may_accept = true;
        self.serves_all = true;
        for (number, connection) in &mut self.connections {
            connection.stream.readable = true;
            connection.stream.writable = true;
            if !std::mem::replace(&mut connection.is_due, true) {
                self.due.push(number, &connection.stream);
            }
        }
    }

    /// Returns when to call [`serve`](Self::serve) even without an event.
    pub fn next_wakeup(&self) -> Option<Instant> {
        let has_work = self.may_accept || !self.due.is_empty();
        if has_work { Some(Instant::ZERO) } else { self.listeners.retry_at }
    }

    /// Accepts some clients with `connect`, and gives the input of some to `answer`.
    pub fn serve(
        &mut self,
        now: Instant,
        mut connect: impl FnMut(usize, SocketAddr) -> C,
        mut answer: impl FnMut(&mut C, &[u8]),
    ) {
        while let Some(address) = self.setup.addresses.pop() {
            if let Err(why) = self.listeners.open_soon(&self.setup.registry, address) {
                warn!("{why}");
            }
        }
        self.take_events();
        if self.may_accept || self.listeners.is_due(now) {
            self.listeners.open_delayed(&self.setup.registry, now);
            for _ in 0..PER_ITERATION {
                let socket = self.listeners.accept(now);
                self.may_accept = socket.is_some();
                let Some((socket, _)) = socket else { break };
                // The client may have gone already.
                let _ = self.admit(socket, now, &mut connect);
            }
        }
        self.due.begin_turn();
        let count =
            if std::mem::take(&mut self.serves_all) { self.due.ready() } else { PER_ITERATION };
        for _ in 0..count {
            let Some(number) = self.due.pop() else { break };
            let Some(connection) = self.connections.get_mut(number) else { continue };
            connection.is_due = false;
            let stays = connection.exchange(&mut answer).unwrap_or(false);
            if !stays || !connection.client.is_unauthenticated() {
                self.unauthenticated.remove(&(connection.since, number));
            }
            if !stays {
                self.connections.remove(number);
            } else if connection.stream.readable && connection.client.wants_input() {
                self.wake(number);
            }
        }
    }

    fn take_events(&mut self) {
        while let Ok(event) = self.setup.events.try_recv() {
            let Some(number) = event.token().0.checked_sub(FIRST_TOKEN + 1) else {
                self.may_accept = true;
                continue;
            };
            if let Some(connection) = self.connections.get_mut(number) {
                connection.stream.on_event(&event);
                connection.has_hung_up |= event.is_read_closed();
                self.wake(number);
            }
        }
    }

    fn admit(
        &mut self,
        mut socket: TcpStream,
        now: Instant,
        connect: impl FnOnce(usize, SocketAddr) -> C,
    ) -> io::Result<()> {
        let SidePortSetup { registry, certificates, is_tls_optional, limit, .. } = &self.setup;
        let address = socket.peer_addr()?;
        if self.connections.len() >= *limit {
            if now >= self.next_warning {
                self.next_warning = now + WARNING_PAUSE;
                warn!("{} has its limit of {limit} clients: {}", socket.local_addr()?, C::ADVICE);
            }
            match self.unauthenticated.pop_first() {
                Some((_, oldest)) => drop(self.connections.remove(oldest)),
                None if certificates.is_some() => return Ok(()),
                None => return socket.write_all(C::REFUSAL),
            }
        }
        let number = self.connections.vacant_key();
        let tls = certificates.as_ref().map(Certificates::accept_client).transpose()?;
        let mut stream = Stream::register(socket, tls, registry, Token(FIRST_TOKEN + 1 + number))?;
        stream.is_tls_optional = *is_tls_optional;
        let client = connect(number, address);
        let new = Connection { stream, client, since: now, is_due: false, has_hung_up: false };
        self.unauthenticated.insert((now, self.connections.insert(new)));
        Ok(())
    }
}
