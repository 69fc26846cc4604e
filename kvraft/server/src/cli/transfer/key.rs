//! What is known about a key of the source, and why it may stop copying one.

use super::report::{CHANGED, CLOSES, FORBIDDEN};
use super::source::{CUT_OFF, Source};
use super::wire::Reply;
use kvraft_host::resp::ErrorReply;
use std::time::Instant;

/// The bytes that the protocol adds to an element, at most, with the digits of a number that Redis
/// stores in binary.
const FRAMING: u64 = 64;

/// How much larger the elements of a list or a stream can be than its memory. Redis can compress a
/// list, and stores a field's name once for up to 100 entries of a stream.
const MAX_COMPRESSION: u64 = 100;

/// A longer TTL could overflow the cluster's clock. This one has 292 million years.
const MAX_TTL_MS: u64 = i64::MAX as u64 - (1 << 43);

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Type {
    String,
    List,
    Hash,
    Set,
    SortedSet,
    Stream,
}

impl Type {
    /// Reads an answer to `TYPE`.
    pub(crate) fn parse(name: &[u8]) -> Option<Self> {
        Some(match name {
            b"string" => Self::String,
            b"list" => Self::List,
            b"hash" => Self::Hash,
            b"set" => Self::Set,
            b"zset" => Self::SortedSet,
            b"stream" => Self::Stream,
            _ => return None,
        })
    }

    pub(crate) fn length_command(self) -> &'static str {
        match self {
            Self::String => "STRLEN",
            Self::List => "LLEN",
            Self::Hash => "HLEN",
            Self::Set => "SCARD",
            Self::SortedSet => "ZCARD",
            Self::Stream => "XLEN",
        }
    }

    /// Returns how many items of a reply make one element.
    pub(crate) fn width(self) -> usize {
        if matches!(self, Self::Hash | Self::SortedSet) { 2 } else { 1 }
    }
}

#[derive(Clone, Copy)]
pub(crate) struct Ttl {
    pub millis: u64,
    pub read_at: Instant,
}

impl Ttl {
    /// Returns `None` if the key has expired.
    pub(crate) fn millis_left(self) -> Option<u64> {
        self.millis.min(MAX_TTL_MS).checked_sub(self.read_at.elapsed().as_millis() as u64)
    }
}

pub(crate) struct Key<'a> {
    pub name: &'a [u8],
    pub kind: Type,
    pub ttl: Option<Ttl>,
    /// The number of its elements, or of the bytes of a string.
    pub length: u64,
    /// The answer to `MEMORY USAGE` for a collection, unless the source refuses that.
    pub memory: Option<u64>,
}

impl Key<'_> {
    /// Returns the size of a reply with the whole key, unless Redis has compressed it.
    pub(crate) fn likely_bytes(&self) -> u64 {
        if self.kind == Type::String {
            return self.length;
        }
        self.memory.unwrap_or(u64::MAX).saturating_add(self.length.saturating_mul(FRAMING))
    }

    /// Returns the largest size that a reply with the whole key can have.
    pub(crate) fn max_bytes(&self) -> u64 {
        if matches!(self.kind, Type::List | Type::Stream) {
            return self.memory.unwrap_or(u64::MAX).saturating_mul(MAX_COMPRESSION);
        }
        self.likely_bytes()
    }

    /// Returns the TTL for the target.
    pub(crate) fn millis_left(&self) -> Result<Option<String>, Stop> {
        let Some(ttl) = self.ttl else { return Ok(None) };
        Ok(Some((ttl.millis_left().ok_or(Stop::Vanished)? + 1).to_string()))
    }
}

/// Why a key isn't copied.
pub(crate) enum Stop {
    Vanished,
    LeftOut(String),
    /// The whole copy ends.
    Failed(String),
}

impl From<String> for Stop {
    fn from(why: String) -> Self {
        Self::Failed(why)
    }
}

pub(crate) fn ensure(condition: bool, why: &str) -> Result<(), Stop> {
    if condition { Ok(()) } else { Err(Stop::LeftOut(why.into())) }
}

/// Tells the errors that concern one key from those that end the whole copy.
pub(crate) fn check(source: &Source, reply: &Reply) -> Result<(), Stop> {
    let Some(error) = reply.error() else { return Ok(()) };
    Err(match reply.code() {
        Some("WRONGTYPE" | "NOGROUP") => Stop::LeftOut(CHANGED.into()),
        _ if reply.is_denied() => Stop::LeftOut(FORBIDDEN.into()),
        Some(CUT_OFF) => Stop::LeftOut(CLOSES.into()),
        _ if reply.known_error() == Some(ErrorReply::NoSuchKey) => Stop::Vanished,
        _ => source.failure(error).into(),
    })
}
