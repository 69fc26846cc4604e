//! What the commands for a single key do, in the store and in a draft.

use super::deadlines::{changed_deadline, time_left};
use super::text::Text;
use super::{Edit, ResponseBudget, Value, integer, numbers};
use crate::clock::Clock;
use crate::{Command, Existing, Expires, Failure, OldDeadline, Response};
use kvraft::rsm::Stamp;
use labgob::Bytes;

/// What a key has, without the contents.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Shape {
    /// No value.
    Missing,
    /// A string of this length.
    String(usize),
    /// A list, a hash, a set, a sorted set or a stream.
    Collection,
}

impl Shape {
    #[inline]
    pub(super) fn of(value: Option<&Value>) -> Self {
        match value {
            None => Self::Missing,
            Some(Value::String(bytes)) => Self::String(bytes.len()),
            Some(Value::Collection(_)) => Self::Collection,
        }
    }

    /// Returns the length of the string, which is 0 for a missing key. `None` for a collection.
    #[inline]
    pub fn length(self) -> Option<usize> {
        match self {
            Self::Missing => Some(0),
            Self::String(length) => Some(length),
            Self::Collection => None,
        }
    }
}

/// Keys with values and deadlines: the store's [`Values`](super::Values), or a draft.
///
/// Both provide the methods without a body. The commands are written once, on top of these, so a
/// command means the same alone and in a script.
pub(super) trait Table {
    /// Returns the value of a key that hasn't expired. That is a use, which defers its eviction.
    fn value(&self, key: &[u8]) -> Option<&Value>;

    /// Returns whether a key has a value. That isn't a use.
    fn exists(&self, key: &[u8]) -> bool;

    /// Returns the type and the length of a key's value. Unlike [`value`](Self::value), this never
    /// makes a draft copy a string.
    #[inline]
    fn shape(&self, key: &[u8]) -> Shape {
        Shape::of(self.value(key))
    }

    /// Returns when a key expires, on the [clock](Self::clock).
    fn deadline(&self, key: &[u8]) -> Option<u64>;

    /// Returns the cluster's time, from which new deadlines count.
    fn clock(&self) -> &Clock;

    /// Computes the sum of a [`Command::AddFloat`].
    fn add_floats(&self, a: &[u8], b: &[u8]) -> Result<String, Failure>;

    /// Changes a key, and returns the new length of its value. Fails, and changes nothing, if that
    /// would exceed a limit.
    fn change(&mut self, key: &Bytes, edit: Edit<'_>, expires: Expires) -> Result<usize, Failure>;

    /// Deletes a key. Returns whether it was there.
    fn remove(&mut self, key: &Bytes) -> bool;

    /// Does a command for a single key, other than `Watch`.
    ///
    /// A command that fails must change nothing. So it takes the budget for its response before it
    /// changes the key.
    #[inline]
    fn run_single(
        &mut self,
        command: &Command,
        budget: &mut ResponseBudget<'_>,
    ) -> Result<Response, Failure> {
        /// Evaluates to the string of a key, if it has a value. Ends the command if that is a
        /// collection. `?` can't do that, because `WRONG_TYPE` is a response and not a `Failure`.
        macro_rules! string {
            ($key:expr) => {
                match self.value($key) {
                    None => None,
                    Some(Value::String(bytes)) => Some(bytes),
                    Some(Value::Collection(_)) => return Ok(Response::WRONG_TYPE),
                }
            };
        }
        Ok(match command {
            Command::Get { key } => Response::Value(read(string!(key), budget)?),
            Command::Put { key, value } => {
                self.change(key, Edit::Put(value), Expires::Never)?;
                Response::Stored
            }
            Command::Append { key, value } => {
                let Some(offset) = self.shape(key).length() else {
                    return Ok(Response::WRONG_TYPE);
                };
                integer(self.change(key, Edit::Write { offset, part: value }, Expires::Keep)?)
            }
            Command::Set { key, value, only_if, returns_old }
            | Command::SetFor { key, value, only_if, returns_old, .. } => {
                let expires = match command {
                    Command::SetFor { expires, .. } => *expires,
                    _ => Expires::Never,
                };
                let old = if *returns_old { read(string!(key), budget)? } else { None };
                let is_met = match only_if {
                    None => true,
                    Some(Existing::Present) => self.shape(key) != Shape::Missing,
                    Some(Existing::Missing) => self.shape(key) == Shape::Missing,
                };
                if is_met {
                    self.change(key, Edit::Put(value), expires)?;
                }
                if is_met && !returns_old { Response::Stored } else { Response::Value(old) }
            }
            Command::Delete { key } => integer(usize::from(self.remove(key))),
            Command::Add { key, amount } => {
                let sum = numbers::add(string!(key).map(|it| &it[..]), *amount)?;
                self.change(key, Edit::Put(&sum.to_string().as_str().into()), Expires::Keep)?;
                Response::Integer(sum)
            }
            Command::AddFloat { key, amount } => {
                let sum = self.add_floats(string!(key).map_or(b"0", |it| it), amount)?;
                budget.take(sum.len())?;
                self.change(key, Edit::Put(&sum.as_str().into()), Expires::Keep)?;
                Response::Value(Some(sum.as_str().into()))
            }
            Command::Write { key, offset, value } => {
                let Some(length) = self.shape(key).length() else {
                    return Ok(Response::WRONG_TYPE);
                };
                // As in Redis, an empty part creates no key, and fills no gap.
                if value.is_empty() {
                    return Ok(integer(length));
                }
                let edit = Edit::Write { offset: *offset as usize, part: value };
                integer(self.change(key, edit, Expires::Keep)?)
            }
            Command::Exists { key } => integer(usize::from(self.exists(key))),
            Command::Length { key } => {
                self.shape(key).length().map_or(Response::WRONG_TYPE, integer)
            }
            Command::Expire { key, expires, only_if, .. } => {
                integer(usize::from(self.expire(key, *expires, *only_if)?))
            }
            Command::TimeLeft { key, stamp } => self.time_left(key, *stamp),
            _ => return Err(Failure::Nested),
        })
    }

    /// Returns whether keys have the values that a [`Command::When`] expects.
    fn has_values(&self, expected: &[(Bytes, Option<Bytes>)]) -> bool {
        expected.iter().all(|(key, expected)| match (self.value(key), expected) {
            (None, None) => true,
            (Some(Value::String(string)), Some(expected)) => string[..] == expected[..],
            _ => false,
        })
    }

    /// Does a [`Command::Expire`]. Returns whether it has changed anything.
    fn expire(
        &mut self,
        key: &Bytes,
        expires: Expires,
        only_if: Option<OldDeadline>,
    ) -> Result<bool, Failure> {
        if self.shape(key) == Shape::Missing {
            return Ok(false);
        }
        let old = self.deadline(key);
        let new = changed_deadline(self.clock(), || old, expires);
        // A key without a deadline expires later than all others.
        let old_time = (old.is_none(), old);
        let new_time = (new.is_none(), new);
        let is_met = match only_if {
            None => true,
            Some(OldDeadline::Missing) => old.is_none(),
            Some(OldDeadline::Present) => old.is_some(),
            Some(OldDeadline::Sooner) => old_time < new_time,
            Some(OldDeadline::Later) => old.is_some() && old_time > new_time,
            Some(OldDeadline::MissingOrLater) => old_time > new_time,
        };
        // Setting a TTL counts as a change even if the deadline stays the same.
        let has_changed = is_met && (old != new || matches!(expires, Expires::In(_)));
        if has_changed {
            self.change(key, Edit::Keep, expires)?;
        }
        Ok(has_changed)
    }

    /// Does a [`Command::TimeLeft`]. The negative numbers are those of `PTTL` in Redis.
    fn time_left(&self, key: &[u8], now: Stamp) -> Response {
        Response::Integer(match (self.exists(key), self.deadline(key)) {
            (false, _) => -2,
            (_, None) => -1,
            (_, Some(deadline)) => {
                time_left(self.clock(), deadline, now).as_millis().try_into().unwrap_or(i64::MAX)
            }
        })
    }
}

/// Returns a string for the response, if that has space for it.
fn read(value: Option<&Text>, budget: &mut ResponseBudget<'_>) -> Result<Option<Bytes>, Failure> {
    let Some(value) = value else { return Ok(None) };
    budget.take(value.len())?;
    Ok(Some(value.to_bytes()))
}
