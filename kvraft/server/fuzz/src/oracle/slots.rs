//! With groups, only the keys of one slot change at one moment, and only their commands keep their
//! order. So each slot has a history of its own.

use super::{Facts, Op};
use crate::model::{Action, Keys, Mark, Split, Step};
use crate::reply::Reply;
use kvraft_engine::slots::{Slot, slot_of};
use std::collections::BTreeSet;

/// Returns the operations of each slot.
pub(super) fn split(facts: &Facts<'_>, ops: &[Op]) -> Vec<Vec<Op>> {
    let mut slots: BTreeSet<Slot> = facts.keys.iter().map(|key| slot_of(key)).collect();
    for op in ops {
        slots.extend(op.keys().into_iter().flatten().map(|key| slot_of(&key)));
    }
    let part = |op: &Op, slot| Some(Op { action: action_in(facts, &op.action, slot)?, ..*op });
    slots.into_iter().map(|slot| ops.iter().filter_map(|op| part(op, slot)).collect()).collect()
}

fn action_in(facts: &Facts<'_>, action: &Action, slot: Slot) -> Option<Action> {
    let is_here = |(key, _): &Mark| slot_of(key) == slot;
    match action {
        Action::Watch(mark) => is_here(mark).then(|| action.clone()),
        Action::Refused(_) => None,
        // Otherwise, it isn't known which slot has prevented the transaction.
        Action::Prevented(marks) => marks.iter().all(is_here).then(|| action.clone()),
        Action::Commands(marks, steps) => {
            let marks: Vec<_> = marks.iter().filter(|mark| is_here(mark)).cloned().collect();
            let steps: Vec<_> = steps.iter().filter_map(|it| step_in(facts, it, slot)).collect();
            (!marks.is_empty() || !steps.is_empty()).then_some(Action::Commands(marks, steps))
        }
    }
}

/// The errors that the key or the value in another slot can cause.
const OF_OTHER_KEYS: [&str; 4] =
    ["ERR the key has", "ERR the value has", "ERR too large", "ERR wrong number of arguments"];

fn step_in(facts: &Facts<'_>, step: &Step, slot: Slot) -> Option<Step> {
    let Step { spec, words, .. } = step;
    let (here, mut elsewhere): (Vec<usize>, Vec<usize>) =
        spec.places(words).partition(|place| slot_of(&words[*place]) == slot);
    let others = match spec.keys {
        Keys::All => facts.keys.iter().filter(|key| slot_of(key) != slot).count(),
        _ if here.is_empty() => return None,
        _ => elsewhere.len(),
    };
    if others == 0 {
        return Some(step.clone());
    }
    let reply = match (spec.split, &step.reply) {
        (_, error)
            if spec.keys != Keys::All && OF_OTHER_KEYS.iter().any(|it| error.is_error(it)) =>
        {
            return None;
        }
        (Split::AllOrNothing, Reply::Integer(0)) => return None,
        (Split::AllOrNothing, Reply::Integer(_)) => Reply::Between(1, i64::MAX),
        (Split::Sum, &Reply::Integer(sum)) => {
            Reply::Between(sum - others.cast_signed() as i64, sum)
        }
        (Split::Elements, Reply::Array(all)) if all.len() == words.len() - 1 => {
            Reply::Array(here.iter().map(|place| all[place - 1].clone()).collect())
        }
        (_, reply) => reply.clone(),
    };
    if spec.keys == Keys::Pairs {
        elsewhere = elsewhere.into_iter().flat_map(|key| [key, key + 1]).collect();
    }
    let kept = words.iter().enumerate().filter(|(place, _)| !elsewhere.contains(place));
    let mut words: Vec<_> = kept.map(|(_, word)| word.clone()).collect();
    if spec.keys == Keys::Counted {
        words[2] = here.len().to_string().as_str().into();
    }
    Some(Step { spec, words, is_optional: reply == Reply::Any, reply })
}
