//! What a blocking command waits for. Here, it never blocks: its client's server repeats it until the reply isn't null.

use super::db::{Db, Type};
use super::reply::{Done, ensure};
use super::words::float;
use labgob::Bytes;
use replicated::resp::parse_integer;
use std::time::Duration;

/// The keys that a command waits for, and how long.
pub struct Wait {
    /// It may get a reply when one of these has changed.
    pub keys: Vec<Bytes>,
    /// `None` if it waits for ever.
    pub timeout: Option<Duration>,
    /// The consumer group in which it reads.
    pub group: Option<Bytes>,
    pub(crate) of: Type,
    /// The command that undoes it.
    pub(crate) put_back: Option<&'static str>,
    /// Returns whether a change of a key can end the wait.
    pub may_wake: fn(&Db<'_>, &[u8], &Self) -> bool,
    /// Replaces the words of the command that mean "from now on".
    pub fix_start: fn(&Db<'_>, &mut [Bytes]),
}

/// Parses a timeout in seconds.
pub(crate) fn timeout(word: &[u8]) -> Done<Option<Duration>> {
    let seconds = float(word).ok_or("ERR timeout is not a float or out of range")?;
    timeout_ms((seconds * 1000.0).ceil() as i64)
}

pub(crate) fn timeout_ms(millis: i64) -> Done<Option<Duration>> {
    const CENTURY_MS: i64 = 36_525 * 86_400_000;
    ensure(millis >= 0, "ERR timeout is negative")?;
    ensure(millis < i64::MAX - CENTURY_MS, "ERR timeout is out of range")?;
    Ok((1..CENTURY_MS).contains(&millis).then(|| Duration::from_millis(millis as u64)))
}

/// Returns the keys and the timeout of `NAME key ... timeout`.
pub(crate) fn keys_and_timeout(words: &[Bytes]) -> (&[Bytes], &Bytes) {
    (&words[1..words.len() - 1], &words[words.len() - 1])
}

impl Wait {
    pub(crate) fn new(
        (keys, seconds): (&[Bytes], &Bytes),
        of: Type,
        put_back: Option<&'static str>,
    ) -> Option<Self> {
        Some(Self {
            keys: keys.to_vec(),
            timeout: timeout(seconds).ok()?,
            group: None,
            of,
            put_back,
            may_wake: |db, key, wait| db.type_of(key) == Some(wait.of),
            fix_start: |_, _| {},
        })
    }

    /// Returns whether the command takes elements out of the store.
    pub fn can_put_back(&self) -> bool {
        self.put_back.is_some()
    }

    /// Returns the command that puts back what a reply has. `None` if it has nothing, or if the store still has that.
    pub fn put_back(&self, reply: &[u8]) -> Option<Vec<Bytes>> {
        let mut words = vec![self.put_back?.into()];
        let mut rest = reply;
        while let Some(end) = rest.iter().position(|it| *it == b'\n') {
            match rest.split_off(..=end)? {
                [b'$', length @ .., _, _] => {
                    words.push(rest.split_off(..parse_integer(length)?.try_into().ok()?)?.into());
                }
                [b',', number @ .., _, _] => words.push(number.into()),
                _ => {}
            }
        }
        // The first element goes back last, and a score comes before its member.
        words.get_mut(2..)?.reverse();
        if self.of == Type::SortedSet {
            words.insert(2, "nx".into());
        }
        Some(words)
    }
}
