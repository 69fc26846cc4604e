//! The incoming connections on the port for other servers.

use crate::access::{Challenge, Keys, Proof, Side, Verdict};
use crate::cluster::{Hello, Membership};
use crate::frame::{FrameReader, Kind, PREAMBLE, write_frame};
use crate::lookup::are_same_servers;
use crate::stream::Stream;
use labrpc::Instant;
use slab::Slab;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;

/// How many bytes are read from one connection before the others get their turn.
const READ_AT_ONCE: usize = 1 << 20;

/// How long a new connection may take until the other side's introduction is accepted.
const HANDSHAKE_LIMIT: Duration = Duration::from_secs(3);

/// How many connections may wait for the other side to introduce itself.
const MAX_UNIDENTIFIED: usize = 16;

/// While this many bytes wait for the other side, it gets no further confirmations.
const MAX_UNSENT: usize = 4096;

/// A connection that another server has opened.
pub(crate) struct Incoming {
    pub stream: Stream,
    pub frames: FrameReader,
    /// How the server on the other side has introduced itself.
    pub hello: Option<Hello>,
    /// An introduction that waits until the process at the sender's address confirms it.
    pub claim: Option<Hello>,
    /// An introduction that waits for the proof of a password.
    unproven: Option<Hello>,
    challenge: Option<Challenge>,
    /// What the other side has proved.
    pub verdict: Verdict,
    /// When the connection was accepted.
    pub since: Instant,
    /// Whether the [`PREAMBLE`] has been sent back.
    has_replied: bool,
    bytes_read: usize,
}

impl Incoming {
    /// Takes a connection that was accepted at the time `since`.
    pub(crate) fn new(stream: Stream, since: Instant) -> Self {
        Self {
            stream,
            frames: FrameReader::default(),
            hello: None,
            claim: None,
            unproven: None,
            challenge: None,
            verdict: Verdict::Unproven,
            since,
            has_replied: false,
            bytes_read: 0,
        }
    }

    /// Returns the introduction of the other side, accepted or not.
    pub(crate) fn sender(&self) -> Option<&Hello> {
        self.hello.as_ref().or(self.claim.as_ref())
    }

    /// Returns when the connection is closed, unless its introduction is accepted.
    pub(crate) fn expiry(&self) -> Instant {
        self.since + HANDSHAKE_LIMIT
    }

    /// Returns where the sender of a hello is, for the log.
    pub(crate) fn origin(&mut self, hello: &Hello) -> String {
        let source = self.stream.socket().peer_addr().ok().map(|it| it.ip());
        match (hello.details.listen, source) {
            (Some(listen), Some(ip)) if listen.ip().is_unspecified() || listen.ip() == ip => {
                SocketAddr::new(ip, listen.port()).to_string()
            }
            (Some(listen), Some(ip)) => format!("{listen} (connected from {ip})"),
            (Some(listen), None) => listen.to_string(),
            (None, Some(ip)) => ip.to_string(),
            (None, None) => "an unknown address".into(),
        }
    }

    /// Returns whether to read on. Frames after a claim wait, so few of them are read: enough to
    /// notice if the sender has ended.
    pub(crate) fn wants_input(&self) -> bool {
        self.claim.is_none() || self.bytes_read < READ_AT_ONCE
    }

    /// Reads what has arrived, up to a limit. Returns false at the end of the input.
    pub(crate) fn read(&mut self, buffer: &mut [u8]) -> io::Result<bool> {
        if self.stream.unsent() > 0 {
            // After an error, the input may still be readable.
            let _ = self.stream.flush();
        }
        let mut total = 0;
        while total < READ_AT_ONCE
            && self.wants_input()
            && let Some(length) = self.stream.read(buffer)?
        {
            if length == 0 {
                return Ok(false);
            }
            self.frames.receive(&buffer[..length]);
            total += length;
            self.bytes_read = self.bytes_read.saturating_add(length);
        }
        Ok(true)
    }

    /// Checks that an introduction is meant for this server.
    pub(crate) fn check_hello(
        &self,
        hello: &Hello,
        me: u16,
        servers: &[String],
    ) -> Result<(), String> {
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
        if self.challenge.as_ref().is_some_and(|it| (it.caller, it.listener) != (hello.from, me)) {
            return Err("the proof of the password was for other servers".into());
        }
        self.stream.check_server()
    }

    /// Keeps an introduction until its sender has answered a challenge.
    pub(crate) fn await_proof(&mut self, hello: Hello, servers: &[String]) -> Result<(), String> {
        if self.challenge.is_none() {
            let connection = hello.details.connection;
            let mut challenge = Challenge::new(servers, hello.from, hello.to, connection);
            getrandom::fill(&mut challenge.nonce)
                .map_err(|error| format!("no random numbers: {error}"))?;
            self.reply(Kind::Challenge, &labgob::encode(&challenge.nonce));
            self.challenge = Some(challenge);
        }
        self.unproven = Some(hello);
        Ok(())
    }

    /// Takes a proof, and answers it if it is right and meant for server `me`. Returns the
    /// introduction that has waited for it.
    pub(crate) fn on_proof(
        &mut self,
        proof: &Proof,
        keys: &Keys,
        me: u16,
    ) -> Result<Option<Hello>, String> {
        let challenge = self.challenge.clone().ok_or("a proof without a challenge")?;
        let verdict = keys.verify(&challenge, Side::Caller, proof);
        if verdict != Verdict::Unproven {
            self.verdict = verdict;
            if challenge.listener == me && self.stream.unsent() < MAX_UNSENT {
                self.reply(Kind::Proof, &labgob::encode(&keys.prove(&challenge, Side::Listener)));
            }
        }
        Ok(self.unproven.take())
    }

    /// Keeps an introduction as a claim.
    pub(crate) fn hold(&mut self, hello: Hello) {
        self.hello = None;
        self.claim = Some(hello);
    }

    /// Believes an introduction, so that messages can follow.
    pub(crate) fn accept(&mut self, hello: Hello) {
        self.hello = Some(hello);
        self.claim = None;
        self.frames.is_trusted = true;
    }

    /// Tells the other side that this server's connection to it has this id.
    pub(crate) fn confirm(&mut self, connection: u64) {
        if self.stream.unsent() < MAX_UNSENT {
            self.reply(Kind::Hello, &labgob::encode(&connection));
        }
    }

    /// Tells the other side why its connection is closed.
    pub(crate) fn refuse(&mut self, why: &str) {
        self.reply(Kind::Refusal, why.as_bytes());
    }

    fn reply(&mut self, kind: Kind, content: &[u8]) {
        let mut bytes = if self.has_replied { Vec::new() } else { PREAMBLE.to_vec() };
        self.has_replied = true;
        write_frame(kind, &mut bytes, |bytes| bytes.extend_from_slice(content));
        self.stream.queue(&bytes);
        // The next read notices a broken connection.
        let _ = self.stream.flush();
    }
}

/// Returns when the next connection must be closed because it has no accepted introduction.
pub(crate) fn next_expiry(connections: &Slab<Incoming>) -> Option<Instant> {
    unidentified(connections).map(|(_, incoming)| incoming.expiry()).min()
}

/// Closes the connections whose other side has not introduced itself in time.
pub(crate) fn drop_silent(connections: &mut Slab<Incoming>, now: Instant) {
    connections.retain(|_, incoming| incoming.sender().is_some() || now < incoming.expiry());
}

/// Returns the numbers of the connections whose introductions wait for a confirmation.
pub(crate) fn with_claims(connections: &Slab<Incoming>) -> Vec<usize> {
    let waiting = connections.iter().filter(|(_, incoming)| incoming.claim.is_some());
    waiting.map(|(number, _)| number).collect()
}

/// Returns whether a server has a connection with an accepted introduction.
pub(crate) fn is_accepted(connections: &Slab<Incoming>, from: u16) -> bool {
    connections.iter().any(|(_, it)| it.hello.as_ref().is_some_and(|hello| hello.from == from))
}

/// Returns whether a server has introduced itself on a connection that was accepted after `since`.
pub(crate) fn has_newer(connections: &Slab<Incoming>, from: u16, since: Instant) -> bool {
    connections.iter().any(|(_, incoming)| {
        incoming.since > since && incoming.hello.as_ref().is_some_and(|hello| hello.from == from)
    })
}

/// Closes the oldest connection without an introduction if there are too many. A newer one is more
/// likely to come from a server.
pub(crate) fn evict_if_full(connections: &mut Slab<Incoming>) {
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
