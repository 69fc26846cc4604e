//! The incoming connections on the port for other servers.

use crate::cluster::{Hello, Membership};
use crate::frame::{FrameReader, Kind, PREAMBLE, write_frame};
use crate::lookup::are_same_servers;
use crate::stream::Stream;
use labrpc::Instant;
use slab::Slab;
use std::io;
use std::time::Duration;

/// How many bytes are read from one connection before the others get their turn.
const READ_AT_ONCE: usize = 1 << 20;

/// How long a new connection may take until the other side has introduced itself.
const INTRODUCTION_LIMIT: Duration = Duration::from_secs(3);

/// How many connections may wait for the other side to introduce itself.
const MAX_UNIDENTIFIED: usize = 16;

/// A connection that another server has opened.
pub(crate) struct Incoming {
    pub stream: Stream,
    pub frames: FrameReader,
    /// How the server on the other side has introduced itself.
    pub hello: Option<Hello>,
    /// When the connection was accepted.
    pub since: Instant,
}

impl Incoming {
    /// Takes a connection that was accepted at the time `since`.
    pub fn new(stream: Stream, since: Instant) -> Self {
        Self { stream, frames: FrameReader::default(), hello: None, since }
    }

    /// Reads what has arrived, up to a limit. Returns false at the end of the input.
    pub fn read(&mut self, buffer: &mut [u8]) -> io::Result<bool> {
        let mut total = 0;
        while total < READ_AT_ONCE
            && let Some(length) = self.stream.read(buffer)?
        {
            if length == 0 {
                return Ok(false);
            }
            self.frames.receive(&buffer[..length]);
            total += length;
        }
        Ok(true)
    }

    /// Checks the introduction of another server, and keeps it.
    pub fn on_hello(&mut self, hello: &Hello, me: u16, servers: &[String]) -> Result<(), String> {
        if !are_same_servers(&hello.servers, servers) {
            return Err(format!(
                "server {} was started with the servers {}, and server {} with {}",
                hello.from + 1,
                hello.servers.join(" "),
                me + 1,
                servers.join(" ")
            ));
        }
        if hello.to < me && usize::from(me) >= servers.len() {
            return Err(format!(
                "server {} is gone, and server {} has its address",
                hello.to + 1,
                me + 1
            ));
        }
        let is_added = hello.address.is_some()
            && hello.news.is_some()
            && matches!(hello.membership, Membership::Complete(_));
        if hello.to != me
            || (usize::from(hello.from) >= servers.len()) != is_added
            || hello.from == me
        {
            return Err(format!(
                "server {} expected server {} here, but this is server {}",
                hello.from + 1,
                hello.to + 1,
                me + 1
            ));
        }
        // Nothing can sign a certificate for a new number, so that of any server will do.
        self.stream.check_server((!is_added).then_some(hello.from))?;
        self.hello = Some(hello.clone());
        self.frames.is_trusted = true;
        Ok(())
    }

    /// Tells the other side why its connection is closed.
    pub fn refuse(&mut self, why: &str) {
        let mut bytes = PREAMBLE.to_vec();
        write_frame(Kind::Refusal, &mut bytes, |bytes| bytes.extend_from_slice(why.as_bytes()));
        self.stream.queue(&bytes);
        // If the socket doesn't take these few bytes, the other side learns only that it is closed.
        let _ = self.stream.flush();
    }
}

/// Returns when the next connection must be closed because the other side has not introduced
/// itself.
pub(crate) fn next_expiry(connections: &Slab<Incoming>) -> Option<Instant> {
    unidentified(connections).map(|(_, incoming)| incoming.since + INTRODUCTION_LIMIT).min()
}

/// Closes the connections whose other side has not introduced itself in time.
pub(crate) fn drop_unidentified(connections: &mut Slab<Incoming>, now: Instant) {
    connections.retain(|_, incoming| {
        incoming.hello.is_some() || now < incoming.since + INTRODUCTION_LIMIT
    });
}

/// Returns whether a server has introduced itself on a connection that was accepted after `since`.
pub(crate) fn has_newer(connections: &Slab<Incoming>, from: u16, since: Instant) -> bool {
    connections.iter().any(|(_, incoming)| {
        incoming.since > since && incoming.hello.as_ref().is_some_and(|hello| hello.from == from)
    })
}

/// Closes the oldest connection without an introduction if there are too many. A newer one is more
/// likely to come from a server.
pub(crate) fn make_room(connections: &mut Slab<Incoming>) {
    if unidentified(connections).count() >= MAX_UNIDENTIFIED
        && let Some((oldest, _)) =
            unidentified(connections).min_by_key(|(_, incoming)| incoming.since)
    {
        connections.remove(oldest);
    }
}

fn unidentified(connections: &Slab<Incoming>) -> impl Iterator<Item = (usize, &Incoming)> {
    connections.iter().filter(|(_, incoming)| incoming.hello.is_none())
}
