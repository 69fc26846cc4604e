//! What a client sends, and what the errors of servers mean. Both services speak RESP2.
//!
//! | | the store | a machine |
//! |---|---|---|
//! | login | `AUTH [user] password`, `SELECT database` | `AUTH client password`, `CALLS` |
//! | report | `INFO raft groups`, `SESSION` | the same |
//! | write | `ONCE session number command …` | `CALL tag session number operation` |
//! | read | `command …` | `QUERY tag query` |
//! | reply | that of the command | an array of the tag, and of bytes or an error |
//!
//! The store does one `ONCE` of a connection at a time, so each call in flight needs a connection.
//! A machine takes many calls on one, and answers them in any order.

use kvraft_resp::{ErrorReply, Writer, WriterExt};
use kvraft_rsm::SessionId;
use std::time::Duration;

/// The user name with which clients log in at the servers of a machine.
pub const USER: &str = "client";

/// How many calls of a connection the server of a machine has in progress.
pub const MAX_MACHINE_CALLS: usize = 1_024;

const MAX_STORE_CONNECTIONS: usize = 64;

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

    pub(super) fn connections_per_server(self) -> usize {
        if self == Self::Machine { 1 } else { MAX_STORE_CONNECTIONS }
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
    /// How long a call may take, with its retries.
    pub timeout: Duration,
}

impl Settings {
    /// Returns the default options.
    pub fn new(service: Service, servers: Vec<String>) -> Self {
        let timeout = Duration::from_secs(30);
        Self { service, servers, user: None, password: None, cluster: None, timeout }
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
    /// It has a session, and changes nothing if its reply is an error.
    Write,
    /// It has a session, and can write before it fails.
    Script,
    /// The store takes it only without a session, so it must not arrive twice.
    Unrepeatable,
}

/// A command of the store, or an encoded operation or query of a machine.
pub struct Request {
    /// Decides how the request is repeated.
    pub effect: Effect,
    words: usize,
    encoded: Vec<u8>,
}

/// Identifies the copies of a write.
#[derive(Clone, Copy)]
pub struct WriteId {
    pub session: SessionId,
    pub number: u64,
}

impl Request {
    /// Encodes the words of a request.
    pub fn new(effect: Effect, words: &[impl AsRef<[u8]>]) -> Self {
        let length = words.iter().map(|word| word.as_ref().len() + 16).sum();
        let mut writer = Writer { output: Vec::with_capacity(length), is_resp3: false };
        for word in words {
            writer.bulk(word.as_ref());
        }
        Self { effect, words: words.len(), encoded: writer.output }
    }

    pub(super) fn size(&self) -> usize {
        self.encoded.len()
    }

    pub(super) fn write(&self, service: Service, tag: u64, id: Option<WriteId>, to: &mut Writer) {
        let words = self.words + if id.is_some() { 2 } else { 0 };
        if service == Service::Machine {
            to.array(words + 2);
            to.bulk(if id.is_some() { b"CALL" } else { b"QUERY" });
            to.bulk(tag.to_string().as_bytes());
        } else if id.is_some() {
            to.array(words + 1);
            to.bulk(b"ONCE");
        } else {
            to.array(words);
        }
        if let Some(WriteId { session, number }) = id {
            to.bulk(session.to_string().as_bytes());
            to.bulk(number.to_string().as_bytes());
        }
        to.output.extend_from_slice(&self.encoded);
    }
}

/// What an error says about the copy of a request that it answers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// It wasn't done, but may succeed later or elsewhere.
    NotNow,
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
    Refused,
}

impl Verdict {
    /// Classifies the text of an error.
    pub fn of(error: &str) -> Self {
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
            ErrorReply::OnceForRead | ErrorReply::OnceAcrossGroups | ErrorReply::OnceDenied => {
                Self::NoSession
            }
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
