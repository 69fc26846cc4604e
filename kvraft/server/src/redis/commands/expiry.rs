//! Commands that let keys expire.
//!
//! Clocks of different machines are never compared. A time of day, as in `EXPIREAT`, becomes a remaining time in the server
//! that takes the command.

use super::arguments::{Built, Extra, key};
use crate::redis::answer::Answer;
use crate::redis::shared::Shared;
use kvraft::rsm::Stamp;
use kvraft::store::{Command, Expires, OldDeadline};
use replicated::resp::{Arguments, NOT_AN_INTEGER, SYNTAX_ERROR, parse_integer};
use std::time::Duration;

/// How a client writes a time.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Times {
    is_in_seconds: bool,
    /// Whether it is a time of day, in the time since 1970.
    is_absolute: bool,
}

/// The ways to write a time, named as the options of `SET` are.
pub const EX: Times = Times { is_in_seconds: true, is_absolute: false };
pub const PX: Times = Times { is_in_seconds: false, is_absolute: false };
pub const EXAT: Times = Times { is_in_seconds: true, is_absolute: true };
pub const PXAT: Times = Times { is_in_seconds: false, is_absolute: true };

impl Times {
    /// Returns how much two times can differ, and still count as equal for `GT` and `LT`. The same time of day gives another
    /// deadline each time, because commands take more or less long to reach the leader.
    fn tolerance(self) -> Duration {
        Duration::from_millis(match self {
            EXAT => 500,
            PXAT => 100,
            _ => 0,
        })
    }

    /// Returns what the value of an option means, such as that of `EX`. The name must be in upper case.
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
    fn parse(self, text: &[u8], name: &[u8], shared: &Shared) -> Result<Duration, String> {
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

/// The option of `SET` or `GETEX` that says when the key expires. A client can repeat it, but not add another one.
#[derive(Clone, Copy, Default)]
pub enum ExpiryOption<'a> {
    #[default]
    Missing,
    WithoutTime,
    Time(Times, &'a [u8]),
}

impl<'a> ExpiryOption<'a> {
    /// Reads an option, whose name must be in upper case. `without_time` names the one that has no value.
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

/// EXPIRE, PEXPIRE, EXPIREAT and PEXPIREAT.
pub fn expire(
    arguments: Arguments<'_>,
    shared: &Shared,
    to: &mut Vec<Command>,
    times: Times,
) -> Built {
    const OPTIONS: [&[u8]; 4] = [b"NX", b"XX", b"GT", b"LT"];
    let is_known = |option: &[u8]| OPTIONS.iter().any(|it| option.eq_ignore_ascii_case(it));
    if let Some(option) = arguments.from(3).find(|option| !is_known(option)) {
        return Err(format!("ERR Unsupported option {:.128}", String::from_utf8_lossy(option)));
    }
    let [nx, xx, gt, lt] =
        OPTIONS.map(|it| arguments.from(3).any(|option| option.eq_ignore_ascii_case(it)));
    let only_if = match (nx, xx, gt, lt) {
        (false, false, false, false) => None,
        (true, false, false, false) => Some(OldDeadline::Missing),
        (true, ..) => {
            return Err(
                "ERR NX and XX, GT or LT options at the same time are not compatible".into()
            );
        }
        (_, _, true, true) => {
            return Err("ERR GT and LT options at the same time are not compatible".into());
        }
        (_, _, true, _) => Some(OldDeadline::Sooner),
        (_, true, _, true) => Some(OldDeadline::Later),
        (_, _, _, true) => Some(OldDeadline::MissingOrLater),
        (_, true, ..) => Some(OldDeadline::Present),
    };
    let left = times.parse(&arguments[2], &arguments[0], shared)?;
    let (key, stamp, tolerance) = (key(&arguments[1])?, Stamp::default(), times.tolerance());
    let expire =
        |left| Command::Expire { key: key.clone(), expires: Expires::In(left), only_if, stamp };
    if !(gt || lt) || tolerance.is_zero() || left <= tolerance {
        to.push(expire(left));
        return Ok(Answer::Response);
    }
    // The first command gives the answer, and the second one the exact deadline.
    let clearly = if gt { left.saturating_sub(tolerance) } else { left + tolerance };
    to.extend([expire(clearly), expire(left)]);
    Ok(Answer::First)
}

/// Counts the key of `EXPIREAT` again, for its second command.
pub fn repeated_key(arguments: Arguments<'_>) -> Extra {
    Extra { repeated: arguments[1].len(), ..time_of_day(arguments) }
}

pub fn time_of_day(_: Arguments<'_>) -> Extra {
    Extra { has_time_of_day: true, ..Extra::default() }
}

/// Looks for the options `EXAT` and `PXAT` of `SET` and `GETEX`. One of them is followed by its time.
pub fn time_of_day_if_asked(arguments: Arguments<'_>) -> Extra {
    let is_absolute =
        |at: usize| [b"EXAT", b"PXAT"].iter().any(|it| arguments[at].eq_ignore_ascii_case(*it));
    let first = if arguments[0].eq_ignore_ascii_case(b"SET") { 3 } else { 2 };
    Extra { has_time_of_day: (first..arguments.len() - 1).any(is_absolute), ..Extra::default() }
}

/// TTL, PTTL, EXPIRETIME and PEXPIRETIME.
pub fn time_left(
    arguments: Arguments<'_>,
    shared: &Shared,
    to: &mut Vec<Command>,
    times: Times,
) -> Built {
    let key = key(&arguments[1])?;
    to.push(Command::TimeLeft { key, stamp: Stamp::default() });
    let Times { is_in_seconds, is_absolute } = times;
    let since = if is_absolute { shared.time_of_day() } else { Duration::ZERO };
    Ok(Answer::TimeLeft { since, is_in_seconds })
}

pub fn persist(arguments: Arguments<'_>, _: &Shared, to: &mut Vec<Command>) -> Built {
    let key = key(&arguments[1])?;
    let (expires, only_if) = (Expires::Never, Some(OldDeadline::Present));
    to.push(Command::Expire { key, expires, only_if, stamp: Stamp::default() });
    Ok(Answer::Response)
}

pub fn get_and_expire(arguments: Arguments<'_>, shared: &Shared, to: &mut Vec<Command>) -> Built {
    let key = key(&arguments[1])?;
    to.push(Command::Get { key: key.clone() });
    let (mut options, mut expires) = (arguments.from(2), ExpiryOption::default());
    while let Some(option) = options.next() {
        expires.read(&option.to_ascii_uppercase(), b"PERSIST", &mut options)?;
    }
    let Some(expires) = expires.parse(Expires::Never, &arguments[0], shared)? else {
        return Ok(Answer::Response);
    };
    to.push(Command::Expire { key, expires, only_if: None, stamp: Stamp::default() });
    Ok(Answer::First)
}
