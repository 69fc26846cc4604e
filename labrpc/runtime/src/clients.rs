//! The clients of a node, whatever protocol they speak.
//!
//! However a connection ends, the frontend gets all input that has arrived, and the time to handle
//! it. Otherwise:
//!
//! 1. A client sends a pipeline, and closes its connection.
//! 2. The answer to its first request causes a reset, and the second answer fails.
//! 3. The other requests never run.

mod extension;
mod frontend;
mod meanwhile;
mod places;
mod stalls;

pub use extension::{AdmissionControl, Extension, Membership, Reserve, Stalls, Work};
pub use frontend::{Frontend, Output, Phase};
pub(crate) use meanwhile::Ports;
pub use meanwhile::{BusyFrontend, Meanwhile};
pub use places::{Admission, Occupancy};
pub use stalls::{FULL_BUFFER, FreezeRule, Hangup, MIN_STALL, Stall};

use crate::handshakes::Queues;
use crate::logging::warn;
use crate::stream::Stream;
use labrpc::{Instant, Process};
use places::Places;
use slab::Slab;
use std::time::Duration;

/// How many bytes are read from all clients together before the servers get their turn. Without a
/// common limit, many busy clients could keep a leader from its heartbeats, and it would be
/// deposed.
pub(crate) const READ_AT_ONCE: usize = 256 << 10;

/// A step of a TLS handshake takes about as long as this many bytes of requests.
const HANDSHAKE_BYTES: usize = 8 << 10;

/// How many bytes of answers are sent to all clients together in one turn, for the same reason.
const SENT_AT_ONCE: usize = 4 << 20;

/// How many bytes are sent to a client in one turn, however many clients there are.
const MIN_SENT: usize = 16 << 10;

/// While more than this many bytes of answers wait for a client that reads, its next requests are
/// not handled.
///
/// If the client doesn't read, they must be handled, or both sides would wait for ever: many
/// libraries send all commands of a pipeline before they read the first answer.
const UNSENT_LIMIT: usize = 1 << 20;

/// A client that has taken no output for this long doesn't read.
const READING_PAUSE: Duration = Duration::from_millis(200);

/// The limit for the answers that all clients together don't read, unless
/// [`Node::limit_unsent`](crate::Node::limit_unsent) changes it.
const MAX_UNSENT: usize = 1 << 30;

/// If all answers together take too much memory, clients that haven't logged in are disconnected
/// first, if more than this many bytes wait for them.
const MAX_UNSENT_BEFORE_LOGIN: usize = 64 << 10;

/// How much memory the frontend keeps for the output of a client.
const RETAINED_OUTPUT: usize = 16 << 10;

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    Open,
    /// All input is read. The client may still read answers.
    InputEnded,
    /// The connection is closed when all output is sent.
    Closing,
}

/// As what a new connection is accepted.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Place {
    Client,
    /// See [`AdmissionControl::set_admission`].
    Surplus,
}

pub(crate) struct Client {
    stream: Stream,
    /// When the connection was accepted.
    since: Instant,
    /// When the socket last took a part of the output.
    sent_at: Instant,
    state: State,
    /// See [`Output::has_more`].
    has_more: bool,
    /// Whether the connection is in [`Clients::unread`].
    is_unread: bool,
    /// Whether output was left after the last attempt to send it.
    is_behind: bool,
    /// How many bytes of answers were dropped since a write has failed. `None` until then.
    dropped: Option<usize>,
}

impl Client {
    fn queue(&mut self, bytes: &mut Vec<u8>) {
        match &mut self.dropped {
            Some(dropped) => *dropped += bytes.len(),
            None => self.stream.queue_from(bytes),
        }
    }

    /// Sends up to `limit` bytes. Returns whether the socket would take more of the output.
    fn send(&mut self, limit: usize, now: Instant) -> bool {
        if self.dropped.is_some() {
            return false;
        }
        let unsent = self.stream.unsent();
        let Ok(can_send) = self.stream.flush_some(limit) else {
            self.dropped = Some(unsent);
            self.stream.on_broken();
            return false;
        };
        if self.stream.unsent() < unsent {
            self.sent_at = now;
        }
        can_send
    }

    /// Tells the frontend how much output is left. Returns whether the client can stay.
    fn report_unsent<P: Process>(
        &mut self,
        number: usize,
        frontend: &mut impl Frontend<P>,
        now: Instant,
    ) -> bool {
        let unsent = self.stream.unsent();
        let was_behind = std::mem::replace(&mut self.is_behind, unsent > 0);
        if !was_behind && !self.is_behind {
            return true;
        }
        frontend.extension().is_none_or(|it| it.on_unsent(number, unsent, now))
    }
}

/// The connections of all clients.
pub(crate) struct Clients {
    connections: Slab<Client>,
    pub places: Places,
    /// Connections from which to read next, each once.
    unread: Queues,
    /// Connections with an event or an answer in this turn, and those that can take more output.
    touched: Vec<usize>,
    /// When to look for clients that have [stopped reading](UNSENT_LIMIT), and for places that
    /// can be freed.
    pub next_look: Option<Instant>,
    /// How many bytes of answers may wait for all clients together.
    pub max_unsent: usize,
    /// How the log names that limit.
    pub max_unsent_name: &'static str,
    /// Whether clients may leave out TLS although the node has certificates.
    pub is_tls_optional: bool,
    /// At least the number of bytes that wait.
    unsent_bytes: usize,
}

impl Clients {
    /// Accepts this many clients, if the system allows it.
    pub(crate) fn new(limit: usize) -> Self {
        Self {
            connections: Slab::new(),
            places: Places::new(limit),
            unread: Queues::default(),
            touched: Vec::new(),
            next_look: None,
            max_unsent: MAX_UNSENT,
            max_unsent_name: "the limit",
            is_tls_optional: false,
            unsent_bytes: 0,
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.connections.len()
    }

    fn look_at(&mut self, time: Instant) {
        self.next_look = Some(self.next_look.map_or(time, |at| at.min(time)));
    }

    /// Adds a connection that was accepted at the time `since`, and returns its number.
    pub(crate) fn add(&mut self, stream: Stream, since: Instant, place: Place) -> usize {
        self.places.add(self.next_number(), place);
        self.connections.insert(Client {
            stream,
            since,
            sent_at: since,
            state: State::Open,
            has_more: false,
            is_unread: false,
            is_behind: false,
            dropped: None,
        })
    }

    /// Returns the number that the next connection gets.
    pub(crate) fn next_number(&self) -> usize {
        self.connections.vacant_key()
    }

    pub(crate) fn on_event(&mut self, client: usize, event: &mio::event::Event) {
        if let Some(connection) = self.connections.get_mut(client) {
            connection.stream.on_event(event);
            self.touched.push(client);
            self.read_later(client);
        }
    }

    /// Returns whether there may be input that the system won't report again.
    pub(crate) fn has_unread(&self) -> bool {
        !self.unread.is_empty()
    }

    /// Returns whether there is output that the system would take now.
    pub(crate) fn can_send(&self) -> bool {
        !self.touched.is_empty()
    }

    fn read_later(&mut self, client: usize) {
        let connection = &mut self.connections[client];
        if !std::mem::replace(&mut connection.is_unread, true) {
            self.unread.push(client, &connection.stream);
        }
    }

    /// Reads what clients have sent, and passes it to `frontend`. The clients take turns.
    pub(crate) fn read<P: Process>(
        &mut self,
        frontend: &mut impl Frontend<P>,
        buffer: &mut [u8],
        now: Instant,
    ) {
        if self.next_look.take_if(|at| *at <= now).is_some() {
            self.free_places(frontend, now);
            let all: Vec<usize> = self.connections.iter().map(|(client, _)| client).collect();
            for client in all {
                self.read_later(client);
            }
        }
        self.unread.begin_turn();
        let mut total = 0;
        while total < READ_AT_ONCE
            && let Some(client) = self.unread.pop()
        {
            let Some(connection) = self.connections.get_mut(client) else { continue };
            connection.is_unread = false;
            if connection.state == State::Closing {
                continue;
            }
            let next_look = connection.sent_at + READING_PAUSE;
            let is_reading = connection.stream.writable || now < next_look;
            if connection.stream.unsent() >= UNSENT_LIMIT && is_reading {
                self.look_at(next_look);
                continue;
            }
            if std::mem::take(&mut connection.has_more) {
                // Nothing is read until these requests are handled. Otherwise they could pile up.
                frontend.receive(client, &[]);
                self.touched.push(client);
                // There may be much to answer.
                total += READ_AT_ONCE;
                continue;
            }
            if connection.state != State::Open || !frontend.wants_input(client) {
                continue;
            }
            match connection.stream.read(buffer) {
                Ok(None) if connection.stream.is_handshaking() => total += HANDSHAKE_BYTES,
                Ok(None) => {}
                Ok(Some(0)) | Err(_) => {
                    connection.state = State::InputEnded;
                    frontend.end_input(client);
                    self.touched.push(client);
                }
                Ok(Some(length)) => {
                    frontend.receive(client, &buffer[..length]);
                    total += length;
                    self.read_later(client);
                }
            }
        }
    }

    /// Closes all connections, at the end of the node.
    pub(crate) fn close_all(&mut self) {
        self.connections.clear();
    }

    /// Returns whether all answers are sent.
    pub(crate) fn is_flushed(&self) -> bool {
        self.connections.iter().all(|(_, it)| it.dropped.is_some() || it.stream.is_flushed())
    }

    /// Sends the answers of `frontend`, and the rest of earlier answers.
    pub(crate) fn write<P: Process>(&mut self, frontend: &mut impl Frontend<P>, now: Instant) {
        while let Some(Output { client, bytes, close, has_more }) = frontend.next_output() {
            if let Some(connection) = self.connections.get_mut(client) {
                self.unsent_bytes += bytes.len();
                connection.queue(bytes);
                // `next_output` can return a client twice, the second time without output.
                connection.has_more |= has_more;
                if close {
                    connection.state = State::Closing;
                }
                self.touched.push(client);
            }
            bytes.clear();
            bytes.shrink_to(RETAINED_OUTPUT);
        }
        let mut touched = std::mem::take(&mut self.touched);
        touched.sort_unstable();
        touched.dedup();
        let limit = (SENT_AT_ONCE / touched.len().max(1)).max(MIN_SENT);
        for client in touched {
            let Some(connection) = self.connections.get_mut(client) else { continue };
            let can_send = connection.send(limit, now);
            let is_last = match connection.state {
                State::Open => false,
                State::InputEnded => !connection.has_more && frontend.is_answered(client),
                State::Closing => true,
            };
            let is_done = match connection.dropped {
                None => is_last && connection.stream.is_flushed(),
                // Its requests may cost as much as those of a client that doesn't read. The server
                // behind a link repeats its requests elsewhere.
                Some(dropped) => {
                    is_last
                        || dropped > self.max_unsent
                        || frontend.extension().is_some_and(|it| it.is_link(client))
                }
            };
            if is_done || !connection.report_unsent(client, frontend, now) {
                self.connections.remove(client);
                frontend.close(client);
                continue;
            }
            if can_send {
                self.touched.push(client);
            }
            if connection.has_more || connection.stream.readable {
                self.read_later(client);
            }
        }
        self.limit_unsent(frontend, now);
        if self.places.counted != Some(self.len()) {
            self.count_places(frontend, now);
        }
    }

    /// Disconnects the clients that have read the least if the answers for all clients take too
    /// much memory.
    fn limit_unsent<P: Process>(&mut self, frontend: &mut impl Frontend<P>, now: Instant) {
        while self.unsent_bytes > self.max_unsent {
            let unsent = |connection: &Client| connection.stream.unsent();
            self.unsent_bytes = self.connections.iter().map(|(_, it)| unsent(it)).sum();
            if self.unsent_bytes <= self.max_unsent {
                return;
            }
            let rank = |(client, connection): &(usize, &Client)| {
                let bytes = unsent(connection);
                let is_stranger = bytes > MAX_UNSENT_BEFORE_LOGIN && frontend.is_stranger(*client);
                // A client that reads can have the most, because it has just asked for a large
                // value.
                let is_reading = now.since(connection.sent_at) < READING_PAUSE;
                (is_stranger, bytes > 0 && !is_reading, bytes)
            };
            let largest = self.connections.iter().max_by_key(rank).map(|(client, _)| client);
            let client = largest.expect("a client has unread answers");
            let mut connection = self.connections.remove(client);
            frontend.close(client);
            let address = connection.stream.socket().peer_addr();
            warn!(
                "disconnected the client at {}, which has {} bytes of unread answers. All clients have {}, and \
                 {} is {}. Let clients read while they send, or raise the limit",
                address.map_or_else(|error| error.to_string(), |address| address.to_string()),
                unsent(&connection),
                self.unsent_bytes,
                self.max_unsent_name,
                self.max_unsent
            );
        }
    }
}
