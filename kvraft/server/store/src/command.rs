//! The commands to the store. `properties.rs` describes each one, and `values/apply.rs` does it.

use super::Response;
use super::calls::{Call, Effect};
use super::group::op::GroupOp;
#[cfg(doc)]
use super::{Failure, MAX_COMMAND, MAX_PAGE};
use kvraft::rsm::Stamp;
use labgob::Bytes;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// A command to the store.
///
/// Later versions add commands at the end, so a `match` needs a `_` arm.
///
/// # Keys that expire
/// Replicas read no clock. The leader puts a [`Stamp`] into the commands that have a field for it
/// ([`stamp`](Command::stamp)), and the store takes the time from there. A key is gone for every
/// command as soon as a write in the log has told the store that its deadline has been reached.
/// `Put` and `Set` remove the deadline of a key. `Append`, `Add`, `AddFloat` and `Write` keep it.
///
/// ```
/// use kvraft_store::Command;
///
/// let (get, count) = (Command::Get { key: "x".into() }, Command::Count);
/// assert!(get.is_read());
/// assert!(Command::All(vec![get, count]).is_read());
/// assert!(!Command::Delete { key: "x".into() }.is_read());
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Command {
    // The first three have the encoding of `kv::Op`.
    /// Reads the value of a key: [`Response::Value`].
    Get {
        /// The key.
        key: Bytes,
    },
    /// Sets the value of a key: [`Response::Stored`].
    Put {
        /// The key.
        key: Bytes,
        /// Its new value.
        value: Bytes,
    },
    /// Appends to the value of a key. A missing value counts as empty. Returns the new length as
    /// [`Response::Integer`].
    Append {
        /// The key.
        key: Bytes,
        /// The bytes to append.
        value: Bytes,
    },
    /// Sets the value of a key. Can check a condition first, and can return the old value.
    ///
    /// | `returns_old` | response |
    /// |---|---|
    /// | `false` | [`Response::Stored`], or [`Response::Value`] with `None` if the condition isn't met |
    /// | `true` | [`Response::Value`] with the old value, whether or not the condition is met |
    Set {
        /// The key.
        key: Bytes,
        /// Its new value.
        value: Bytes,
        /// The condition.
        only_if: Option<Existing>,
        /// Whether the response is the old value.
        returns_old: bool,
    },
    /// Deletes a key. Returns the number of deleted keys, 1 or 0, as [`Response::Integer`].
    Delete {
        /// The key.
        key: Bytes,
    },
    /// Adds to a value that is a decimal number. A missing value counts as 0. Returns the new value
    /// as [`Response::Integer`].
    Add {
        /// The key.
        key: Bytes,
        /// The number to add.
        amount: i64,
    },
    /// Returns whether a key has a value, as [`Response::Integer`]: 1 or 0.
    Exists {
        /// The key.
        key: Bytes,
    },
    /// Returns the length of a value as [`Response::Integer`]: 0 if the value is missing.
    Length {
        /// The key.
        key: Bytes,
    },
    /// Returns the number of keys as [`Response::Integer`].
    Count,
    /// Returns a page of keys in the order of their bytes: [`Response::Keys`].
    Scan {
        /// Returns only keys after this one. `None` returns keys from the first one on.
        after: Option<Bytes>,
        /// The largest number of keys in the page. [`MAX_PAGE`] limits its size as well, and it can
        /// end early among many expired keys.
        limit: u32,
    },
    /// Does several commands in order, at one moment: [`Response::All`] with the response to each.
    ///
    /// If a command fails, the others still take effect. The responses together can't be larger
    /// than
    /// [`MAX_COMMAND`]: a command whose response doesn't fit fails with [`Failure::TooLarge`]. An
    /// `All` in an `All` fails with [`Failure::Nested`].
    All(Vec<Command>),
    /// Tells the time, and frees expired keys: [`Response::Stored`].
    Tick(Stamp),
    /// Does what [`Set`](Command::Set) does, with the same responses, and decides when the key
    /// expires.
    SetFor {
        /// The key.
        key: Bytes,
        /// Its new value.
        value: Bytes,
        /// The condition.
        only_if: Option<Existing>,
        /// Whether the response is the old value.
        returns_old: bool,
        /// When the key expires.
        expires: Expires,
        /// The time.
        stamp: Stamp,
    },
    /// Changes when a key expires. Returns whether it has changed anything, as
    /// [`Response::Integer`]: 1 or 0.
    Expire {
        /// The key.
        key: Bytes,
        /// When it expires.
        expires: Expires,
        /// The condition.
        only_if: Option<OldDeadline>,
        /// The time.
        stamp: Stamp,
    },
    /// Returns after how many milliseconds a key expires, as [`Response::Integer`]: -1 if it never
    /// expires, and -2 if it has no value.
    TimeLeft {
        /// The key.
        key: Bytes,
        /// The time.
        stamp: Stamp,
    },
    /// Does several commands as [`All`](Command::All) does, but only if some keys have the expected
    /// values and versions. Otherwise returns [`Response::Value`] with `None`.
    ///
    /// An `All` or a `When` can contain a `When`, but that one contains neither:
    /// [`Failure::Nested`].
    When {
        /// The keys and their expected values. `None` expects that the key has no value.
        expected: Vec<(Bytes, Option<Bytes>)>,
        /// Keys that must not have changed, each with the response to its
        /// [`Watch`](Command::Watch).
        versions: Vec<(Bytes, i64)>,
        /// The commands.
        then: Vec<Command>,
        /// The time.
        stamp: Stamp,
    },
    /// Adds to a value that is a number, perhaps with a fraction or an exponent. A missing value
    /// counts as 0. Returns the new value as [`Response::Value`]: without an exponent, and with 17
    /// decimals at most.
    ///
    /// The program `kvraft` adds up to 38 digits exactly. Other stores compute with 64 bits, so
    /// about 15 digits are exact.
    AddFloat {
        /// The key.
        key: Bytes,
        /// The number to add, as text.
        amount: Bytes,
    },
    /// Replaces a part of a value, and makes the value longer if necessary. Zeros fill a gap
    /// between the old end and the new part. Returns the new length as [`Response::Integer`].
    Write {
        /// The key.
        key: Bytes,
        /// Where the part begins.
        offset: u32,
        /// The part. If it is empty, nothing changes.
        value: Bytes,
    },
    /// Deletes all keys: [`Response::Stored`].
    Clear,
    /// Returns the version of a key, for [`When`](Command::When), as [`Response::Integer`]. The key
    /// needn't have a value. It loses this version when it is written, deleted, or expires, and [in
    /// the long run](super::MIN_WATCHED) also otherwise.
    Watch {
        /// The key.
        key: Bytes,
    },
    /// Does an operation of a store with [several groups](super::group). No other command can
    /// contain it.
    Group {
        /// The operation.
        op: Box<GroupOp>,
        /// The time.
        stamp: Stamp,
    },
    /// A request for the leader, perhaps in an `All` or a `When`. It is never logged.
    Call(Call),
    /// What the leader logs in place of a request with calls. It is never a request.
    Done {
        /// What the request has changed.
        effects: Vec<Effect>,
        /// Its response.
        reply: Response,
        /// When the leader has run it.
        stamp: Stamp,
    },
    /// A request for the leader, or a `Done`, beyond the fixed limits. No command can contain it.
    Large(Box<Command>),
    /// Does a command in a numbered database, with the same response. All other commands use
    /// database 0. Only a [`GroupOp::Client`] can contain it, and only a
    /// [large](super::Store::large) store takes it.
    In {
        /// The number of the database, below [`DATABASES`](super::DATABASES).
        database: u8,
        /// The command.
        command: Box<Command>,
    },
    /// Tells the time of day at a stamp: see `calendar.rs`. It is never a request.
    TimeOfDay {
        /// The time of day.
        time: TimeOfDay,
        /// The moment to which it belongs.
        stamp: Stamp,
    },
}

/// The time since 1970, as far as the clocks of a majority confirm it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct TimeOfDay {
    /// A majority of the clocks has reached this time.
    pub earliest: Duration,
    /// A majority of the clocks hasn't passed this time.
    pub latest: Duration,
}

impl TimeOfDay {
    /// The level of [`Command::TimeOfDay`].
    pub const LEVEL: u16 = 5;

    /// Returns the time of day after more time has passed.
    #[must_use]
    pub fn after(self, passed: Duration) -> Self {
        let earliest = self.earliest.saturating_add(passed);
        Self { earliest, latest: self.latest.saturating_add(passed) }
    }
}

/// A condition of [`Command::Set`].
///
/// ```
/// use kvraft_store::{Command, Existing, Response, Values};
///
/// let mut values = Values::default();
/// let set = |only_if| {
///     let (key, value) = ("x".into(), "1".into());
///     Command::Set { key, value, only_if: Some(only_if), returns_old: false }
/// };
/// assert_eq!(values.apply(&set(Existing::Present)), Response::Value(None), "there is no value");
/// assert_eq!(values.apply(&set(Existing::Missing)), Response::Stored);
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Existing {
    /// The key has no value.
    Missing,
    /// The key has a value.
    Present,
}

/// When a key expires.
///
/// ```
/// use kvraft::rsm::Stamp;
/// use kvraft_store::{Command, Expires, Response, Values};
/// use std::time::Duration;
///
/// let at = |secs| Stamp::new(raft::Term::new(1), Duration::from_secs(secs));
/// let (key, expires) = ("x".into(), Expires::In(Duration::from_secs(10)));
/// let mut values = Values::default();
/// values.apply(&Command::Put { key: "x".into(), value: "1".into() });
/// values.apply(&Command::Expire { key, expires, only_if: None, stamp: at(5) });
/// let left = Command::TimeLeft { key: "x".into(), stamp: at(8) };
/// assert_eq!(values.apply(&left), Response::Integer(7_000));
/// values.apply(&Command::Tick(at(15)));
/// assert_eq!(values.get(b"x"), None);
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Expires {
    /// After this time. Zero deletes the key at once.
    In(Duration),
    /// When it would have expired, or never.
    Keep,
    /// Never.
    Never,
    /// This much later than it would have expired. A key that never expires stays so.
    Later(Duration),
}

/// A condition of [`Command::Expire`]: what the key's old deadline must be, compared with the new
/// one.
///
/// | Redis | condition |
/// |---|---|
/// | `NX` | `Missing` |
/// | `XX` | `Present` |
/// | `GT`, `XX GT` | `Sooner` |
/// | `LT` | `MissingOrLater` |
/// | `XX LT` | `Later` |
///
/// ```
/// use kvraft_store::{Command, Expires, OldDeadline, Response, Values};
///
/// let mut values = Values::default();
/// values.apply(&Command::Put { key: "x".into(), value: "1".into() });
/// let expire = |only_if| {
///     let expires = Expires::In(std::time::Duration::from_secs(1));
///     Command::Expire { key: "x".into(), expires, only_if: Some(only_if), stamp: Default::default() }
/// };
/// assert_eq!(values.apply(&expire(OldDeadline::Sooner)), Response::Integer(0));
/// assert_eq!(values.apply(&expire(OldDeadline::Missing)), Response::Integer(1));
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub enum OldDeadline {
    /// There is none.
    Missing,
    /// There is one.
    Present,
    /// There is one, and it is sooner than the new one.
    Sooner,
    /// There is one, and it is later than the new one.
    Later,
    /// There is none, or it is later than the new one.
    MissingOrLater,
}
