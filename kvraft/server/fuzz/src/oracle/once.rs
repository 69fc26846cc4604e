//! Joins the copies of a write with `ONCE` into one operation.

use super::Op;
use super::refusals::{Fate, STORE_FULL};
use crate::history::{Failure, Request};
use crate::model::integer;
use crate::words::is;
use std::collections::BTreeMap;

const SUPERSEDED: &str = "ERR the session has already done a command with a higher number";

/// One of the times that a write was sent.
pub(super) struct Copy<'a> {
    pub request: &'a Request,
    pub fate: Fate<'a>,
    pub op: Op,
}

pub(super) fn join(mut copies: Vec<Copy<'_>>) -> Result<Vec<Op>, Failure> {
    copies.sort_by_key(|copy| copy.op.sent);
    let (mut writes, mut highest) = (BTreeMap::<_, (Op, Option<_>)>::new(), BTreeMap::new());
    for Copy { request, fate, op } in copies {
        let (session, number) = (&request.words[1], integer(&request.words[2]).unwrap_or(0));
        let highest = highest.entry(session).or_insert(number);
        *highest = number.max(*highest);
        let reply = match fate {
            Fate::Answered(reply) if reply.is_error(SUPERSEDED) && number < *highest => continue,
            Fate::Refused | Fate::OverLimit => {
                let first = writes.get(&(session, number)).and_then(|(first, _)| first.answered);
                let is_full = request.reply().is_some_and(|it| it.is_error(STORE_FULL));
                if is_full && first.is_some_and(|at| at < op.sent) {
                    return Err(request.failure("once", "an earlier copy was done"));
                }
                continue;
            }
            Fate::Unknown => None,
            Fate::Answered(reply) => Some(reply),
        };
        match (writes.get_mut(&(session, number)), reply) {
            (None, _) => drop(writes.insert((session, number), (op, reply))),
            // Each server counts its own subscribers.
            (Some((_, Some(first))), Some(reply))
                if *first != reply && !is(&request.words[3], "PUBLISH") =>
            {
                return Err(request.failure("once", &format!("the first answer was {first}")));
            }
            (Some((_, Some(_))), _) => {}
            // Any of the copies may be the one that takes effect.
            (Some((first, answer)), _) => {
                (*first, *answer) =
                    (Op { place: None, began: first.began, sent: first.sent, ..op }, reply);
            }
        }
    }
    Ok(writes.into_values().map(|(op, _)| op).collect())
}
