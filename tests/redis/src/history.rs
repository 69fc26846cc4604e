//! What the clients of a run have seen.

use crate::reply::{Nulls, Reply};
use crate::words::{Words, show_all};
use labrpc::{NodeId, SimTime};
use std::fmt;
use std::panic::{AssertUnwindSafe, catch_unwind};

/// The time of day at which each run begins, in milliseconds since 1970.
pub const EPOCH_MS: i64 = 1_800_000_000_000;

/// Returns the time of day in milliseconds since 1970.
pub fn time_of_day(time: SimTime) -> i64 {
    EPOCH_MS + (time.as_nanos() / 1_000_000).cast_signed()
}

/// The commands of one connection.
pub struct Conversation {
    pub server: NodeId,
    pub requests: Vec<Request>,
    /// Whether the server has closed the connection, although nothing broke.
    pub is_closed: bool,
}

pub struct Request {
    pub words: Words,
    pub sent: SimTime,
    pub answer: Option<Answer>,
}

pub struct Answer {
    pub reply: Reply,
    pub nulls: Nulls,
    pub at: SimTime,
}

impl Request {
    pub fn reply(&self) -> Option<&Reply> {
        self.answer.as_ref().map(|answer| &answer.reply)
    }

    /// Returns a failure that is about this command.
    pub fn failure(&self, property: &'static str, why: &str) -> Failure {
        Failure { property, facts: format!("{why}: {self}") }
    }
}

impl fmt::Display for Request {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {} -> ", self.sent, show_all(&self.words))?;
        match &self.answer {
            Some(Answer { reply, at, .. }) => write!(f, "{reply} at {at}"),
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
