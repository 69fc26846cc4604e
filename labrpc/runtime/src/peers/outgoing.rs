//! The connection that a server opens to one other server.

use super::proofs::Proofs;
use crate::access::Guard;
use crate::frame::{FrameReader, Held, Kind, Messages};
use crate::keepalive::SharedStream;
use crate::lookup::{Lookups, NO_ANSWER_YET, choose};
use crate::stream::Stream;
use labrpc::Instant;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;

/// How long to wait before connecting again, at first and at most.
pub(super) const RETRY: std::ops::Range<Duration> =
    Duration::from_millis(20)..Duration::from_secs(1);

/// The connection that this server has opened to another.
pub(super) struct Outgoing {
    pub name: String,
    /// `None` until the name of the server has been found.
    pub address: Option<SocketAddr>,
    /// Looks up the name of the server, which may have another address now.
    pub lookups: Lookups,
    pub state: State,
    /// How long to wait before the next attempt.
    pub pause: Duration,
    /// The last reason why there was no connection, so that it is logged only once.
    pub trouble: String,
    /// Whether the last connection was closed soon after it opened: perhaps the other server
    /// refuses this one, or another program has the address.
    pub is_unstable: bool,
    /// Whether a message was dropped, because there was no connection.
    pub has_dropped: bool,
    /// The random id of the present connection, or of the last one.
    pub id: u64,
    /// The latest answer from the server's address. It outlives its connection, because a server
    /// that refuses this one must still be able to say why.
    pub confirmation: Option<Confirmation>,
    /// Those of the present connection.
    pub proofs: Proofs,
}

/// Another server's statement which connection to this server is its own.
#[derive(Clone, Copy)]
pub(super) struct Confirmation {
    /// The id of that connection.
    pub connection: u64,
    /// When the statement arrived.
    pub at: Instant,
}

pub(super) enum State {
    /// Try again at this time.
    Waiting(Instant),
    Connecting {
        stream: Stream,
        /// When to give up.
        until: Instant,
    },
    Open {
        since: Instant,
        stream: SharedStream,
        replies: FrameReader,
        /// Messages that can leave.
        ready: Messages,
        /// Messages that must wait until the writes of the steps so far are durable.
        held: Box<Held>,
    },
}

impl Outgoing {
    pub(crate) fn new(name: &str, address: Option<SocketAddr>) -> Self {
        let (state, pause) = (State::Waiting(Instant::ZERO), RETRY.start);
        Self {
            name: name.into(),
            address,
            lookups: Lookups::default(),
            state,
            pause,
            trouble: String::new(),
            is_unstable: false,
            has_dropped: false,
            id: 0,
            confirmation: None,
            proofs: Proofs::default(),
        }
    }

    /// Returns the address to try now. After a failure, that is the next one of a host name.
    pub(crate) fn next_address(&mut self, is_encrypted: bool) -> io::Result<SocketAddr> {
        if let Some(found) = self.lookups.take() {
            match found.and_then(|found| choose(found, self.address, is_encrypted)) {
                Ok(address) => self.address = Some(address),
                Err(error) if self.address.is_none() => return Err(error),
                Err(_) => {} // The old address may still be right.
            }
        }
        self.address.ok_or_else(|| {
            let is_late = self.trouble.is_empty() && self.pause == RETRY.end;
            io::Error::other(if is_late { NO_ANSWER_YET } else { &self.trouble })
        })
    }

    /// Reads from the open connection. The other side sends only confirmations and proofs there,
    /// and the reason why it closes the connection.
    pub(crate) fn read_replies(&mut self, now: Instant, guard: &Guard) -> Result<(), String> {
        let State::Open { stream, replies, .. } = &mut self.state else { return Ok(()) };
        let mut stream = stream.lock();
        let invalid = |error| format!("its answer is invalid: {error}");
        let mut buffer = [0; 4096];
        while let Some(length) = stream.read(&mut buffer).map_err(|error| error.to_string())? {
            if length == 0 {
                return Err("it has closed the connection".into());
            }
            replies.receive(&buffer[..length]);
            while let Some((kind, content)) = replies.next_frame()? {
                match kind {
                    Kind::Refusal => {
                        return Err(format!("it refuses: {}", String::from_utf8_lossy(content)));
                    }
                    Kind::Challenge => {
                        self.proofs.on_challenge(labgob::decode(content).map_err(invalid)?)?;
                        stream.queue(&self.proofs.frame(&guard.record.keys));
                    }
                    Kind::Proof => {
                        self.proofs.on_proof(labgob::decode(content).map_err(invalid)?, guard)?;
                    }
                    Kind::Hello => {
                        // A proof comes before the first confirmation, or never.
                        self.proofs.end_wait(guard)?;
                        if let Ok((connection, _later_fields)) = labgob::decode_prefix(content) {
                            self.confirmation = Some(Confirmation { connection, at: now });
                        }
                    }
                    Kind::Message | Kind::Part | Kind::LastPart => {}
                }
            }
        }
        Ok(())
    }

    /// Returns where the server is, for the log.
    pub(crate) fn place(&self) -> String {
        let name = self.name.as_str();
        match self.address.map(|address| address.to_string()) {
            Some(address) if address != name => format!("{name} ({address})"),
            _ => name.to_string(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_that_was_unknown_is_found_later() {
        let mut peer = Outgoing::new("localhost:1", None);
        assert!(peer.next_address(false).is_err());
        peer.lookups.ask(Instant::ZERO, || crate::Lookup::start("localhost:1"));
        while peer.next_address(false).is_err() {
            std::thread::yield_now();
        }
        assert!(peer.address.unwrap().ip().is_loopback());
    }

    #[test]
    fn all_addresses_of_a_name_are_tried() {
        let [one, two, remote] =
            ["127.0.0.1:1", "[::1]:1", "192.0.2.1:1"].map(|it| it.parse().unwrap());
        let all = [one, remote, two];
        let after = |failed, is_encrypted| choose(all.to_vec(), failed, is_encrypted).unwrap();
        assert_eq!([None, Some(one), Some(two)].map(|it| after(it, false)), [one, two, one]);
        assert_eq!(after(Some(one), true), remote);
        assert!(choose(vec![remote], None, false).is_err(), "other machines need certificates");
    }
}
