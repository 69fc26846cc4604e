//! Finds what the model needs to know of a database's limit: which servers may have led at the time
//! of an operation, and when each key was last used.

use super::{Facts, Op};
use crate::excuses::Excuse;
use crate::model::{Action, LastUse, Limit, PipelineId, Step, TYPED};
use crate::reply::Reply;
use crate::words::is;
use labgob::Bytes;
use labrpc::SimTime;
use std::collections::{BTreeMap, BTreeSet};

/// These commands are no use of their keys.
const INSPECTIONS: &[&str] =
    &["TYPE", "EXISTS", "TTL", "PTTL", "EXPIRETIME", "PEXPIRETIME", "MEMORY", "WATCH"];

/// These commands use all their keys, unless they answer with an error or a null. All others may.
const USES: &[&str] = &[
    "GET", "MGET", "TOUCH", "SET", "MSET", "APPEND", "INCR", "LPUSH", "RPUSH", "LPOP", "RPOP",
    "LRANGE", "ZRANGE", "HINCRBY", "XADD", "$append", "$peek",
];

/// Returns the limit that one of these operations must keep, if any.
pub(super) fn limit_for(facts: &Facts<'_>, ops: &[Op], op: &Op) -> Option<Limit> {
    let quota = facts.quota.filter(|_| !facts.is_checked_by_slot())?;
    let lacks_limit = |&(connection, _): &PipelineId| {
        let mut history = facts.run.history.iter().filter(|it| it.database == facts.database);
        history.nth(connection).is_some_and(|it| quota.bytes_at(it.server).is_none())
    };
    let pipeline = pipeline_of(op).filter(lacks_limit);
    let mut follows_write = false;
    let mut may_go_on = false;
    if pipeline.is_some() {
        for other in ops.iter().filter(|it| it.sent == op.sent && pipeline_of(it) == pipeline) {
            follows_write |= other.place < op.place && other.action.may_write();
            may_go_on |= other.place >= op.place && !std::ptr::eq(other, op);
        }
    }
    if !op.action.may_write() && !follows_write {
        return None;
    }
    facts.excuses(Excuse::Neighbours, may_go_on && op.action.may_write());
    let answered = op.answered.unwrap_or(facts.run.end);
    let leaders = facts.run.gauges.leaders(op.sent, answered);
    let mut bytes: BTreeSet<_> = leaders.map(|it| quota.bytes_at(it)).collect();
    if facts.may_split || bytes.is_empty() {
        bytes.insert(None);
    }
    let mut last_uses = BTreeMap::new();
    if facts.has_one_leader() {
        for key in &facts.keys {
            let earliest = last_certain_use(ops, key, op.sent);
            let latest = last_possible_use(facts, key, answered);
            last_uses.insert(key.clone(), LastUse { earliest, latest });
        }
    }
    Some(Limit { bytes, evicts: quota.evicts, last_uses, pipeline, may_go_on })
}

/// Returns the pipeline of an operation that can share a unit with its neighbours.
fn pipeline_of(op: &Op) -> Option<PipelineId> {
    let is_alone = |Step { spec, .. }: &Step| {
        spec.name.starts_with('$') || TYPED.iter().any(|it| it.name == spec.name)
    };
    let may_share = matches!(op.action, Action::Commands(..) | Action::Prevented(_))
        && op.is_in_session
        && !op.action.steps().iter().any(is_alone);
    may_share.then_some((op.place?.0, op.sent))
}

fn last_certain_use(ops: &[Op], key: &Bytes, before: SimTime) -> SimTime {
    let is_use = |Step { spec, words, reply, .. }: &Step| {
        let has_succeeded = !matches!(reply, Reply::Error(_) | Reply::Null);
        has_succeeded && spec.keys(words).any(|it| it == key) && USES.contains(&spec.name)
    };
    let earlier = ops.iter().filter(|op| op.answered.is_some_and(|at| at <= before));
    let uses = earlier
        .filter(|op| matches!(&op.action, Action::Commands(_, steps) if steps.iter().any(is_use)));
    uses.map(|op| op.sent).max().unwrap_or(SimTime::ZERO)
}

/// Even a command that is refused may have looked at its keys.
fn last_possible_use(facts: &Facts<'_>, key: &Bytes, before: SimTime) -> SimTime {
    let mut last = SimTime::ZERO;
    for &(request, ended) in &facts.requests {
        if request.sent < before
            && request.words.contains(key)
            && !INSPECTIONS.iter().any(|name| is(&request.words[0], name))
        {
            last = last.max(ended);
        }
    }
    last
}
