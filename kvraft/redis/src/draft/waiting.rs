//! What a blocking command waits for.
//!
//! At the leader, such a command never blocks. Its client's server repeats it until the reply
//! isn't null.

use super::db::{Db, Type};
use super::reply::{Done, ensure};
use super::words::float;
use kvraft_resp::parse_integer;
use labgob::Bytes;
use std::time::Duration;

/// The keys that a command waits for, and how long.
pub struct Wait {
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

    /// Returns whether the command takes elements out of the store.
    pub fn can_put_back(&self) -> bool {
        self.put_back.is_some()
    }

    /// Returns the command that puts back the elements of a reply. `None` if the reply has none, or
    /// if the store still has them.
    pub fn put_back(&self, reply: &[u8]) -> Option<Vec<Bytes>> {
        let name = self.put_back?;
        let values = strings_and_doubles(reply)?;
        let (key, popped) = values.split_first()?;
        let mut words = vec![name.into(), key.clone()];
        if self.of == Type::SortedSet {
            // A member that was added again in the meantime keeps its newer score.
            words.push("nx".into());
        }
        // The first element goes back last, and a score comes before its member.
        words.extend(popped.iter().rev().cloned());
        Some(words)
    }
}

/// Returns the bulk strings and the doubles of a RESP reply in their order, however they nest.
fn strings_and_doubles(reply: &[u8]) -> Option<Vec<Bytes>> {
    let mut values = Vec::new();
    let mut rest = reply;
    while let Some(line_end) = rest.iter().position(|byte| *byte == b'\n') {
        match rest.split_off(..=line_end)? {
            [b'$', length @ .., _, _] => {
                // The null of RESP2 has the length -1.
                let length = usize::try_from(parse_integer(length)?).ok()?;
                values.push(rest.split_off(..length)?.into());
            }
            [b',', number @ .., _, _] => values.push(number.into()),
            // The head of an array, or the line break after a string.
            _ => {}
        }
    }
    Some(values)
}
