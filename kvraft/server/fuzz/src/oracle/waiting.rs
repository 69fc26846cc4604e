//! Finds the operations of subscriptions, and of blocking pops whose clients get no element.

use super::refusals::WRONG;
use super::{Facts, Op, SPLIT};
use crate::case::HANG;
use crate::cluster::{BOUND, OCCUPIED_LINK};
use crate::excuses::Excuse;
use crate::history::{Conversation, Failure, Request};
use crate::model::{Action, ORPHANED, Spec, Step, messages};
use crate::reply::Reply;
use crate::words::Words;
use labgob::Bytes;
use labrpc::{Fault, SimTime};
use std::collections::BTreeMap;

fn op(
    spec: &'static Spec,
    words: Words,
    place: Option<(usize, usize)>,
    sent: SimTime,
    answered: Option<SimTime>,
) -> Op {
    let action = Action::Commands(
        Vec::new(),
        vec![Step { spec, words, reply: Reply::Any, is_optional: false }],
    );
    Op { place, is_in_session: false, began: sent, sent, answered, action }
}

/// Returns whether a server may close a connection before it has answered the command at this
/// place.
pub(super) fn may_close(facts: &Facts<'_>, conversation: &Conversation, at: usize) -> bool {
    let (earlier, rest) = conversation.requests.split_at(at);
    let case = facts.case;
    let gets_groups = case.joined == 1 && !case.changes.is_empty();
    let may_lag = case.may_time_out() || gets_groups || facts.has_note("installed snapshot");
    // A database may arrive at a server before the old group's last messages do.
    let has_slow_move = !case.changes.is_empty() && case.limits.piece_ms.is_some();
    let may_miss_message = has_slow_move || facts.has_note(OCCUPIED_LINK);
    let is_subscriber = conversation.requests[..=at].iter().any(Request::is_for_subscribers);
    let waits = rest[0].timeout().is_some();
    // A late client gets the answer to its subscription, but starts nothing more.
    let is_late =
        |it: &Request| it.answer.as_ref().is_some_and(|answer| answer.at >= it.sent + BOUND);
    let has_waited = earlier.last().is_some_and(|it| it.is_for_subscribers() && is_late(it));
    earlier.last().is_some_and(|it| it.answer.is_none())
        || facts.excuses(Excuse::HalfClosed, (waits || has_waited) && conversation.is_half_closed)
        || facts.excuses(Excuse::Lagging, (waits || is_subscriber) && may_lag)
        || facts.excuses(Excuse::SlowMessages, is_subscriber && may_miss_message)
}

/// The pop may take an element, and put it back later. It must do so unless its connection or its
/// server may have died.
pub(super) fn orphan(
    facts: &Facts<'_>,
    conversation: &Conversation,
    request: &Request,
    place: (usize, usize),
) -> impl Iterator<Item = Op> + use<> {
    let mut words = request.words.clone();
    words[request.words.len() - 1] = format!("{place:?}").as_str().into();
    let has_died = facts.case.faults.0.iter().any(|(_, fault)| match *fault {
        Fault::Crash { node, .. }
        | Fault::LoseDisk { node }
        | Fault::SyncTime { node, each: HANG } => node == conversation.server,
        _ => false,
    });
    let may_forget_reply = facts.case.limits.reply_bytes.is_some() && facts.case.may_time_out();
    let may_forget = may_forget_reply || facts.case.limits.sessions.is_some();
    // Such a client reads until its server drops it, so it misses no answer.
    let has_read_all = conversation.is_half_closed && !facts.case.has_faults();
    let is_broken = request.answer.is_none() && !conversation.is_closed && !has_read_all;
    let may_lose = facts.excuses(Excuse::LostConnection, is_broken)
        || facts.excuses(Excuse::LostServer, has_died)
        || facts.excuses(Excuse::LostReply, may_forget)
        || facts.excuses(Excuse::LostInSplit, facts.may_split);
    let open = |spec| op(spec, words.clone(), Some(place), request.sent, None);
    let settled = facts
        .run
        .settled
        .filter(|_| !may_lose)
        .map(|at| op(&ORPHANED[2], words.clone(), None, request.sent, Some(at)));
    [open(&ORPHANED[0]), open(&ORPHANED[1])].into_iter().chain(settled)
}

/// Returns the beginning and the end of each subscription of a connection. A pattern must be the
/// name of a channel.
pub(super) fn subscriptions(
    number: usize,
    conversation: &Conversation,
) -> Result<Vec<Op>, Failure> {
    let (mut ops, mut open) =
        (Vec::new(), BTreeMap::<(bool, Bytes), (usize, Words, SimTime)>::new());
    let times = |at: usize| {
        (conversation.requests[at].sent, conversation.requests[at].answer.as_ref().map(|it| it.at))
    };
    let mut add = |begin: usize, words: Words, end, (sent, answered)| {
        ops.push(op(&messages::END, words[..3].to_vec(), end, sent, answered));
        ops.push(op(
            &messages::BEGIN,
            words,
            Some((number, begin + 1)),
            times(begin).0,
            times(begin).1,
        ));
    };
    for (at, request) in conversation.requests.iter().enumerate() {
        let Some(answer) = &request.answer else { break };
        // The reader of the connection decides whether these refusals are allowed.
        let is_refused = answer.reply.is_error(SPLIT) || answer.reply.is_error("LOADING");
        if request.is_for_subscribers() && !is_refused {
            let (name, channel) =
                (Bytes::from(request.words[0].to_ascii_lowercase()), &request.words[1]);
            let key = (name[0] == b'p', channel.clone());
            if !name.ends_with(b"unsubscribe") {
                let words =
                    vec![name.clone(), channel.clone(), format!("{number}.{at}").as_str().into()];
                open.entry(key).or_insert((at, words, answer.at));
            } else if let Some((begin, mut words, _)) = open.remove(&key) {
                words.push(Bytes::default());
                add(begin, words, Some((number, at + 1)), times(at));
            }
            let expected = Reply::Array(vec![
                Reply::Bulk(name),
                Reply::Bulk(channel.clone()),
                Reply::count(open.len()),
            ]);
            if answer.reply != expected {
                return Err(request.failure(WRONG, &format!("expected {expected}")));
            }
        }
        for (time, message) in &answer.messages {
            let subscription = open.get_mut(&(message.len() == 4, message[1].clone()));
            let (_, words, last) = subscription.ok_or_else(|| {
                request.failure(WRONG, "a message without a subscription follows")
            })?;
            words.extend(message.last().cloned());
            *last = *time;
        }
    }
    for (begin, words, last) in open.into_values() {
        add(begin, words, None, (times(begin).0, Some(last)));
    }
    Ok(ops)
}
