//! Counts which answers and refusals occurred. Random cases that never reach one prove nothing
//! about it.

use crate::case::Kind;
use crate::history::Conversation;
use crate::model::{COMMANDS, SCRIPTS, Spec, TYPED, lua};
use crate::oracle::SPLIT;
use crate::reply::Reply;
use crate::words::is;
use std::collections::{BTreeMap, BTreeSet};

/// How often each event occurred.
pub(crate) type Counts = BTreeMap<&'static str, u64>;

const ERRORS: &[&str] = &[
    "CROSSSLOT Keys in request",
    "CROSSSLOT this store has several groups",
    "ERR Protocol error",
    "ERR cursor",
    "ERR decrement would overflow",
    "ERR increment or decrement would overflow",
    "ERR increment would produce NaN or Infinity",
    "ERR invalid expire time",
    "ERR string exceeds maximum allowed size",
    "ERR syntax error",
    "ERR the command is too large",
    "ERR the key has",
    "ERR the pattern is too long",
    "ERR the session has already done",
    "ERR the transaction has more",
    "ERR the value has",
    "ERR too large",
    "ERR too many keys match",
    "ERR too many watched keys",
    "ERR unknown command",
    "ERR unknown script",
    "ERR unknown session",
    "ERR value is not a valid float",
    "ERR value is not an integer",
    "ERR wrong number of arguments",
    "ERR …is not possible in a transaction",
    "EXECABORT",
    "LOADING",
    "NOMAJORITY no majority",
    "NOSCRIPT",
    "OOM command not allowed: the clients",
    "OOM command not allowed: the disks",
    "OOM command not allowed: the store",
    "UNKNOWN outcome: no majority",
    "UNKNOWN outcome: the servers remember",
];

/// The notes of servers and connections that count.
const NOTES: &[&str] = &[
    "client leaves a frozen server",
    "group is silent",
    "link breaks in a reply",
    "reads after a tick",
    "slot has moved",
];

/// The errors and notes that cases with types must reach.
const WITH_TYPES: &[&str] = &[
    "ERR nothing was done",
    SPLIT,
    "NOGROUP",
    "NOSCRIPT",
    "OOM command not allowed: the disks",
    "OOM command not allowed: the store",
    "UNKNOWN outcome: no majority",
    "UNKNOWN outcome: the servers remember",
    "WRONGTYPE",
    "reads after a tick",
];

/// The notes that cases with moves must reach.
const WITH_MOVES: &[&str] = &[
    "copies a database that is given",
    "copy begins again",
    "database is copied",
    "group is silent",
    "link breaks in a reply",
];

/// The notes that combined cases must reach.
const COMBINED: &[&str] = &[
    "abandons pieces",
    "database is copied",
    "evicts keys",
    "hands over",
    "makes way",
    "waits for a sync",
    "client gives up during a script",
    "drops a late client",
];

/// What cases with a limited database must reach.
const WITH_EVICTION: &[&str] =
    &["evicts keys", "OOM command not allowed: the store", "database is copied", EXEC_DONE];

/// What cases with deadlines must reach.
const WITH_TIME: &[&str] =
    &[crate::cluster::RESTORED, "database is copied", "slots have arrived", "PEXPIREAT", "PTTL"];

const MESSAGE: &str = "message";
const DISMISSED: &str = "server closes a waiter or a subscriber";
const EXEC_DONE: &str = "EXEC";
const EXEC_PREVENTED: &str = "EXEC prevented by WATCH";
const REPEATED: &str = "ONCE repeats an answer";
const RESP3: &str = "null of RESP3";
const UNANSWERED: &str = "connection ends before an answer";

/// Returns all events: errors, commands that succeed, and some others.
pub(crate) fn all(kind: Kind) -> Vec<&'static str> {
    if kind == Kind::Clerks {
        return crate::cluster::CLERK_EVENTS.into();
    }
    if kind == Kind::Eviction {
        return WITH_EVICTION.into();
    }
    if kind == Kind::Time {
        return WITH_TIME.into();
    }
    let others = [EXEC_DONE, EXEC_PREVENTED, REPEATED, RESP3, UNANSWERED];
    if kind != Kind::Strings {
        let of_kind = match kind {
            Kind::Moves => WITH_MOVES,
            Kind::Combined => COMBINED,
            _ => &[SPLIT],
        };
        let commands = TYPED
            .iter()
            .chain(lua::LUA.iter().map(|it| &it.0))
            .map(|it| it.name)
            .filter(|it| *it != lua::GREEDY && (kind == Kind::Combined || !lua::is_slow(it)));
        return WITH_TYPES
            .iter()
            .filter(|it| **it != SPLIT)
            .chain(of_kind)
            .copied()
            .chain(commands)
            .chain(others)
            .chain([MESSAGE, DISMISSED])
            .collect();
    }
    let commands = COMMANDS.iter().chain(SCRIPTS.iter().map(|(spec, ..)| spec));
    let commands = commands.map(|spec| spec.name).filter(|name| !name.starts_with("EVAL"));
    ERRORS.iter().chain(NOTES).copied().chain(commands).chain(others).collect()
}

pub(crate) fn count(
    history: &[Conversation],
    notes: &[(&'static str, u64)],
    has_types: bool,
) -> Counts {
    let errors = if has_types { WITH_TYPES } else { ERRORS };
    let mut counts: Counts = notes.iter().copied().collect();
    let mut add = |event| *counts.entry(event).or_default() += 1;
    history
        .iter()
        .filter(|it| {
            it.is_closed
                && !it.is_half_closed
                && it.requests.iter().all(|it| it.reply().is_none_or(|it| !it.is_error("LOADING")))
        })
        .for_each(|_| add(DISMISSED));
    let mut answered_once = BTreeSet::new();
    for request in history.iter().flat_map(|it| &it.requests) {
        let (words, Some(answer)) = (&request.words, &request.answer) else {
            add(UNANSWERED);
            continue;
        };
        let replies = match &answer.reply {
            Reply::Array(replies) => &replies[..],
            reply => std::slice::from_ref(reply),
        };
        for reply in replies.iter().filter(|reply| reply.is_error("")) {
            errors.iter().copied().filter(|error| reply.is_error(error)).for_each(&mut add);
        }
        answer.messages.iter().for_each(|_| add(MESSAGE));
        if answer.types.contains(&b'_') {
            add(RESP3);
        }
        match &answer.reply {
            Reply::Error(_) => {}
            Reply::Status(status) if status == "QUEUED" => {}
            Reply::Null if is(&words[0], "EXEC") => add(EXEC_PREVENTED),
            _ if is(&words[0], "EXEC") => add(EXEC_DONE),
            _ if is(&words[0], "ONCE") && !answered_once.insert(&words[1..3]) => add(REPEATED),
            _ => Spec::find(words).iter().for_each(|spec| add(spec.name)),
        }
    }
    counts
}
