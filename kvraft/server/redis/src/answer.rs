//! Makes the answers to clients from the responses of the store.

use crate::errors::{INFINITE, NOT_A_FLOAT, NOT_AN_INTEGER, OVERFLOW, WRONG_TYPE};
use crate::glob::Pattern;
use crate::locks::Reply;
use crate::meaning::Condition;
use crate::shared::Shared;
use crate::sweep::Sweep;
use kvraft_host::NodeInfo;
use kvraft_host::resp::{Arguments, Copied, ErrorReply, Parsed, Parser, Writer};
use kvraft_store::calls::CallOffer;
use kvraft_store::{Command, Failure, MAX_COMMAND, OVERHEAD, Response};
use labgob::Bytes;
use std::time::Duration;

/// The bytes with which a reply can begin.
const RESP_TYPES: &[u8] = b":$*+-_,#%~=(!>|";

/// The maximum number of steps for matching the keys of a command or a transaction. Only the last
/// key may exceed it. The server does nothing else during these steps.
const MAX_MATCHING: usize = 4 << 20;

const TOO_MUCH_MATCHING: &str =
    "ERR the patterns of this transaction take too long: use SCAN outside of transactions";

/// From how many neighbouring keys `RANDOMKEY` draws one.
pub(crate) const RANDOM_PAGE: u32 = 32;

const TOO_MANY_KEYS: &str = "ERR too many keys match: use SCAN, which returns them in pages";

const KEYS_NOT_AT_ONCE: &str = "ERR too many keys for a server without the feature 'types' to \
    read at one moment: use SCAN, which returns them in pages";

const STORE_FULL: &str = "OOM command not allowed: the store has reached --max-data. Delete keys \
    to make room, or start the servers with a higher limit";

/// Appends the commands of the store that do a client's command.
pub(crate) type Build = fn(Arguments<'_>, &Shared, &mut Vec<Command>) -> Built;

/// How to make the answer, or the text of an error if the arguments are invalid.
pub(crate) type Built = Result<Answer, String>;

/// How to make the answer to a client's command from the responses of the store.
pub(crate) enum Answer {
    /// The response is the answer.
    Response,
    /// The first of two responses is the answer.
    First,
    /// The answer is one of two lines. The second one says that the store has found or set a value.
    OneOf([&'static str; 2]),
    /// Several responses are the elements of an array.
    Array(usize),
    /// The answer is the sum of several responses.
    Sum(usize),
    /// The same, but as many responses follow that don't count.
    Touched(usize),
    /// The answer is `OK` if all of several values are stored.
    AllStored(usize),
    /// The answer is a page of keys, without those that don't match the pattern. The client has
    /// sent this cursor.
    Keys(u64, Option<Box<Pattern>>),
    /// The answer is all keys that match the pattern. These have been found so far, and have this
    /// size.
    AllKeys(Box<Pattern>, Vec<Bytes>, usize),
    /// The answer is one of the keys that follow a random one. These have been found so far.
    /// `may_wrap` tells whether the first keys come after the last ones, and is `None` until the
    /// random one is drawn.
    RandomKey { found: Vec<Bytes>, may_wrap: Option<bool> },
    /// The answer is `OK` when all groups have done their part.
    Swept(Sweep),
    /// The answer is a number that may have a fraction.
    Float,
    /// The answer is the part of a value between two places, which count from the end if they are
    /// negative.
    Range((i64, i64)),
    /// The answer is 1 if a condition was met, so that the store did something.
    IsDone,
    /// The answer is the time that is left, or the time of day at its end.
    TimeLeft { is_in_seconds: bool, is_absolute: bool },
    /// The answer is `OK`. The connection keeps the versions of these keys.
    Watch(Vec<Bytes>),
    /// The answer is what a script of a lock library returns.
    Script(Reply),
    /// The leader has written the answer. It may ask for this text of a script first.
    Call(Option<Bytes>),
    /// The answer is the number of this server's subscribers, unless the leader has written an
    /// error.
    Published(usize),
    /// The answer is a page of keys that the leader has chosen. The client has sent this cursor.
    KeysOfType(u64),
    /// The first response tells whether the leader has accepted an offer to run the command.
    Offered(Box<Offered>),
    /// An answer that is the same in both protocols.
    Written(Vec<u8>),
    /// The answer is an empty page, which is the last page.
    NoKeys,
    /// The answer is an error, because the arguments are invalid.
    Refused(String),
    /// The answer is an error, because a split has changed the order of the keys in these
    /// responses.
    Outdated(usize),
    /// A command of a transaction that needs no store. The connection runs it before the store does
    /// the others.
    Queued(Box<Copied>),
    /// The answer of a command that needs no store, and the protocol from then on.
    Known(Writer),
}

/// The two ways to answer a command that was sent in both its forms.
pub(crate) struct Offered {
    pub by_leader: Answer,
    pub plain: Answer,
}

impl Offered {
    /// Returns the answer that applies, and its responses.
    fn choose<'a>(&self, responses: &'a [Response]) -> (&Answer, &'a [Response]) {
        match responses {
            [offer, ..] if CallOffer::is_accepted(offer) => (&self.by_leader, &responses[..1]),
            // The whole request has failed.
            [Response::Failed(_)] => (&self.plain, responses),
            _ => (&self.plain, responses.get(1..).unwrap_or_default()),
        }
    }
}

/// What an answer needs from the store.
#[derive(Clone, Copy)]
pub(crate) struct Needs {
    pub responses: usize,
    pub guarantee: Guarantee,
}

/// What a whole database always gives, and one that groups have split may not.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Guarantee {
    None,
    /// The store must do the commands at one moment, so with groups, their keys must be in one
    /// slot.
    OneMoment,
    /// The order of the keys must stay until the answer is written. A split changes it.
    KeyOrder,
    /// The leader must run a call.
    LeaderPath,
}

impl Answer {
    #[inline]
    pub(crate) fn needs(&self) -> Needs {
        let (responses, guarantee) = match self {
            Self::Response
            | Self::OneOf(_)
            | Self::RandomKey { .. }
            | Self::Swept(_)
            | Self::Float
            | Self::Range(_)
            | Self::TimeLeft { .. } => (1, Guarantee::None),
            Self::First => (2, Guarantee::None),
            Self::Touched(count) => (2 * count, Guarantee::None),
            Self::Watch(keys) => (keys.len(), Guarantee::None),
            Self::Array(count) | Self::Sum(count) | Self::Outdated(count) => {
                (*count, Guarantee::None)
            }
            Self::Keys(..) | Self::AllKeys(..) | Self::KeysOfType(_) => (1, Guarantee::KeyOrder),
            Self::Call(_) | Self::Published(_) => (1, Guarantee::LeaderPath),
            Self::Offered(offered) => {
                let plain = offered.plain.needs();
                (1 + plain.responses, plain.guarantee)
            }
            Self::IsDone => (1, Guarantee::OneMoment),
            Self::AllStored(count) => (*count, Guarantee::OneMoment),
            Self::Script(reply) => (reply.responses, Guarantee::OneMoment),
            Self::NoKeys
            | Self::Written(_)
            | Self::Refused(_)
            | Self::Queued(_)
            | Self::Known(_) => (0, Guarantee::None),
        };
        Needs { responses, guarantee }
    }

    /// Completes the only command for the answer, just before it is sent.
    pub(crate) fn begin(
        &mut self,
        command: &mut Command,
        node: &dyn NodeInfo,
        shared: &Shared,
        database: u8,
    ) {
        if let (Self::RandomKey { may_wrap: may_wrap @ None, .. }, Command::Scan { after, .. }) =
            (self, command)
        {
            *after = node.host().random_key(database, &mut shared.rng());
            *may_wrap = Some(after.is_some());
        }
    }

    /// Returns what to ask the store next, if its response isn't enough for the answer.
    pub(crate) fn next_page(&mut self, response: &Response, shared: &Shared) -> Option<Command> {
        match (&mut *self, response) {
            (Self::AllKeys(pattern, found, size), Response::Keys { keys, is_last }) => {
                let (compared, last) = cut_page(keys, *is_last, Some(pattern), &mut 0);
                for key in compared.iter().filter(|key| pattern.matches(key)) {
                    *size += key.len() + OVERHEAD;
                    found.push(key.clone());
                }
                if *size > shared.limits().reply {
                    *self = Self::Refused(
                        TOO_MANY_KEYS.to_owned() + &shared.limits().remedy("--max-reply"),
                    );
                    return None;
                }
                // Only a split database has given up that `KEYS` reads one state.
                if last.is_some() && !shared.is_split() {
                    *self = Self::Refused(KEYS_NOT_AT_ONCE.into());
                    return None;
                }
                // The rest of a much longer page would be sent in vain.
                Some(Command::Scan { after: Some(last?.clone()), limit: 2 * compared.len() as u32 })
            }
            (Self::RandomKey { found, may_wrap }, Response::Keys { keys, is_last }) => {
                found.extend_from_slice(keys);
                found.sort_unstable();
                found.dedup();
                let limit =
                    RANDOM_PAGE.checked_sub(found.len() as u32).filter(|limit| *limit > 0)?;
                if *is_last {
                    may_wrap.replace(false)?.then_some(Command::Scan { after: None, limit })
                } else {
                    Some(Command::Scan { after: Some(keys.last()?.clone()), limit })
                }
            }
            (Self::Swept(sweep), _) => sweep.next(response, shared),
            _ => None,
        }
    }

    fn explain(&self, failure: Failure, responses: &[Response], shared: &Shared) -> String {
        let mut text = match self {
            Self::Float if failure == Failure::NotAnInteger => NOT_A_FLOAT.into(),
            Self::Float if failure == Failure::Overflow => INFINITE.into(),
            _ => describe(failure, shared),
        };
        if let Self::AllStored(count) = self {
            let stored = responses.iter().filter(|it| **it == Response::Stored).count();
            text = ErrorReply::PartlySet.with(&[&text, &stored.to_string(), &count.to_string()]);
        } else if matches!(self, Self::Sum(_)) && responses.contains(&Response::Integer(1)) {
            text = ErrorReply::PartlyDeleted.with(&[&text]);
        } else if matches!((self, responses), (Self::First, [_, Response::Integer(1)])) {
            // The store does the second command of `GETEX` even if the value doesn't fit into the
            // response.
            text = ErrorReply::TtlChanged.with(&[&text]);
        }
        text
    }

    /// Writes the response to a call that hasn't failed.
    pub(crate) fn write_reply(response: &Response, writer: &mut Writer) {
        // If a client reuses a number of `ONCE` at another server, the response is that of its
        // earlier command, and can be a bare value.
        let is_resp = |bytes: &[u8]| bytes.ends_with(b"\r\n") && RESP_TYPES.contains(&bytes[0]);
        match response {
            Response::Value(Some(reply)) if is_resp(reply) => {
                writer.output.extend_from_slice(reply);
            }
            other => write_response(other, writer),
        }
    }

    /// Writes the answer. `steps` counts the steps for matching the keys of a transaction.
    pub(crate) fn write(
        &self,
        responses: &[Response],
        writer: &mut Writer,
        shared: &Shared,
        steps: &mut usize,
    ) {
        if let Self::Offered(offered) = self {
            let (answer, responses) = offered.choose(responses);
            return answer.write(responses, writer, shared, steps);
        }
        if let Some(failure) = responses.iter().find_map(failure_of) {
            return writer.error(&self.explain(failure, responses, shared));
        }
        match (self, responses) {
            (Self::Known(known), _) => {
                writer.output.extend_from_slice(&known.output);
                writer.is_resp3 = known.is_resp3;
            }
            (Self::Refused(error), _) => writer.error(error),
            (Self::Outdated(_), _) => writer.error(ErrorReply::KeysOutdated.text()),
            (Self::Written(answer), _) => writer.output.extend_from_slice(answer),
            (Self::Published(count), [Response::Value(Some(it))]) if it.starts_with(b":") => {
                writer.count(*count);
            }
            (Self::KeysOfType(from), [Response::Value(Some(it))]) if it.starts_with(b"*") => {
                write_chosen_keys(*from, it, writer, shared);
            }
            (Self::Call(_) | Self::Published(_) | Self::KeysOfType(_), [it]) => {
                Self::write_reply(it, writer);
            }
            (Self::Response | Self::Float | Self::Swept(_), [response])
            | (Self::First, [response, _]) => {
                write_response(response, writer);
            }
            (Self::OneOf([line, _]), [Response::Integer(0) | Response::Value(None)])
            | (Self::OneOf([_, line]), [Response::Integer(1) | Response::Stored]) => {
                writer.output.extend_from_slice(line.as_bytes());
            }
            (Self::Array(count), _) if responses.len() == *count => {
                write_values(responses, writer);
            }
            (Self::Sum(count) | Self::Touched(count), _) if responses.len() >= *count => {
                let number = |response: &Response| match response {
                    Response::Integer(number) => *number,
                    _ => 0,
                };
                writer.integer(responses[..*count].iter().map(number).sum());
            }
            (Self::AllStored(count), _) if responses.len() == *count => writer.status("OK"),
            (Self::Keys(_, Some(_)), _) if *steps > MAX_MATCHING => writer.error(TOO_MUCH_MATCHING),
            (Self::Keys(from, pattern), [Response::Keys { keys, is_last }]) => {
                write_page((*from, pattern.as_deref()), keys, *is_last, writer, shared, steps);
            }
            (Self::AllKeys(_, found, _), [Response::Keys { .. }]) => writer.bulks(found),
            (Self::RandomKey { found, .. }, [Response::Keys { .. }]) => {
                write_response(&Response::Value(shared.rng().pick(found).cloned()), writer);
            }
            (Self::Range(range), [Response::Value(value)]) => {
                writer.bulk(part_of(value.as_deref().unwrap_or_default(), *range));
            }
            (Self::Range(_), [other]) => write_response(other, writer),
            (Self::IsDone, [response @ (Response::All(_) | Response::Value(None))]) => {
                writer.integer((Condition::of(response) != Condition::NotMet).into());
            }
            (Self::TimeLeft { is_in_seconds, is_absolute }, [Response::Integer(left)]) => {
                let since = if *is_absolute { shared.time_of_day() } else { Duration::ZERO };
                writer.integer(time_left(*left, since, *is_in_seconds));
            }
            (Self::Watch(_), _) => writer.status("OK"),
            (Self::Script(reply), _) => reply.write(responses, writer),
            (Self::NoKeys, _) => write_page((0, None), &[], true, writer, shared, steps),
            _ => writer.error(UNEXPECTED),
        }
    }
}

/// The error if the store's response doesn't fit the command.
const UNEXPECTED: &str =
    "ERR the store sent an unexpected response. Do all servers run the same version?";

fn write_response(response: &Response, writer: &mut Writer) {
    match response {
        Response::Stored => writer.status("OK"),
        Response::Value(Some(value)) => writer.bulk(value),
        Response::Value(None) => writer.null(),
        Response::Integer(number) => writer.integer(*number),
        _ if *response == Response::WRONG_TYPE => writer.error(WRONG_TYPE),
        // `Answer::write` has explained failures.
        Response::Keys { .. } | Response::All(_) | Response::Failed(_) => writer.error(UNEXPECTED),
    }
}

/// Writes the answer to `MGET`, for which a collection counts as a missing value.
fn write_values(responses: &[Response], writer: &mut Writer) {
    writer.array(responses.len());
    for response in responses {
        if *response == Response::WRONG_TYPE {
            writer.null();
        } else {
            write_response(response, writer);
        }
    }
}

/// Returns the part of a value for `GETRANGE`. The byte at the second place is the last one.
pub(crate) fn part_of(value: &[u8], (start, end): (i64, i64)) -> &[u8] {
    if start < 0 && end < start {
        return &[];
    }
    let place = |at: i64| match usize::try_from(at) {
        Ok(at) => Some(at),
        Err(_) => value.len().checked_sub(at.unsigned_abs() as usize),
    };
    let start = place(start).unwrap_or(0);
    let end = place(end).unwrap_or(0).saturating_add(1).min(value.len());
    value.get(start..end).unwrap_or_default()
}

/// Returns the keys of a page for which there is [time](MAX_MATCHING), and the last of them if
/// others follow.
fn cut_page<'a>(
    keys: &'a [Bytes],
    is_last: bool,
    pattern: Option<&Pattern>,
    steps: &mut usize,
) -> (&'a [Bytes], Option<&'a Bytes>) {
    let mut count = keys.len();
    if let Some(pattern) = pattern {
        for (number, key) in keys.iter().enumerate() {
            if *steps > MAX_MATCHING {
                count = number;
                break;
            }
            *steps += pattern.cost(key);
        }
    }
    let compared = &keys[..count];
    let has_more = !is_last || count < keys.len();
    (compared, if has_more { compared.last() } else { None })
}

/// Writes the cursor that follows `from`, and the keys that match.
fn write_page(
    (from, pattern): (u64, Option<&Pattern>),
    keys: &[Bytes],
    is_last: bool,
    writer: &mut Writer,
    shared: &Shared,
    steps: &mut usize,
) {
    let (compared, last) = cut_page(keys, is_last, pattern, steps);
    let cursor = shared.cursors.borrow_mut().advance(shared.database(), from, last);
    let is_match = |key: &&Bytes| pattern.is_none_or(|pattern| pattern.matches(key));
    let matching: Vec<&Bytes> = compared.iter().filter(is_match).collect();
    writer.array(2);
    writer.bulk(cursor.to_string().as_bytes());
    writer.bulks(&matching);
}

/// Writes the cursor that follows `from`, and the keys in the leader's reply to `scan-type`.
fn write_chosen_keys(from: u64, reply: &[u8], writer: &mut Writer, shared: &Shared) {
    let mut parser = Parser::default();
    parser.receive(reply);
    let Ok(Parsed::Command(words)) = parser.peek(true, MAX_COMMAND) else {
        return writer.error(UNEXPECTED);
    };
    let last = if words[0] == *b"more" { words.get(1).map(Bytes::from) } else { None };
    let cursor = shared.cursors.borrow_mut().advance(shared.database(), from, last.as_ref());
    writer.array(2);
    writer.bulk(cursor.to_string().as_bytes());
    writer.bulks(&words.from(2).collect::<Vec<_>>());
}

/// Returns a time for `TTL` and its relatives. Negative ones say that there is none.
fn time_left(millis: i64, since: Duration, is_in_seconds: bool) -> i64 {
    if millis < 0 {
        return millis;
    }
    let time = i64::try_from(since.as_millis()).unwrap_or(0).saturating_add(millis);
    // Redis rounds seconds, too.
    if is_in_seconds { time.saturating_add(500) / 1000 } else { time }
}

#[inline]
pub(crate) fn failure_of(response: &Response) -> Option<Failure> {
    match response {
        Response::Failed(failure) => Some(*failure),
        Response::All(responses) => responses.iter().find_map(failure_of),
        _ => None,
    }
}

pub(crate) fn describe(failure: Failure, shared: &Shared) -> String {
    match failure {
        Failure::NotAnInteger => NOT_AN_INTEGER.into(),
        Failure::Overflow => OVERFLOW.into(),
        Failure::TooLarge => shared.limits().explain_too_large(),
        Failure::Full => match shared.selected_quota() {
            Some(quota) => quota.refusal(),
            None => STORE_FULL.into(),
        },
        Failure::NoRoom => ErrorReply::DiskFull.text().into(),
        Failure::Nested => UNEXPECTED.into(),
    }
}
