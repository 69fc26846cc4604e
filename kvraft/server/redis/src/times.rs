//! Reads the times at which keys expire.
//!
//! A time of day, as in `EXPIREAT`, travels as a TTL, with a stamp that says from when that counts.
//! The leader turns it into the TTL at its own stamp. So the clock of the client's server doesn't
//! matter, and neither does the way to the leader.

use crate::errors::{NOT_AN_INTEGER, SYNTAX_ERROR};
use crate::shared::Shared;
use kvraft::rsm::Stamp;
use kvraft_host::resp::parse_integer;
use kvraft_store::Expires;
use std::time::Duration;

/// How a client writes a time.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct Times {
    pub is_in_seconds: bool,
    /// Whether it is a time of day, in the time since 1970.
    pub is_absolute: bool,
}

/// The ways to write a time, named as the options of `SET` are.
pub(crate) const EX: Times = Times { is_in_seconds: true, is_absolute: false };
pub(crate) const PX: Times = Times { is_in_seconds: false, is_absolute: false };
pub(crate) const EXAT: Times = Times { is_in_seconds: true, is_absolute: true };
pub(crate) const PXAT: Times = Times { is_in_seconds: false, is_absolute: true };

/// A TTL, and the stamp for its command.
pub(crate) struct Ttl {
    /// Zero if the time is over.
    pub left: Duration,
    pub stamp: Stamp,
}

impl Times {
    /// Returns what the value of an option means, such as that of `EX`. The name must be in upper
    /// case.
    fn from_option(name: &[u8]) -> Option<Self> {
        match name {
            b"EX" => Some(EX),
            b"PX" => Some(PX),
            b"EXAT" => Some(EXAT),
            b"PXAT" => Some(PXAT),
            _ => None,
        }
    }

    /// Reads a time. `name` is that of the command.
    pub(crate) fn parse(self, text: &[u8], name: &[u8], shared: &Shared) -> Result<Ttl, String> {
        let number = parse_integer(text).ok_or(NOT_AN_INTEGER)?;
        let factor = if self.is_in_seconds { 1000 } else { 1 };
        let millis = number.checked_mul(factor).ok_or_else(|| invalid(name))?;
        // As in Redis, the time of day must fit into 64 bits.
        let now = if self.is_absolute { 0 } else { shared.time_of_day().as_millis() };
        if i64::try_from(now).ok().and_then(|now| now.checked_add(millis)).is_none() {
            return Err(invalid(name));
        }
        let time = Duration::from_millis(millis.try_into().unwrap_or(0));
        if !self.is_absolute {
            return Ok(Ttl { left: time, stamp: Stamp::default() });
        }
        let from = time.min(shared.time_of_day());
        Ok(Ttl { left: time.saturating_sub(from), stamp: kvraft_store::counting_from(from) })
    }

    /// Like `parse`, but the number must be greater than 0.
    pub(crate) fn parse_positive(
        self,
        text: &[u8],
        name: &[u8],
        shared: &Shared,
    ) -> Result<Ttl, String> {
        let time = self.parse(text, name, shared)?;
        if text == b"0" || text.starts_with(b"-") { Err(invalid(name)) } else { Ok(time) }
    }
}

/// The option of `SET` or `GETEX` that says when the key expires. A client can repeat it, but not
/// add another one.
#[derive(Clone, Copy, Default)]
pub(crate) enum ExpiryOption<'a> {
    #[default]
    Missing,
    WithoutTime,
    Time(Times, &'a [u8]),
}

impl<'a> ExpiryOption<'a> {
    /// Reads an option, whose name must be in upper case. `without_time` names the one that has no
    /// value.
    pub(crate) fn read(
        &mut self,
        name: &[u8],
        without_time: &[u8],
        rest: &mut impl Iterator<Item = &'a [u8]>,
    ) -> Result<(), &'static str> {
        *self = match (*self, Times::from_option(name)) {
            (Self::Missing | Self::WithoutTime, _) if name == without_time => Self::WithoutTime,
            (Self::Time(old, _), Some(times)) if old != times => return Err(SYNTAX_ERROR),
            (Self::Missing | Self::Time(..), Some(times)) => {
                Self::Time(times, rest.next().ok_or(SYNTAX_ERROR)?)
            }
            _ => return Err(SYNTAX_ERROR),
        };
        Ok(())
    }

    /// Returns what the option means, and the stamp for its command. `name` is that of the command.
    pub(crate) fn parse(
        self,
        without_time: Expires,
        name: &[u8],
        shared: &Shared,
    ) -> Result<Option<(Expires, Stamp)>, String> {
        Ok(match self {
            Self::Missing => None,
            Self::WithoutTime => Some((without_time, Stamp::default())),
            Self::Time(times, time) => {
                let Ttl { left, stamp } = times.parse_positive(time, name, shared)?;
                Some((Expires::In(left), stamp))
            }
        })
    }
}

fn invalid(name: &[u8]) -> String {
    let name = String::from_utf8_lossy(name).to_ascii_lowercase();
    format!("ERR invalid expire time in '{name}' command")
}
