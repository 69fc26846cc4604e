//! What a client sends, and what the errors of servers mean. Both services speak RESP2.
//!
//! | | the store | a machine |
//! |---|---|---|
//! | login | `AUTH [user] password`, `SELECT database`, `CLIENT CAPA script-errors` | `AUTH client password`, `CALLS` |
//! | report | `INFO raft groups`, `SESSION`, and `ROUTES` after a change | the same |
//! | write | `ONCEAT pin session number command …`, or `ONCE` without a pin | `CALL tag session number operation milliseconds` |
//! | giving up | | `CANCEL tag` |
//! | read | `command …` | `QUERY tag query` |
//! | reply | that of the command | an array of the tag, and of bytes or an error |
//!
//! The store does one write of a connection at a time, so each call in flight needs a connection.
//! A machine takes many calls on one, and answers them in any order.

use super::route::Pin;
use kvraft_engine::SessionId;
use kvraft_engine::slots::{Slot, slot_of};
use kvraft_host::inbox::MIN_BYTES;
use kvraft_host::resp::{ErrorReply, Writer, parse_integer};
use std::time::Duration;

/// The user name with which clients log in at the servers of a machine.
pub(crate) const USER: &str = "client";

/// The reply to `CALLS`. A server of version 0.8.0 says `OK`, and takes no time and no `CANCEL`.
pub(crate) const TAKES_DEADLINES: &str = "DEADLINES";

/// How many calls of a connection the server of a machine has in progress.
pub(crate) const MAX_MACHINE_CALLS: usize = 1_024;

/// How many connections for calls a clerk has to one group, and to all together. Many systems allow
/// a process only 1,024 files.
const MAX_GROUP_CONNECTIONS: usize = 64;
const MAX_STORE_CONNECTIONS: usize = 512;

/// What the servers run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Service {
    /// The key/value store.
    Store {
        /// The database that each connection selects.
        database: u8,
    },
    /// A `Machine` of a program.
    Machine,
}

impl Service {
    pub(super) fn calls_per_connection(self) -> usize {
        if self == Self::Machine { MAX_MACHINE_CALLS } else { 1 }
    }

    pub(super) fn connections_per_group(self, groups: usize) -> usize {
        let share = MAX_STORE_CONNECTIONS / groups.max(1);
        if self == Self::Machine { 1 } else { share.clamp(1, MAX_GROUP_CONNECTIONS) }
    }
}

/// The options of a client, apart from TLS.
#[derive(Clone)]
pub struct Settings {
    /// What the servers run.
    pub service: Service,
    /// The addresses of the servers to ask first.
    pub servers: Vec<String>,
    /// The name for the login, unless it is the default user.
    pub user: Option<String>,
    /// The password for the login.
    pub password: Option<String>,
    /// The id that the cluster must have.
    pub cluster: Option<u64>,
    /// The id that the store with groups must have.
    pub store: Option<u64>,
    /// How long the client may take to connect. It is also the default for calls.
    pub timeout: Duration,
}

impl Settings {
    /// Returns the default options.
    pub fn new(service: Service, servers: Vec<String>) -> Self {
        let timeout = Duration::from_secs(30);
        Self { service, servers, user: None, password: None, cluster: None, store: None, timeout }
    }

    /// Writes the commands with which a connection begins, and returns their number.
    pub(super) fn write_login(&self, writer: &mut Writer) -> usize {
        match (&self.user, &self.password) {
            (Some(user), Some(password)) => writer.bulks(&["AUTH", user, password]),
            (None, Some(password)) => writer.bulks(&["AUTH", password]),
            (_, None) => {}
        }
        match self.service {
            Service::Store { database } => writer.bulks(&["SELECT", &database.to_string()]),
            Service::Machine => writer.bulks(&["CALLS"]),
        }
        1 + usize::from(self.password.is_some())
    }
}

/// What a request can do to the state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    /// It changes nothing.
    Read,
    /// It changes only a cache of the servers, and may arrive twice.
    Idempotent,
    /// It has a session.
    Write,
    /// The store takes it only without a session, so it must not arrive twice.
    Unrepeatable,
}

impl Effect {
    pub(super) fn changes_state(self) -> bool {
        matches!(self, Self::Write | Self::Unrepeatable)
    }
}

/// What decides the group to which a request goes.
#[derive(Clone, Copy)]
pub(crate) enum Needs {
    /// Its keys have this slot, which matters in a split database.
    Slot(Slot),
    /// It has no key, or keys in several slots.
    Database,
    /// It has a cursor, which only one server knows. So it doesn't follow a move.
    SameServer,
}

/// A command of the store, or an encoded operation or query of a machine.
pub struct Request {
    /// Decides how the request is repeated.
    pub effect: Effect,
    /// Whether it can write before it fails, and can return any error.
    pub(super) is_script: bool,
    pub(super) needs: Needs,
    words: usize,
    encoded: Vec<u8>,
}

/// Identifies the copies of a write.
#[derive(Clone, Copy)]
pub(crate) struct Attempt {
    pub session: SessionId,
    pub number: u64,
    pub pin: Option<Pin>,
}

impl Request {
    /// Encodes the words of a request.
    pub fn new(effect: Effect, words: &[impl AsRef<[u8]>]) -> Self {
        let length = words.iter().map(|word| word.as_ref().len() + 16).sum();
        let mut writer = Writer { output: Vec::with_capacity(length), is_resp3: false };
        for word in words {
            writer.bulk(word.as_ref());
        }
        Self {
            effect,
            is_script: false,
            needs: Needs::Database,
            words: words.len(),
            encoded: writer.output,
        }
    }

    pub(super) fn with_key(self, key: &[u8]) -> Self {
        Self { needs: Needs::Slot(slot_of(key)), ..self }
    }

    pub(super) fn words(&self) -> Vec<&[u8]> {
        let mut words = Vec::new();
        let mut rest = &self.encoded[..];
        // Each word is `$`, its length, a line break, its bytes, and a line break.
        while let Some(end) = rest.iter().position(|byte| *byte == b'\r') {
            let length = parse_integer(&rest[1..end]).and_then(|it| usize::try_from(it).ok());
            let length = length.expect("`new` has written it");
            words.push(&rest[end + 2..][..length]);
            rest = &rest[end + length + 4..];
        }
        words
    }

    /// Returns how much it counts towards the limit on waiting calls.
    pub(super) fn weight(&self) -> usize {
        self.encoded.len().max(MIN_BYTES)
    }

    /// `time_left` is for a call of a machine.
    pub(super) fn write(
        &self,
        service: Service,
        tag: u64,
        id: Option<Attempt>,
        time_left: Option<Duration>,
        to: &mut Writer,
    ) {
        let words =
            self.words + if id.is_some() { 2 } else { 0 } + usize::from(time_left.is_some());
        if service == Service::Machine {
            to.array(words + 2);
            to.bulk(if id.is_some() { b"CALL" } else { b"QUERY" });
            to.bulk(tag.to_string().as_bytes());
        } else if let Some(pin) = id.and_then(|it| it.pin) {
            let (owner, slot, number) = match pin {
                Pin::Cluster(cluster) => (cluster.to_string(), 0, 0),
                Pin::Slot(slot, route) => (route.group.to_string(), slot, route.number),
            };
            to.array(words + 4);
            for word in ["ONCEAT", &owner, &slot.to_string(), &number.to_string()] {
                to.bulk(word.as_bytes());
            }
        } else if id.is_some() {
            to.array(words + 1);
            to.bulk(b"ONCE");
        } else {
            to.array(words);
        }
        if let Some(Attempt { session, number, .. }) = id {
            to.bulk(session.to_string().as_bytes());
            to.bulk(number.to_string().as_bytes());
        }
        to.output.extend_from_slice(&self.encoded);
        if let Some(time) = time_left {
            to.bulk(time.as_millis().to_string().as_bytes());
        }
    }
}

/// What an error says about the copy of a request that it answers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    /// It wasn't done, but may succeed later or elsewhere.
    NotNow,
    /// It wasn't done, because its server doesn't reach the group.
    NotSent,
    /// Neither it nor any other copy with its pin is ever done.
    WrongPin,
    /// It may be done. Another copy can find that out.
    NoAnswer,
    /// It may be done, and no copy can find that out.
    Forgotten,
    /// It wasn't done, because it can't have a session.
    NoSession,
    /// It is done, but its reply can't be sent.
    BadReply,
    /// It has failed after some of its effects.
    PartlyDone,
    /// It has run, and the error is the script's own.
    ScriptError,
    Refused,
}

impl Verdict {
    /// Returns whether the copy has changed nothing, unless it is a script or has no session.
    pub(crate) fn is_refusal(self) -> bool {
        matches!(
            self,
            Self::NotNow | Self::NotSent | Self::WrongPin | Self::NoSession | Self::Refused
        )
    }

    /// Classifies the text of an error.
    pub(crate) fn of(error: &str) -> Self {
        let Some(error) = ErrorReply::parse(error) else { return Self::Refused };
        match error {
            ErrorReply::Loading
            | ErrorReply::Unavailable
            | ErrorReply::Busy
            | ErrorReply::Stopping
            | ErrorReply::JustJoined
            | ErrorReply::KeysOutdated
            | ErrorReply::TooManyClients
            | ErrorReply::Crowded
            | ErrorReply::Removed => Self::NotNow,
            ErrorReply::UnknownOutcome
            | ErrorReply::UnknownInGroups
            | ErrorReply::OldVersion
            | ErrorReply::FlushInterrupted
            | ErrorReply::GroupNotUpgraded
            | ErrorReply::CallTimedOut
            | ErrorReply::NoMajority
            | ErrorReply::NoMajorityInGroups => Self::NoAnswer,
            ErrorReply::Forgotten | ErrorReply::CallForgotten | ErrorReply::Superseded => {
                Self::Forgotten
            }
            ErrorReply::OnceForRead
            | ErrorReply::OnceAcrossGroups
            | ErrorReply::AllKeys
            | ErrorReply::OnceDenied => Self::NoSession,
            ErrorReply::NotSent => Self::NotSent,
            ErrorReply::Reroute | ErrorReply::WrongSlot => Self::WrongPin,
            ErrorReply::Script => Self::ScriptError,
            ErrorReply::BadReply => Self::BadReply,
            ErrorReply::PartlySet | ErrorReply::PartlyDeleted | ErrorReply::TtlChanged => {
                Self::PartlyDone
            }
            _ => Self::Refused,
        }
    }
}

#[cfg(test)]
mod tests;
