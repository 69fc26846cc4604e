//! Notes each change of a machine.

use super::Testable;
use super::hardware::spend;
use super::value::short;
use crate::replica::ops::encode;
use crate::state::cbor::OP_DEPTH;
use crate::{At, Machine};
use kvraft_engine::panic_text;
use labgob::Bytes;
use serde::{Deserialize, Serialize};
use std::cell::RefCell;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::time::Duration;

/// A machine whose operations have the numbers of their calls.
#[derive(Serialize, Deserialize)]
#[serde(bound = "")]
pub(crate) struct Observed<M: Testable> {
    pub machine: M,
    /// The index of the last change.
    pub index: u64,
    #[serde(skip)]
    pub changes: RefCell<Vec<Noted<M>>>,
}

/// What changes a machine, in the order within one entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Cause {
    Expiry,
    /// To this level.
    Upgrade(u16),
    Operation,
}

pub(crate) struct Noted<M: Testable> {
    pub at: At,
    pub cause: Cause,
    pub call: Option<NotedCall<M>>,
    /// `None` for an expiry.
    pub before: Option<M>,
    pub state: M,
}

pub(crate) struct NotedCall<M: Testable> {
    pub number: u64,
    /// Operations needn't be `Clone`.
    pub op: Bytes,
    pub op_text: String,
    pub reply: M::Reply,
}

impl<M: Testable> Observed<M> {
    pub(crate) fn new(machine: M) -> Self {
        Self { machine, index: 0, changes: RefCell::default() }
    }

    fn note(&mut self, at: At, cause: Cause, before: Option<M>, call: Option<NotedCall<M>>) {
        self.index = at.index;
        self.changes.get_mut().push(Noted { at, cause, call, before, state: self.machine.clone() });
    }
}

impl<M: Testable> Machine for Observed<M> {
    type Op = (u64, M::Op);
    type Reply = M::Reply;
    const LEVEL: u16 = M::LEVEL;

    fn apply(&mut self, (number, op): &Self::Op, at: At) -> M::Reply {
        let (before, op_text) = (self.machine.clone(), short(op));
        let reply =
            catch_unwind(AssertUnwindSafe(|| self.machine.apply(op, at))).unwrap_or_else(|panic| {
                let text = format!("{}\nin `apply` with {op_text}", panic_text(&*panic));
                resume_unwind(Box::new(text))
            });
        spend(Some(op));
        let op = encode(op, OP_DEPTH).unwrap_or_default();
        let call = NotedCall { number: *number, op, op_text, reply: reply.clone() };
        self.note(at, Cause::Operation, Some(before), Some(call));
        reply
    }

    fn deadline(&self) -> Option<Duration> {
        self.machine.deadline()
    }

    fn expire(&mut self, at: At) {
        self.machine.expire(at);
        spend(None);
        self.note(at, Cause::Expiry, None, None);
    }

    fn upgrade(&mut self, at: At) {
        let before = self.machine.clone();
        self.machine.upgrade(at);
        self.note(at, Cause::Upgrade(at.level), Some(before), None);
    }

    fn level((_, op): &Self::Op) -> u16 {
        M::level(op)
    }

    fn frees_space((_, op): &Self::Op) -> bool {
        M::frees_space(op)
    }
}
