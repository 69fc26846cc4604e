//! Reads the times at which keys expire.
//!
//! A time of day, as in `EXPIREAT`, becomes a remaining time in the server that takes the command,
//! so the log has no times of day. `driver/leader_clock.rs` says which clock that server uses.

use crate::errors::{NOT_AN_INTEGER, SYNTAX_ERROR};
use crate::shared::Shared;
use kvraft_resp::parse_integer;
use kvraft_store::Expires;
use std::time::Duration;

/// How a client writes a time.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Times {
    pub is_in_seconds: bool,
    /// Whether it is a time of day, in the time since 1970.
    pub is_absolute: bool,
}

/// The ways to write a time, named as the options of `SET` are.
pub const EX: Times = Times { is_in_seconds: true, is_absolute: false };
pub const PX: Times = Times { is_in_seconds: false, is_absolute: false };
pub const EXAT: Times = Times { is_in_seconds: true, is_absolute: true };
pub const PXAT: Times = Times { is_in_seconds: false, is_absolute: true };

impl Times {
    /// Returns how much two times can differ, and still count as equal for `GT` and `LT`. The same
    /// time of day gives another deadline each time, because the way to the leader varies.
    pub fn tolerance(self) -> Duration {
        Duration::from_millis(match self {
            EXAT => 500,
            PXAT => 100,
            _ => 0,
        })
    }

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

    /// Returns the time that is left; zero if it is over. `name` is that of the command.
    pub fn parse(self, text: &[u8], name: &[u8], shared: &Shared) -> Result<Duration, String> {
        let number = parse_integer(text).ok_or(NOT_AN_INTEGER)?;
        let factor = if self.is_in_seconds { 1000 } else { 1 };
        let millis = number.checked_mul(factor).ok_or_else(|| invalid(name))?;
        // As in Redis, the time of day must fit into 64 bits.
        let now = if self.is_absolute { 0 } else { shared.time_of_day().as_millis() };
        if i64::try_from(now).ok().and_then(|now| now.checked_add(millis)).is_none() {
            return Err(invalid(name));
        }
        let time = Duration::from_millis(millis.try_into().unwrap_or(0));
        Ok(if self.is_absolute { time.saturating_sub(shared.time_of_day()) } else { time })
    }

    /// Like `parse`, but the number must be greater than 0.
    pub fn parse_positive(
        self,
        text: &[u8],
        name: &[u8],
        shared: &Shared,
    ) -> Result<Duration, String> {
        let time = self.parse(text, name, shared)?;
        if text == b"0" || text.starts_with(b"-") { Err(invalid(name)) } else { Ok(time) }
    }
}

/// The option of `SET` or `GETEX` that says when the key expires. A client can repeat it, but not
/// add another one.
#[derive(Clone, Copy, Default)]
pub enum ExpiryOption<'a> {
    #[default]
    Missing,
    WithoutTime,
    Time(Times, &'a [u8]),
}

impl<'a> ExpiryOption<'a> {
    /// Reads an option, whose name must be in upper case. `without_time` names the one that has no
    /// value.
    pub fn read(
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

    /// Returns what the option means. `name` is that of the command.
    pub fn parse(
        self,
        without_time: Expires,
        name: &[u8],
        shared: &Shared,
    ) -> Result<Option<Expires>, String> {
        Ok(match self {
            Self::Missing => None,
            Self::WithoutTime => Some(without_time),
            Self::Time(times, time) => Some(Expires::In(times.parse_positive(time, name, shared)?)),
        })
    }
}

fn invalid(name: &[u8]) -> String {
    let name = String::from_utf8_lossy(name).to_ascii_lowercase();
    format!("ERR invalid expire time in '{name}' command")
}
