//! The commands to the store.

use super::group::{self, GroupOp};
use super::{Failure, MAX_DELETION, MAX_VALUE, OVERHEAD, Response};
#[cfg(doc)]
use super::{MAX_COMMAND, MAX_PAGE};
use crate::rsm::Stamp;
use crate::slots::{Slot, slot_of};
use labgob::Bytes;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// A command to the store.
///
/// Later versions add commands at the end, so a `match` needs a `_` arm.
///
/// # Keys that expire
/// Replicas read no clock. The leader puts a [`Stamp`] into the commands that have a field for it
/// ([`stamp`](Command::stamp)), and the store takes the time from there. A key is gone for every command as
/// soon as a write in the log has told the store that its deadline has been reached. `Put` and `Set` remove
/// the deadline of a key. `Append`, `Add`, `AddFloat` and `Write` keep it.
///
/// The store of lab 4B has none of the commands after [`All`](Command::All).
///
/// ```
/// use kvraft::store::Command;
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
        /// The largest number of keys in the page. [`MAX_PAGE`] limits its size as well.
        limit: u32,
    },
    /// Does several commands in order, at one moment: [`Response::All`] with the response to each.
    ///
    /// If a command fails, the others still take effect. The responses together can't be larger than
    /// [`MAX_COMMAND`]: a command whose response doesn't fit fails with [`Failure::TooLarge`]. An
    /// `All` in an `All` fails with [`Failure::Nested`].
    All(Vec<Command>),
    /// Tells the time, and frees expired keys: [`Response::Stored`].
    Tick(Stamp),
    /// Does what [`Set`](Command::Set) does, with the same responses, and decides when the key expires.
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
    /// Changes when a key expires. Returns whether it has changed anything, as [`Response::Integer`]: 1 or
    /// 0.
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
    /// Returns after how many milliseconds a key expires, as [`Response::Integer`]: -1 if it never expires,
    /// and -2 if it has no value.
    TimeLeft {
        /// The key.
        key: Bytes,
        /// The time.
        stamp: Stamp,
    },
    /// Does several commands as [`All`](Command::All) does, but only if some keys have the expected values
    /// and versions. Otherwise returns [`Response::Value`] with `None`.
    ///
    /// An `All` or a `When` can contain a `When`, but that one contains neither: [`Failure::Nested`].
    When {
        /// The keys and their expected values. `None` expects that the key has no value.
        expected: Vec<(Bytes, Option<Bytes>)>,
        /// Keys that must not have changed, each with the response to its [`Watch`](Command::Watch).
        versions: Vec<(Bytes, i64)>,
        /// The commands.
        then: Vec<Command>,
        /// The time.
        stamp: Stamp,
    },
    /// Adds to a value that is a number, perhaps with a fraction or an exponent. A missing value counts as 0.
    /// Returns the new value as [`Response::Value`]: without an exponent, and with 17 decimals at most.
    ///
    /// The sum is computed with 64 bits, so about 15 digits are exact.
    AddFloat {
        /// The key.
        key: Bytes,
        /// The number to add, as text.
        amount: Bytes,
    },
    /// Replaces a part of a value, and makes the value longer if necessary. Zeros fill a gap between the old
    /// end and the new part. Returns the new length as [`Response::Integer`].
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
    /// Returns the version of a key, for [`When`](Command::When), as [`Response::Integer`]. The key needn't have a value. It
    /// loses this version when it is written, deleted, or expires, and [in the long run](super::MIN_WATCHED) also otherwise.
    Watch {
        /// The key.
        key: Bytes,
    },
    /// Does an operation of a store with [several groups](group). No other command can contain it.
    Group {
        /// The operation.
        op: Box<GroupOp>,
        /// The time.
        stamp: Stamp,
    },
}

/// A condition of [`Command::Set`].
///
/// ```
/// use kvraft::store::{Command, Existing, Response, Values};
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
/// use kvraft::store::{Command, Expires, Response, Values};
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

/// A condition of [`Command::Expire`]: what the key's old deadline must be, compared with the new one.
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
/// use kvraft::store::{Command, Expires, OldDeadline, Response, Values};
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

impl Command {
    /// Returns whether the command only reads. An [`All`](Command::All) or a [`When`](Command::When) only
    /// reads if all of its commands do.
    pub fn is_read(&self) -> bool {
        match self {
            Self::Get { .. }
            | Self::Exists { .. }
            | Self::Length { .. }
            | Self::Count
            | Self::Scan { .. }
            | Self::TimeLeft { .. } => true,
            Self::Put { .. }
            | Self::Append { .. }
            | Self::Set { .. }
            | Self::Delete { .. }
            | Self::Add { .. }
            | Self::Tick(_)
            | Self::SetFor { .. }
            | Self::Expire { .. }
            | Self::AddFloat { .. }
            | Self::Write { .. }
            | Self::Clear
            | Self::Watch { .. } => false,
            Self::All(commands) | Self::When { then: commands, .. } => {
                commands.iter().all(Self::is_read)
            }
            Self::Group { op, .. } => op.command().is_some_and(Self::is_read),
        }
    }

    /// Returns the lowest level of a program that knows the command. The first release has level 0.
    ///
    /// ```
    /// use kvraft::store::Command;
    /// assert_eq!(Command::Count.level(), 0);
    /// assert_eq!(Command::All(vec![Command::Count, Command::Clear]).level(), 1);
    /// ```
    pub fn level(&self) -> u16 {
        match self {
            Self::Get { .. }
            | Self::Put { .. }
            | Self::Append { .. }
            | Self::Set { .. }
            | Self::Delete { .. }
            | Self::Add { .. }
            | Self::Exists { .. }
            | Self::Length { .. }
            | Self::Count
            | Self::Scan { .. } => 0,
            Self::All(commands) => commands.iter().map(Self::level).max().unwrap_or(0),
            Self::Tick(_)
            | Self::SetFor { .. }
            | Self::Expire { .. }
            | Self::TimeLeft { .. }
            | Self::When { .. }
            | Self::AddFloat { .. }
            | Self::Write { .. }
            | Self::Clear
            | Self::Watch { .. } => 1,
            Self::Group { .. } => group::LEVEL,
        }
    }

    /// Stores the time in the command and in those that it contains, if they have a field for it.
    pub fn stamp(&mut self, now: Stamp) {
        let commands = match self {
            Self::Tick(stamp)
            | Self::SetFor { stamp, .. }
            | Self::Expire { stamp, .. }
            | Self::TimeLeft { stamp, .. } => {
                *stamp = now;
                return;
            }
            Self::When { then, stamp, .. } => {
                *stamp = now;
                then
            }
            Self::All(commands) => commands,
            Self::Group { op, stamp } => {
                *stamp = now;
                let GroupOp::Client { command, .. } = &mut **op else { return };
                return command.stamp(now);
            }
            _ => return,
        };
        for command in commands {
            command.stamp(now);
        }
    }

    /// Returns the stamp of the command, or the first one of those that it contains: they are equal.
    pub(super) fn stamped(&self) -> Option<Stamp> {
        match self {
            Self::Tick(stamp)
            | Self::SetFor { stamp, .. }
            | Self::Expire { stamp, .. }
            | Self::TimeLeft { stamp, .. }
            | Self::When { stamp, .. } => Some(*stamp),
            Self::All(commands) => commands.iter().find_map(Self::stamped),
            _ => None,
        }
    }

    /// Returns the key of a command that reads or writes a single one.
    pub(super) fn key(&self) -> Option<&Bytes> {
        match self {
            Self::Get { key }
            | Self::Put { key, .. }
            | Self::Append { key, .. }
            | Self::Set { key, .. }
            | Self::Delete { key }
            | Self::Add { key, .. }
            | Self::Exists { key }
            | Self::Length { key }
            | Self::SetFor { key, .. }
            | Self::Expire { key, .. }
            | Self::TimeLeft { key, .. }
            | Self::AddFloat { key, .. }
            | Self::Write { key, .. }
            | Self::Watch { key } => Some(key),
            Self::Count
            | Self::Scan { .. }
            | Self::All(_)
            | Self::Tick(_)
            | Self::When { .. }
            | Self::Clear
            | Self::Group { .. } => None,
        }
    }

    /// Returns whether the command is about all keys: `Count`, `Scan` or `Clear`.
    pub fn is_for_all_keys(&self) -> bool {
        matches!(self, Self::Count | Self::Scan { .. } | Self::Clear)
    }

    /// Returns whether the slot of each key passes a test. Returns false if the command, or one in it, names no key.
    pub fn all_slots(&self, test: &mut impl FnMut(Slot) -> bool) -> bool {
        match self {
            Self::All(commands) => commands.iter().all(|it| it.all_slots(test)),
            Self::When { expected, versions, then, .. } => {
                let mut keys =
                    expected.iter().map(|it| &it.0).chain(versions.iter().map(|it| &it.0));
                keys.all(|key| test(slot_of(key))) && then.iter().all(|it| it.all_slots(test))
            }
            command => command.key().is_some_and(|key| test(slot_of(key))),
        }
    }

    /// Returns the slot of the command, if all its keys are in the same one.
    ///
    /// ```
    /// use kvraft::store::Command;
    /// let both = |a: &str, b: &str| Command::All([a, b].map(|key| Command::Get { key: key.into() }).into());
    /// assert_eq!(both("{foo}1", "{foo}2").slot(), Some(12182));
    /// assert_eq!(both("foo1", "foo2").slot(), None);
    /// ```
    pub fn slot(&self) -> Option<Slot> {
        let mut first = None;
        self.all_slots(&mut |slot| *first.get_or_insert(slot) == slot).then_some(first)?
    }

    /// Returns a response with this failure if the command needs space, and `None` otherwise.
    pub(super) fn fails_without_room(&self, failure: Failure) -> Option<Response> {
        if let Self::Group { op, .. } = self {
            // A parcel is never refused: no group would serve its slots.
            return match &**op {
                GroupOp::Ready { .. } => Some(Response::Failed(failure)),
                op => op.command()?.fails_without_room(failure),
            };
        }
        let is_long = failure == Failure::NoRoom && labgob::encoded_len(self) > MAX_DELETION;
        let failed = Response::Failed(failure);
        self.needs_room(is_long).then(|| match self {
            Self::All(commands) | Self::When { then: commands, .. } => {
                Response::All(vec![failed; commands.len()])
            }
            _ => failed,
        })
    }

    /// Returns whether the command may take more space than it frees. A long one does, because it is in the log.
    fn needs_room(&self, is_long: bool) -> bool {
        match self {
            Self::All(commands) | Self::When { then: commands, .. } => {
                commands.iter().any(|command| command.needs_room(is_long))
            }
            Self::Delete { .. }
            | Self::Expire { .. }
            | Self::Tick(_)
            | Self::Clear
            | Self::Watch { .. } => is_long,
            command => !command.is_read(),
        }
    }

    /// Returns the size of the command: its keys and values, and [`OVERHEAD`] bytes. The commands
    /// in an [`All`](Command::All) can have [`MAX_COMMAND`] together.
    ///
    /// ```
    /// use kvraft::store::{Command, OVERHEAD};
    /// let put = Command::Put { key: "x".into(), value: "123".into() };
    /// assert_eq!(put.size(), 4 + OVERHEAD);
    /// ```
    pub fn size(&self) -> usize {
        let contents = match self {
            Self::Put { value, .. }
            | Self::Append { value, .. }
            | Self::Set { value, .. }
            | Self::SetFor { value, .. }
            | Self::AddFloat { amount: value, .. } => value.len(),
            // The store may have to fill the gap. Beyond the limit for values, it does nothing.
            Self::Write { offset, value, .. } => MAX_VALUE.min(*offset as usize) + value.len(),
            Self::Scan { after, .. } => after.as_ref().map_or(0, |key| key.len()),
            Self::All(commands) => commands.iter().map(Self::size).sum(),
            Self::Group { op, .. } => op.command().map_or(0, Self::size),
            Self::When { expected, versions, then, .. } => {
                let size = |(key, value): &(Bytes, Option<Bytes>)| {
                    key.len() + value.as_ref().map_or(0, |value| value.len()) + OVERHEAD
                };
                let watched = versions.iter().map(|(key, _)| key.len() + OVERHEAD);
                expected.iter().map(size).chain(watched).chain(then.iter().map(Self::size)).sum()
            }
            _ => 0,
        };
        self.key().map_or(0, |key| key.len()) + contents + OVERHEAD
    }
}
