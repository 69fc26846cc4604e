//! The Lua scripts with which client libraries take, extend and release locks.
//!
//! The server recognises these scripts by their hashes, and does each as one operation of the
//! store. So they need no Lua, and also work with groups. The texts belong to the authors of the
//! libraries, so they are not here. All servers know the names in the [table] from the start, so a
//! client can go on at another server at once.
//!
//! As in Redis, a wrong argument is an error only if the script uses it: a client that has lost its
//! lock learns that, whatever time it has sent.
//!
//! A script has two hashes in the table: that of its text, and that of its words, which also
//! stands for versions with other comments or white space. The table gets no more scripts.
//!
//! [table]: crate::scripts::lock_table

use crate::errors::NOT_AN_INTEGER;
use crate::meaning::Condition;
use crate::scripts::lock_table::{Does, Keys, Lock, LockScript, Returns};
use crate::shared::Shared;
use crate::times::PX;
use kvraft::rsm::Stamp;
use kvraft_host::resp::{Arguments, Writer, parse_integer};
use kvraft_store::{Command, Expires, OldDeadline, Response};
use labgob::Bytes;
use std::time::Duration;

/// How much larger than a script's arguments the commands to the store can be. The lock's token is
/// repeated for each key, so without a limit, a client could fill the server's memory.
pub(crate) const MAX_GROWTH: usize = 8;

const MISSING: &str = "ERR the script needs more keys or arguments";

/// The store can set a deadline and put it off, but has no command that brings it forward by some
/// time. That [needs Lua](LockScript::adds_negative_time), which a store with groups doesn't have.
const NEGATIVE: &str = "ERR a negative time can't be added to a lock. Replace its time instead";

/// How to make the answer to a script from the responses of the store.
pub(crate) struct Reply {
    outcomes: Box<Outcomes>,
    /// How many responses it needs.
    pub responses: usize,
}

/// What a script returns with the arguments of one call, or the text of its error.
struct Outcomes {
    cases: Vec<(Lock, Result<Returns, String>)>,
    otherwise: Result<Returns, String>,
}

/// The arguments of a script, after its keys.
struct LockArguments<'a> {
    token: Option<Bytes>,
    time: Option<&'a [u8]>,
    /// Whether the third argument is 0, with which redis-py adds to the time that is left.
    adds: bool,
    shared: &'a Shared,
}

impl LockScript {
    /// Returns whether the script would shorten a lock by some time, with these values of `ARGV`.
    pub(crate) fn adds_negative_time(&self, values: Arguments<'_>) -> bool {
        let adds = self.cases.iter().any(|(_, does, _)| match does {
            Does::Add => true,
            Does::Extend | Does::ExtendIfPositive => asks_to_add(values),
            _ => false,
        });
        adds && values.get(self.time).is_some_and(|time| added_time(time) == Err(NEGATIVE))
    }

    /// Appends what `EVAL` or `EVALSHA` with `count` keys asks the store, or returns the text of an
    /// error.
    pub(crate) fn run(
        &self,
        arguments: Arguments<'_>,
        count: usize,
        shared: &Shared,
        to: &mut Vec<Command>,
    ) -> Result<Reply, String> {
        let keys: Vec<Bytes> = arguments.from(3).take(count).map(Bytes::from).collect();
        let values = arguments.skip(3 + count);
        let call = LockArguments {
            token: values.get(self.token).map(Bytes::from),
            time: values.get(self.time),
            adds: asks_to_add(values),
            shared,
        };
        let groups = match self.keys {
            Keys::First | Keys::OneOrMore if keys.is_empty() => return Err(MISSING.into()),
            Keys::First => keys.chunks(1).take(1),
            Keys::All | Keys::OneOrMore => keys.chunks(count.max(1)).take(1),
            Keys::Each => keys.chunks(1).take(count),
        };
        // Without a token, the client can't hold the lock.
        let cases = self.cases.iter().filter(|it| it.0 == Lock::Free || call.token.is_some());
        let commands = groups
            .flat_map(|keys| cases.clone().map(move |&(lock, does, _)| (keys, lock, does)))
            .map(|(keys, lock, does)| call.when(keys, lock, does));
        let commands: Vec<Command> = commands.collect();
        if commands.iter().map(Command::size).sum::<usize>() > MAX_GROWTH * arguments.size() {
            return Err("ERR the lock's token is too long for so many keys".into());
        }

        let mut outcomes = Outcomes { cases: Vec::new(), otherwise: Ok(self.otherwise) };
        for &(lock, does, returns) in cases {
            let Some(key) = keys.first() else { break };
            let outcome = call.command(key, lock, does).map(|_| returns);
            if does == Does::TrySet && outcome.is_err() {
                outcomes.otherwise.clone_from(&outcome);
            }
            outcomes.cases.push((lock, outcome));
        }
        let responses = commands.len();
        to.extend(commands);
        Ok(Reply { outcomes: Box::new(outcomes), responses })
    }
}

impl LockArguments<'_> {
    /// Returns the command for one case. If the arguments are wrong for it, it only tells whether
    /// the case applies.
    fn when(&self, keys: &[Bytes], lock: Lock, does: Does) -> Command {
        let (value, stamp) = (self.token.as_ref().filter(|_| lock != Lock::Free), Stamp::default());
        let expected = keys.iter().map(|key| (key.clone(), value.cloned())).collect();
        let look =
            (lock == Lock::Expiring).then(|| Command::TimeLeft { key: keys[0].clone(), stamp });
        let changes = keys.iter().filter_map(|key| self.command(key, lock, does).ok().flatten());
        let then = look.into_iter().chain(changes).collect();
        Command::When { expected, versions: Vec::new(), then, stamp }
    }

    /// Returns what a case does to a key, if anything, or the text of its error.
    fn command(&self, key: &Bytes, lock: Lock, does: Does) -> Result<Option<Command>, String> {
        let stamp = Stamp::default();
        let set = |time| -> Result<Command, String> {
            let (key, value) = (key.clone(), self.token.clone().ok_or(MISSING)?);
            let (only_if, returns_old, expires) = (None, false, Expires::In(time));
            Ok(Command::SetFor { key, value, only_if, returns_old, expires, stamp })
        };
        let only_if = (lock == Lock::Expiring).then_some(OldDeadline::Present);
        let expire = |expires| Command::Expire { key: key.clone(), expires, only_if, stamp };
        let time = self.time.ok_or(MISSING);
        Ok(Some(match does {
            Does::Nothing => return Ok(None),
            Does::Delete => Command::Delete { key: key.clone() },
            Does::TimeLeft => Command::TimeLeft { key: key.clone(), stamp },
            Does::Set | Does::TrySet => set(PX.parse_positive(time?, b"set", self.shared)?.left)?,
            Does::SetAndExpire => set(self.time_left(time?)?)?,
            Does::Add => expire(Expires::Later(added_time(time?)?)),
            Does::Extend | Does::ExtendIfPositive if self.adds => {
                expire(Expires::Later(added_time(time?)?))
            }
            Does::ExpireIfPositive | Does::ExtendIfPositive if lua_number(time?)? <= 0.0 => {
                return Ok(None);
            }
            Does::Expire | Does::ExpireIfPositive | Does::Extend | Does::ExtendIfPositive => {
                expire(Expires::In(self.time_left(time?)?))
            }
        }))
    }

    /// Reads a time as `PEXPIRE` does. Returns zero, which deletes a key, if it isn't positive.
    fn time_left(&self, text: &[u8]) -> Result<Duration, String> {
        if parse_integer(text).is_some_and(|millis| millis <= 0) {
            return Ok(Duration::ZERO);
        }
        Ok(PX.parse_positive(text, b"pexpire", self.shared)?.left)
    }
}

/// See [`LockArguments::adds`].
fn asks_to_add(values: Arguments<'_>) -> bool {
    values.get(2).is_some_and(|it| it == b"0")
}

/// Reads a number as Lua does, which also takes `1000.0`, `1e3`, `0x3e8` and white space around
/// them.
fn lua_number(text: &[u8]) -> Result<f64, &'static str> {
    let text = str::from_utf8(text.trim_ascii()).map_err(|_| NOT_AN_INTEGER)?;
    let number = match text.strip_prefix("0x") {
        Some(digits) => u64::from_str_radix(digits, 16).ok().map(|number| number as f64),
        None => text.parse().ok(),
    };
    number.ok_or(NOT_AN_INTEGER)
}

/// Reads a time that a script adds in Lua, before it gives the sum to `PEXPIRE`.
#[expect(clippy::cast_sign_loss, reason = "negative numbers are refused before")]
fn added_time(text: &[u8]) -> Result<Duration, &'static str> {
    /// Redis writes numbers from here on with an exponent, which `PEXPIRE` refuses.
    const LIMIT: f64 = 1e17;

    match lua_number(text)? {
        millis if millis < 0.0 => Err(NEGATIVE),
        millis if millis < LIMIT && millis.fract() == 0.0 => {
            Ok(Duration::from_millis(millis as u64))
        }
        _ => Err(NOT_AN_INTEGER),
    }
}

impl Reply {
    /// Writes the answer. There is a response to each command, and none has failed.
    pub(crate) fn write(&self, responses: &[Response], writer: &mut Writer) {
        let (mut outcome, mut numbers) = (None, Vec::new());
        for (response, (lock, case)) in responses.iter().zip(self.outcomes.cases.iter().cycle()) {
            let Condition::Met(parts) = Condition::of(response) else { continue };
            if *lock == Lock::Expiring && parts.first() == Some(&Response::Integer(-1)) {
                continue;
            }
            outcome.get_or_insert(case);
            numbers.extend(parts.iter().map(|part| match part {
                Response::Integer(number) => *number,
                _ => 1,
            }));
        }
        match outcome.unwrap_or(&self.outcomes.otherwise) {
            Err(error) => writer.error(error),
            Ok(Returns::Nil) => writer.null(),
            Ok(Returns::Done) => writer.status("OK"),
            Ok(Returns::Number(number)) => writer.integer(*number),
            Ok(Returns::Sum) => writer.integer(numbers.iter().sum()),
            Ok(Returns::Shortest) => {
                writer.integer(numbers.into_iter().filter(|time| *time > 0).min().unwrap_or(0));
            }
        }
    }
}
