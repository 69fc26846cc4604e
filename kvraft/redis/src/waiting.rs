//! What a blocking command waits for. Here, it never blocks: its client's server repeats it until the reply isn't null.

use crate::db::{Db, Host, Type};
use crate::reply::{Done, Out, ensure, is_null};
use crate::streams;
use crate::table::Entry;
use crate::words::float;
use kvraft::rsm::Stamp;
use kvraft::store::Values;
use kvraft::store::calls::Draft;
use labgob::Bytes;
use replicated::resp::parse_integer;
use std::time::Duration;

/// After this time, a forecast promises a reply to every command, so that the leader decides.
const FORECAST_TIME: Duration = Duration::from_millis(25);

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

/// Tells what blocking commands would get from a replica, if they ran one after the other.
pub struct Forecast<'a>(Db<'a>);

impl<'a> Forecast<'a> {
    /// Begins with the present values of a replica.
    pub fn new(values: &'a Values, host: &'a dyn Host) -> Self {
        let mut db = Db::new(Draft::for_reads(values, Stamp::default()), host, None);
        db.begin(host.clock() + FORECAST_TIME);
        Self(db)
    }

    /// Returns whether a change of this key can end a wait. A reader in a group also learns that its stream is gone.
    pub fn may_wake(&self, key: &[u8], wait: &Wait) -> bool {
        match &wait.group {
            Some(group) => !streams::has_got_all(&self.0, key, group),
            None => self.0.type_of(key) == Some(wait.of),
        }
    }

    /// Runs a command, and returns whether its reply isn't null.
    pub fn has_reply(&mut self, words: &[Bytes]) -> bool {
        let mut out = Out::default();
        self.0.begin(self.0.spent.deadline);
        !self.0.has_time()
            || self.0.call(Entry::find(&words[0]), words, &mut out).is_err()
            || !is_null(&out.0.output)
    }

    /// Returns whether a key has no value, after the commands so far.
    pub fn is_missing(&self, key: &[u8]) -> bool {
        self.0.draft.get(key).is_none()
    }

    /// Replaces the words that mean "from now on".
    pub fn fix_start(&self, words: &mut [Bytes]) {
        streams::fix_start(&self.0, words);
    }
}
