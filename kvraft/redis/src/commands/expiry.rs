//! Commands that let keys expire.

use super::arguments::key;
use crate::answer::{Answer, Built};
use crate::batch::requirements::Extra;
use crate::entry::{Entry, Route, plain_read, plain_write};
use crate::shared::Shared;
use crate::times::{EX, EXAT, ExpiryOption, PX, PXAT, Times};
use kvraft_resp::Arguments;
use kvraft_rsm::Stamp;
use kvraft_store::{Command, Expires, OldDeadline};
use std::time::Duration;

pub const COMMANDS: &[Entry] = &[
    plain_write(
        "expire",
        -3,
        "Lets a key expire after some seconds: EXPIRE key seconds [NX | XX | GT | LT]",
        |arguments, shared, to| expire(arguments, shared, to, EX),
    ),
    plain_write("pexpire", -3, "Like EXPIRE, in milliseconds", |arguments, shared, to| {
        expire(arguments, shared, to, PX)
    }),
    plain_write(
        "expireat",
        -3,
        "Like EXPIRE, with a time in seconds since 1970",
        |arguments, shared, to| expire(arguments, shared, to, EXAT),
    )
    .extra(repeated_key),
    plain_write("pexpireat", -3, "Like EXPIREAT, in milliseconds", |arguments, shared, to| {
        expire(arguments, shared, to, PXAT)
    })
    .extra(repeated_key),
    plain_read(
        "ttl",
        2,
        "Returns after how many seconds a key expires: -1 if never, -2 if it has no value",
        |arguments, shared, to| time_left(arguments, shared, to, EX),
    ),
    plain_read("pttl", 2, "Like TTL, in milliseconds", |arguments, shared, to| {
        time_left(arguments, shared, to, PX)
    }),
    plain_read(
        "expiretime",
        2,
        "Returns when a key expires, in seconds since 1970: -1 if never, -2 if it has no value",
        |arguments, shared, to| time_left(arguments, shared, to, EXAT),
    )
    .extra(time_of_day),
    plain_read("pexpiretime", 2, "Like EXPIRETIME, in milliseconds", |arguments, shared, to| {
        time_left(arguments, shared, to, PXAT)
    })
    .extra(time_of_day),
    plain_write(
        "persist",
        2,
        "Lets a key never expire. Returns 1 if it would have expired",
        persist,
    ),
    plain_write(
        "getex",
        -2,
        "Returns the value of a key, and decides when it expires: GETEX key [EX seconds | PX \
         milliseconds | EXAT time | PXAT time | PERSIST]",
        get_and_expire,
    )
    .group("string")
    .extra(time_of_day_if_asked)
    .route(Route::ByLevel(|_| true)),
];

/// EXPIRE, PEXPIRE, EXPIREAT and PEXPIREAT.
fn expire(arguments: Arguments<'_>, shared: &Shared, to: &mut Vec<Command>, times: Times) -> Built {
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
fn repeated_key(arguments: Arguments<'_>) -> Extra {
    Extra { repeated: arguments[1].len(), ..time_of_day(arguments) }
}

fn time_of_day(_: Arguments<'_>) -> Extra {
    Extra { has_time_of_day: true, ..Extra::default() }
}

/// Looks for the options `EXAT` and `PXAT` of `SET` and `GETEX`. One of them is followed by its
/// time.
pub fn time_of_day_if_asked(arguments: Arguments<'_>) -> Extra {
    let is_absolute =
        |at: usize| [b"EXAT", b"PXAT"].iter().any(|it| arguments[at].eq_ignore_ascii_case(*it));
    let first = if arguments[0].eq_ignore_ascii_case(b"SET") { 3 } else { 2 };
    Extra { has_time_of_day: (first..arguments.len() - 1).any(is_absolute), ..Extra::default() }
}

/// TTL, PTTL, EXPIRETIME and PEXPIRETIME.
fn time_left(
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

fn persist(arguments: Arguments<'_>, _: &Shared, to: &mut Vec<Command>) -> Built {
    let key = key(&arguments[1])?;
    let (expires, only_if) = (Expires::Never, Some(OldDeadline::Present));
    to.push(Command::Expire { key, expires, only_if, stamp: Stamp::default() });
    Ok(Answer::Response)
}

fn get_and_expire(arguments: Arguments<'_>, shared: &Shared, to: &mut Vec<Command>) -> Built {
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
