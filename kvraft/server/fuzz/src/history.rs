//! What the clients of a run have seen.

use crate::reply::{Reply, Types};
use crate::words::{Words, is, show_all};
use labgob::Bytes;
use labrpc::{NodeId, SimTime};
use std::fmt;
use std::panic::{AssertUnwindSafe, catch_unwind};

/// The time of day at which each run begins, in milliseconds since 1970.
pub const EPOCH_MS: i64 = 1_800_000_000_000;

/// Returns the time of day in milliseconds since 1970.
pub(crate) fn time_of_day(time: SimTime) -> i64 {
    EPOCH_MS + (time.as_nanos() / 1_000_000).cast_signed()
}

/// The commands of one connection.
pub(crate) struct Conversation {
    pub server: NodeId,
    /// Above 0, the first command selects it.
    pub database: u8,
    pub requests: Vec<Request>,
    /// Whether the server has closed the connection, although nothing broke.
    pub is_closed: bool,
    /// Whether the client has closed its direction.
    pub is_half_closed: bool,
}

pub(crate) struct Request {
    pub words: Words,
    pub sent: SimTime,
    pub answer: Option<Answer>,
}

pub(crate) struct Answer {
    pub reply: Reply,
    pub types: Types,
    pub at: SimTime,
    /// The messages between this answer and the next one.
    pub messages: Vec<(SimTime, Words)>,
}

impl Conversation {
    /// Iterates backwards over the commands, each with the time until which it may take effect.
    /// `end` is the end of the run.
    pub(crate) fn with_ends(&self, end: SimTime) -> impl Iterator<Item = (&Request, SimTime)> {
        let mut ended = end;
        self.requests.iter().rev().map(move |request| {
            match &request.answer {
                Some(Answer { reply: Reply::Status(status), .. }) if status == "QUEUED" => {}
                Some(Answer { reply, at, .. }) if !reply.is_error("UNKNOWN") => ended = *at,
                _ => ended = end,
            }
            (request, ended)
        })
    }
}

impl Request {
    pub(crate) fn reply(&self) -> Option<&Reply> {
        self.answer.as_ref().map(|answer| &answer.reply)
    }

    pub(crate) fn without_once(&self) -> &[Bytes] {
        &self.words[if is(&self.words[0], "ONCE") && self.words.len() > 3 { 3 } else { 0 }..]
    }

    /// Returns the timeout of a blocking command.
    pub(crate) fn timeout(&self) -> Option<&Bytes> {
        let words = self.without_once();
        let is_pop = ["BLPOP", "BRPOP", "BZPOPMIN", "BLMOVE"].iter().any(|it| is(&words[0], it));
        if is_pop { words.last() } else { words.iter().skip_while(|it| !is(it, "BLOCK")).nth(1) }
    }

    pub(crate) fn is_for_subscribers(&self) -> bool {
        self.words[0].ends_with(b"SUBSCRIBE")
    }

    /// Returns a failure that is about this command.
    pub(crate) fn failure(&self, property: &'static str, why: &str) -> Failure {
        Failure { property, facts: format!("{why}: {self}") }
    }
}

impl fmt::Display for Request {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {} -> ", self.sent, show_all(&self.words))?;
        match &self.answer {
            Some(Answer { reply, at, messages, .. }) => {
                write!(f, "{reply} at {at}")?;
                messages.iter().try_for_each(|(at, it)| write!(f, "\n    {} at {at}", show_all(it)))
            }
            None => f.write_str("no answer"),
        }
    }
}

/// A promise that the servers have broken.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failure {
    /// The kind of promise, such as `linearizability`.
    pub property: &'static str,
    /// What happened.
    pub facts: String,
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.property, self.facts)
    }
}

impl Failure {
    /// Calls a function, and turns its panic into a failure.
    pub(crate) fn of_panic<T>(function: impl FnOnce() -> T) -> Result<T, Self> {
        catch_unwind(AssertUnwindSafe(function)).map_err(|panic| {
            let text = panic.downcast_ref::<&str>().copied();
            let text = text.or_else(|| panic.downcast_ref().map(String::as_str));
            Self { property: "panic", facts: text.unwrap_or_default().into() }
        })
    }
}
