//! Commands that let keys expire.

use super::arguments::key;
use crate::answer::{Answer, Built};
use crate::draft::db::Db;
use crate::draft::reply::{Done, Out};
use crate::entry::{Entry, Route, plain_read, plain_write};
use crate::shared::Shared;
use crate::times::{EX, EXAT, ExpiryOption, PX, PXAT, Times, Ttl};
use kvraft::rsm::Stamp;
use kvraft_host::resp::Arguments;
use kvraft_store::{Command, Expires, OldDeadline};
use labgob::Bytes;

/// Only the leader knows exactly at which time of day a key ends.
const AT_LEADER: Route = Route::ByLevel(|_| true);

pub(crate) const COMMANDS: &[Entry] = &[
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
    ),
    plain_write("pexpireat", -3, "Like EXPIREAT, in milliseconds", |arguments, shared, to| {
        expire(arguments, shared, to, PXAT)
    }),
    plain_read(
        "ttl",
        2,
        "Returns after how many seconds a key expires: -1 if never, -2 if it has no value",
        |arguments, _, to| time_left(arguments, to, EX),
    ),
    plain_read("pttl", 2, "Like TTL, in milliseconds", |arguments, _, to| {
        time_left(arguments, to, PX)
    }),
    plain_read(
        "expiretime",
        2,
        "Returns when a key expires, in seconds since 1970: -1 if never, -2 if it has no value",
        |arguments, _, to| time_left(arguments, to, EXAT),
    )
    .route(AT_LEADER)
    .on_draft(|db, words, out| end_of_key(db, words, out, EXAT)),
    plain_read("pexpiretime", 2, "Like EXPIRETIME, in milliseconds", |arguments, _, to| {
        time_left(arguments, to, PXAT)
    })
    .route(AT_LEADER)
    .on_draft(|db, words, out| end_of_key(db, words, out, PXAT)),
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
    let Ttl { left, stamp } = times.parse(&arguments[2], &arguments[0], shared)?;
    let (key, expires) = (key(&arguments[1])?, Expires::In(left));
    to.push(Command::Expire { key, expires, only_if, stamp });
    Ok(Answer::Response)
}

/// Returns when a key expires, in milliseconds since 1970. Returns `None` if it never does.
pub(crate) fn end_ms(db: &Db<'_>, key: &[u8]) -> Option<i64> {
    let end = db.now.saturating_add(db.draft.lifetime(key)?);
    Some(end.as_millis().try_into().unwrap_or(i64::MAX))
}

/// EXPIRETIME and PEXPIRETIME at the leader.
fn end_of_key(db: &Db<'_>, words: &[Bytes], out: &mut Out, times: Times) -> Done {
    let key = key(&words[1])?;
    match end_ms(db, &key) {
        // Redis rounds seconds.
        Some(end) if times.is_in_seconds => out.integer(end.saturating_add(500) / 1000),
        Some(end) => out.integer(end),
        None => out.integer(if db.draft.exists(&key) { -1 } else { -2 }),
    }
}

/// TTL, PTTL, EXPIRETIME and PEXPIRETIME.
fn time_left(arguments: Arguments<'_>, to: &mut Vec<Command>, times: Times) -> Built {
    to.push(Command::TimeLeft { key: key(&arguments[1])?, stamp: Stamp::default() });
    let Times { is_in_seconds, is_absolute } = times;
    Ok(Answer::TimeLeft { is_in_seconds, is_absolute })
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
    let Some((expires, stamp)) = expires.parse(Expires::Never, &arguments[0], shared)? else {
        return Ok(Answer::Response);
    };
    to.push(Command::Expire { key, expires, only_if: None, stamp });
    Ok(Answer::First)
}
