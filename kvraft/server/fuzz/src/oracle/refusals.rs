//! Decides whether a refusal is allowed, and what it says about its command.

use super::Facts;
use crate::excuses::Excuse;
use crate::history::{Conversation, Failure, Request};
use crate::model::{Effect, Keys, MAX_VALUE, Mark, Spec, Split, Step, integer, lua};
use crate::reply::Reply;
use crate::words::is;
use kvraft_engine::slots::slot_of;
use labgob::Bytes;
use std::collections::BTreeSet;
use std::time::Duration;

/// The property that an answer violates if no state of the keys explains it.
pub(crate) const WRONG: &str = "answer";

pub(crate) const MAX_COMMAND: usize = 16 << 20;

/// Commands up to this size are taken even beyond `--max-input`.
const SHORT_COMMAND: usize = 64 << 10;

/// Deletions up to this size are taken even while disks are full. Their encoding is a little
/// longer.
const SHORT_DELETION: usize = 2_000_000;

/// Servers ask the other groups for news once a second, and the answer takes a moment.
const NEWS_OF_MOVE: Duration = Duration::from_millis(1_100);

pub(crate) const STORE_FULL: &str = "OOM command not allowed: the store has reached --max-data";
const DISK_FULL: &str = "OOM command not allowed: the disks";
const JUST_JOINED: &str = "ERR the store has just got groups";
const CROWDED: &str = "OOM command not allowed: the clients";

/// What the client knows of a command.
#[derive(Clone, Copy)]
pub(crate) enum Fate<'a> {
    Answered(&'a Reply),
    /// It may have taken effect, or may still do so.
    Unknown,
    /// It has changed nothing.
    Refused,
    /// The same, but only the state of the keys can tell whether the refusal is right.
    OverLimit,
}

pub(crate) fn size(words: &[Bytes]) -> usize {
    words.iter().map(|word| word.len() + 64).sum()
}

/// Returns how much room a command takes at most: servers repeat some arguments, and fill the gap
/// of `SETRANGE`.
fn room(words: &[Bytes]) -> usize {
    let offset = words.get(2).filter(|_| is(&words[0], "SETRANGE"));
    let gap = offset.and_then(|offset| usize::try_from(integer(offset).ok()?).ok());
    let is_script = is(&words[0], "EVAL") || is(&words[0], "EVALSHA");
    size(words) * if is_script { 9 } else { 2 } + gap.unwrap_or(0).min(MAX_VALUE)
}

/// Returns whether a command can make a value that fills a small log, or the memory for answers.
pub(crate) fn is_long(words: &[Bytes]) -> bool {
    room(words) > SHORT_COMMAND
}

fn allow(is_allowed: bool, request: &Request, why_not: &str) -> Result<(), Failure> {
    if is_allowed { Ok(()) } else { Err(request.failure("refusal", why_not)) }
}

/// Returns whether a command is refused for its size, together with those that are queued since
/// `MULTI`.
pub(super) fn is_too_much(
    facts: &Facts<'_>,
    request: &Request,
    queued: Option<&[Step]>,
) -> Result<bool, Failure> {
    let Some(reply) = request.reply() else { return Ok(false) };
    let total = |measure: fn(&[Bytes]) -> usize| -> usize {
        let earlier = queued.unwrap_or_default().iter().map(|step| measure(&step.words));
        earlier.sum::<usize>() + measure(&request.words)
    };
    let is_allowed = if reply.is_error(CROWDED) {
        let words = &request.words[if is(&request.words[0], "ONCE") { 3 } else { 0 }..];
        let is_long = total(room).max(room(words)) > SHORT_COMMAND;
        facts.excuses(Excuse::LongInput, is_long && facts.case.limits.max_input.is_some())
    } else if reply.is_error("ERR the transaction has more than") {
        facts.excuses(Excuse::LongTransaction, total(room) > MAX_COMMAND)
    } else {
        let is_queued = *reply == Reply::Status("QUEUED".into());
        allow(!is_queued || total(size) <= MAX_COMMAND, request, "the transaction is too large")?;
        return Ok(false);
    };
    allow(is_allowed, request, "the command is below the limit").map(|()| true)
}

/// Checks an error that only a fault explains.
pub(super) fn check_trouble(facts: &Facts<'_>, request: &Request) -> Result<(), Failure> {
    // If a group has forgotten the session, the reads in the same round, or the parts for this
    // group, have no answer.
    let is_read = request.reply().is_some_and(|it| it.is_error("NOMAJORITY"));
    let may_forget = facts.case.limits.sessions.is_some() && (is_read || facts.may_split);
    let is_excused = facts.excuses(Excuse::Fault, facts.case.has_faults())
        || facts.excuses(Excuse::LoneServer, facts.case.may_time_out())
        || facts.excuses(Excuse::ForgottenRound, may_forget);
    allow(is_excused, request, "there is no fault")
}

/// Returns what the answer says about some commands. `is_one` tells whether they are in a
/// transaction, or have `ONCE`.
pub(super) fn fate<'a>(
    facts: &Facts<'_>,
    request: &'a Request,
    marks: &[Mark],
    steps: &[Step],
    is_one: bool,
) -> Result<Fate<'a>, Failure> {
    let Some(reply) = request.reply() else { return Ok(Fate::Unknown) };
    let replies = match reply {
        Reply::Array(replies) if is(&request.words[0], "EXEC") => &replies[..],
        Reply::Null if is(&request.words[0], "EXEC") => &[],
        _ => std::slice::from_ref(reply),
    };
    let is_full = |reply: &Reply| reply.is_error(STORE_FULL) || reply.is_error(DISK_FULL);
    if let Some(refusal) = replies.iter().find(|reply| is_full(reply)) {
        let fate = check_room(facts, request, steps, refusal)?;
        let is_done =
            |(step, reply): (&Step, &Reply)| step.spec.keys != Keys::None && !reply.is_error("");
        allow(!steps.iter().zip(replies).any(is_done), request, "only a part is refused")?;
        if !is_one && reply.is_error("…The keys of other groups are deleted") {
            let is_excused = facts.excuses(Excuse::PartlyDeleted, facts.may_split);
            allow(is_excused, request, "one group has all keys")?;
            return Ok(Fate::Unknown);
        }
        return Ok(fate);
    }
    if reply.is_error("ERR nothing was done:") {
        let is_greedy = steps.iter().any(|it| it.spec.name == lua::GREEDY);
        allow(facts.excuses(Excuse::GreedyScript, is_greedy), request, "it exceeds no limit")?;
        return Ok(Fate::Refused);
    }
    if reply.is_error(JUST_JOINED) {
        let case = facts.case;
        let may_be_unaware = case.groups > 1 && (case.joined == 1 || case.has_faults());
        let is_excused = facts.excuses(Excuse::JustJoined, may_be_unaware);
        allow(is_excused, request, "its server has known the groups from the start")?;
        return Ok(Fate::Refused);
    }
    if reply.is_error("CROSSSLOT") {
        let crosses = facts.may_split && crosses_slots(marks, steps.iter(), is_one);
        let is_allowed = facts.excuses(Excuse::CrossSlot, crosses);
        allow(is_allowed, request, "it needs no two slots at one moment")?;
        return Ok(Fate::Refused);
    }
    if reply.is_error("UNKNOWN outcome: the servers remember only recent writes") {
        check_forgotten(facts, request)?;
        return Ok(Fate::Unknown);
    }
    if reply.is_error("UNKNOWN") || reply.is_error("NOMAJORITY") {
        check_trouble(facts, request)?;
        return Ok(if reply.is_error("UNKNOWN") { Fate::Unknown } else { Fate::Refused });
    }
    // After a fault, a server may not know yet that there are groups.
    if facts.may_split && facts.case.joined > 1 && facts.case.is_quiet() && !reply.is_error("") {
        let valid = steps.iter().zip(replies).filter(|(_, reply)| !reply.is_error(""));
        let crosses = crosses_slots(marks, valid.map(|(step, _)| step), is_one);
        allow(!crosses, request, "expected CROSSSLOT")?;
    }
    Ok(Fate::Answered(reply))
}

fn check_forgotten(facts: &Facts<'_>, request: &Request) -> Result<(), Failure> {
    let case = facts.case;
    if facts.excuses(Excuse::ForgottenSession, case.limits.sessions.is_some()) {
        return Ok(());
    }
    let may_repeat = is(&request.words[0], "ONCE") || case.may_time_out();
    allow(may_repeat, request, "only the servers have repeated it, and there is no fault")?;
    let may_lack_memory = facts.has_long_values || case.limits.reply_bytes.is_some();
    let is_excused = facts.excuses(Excuse::OldSession, may_seem_old(facts, request))
        || facts.excuses(Excuse::ForgottenReply, may_lack_memory);
    allow(is_excused, request, "the servers have room for all sessions and answers")
}

/// Returns whether the session of a write may look older than the arrival of its slot. The group
/// must refuse it then:
///
/// 1. A client opens a session, and writes. The reply is lost.
/// 2. The slot moves, without the sessions. The client repeats the write at the new group.
///
/// If a server opens a session before it hears of the move, the new group gets the same request.
fn may_seem_old(facts: &Facts<'_>, request: &Request) -> bool {
    let case = facts.case;
    let Some(moved_at) = facts.run.gauges.moved_at else { return false };
    let has_moves = !case.changes.is_empty() || case.joined > 2;
    if case.may_time_out() || has_moves && case.limits.has_long_steps() {
        return true;
    }
    let session = Reply::Bulk(request.words[1].clone());
    let opening = facts.requests.iter().find(|(it, _)| it.reply() == Some(&session));
    has_moves && opening.is_none_or(|(it, _)| it.sent < moved_at + NEWS_OF_MOVE)
}

fn check_room(
    facts: &Facts<'_>,
    request: &Request,
    steps: &[Step],
    refusal: &Reply,
) -> Result<Fate<'static>, Failure> {
    let stores = steps.iter().any(|step| step.spec.effect == Effect::Stores);
    let is_long = steps.iter().map(|step| size(&step.words)).sum::<usize>() > SHORT_DELETION;
    let is_shrunk = facts.case.limits.piece_bytes.is_some();
    let is_long = is_long || is_shrunk && may_log_values(steps);
    let is_disk = refusal.is_error(DISK_FULL);
    let needs_room = stores || facts.excuses(Excuse::LongEntry, is_disk && is_long);
    allow(needs_room, request, "it needs no room")?;
    let limits = facts.case.limits;
    if is_disk {
        // The same error says that the log grows faster than snapshots are saved.
        let may_lag = limits.log_limit.is_some() || facts.has_long_values;
        let may_fill = facts.case.has_faults() || limits.disk_bytes.is_some();
        let is_excused = facts.excuses(Excuse::FullDisk, may_fill)
            || facts.excuses(Excuse::SlowSnapshot, may_lag);
        allow(is_excused, request, "no disk is full")?;
        return Ok(Fate::Refused);
    }
    let most = most_data(facts, request);
    if facts.excuses(Excuse::FullStore, limits.max_data.is_some_and(|limit| most >= limit)) {
        return Ok(Fate::Refused);
    }
    let limit = facts.quota.and_then(|it| it.bytes.into_iter().flatten().min());
    let may_exceed = limit.is_some_and(|limit| most + room(&request.words) > limit);
    if facts.excuses(Excuse::RefusedTogether, may_exceed && may_share_refusal(facts, request)) {
        return Ok(Fate::Refused);
    }
    let model_knows_size = facts.has_one_leader() && !facts.is_checked_by_slot();
    if facts.excuses(Excuse::OverLimit, limit.is_some() && model_knows_size) {
        return Ok(Fate::OverLimit);
    }
    // A leader that is replaced can refuse a write because of others that are never committed.
    let is_excused = facts.excuses(Excuse::MaybeOverLimit, may_exceed);
    allow(is_excused, request, "the data is below all limits")?;
    Ok(Fate::Refused)
}

/// Returns whether a command's pipeline has another refusal, at a server without the database's
/// limit. That server doesn't tell the leader where each write ends.
fn may_share_refusal(facts: &Facts<'_>, request: &Request) -> bool {
    let is_own = |other: &Request| std::ptr::eq(other, request);
    let may_be_refused = |other: &Request| match other.reply() {
        Some(Reply::Array(replies)) => replies.iter().any(|it| it.is_error(STORE_FULL)),
        reply => reply.is_none_or(|it| it.is_error(STORE_FULL)),
    };
    facts.run.history.iter().any(|Conversation { server, requests, .. }| {
        facts.quota.is_some_and(|it| it.bytes_at(*server).is_none())
            && requests.iter().any(is_own)
            && requests
                .iter()
                .any(|it| it.sent == request.sent && !is_own(it) && may_be_refused(it))
    })
}

/// Returns how much data a leader may have counted when it began a command: what a server has had
/// at that time, and what other commands were about to add.
fn most_data(facts: &Facts<'_>, request: &Request) -> usize {
    let answered = request.answer.as_ref().map_or(facts.run.end, |it| it.at);
    let mut bytes = facts.run.gauges.peak(request.sent, answered);
    for (other, ended) in facts.run.history.iter().flat_map(|it| it.with_ends(facts.run.end)) {
        let words = other.without_once();
        let is_concurrent = other.sent < answered && ended > request.sent;
        if is_concurrent
            && !std::ptr::eq(other, request)
            && Spec::find(words).is_ok_and(|it| it.effect != Effect::Reads)
        {
            bytes += room(words);
        }
    }
    bytes
}

/// Returns whether the log may get a reply with values, which can be too long at shrunk sizes.
fn may_log_values(steps: &[Step]) -> bool {
    let is_script = |step: &Step| is(&step.words[0], "EVAL") || is(&step.words[0], "EVALSHA");
    let is_write = steps.iter().any(|step| step.spec.effect != Effect::Reads || is_script(step));
    is_write && steps.iter().any(|step| step.spec.name != "DEL")
}

/// Returns whether commands need keys of several slots at one moment.
fn crosses_slots<'a>(marks: &[Mark], steps: impl Iterator<Item = &'a Step>, is_one: bool) -> bool {
    let mut slots: BTreeSet<_> = marks.iter().map(|(key, _)| slot_of(key)).collect();
    for Step { spec, words, .. } in steps {
        let is_split = spec.keys == Keys::All
            || spec.keys == Keys::Each && matches!(spec.split, Split::Sum | Split::Elements);
        if is_one && spec.keys == Keys::All {
            return true;
        } else if is_one || !is_split {
            slots.extend(spec.keys(words).map(|key| slot_of(key)));
        }
    }
    slots.len() > 1
}
