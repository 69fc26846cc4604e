//! Serves urgent requests of clients during long [work](super::Stalls::work).
//!
//! The loop can't run then. So the work stops now and then, and the node accepts connections and
//! looks at the input of all clients. Input that the frontend doesn't take stays unread, and no
//! event is consumed. The loop finds both when the work is over.

use super::places::{MAX_SURPLUS, SURPLUS_FILES, SURPLUS_LIMIT};
use super::{Clients, Place, State};
use crate::handshakes;
use crate::listener::Listeners;
use crate::stopper::Stopper;
use crate::stream::Stream;
use labrpc::Instant;
use mio::net::TcpStream;
use std::collections::VecDeque;
use std::io;
use std::net::SocketAddr;

/// How many handshakes take a step each time, which is far less often than a turn of the loop.
const HANDSHAKES: usize = 4 * handshakes::PER_TURN;

/// What a node does for its frontend during long work.
pub trait Meanwhile {
    /// Accepts new clients, and shows `frontend` the input of all clients.
    fn serve(&mut self, frontend: &mut dyn BusyFrontend, now: Instant);

    /// Returns whether the node was told to stop.
    fn is_stopping(&self) -> bool;
}

/// The part of a frontend that is usable during its long work.
pub trait BusyFrontend {
    /// Returns how many connections count towards the limit on clients.
    fn count_clients(&self) -> usize;

    /// Takes a new client, with its own address and the address that it has connected to.
    fn open(&mut self, client: usize, from: SocketAddr, to: SocketAddr, is_surplus: bool);

    /// Forgets a client that was opened during this work.
    fn close(&mut self, client: usize);

    /// Answers the urgent requests at the start of `input`, and removes them.
    fn answer(&mut self, client: usize, input: &mut Vec<u8>) -> Vec<u8>;
}

/// The client ports of a real node, for one piece of work.
pub(crate) struct Ports<'a> {
    pub clients: &'a mut Clients,
    pub listeners: &'a mut Listeners,
    pub stopper: &'a Stopper,
    /// Registers the socket of the client with this number.
    pub register: &'a dyn Fn(TcpStream, usize) -> io::Result<Stream>,
    /// The surplus connections that were accepted during the work, the oldest first.
    pub surplus: VecDeque<usize>,
}

impl Ports<'_> {
    fn accept(&mut self, frontend: &mut dyn BusyFrontend, now: Instant) {
        let limit = self.clients.places.limit(SURPLUS_FILES);
        let mut count = frontend.count_clients();
        // Older surplus connections can't be closed now, so some reserved files stand in.
        let files = self.clients.places.files.saturating_add(SURPLUS_FILES);
        while self.surplus.len() < MAX_SURPLUS
            && self.clients.len() < files
            && let Some((socket, from)) = self.listeners.accept(now)
        {
            let Ok(to) = socket.local_addr() else { continue };
            let Ok(mut stream) = (self.register)(socket, self.clients.next_number()) else {
                continue;
            };
            stream.is_tls_optional = self.clients.is_tls_optional;
            let is_surplus = count >= limit;
            let place = if is_surplus { Place::Surplus } else { Place::Client };
            let client = self.clients.add(stream, now, place);
            frontend.open(client, from, to, is_surplus);
            if is_surplus {
                self.surplus.push_back(client);
            }
            count += 1;
        }
    }

    /// Closes the surplus connections whose time is over, so that others get a place.
    fn close_surplus(&mut self, frontend: &mut dyn BusyFrontend, now: Instant) {
        while let Some(&client) = self.surplus.front()
            && now >= self.clients.connections[client].since + SURPLUS_LIMIT
        {
            self.surplus.pop_front();
            self.clients.connections.remove(client);
            frontend.close(client);
        }
    }
}

impl Meanwhile for Ports<'_> {
    fn serve(&mut self, frontend: &mut dyn BusyFrontend, now: Instant) {
        self.accept(frontend, now);
        let all: Vec<usize> = self.clients.connections.iter().map(|(client, _)| client).collect();
        let mut handshakes = 0;
        for client in all {
            let connection = &mut self.clients.connections[client];
            let stream = &mut connection.stream;
            if connection.state != State::Open || stream.unsent() > 0 {
                continue;
            }
            if stream.is_handshaking() && stream.has_bytes() {
                handshakes += 1;
                if handshakes > HANDSHAKES {
                    continue;
                }
            }
            // Without events, only a write can tell whether there is room.
            stream.writable = true;
            if let Some(input) = stream.look_ahead() {
                let output = frontend.answer(client, input);
                stream.queue(&output);
                // After an error, the loop's next write fails too.
                let _ = stream.flush();
                self.clients.unsent_bytes += stream.unsent();
            }
            // The system won't report input that has left the socket.
            self.clients.read_later(client);
        }
        self.close_surplus(frontend, now);
    }

    fn is_stopping(&self) -> bool {
        self.stopper.is_stopping()
    }
}
