//! What a blocking command waits for.
//!
//! At the leader, such a command never blocks. Its client's server repeats it until the reply
//! isn't null.

use super::db::{Db, Type};
use super::reply::{Done, ensure};
use super::words::float;
#[cfg(doc)]
use crate::internal_names::DEADLINES;
use crate::internal_names::PUT_BACK;
use crate::repeated::tokens;
use labgob::Bytes;
use std::time::Duration;

/// The keys that a command waits for, and how long.
pub(crate) struct Wait {
    /// It may get a reply when one of these has changed.
    pub keys: Vec<Bytes>,
    /// `None` if it waits for ever.
    pub timeout: Option<Duration>,
    /// The consumer group in which it reads.
    pub group: Option<Bytes>,
    /// The type of collection that it reads.
    pub(crate) of: Type,
    /// The command that undoes it, for a client that has gone before its reply.
    pub(crate) put_back: Option<&'static str>,
    /// Returns whether a change of a key can end the wait.
    pub may_wake: fn(&Db<'_>, &[u8], &Self) -> bool,
    /// Replaces the words of the command that mean "from now on".
    pub fix_start: fn(&Db<'_>, &mut [Bytes]),
}

/// Parses a timeout in seconds. `None` means for ever.
pub(crate) fn timeout(word: &[u8]) -> Done<Option<Duration>> {
    let seconds = float(word).ok_or("ERR timeout is not a float or out of range")?;
    timeout_ms((seconds * 1000.0).ceil() as i64)
}

/// Checks a timeout in milliseconds. Zero means for ever, and so does a century or more.
pub(crate) fn timeout_ms(millis: i64) -> Done<Option<Duration>> {
    const CENTURY_MS: i64 = 36_525 * 86_400_000;
    ensure(millis >= 0, "ERR timeout is negative")?;
    ensure(millis < i64::MAX - CENTURY_MS, "ERR timeout is out of range")?;
    if millis == 0 || millis >= CENTURY_MS {
        return Ok(None);
    }
    Ok(Some(Duration::from_millis(millis as u64)))
}

/// Returns the keys and the timeout of `NAME key ... timeout`.
pub(crate) fn keys_and_timeout(words: &[Bytes]) -> (&[Bytes], &Bytes) {
    (&words[1..words.len() - 1], &words[words.len() - 1])
}

impl Wait {
    /// Waits until one of the keys has a collection of this type. `None` if the timeout is invalid.
    pub(crate) fn new(keys: &[Bytes], seconds: &[u8], of: Type) -> Option<Self> {
        Some(Self {
            keys: keys.to_vec(),
            timeout: timeout(seconds).ok()?,
            group: None,
            of,
            put_back: None,
            may_wake: |db, key, wait| db.type_of(key) == Some(wait.of),
            fix_start: |_, _| {},
        })
    }

    /// Names the command that puts popped elements back.
    pub(crate) fn undone_by(self, command: &'static str) -> Self {
        Self { put_back: Some(command), ..self }
    }

    /// Returns the command that puts back the elements of a reply. `None` if the reply has none, or
    /// if the store still has them. `deadlines` is the reply to [`DEADLINES`] for the keys.
    pub(crate) fn put_back(&self, reply: &[u8], deadlines: &[u8]) -> Option<Vec<Bytes>> {
        let name = self.put_back?;
        // The strings and the doubles of the reply, however they nest.
        let values = tokens(reply).filter(|it| matches!(it.kind, b'$' | b','));
        let values: Vec<Bytes> = values.map(|it| it.text.into()).collect();
        let (key, popped) = values.split_first()?;
        let mut words = Vec::new();
        let mut ends = self.keys.iter().zip(tokens(deadlines).filter(|it| it.kind == b':'));
        if let Some((_, end)) = ends.find(|(it, end)| *it == key && end.text != b"-1") {
            words.extend([PUT_BACK.into(), end.text.into()]);
        }
        words.extend([name.into(), key.clone()]);
        if self.of == Type::SortedSet {
            // A member that was added again in the meantime keeps its newer score.
            words.push("nx".into());
        }
        // The first element goes back last, and a score comes before its member.
        words.extend(popped.iter().rev().cloned());
        Some(words)
    }
}
