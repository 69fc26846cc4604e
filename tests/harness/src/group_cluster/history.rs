//! The history of the clients' commands, and its check.
//!
//! Groups promise linearizability for each slot. So clients use pairs of keys with a hash tag, and each pair has a history
//! of its own, in which the keys are called `a` and `b`.

use super::Answer;
use crate::gateway_cluster::model::{self, Pair};
use crate::{Outcome, fail};
use kvraft::rsm;
use kvraft::store::{Command, Expires, Response};
use labgob::Bytes;
use labrpc::SimTime;
use linearizability::{Model, Operation, Verdict, check};

/// The names of the keys in a history.
pub const KEYS: [&str; 2] = ["a", "b"];

/// The check of a history ends after this many positions, without a result.
const LIMIT: u64 = 50_000;

/// An operation on a pair. The numbers are those of commands.
#[derive(Clone, Debug)]
pub enum Op {
    Plain(model::Op),
    /// Watches the first key.
    Watch(u64),
    /// Is done only if the first key hasn't changed since this `Watch`. It may also fail without a reason.
    When(u64, model::Op),
    Clear,
}

impl Op {
    pub fn is_read(&self) -> bool {
        matches!(self, Self::Plain(model::Op::Command(_, command)) if command.is_read())
    }
}

/// A pair of keys, with the watches that are still valid.
struct WatchedPair(Pair);

impl Model for WatchedPair {
    type Op = Op;
    type Ret = Answer;
    type State = (<Pair as Model>::State, Vec<u64>);

    fn initial(&self) -> Self::State {
        (self.0.initial(), Vec::new())
    }

    fn step(&self, state: &Self::State, op: &Op, answer: Option<&Answer>) -> Option<Self::State> {
        let (values, mut watches) = (&state.0, state.1.clone());
        let next = match op {
            Op::Watch(number) => {
                watches.push(*number);
                watches.sort_unstable();
                values.clone()
            }
            Op::When(watch, _) if !watches.contains(watch) => return None,
            Op::Plain(op) | Op::When(_, op) => self.0.step(values, op, answer)?,
            Op::Clear => self.0.initial(),
        };
        if next[0][0] != values[0][0] {
            watches.clear();
        }
        Some((next, watches))
    }

    fn is_read(&self, op: &Op, _: Option<&Answer>) -> bool {
        op.is_read()
    }
}

/// The operations on a pair. Those with an unknown outcome have no end.
pub type History = Vec<Operation<Op, Answer>>;

/// Checks that a history is linearizable, and that no key expired too early. `moments` has the time of each call and return.
/// Returns false if the check takes too long.
pub fn check_pair(
    name: &str,
    mut history: History,
    moments: &[SimTime],
    max_drift_ppm: u32,
) -> Outcome<bool> {
    let failed = Ok(rsm::Outcome::Done(Response::Value(None)));
    history.retain(|it| match (&it.op, it.ret()) {
        (Op::When(..), Some(answer)) => *answer != failed,
        (op, None) => !op.is_read() && !matches!(op, Op::Watch(_)),
        _ => true,
    });
    let mut expirations = Vec::new();
    for Operation { client, op, call, .. } in &history {
        let Op::Plain(model::Op::Command(number, Command::All(commands))) = op else { continue };
        // Without a moment, the step that sent the command has ended in a crash.
        let Some(&sent) = moments.get(*call as usize - 1) else { continue };
        for command in commands {
            let Command::SetFor { key, expires: Expires::In(after), .. } = command else {
                continue;
            };
            let deadline = sent + *after * 1_000_000 / (1_000_000 + max_drift_ppm);
            let before = moments.partition_point(|moment| *moment < deadline);
            let op = Op::Plain(model::Op::Expire(Bytes::clone(key), *number));
            expirations.push(Operation::open(*client, op, before as u64 + 1));
        }
    }
    history.append(&mut expirations);
    match check(&WatchedPair(Pair { keys: KEYS, is_certain: true }), &history, LIMIT).verdict {
        Verdict::Linearizable => Ok(true),
        Verdict::Undecided(_) => Ok(false),
        Verdict::NotLinearizable(why) => fail!("linearizability", "keys {name}: {why}"),
    }
}
