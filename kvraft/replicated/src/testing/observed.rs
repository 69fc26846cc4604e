//! Notes each change of a machine, and compares the changes of all servers.
//!
//! The first line of an error names its kind, and is the same in all runs that fail in this way.

use super::{Invariant, Testable};
use crate::replica::service::MachineService;
use crate::{At, Machine};
use kvraft::rsm::internal::panic_text;
use serde::{Deserialize, Serialize};
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fmt::{self, Debug, Write};
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::time::Duration;

/// How many operations a failure lists.
const LISTED: usize = 8;

/// A machine whose operations have the numbers of their calls.
#[derive(Serialize, Deserialize)]
#[serde(bound = "")]
pub struct Observed<M: Testable> {
    pub machine: M,
    /// The index of the last change.
    pub index: u64,
    #[serde(skip)]
    pub changes: RefCell<Vec<Change<M>>>,
}

pub struct Change<M: Testable> {
    at: At,
    /// The number of the call, its operation and its reply. `None` for an expiry.
    call: Option<(u64, String, M::Reply)>,
    state: M,
}

impl<M: Testable> Observed<M> {
    pub fn new(machine: M) -> Self {
        Self { machine, index: 0, changes: RefCell::default() }
    }

    fn note(&mut self, at: At, call: Option<(u64, String, M::Reply)>) {
        self.index = at.index;
        self.changes.get_mut().push(Change { at, call, state: self.machine.clone() });
    }
}

impl<M: Testable> Machine for Observed<M> {
    type Op = (u64, M::Op);
    type Reply = M::Reply;
    const LEVEL: u16 = M::LEVEL;

    fn apply(&mut self, (call, op): &Self::Op, at: At) -> M::Reply {
        let reply =
            catch_unwind(AssertUnwindSafe(|| self.machine.apply(op, at))).unwrap_or_else(|panic| {
                resume_unwind(Box::new(format!(
                    "{}\nin `apply` with {}",
                    panic_text(&*panic),
                    short(op)
                )))
            });
        self.note(at, Some((*call, short(op), reply.clone())));
        reply
    }

    fn deadline(&self) -> Option<Duration> {
        self.machine.deadline()
    }

    fn expire(&mut self, at: At) {
        self.machine.expire(at);
        self.note(at, None);
    }

    fn level((_, op): &Self::Op) -> u16 {
        M::level(op)
    }

    fn frees_space((_, op): &Self::Op) -> bool {
        M::frees_space(op)
    }
}

fn short(value: &impl Debug) -> String {
    let text = format!("{value:?}");
    text.char_indices()
        .nth(1_000)
        .map_or_else(|| text.clone(), |(end, _)| format!("{}…", &text[..end]))
}

impl<M: Testable> fmt::Display for Change<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "entry {} at {:.3?}: ", self.at.index, self.at.now)?;
        match &self.call {
            Some((_, op, reply)) => write!(f, "{op} -> {}", short(reply)),
            None => f.write_str("expire"),
        }
    }
}

/// The changes in the order of the log, each as the first server has made it.
pub struct History<'a, M: Testable> {
    invariants: &'a [Invariant<M>],
    /// By their indexes. An expiry comes before the operation of its entry.
    changes: BTreeMap<(u64, bool), Change<M>>,
    index_of_call: BTreeMap<u64, u64>,
}

impl<'a, M: Testable> History<'a, M> {
    pub fn new(invariants: &'a [Invariant<M>]) -> Self {
        Self { invariants, changes: BTreeMap::new(), index_of_call: BTreeMap::new() }
    }

    pub fn add(&mut self, change: Change<M>) -> Result<(), String> {
        let key = (change.at.index, change.call.is_some());
        if let Some(first) = self.changes.get(&key) {
            let [one, other] = [first, &change]
                .map(|it| (it.at, it.call.as_ref().map(|it| (it.0, &it.2)), &it.state));
            if one != other {
                return Err(format!(
                    "two servers differ. Does the machine use a clock, random numbers, or the order of a `HashMap`?\n\
                     one has {first}\n  and then {}\nanother has {change}\n  and then {}",
                    short(&first.state),
                    short(&change.state)
                ));
            }
            return self.check_invariants(&change.state);
        }
        let result = self.check_new(&change);
        self.changes.insert(key, change);
        result
    }

    fn check_new(&mut self, Change { at, call, state }: &Change<M>) -> Result<(), String> {
        if let Some((call, ..)) = call {
            if let Some(first) = self.index_of_call.insert(*call, at.index) {
                return Err(format!("an operation is done twice\nfirst at entry {first}"));
            }
        } else if let Some(deadline) = state.deadline().filter(|it| *it < at.now)
            && (self.last().is_some_and(|it| it.state == *state) || self.is_stuck_at(deadline))
        {
            return Err(format!(
                "`expire` leaves a deadline that has passed\ndeadline: {deadline:?}"
            ));
        }
        let loaded = MachineService::reloaded(state.clone())
            .map_err(|why| format!("a state can't be saved and loaded\n{why}"))?;
        if loaded.machine != *state {
            let (state, loaded) = (short(state), short(&loaded.machine));
            return Err(format!(
                "a state differs after it was saved and loaded\nbefore: {state}\nafter: {loaded}"
            ));
        }
        self.check_invariants(state)
    }

    pub fn check_invariants(&self, state: &M) -> Result<(), String> {
        match self.invariants.iter().find(|(_, holds)| !holds(state)) {
            Some((name, _)) => {
                Err(format!("the invariant {name:?} doesn't hold\nstate: {}", short(state)))
            }
            None => Ok(()),
        }
    }

    /// Returns whether many changes have left this deadline. A few may, if `expire` works in
    /// batches.
    fn is_stuck_at(&self, deadline: Duration) -> bool {
        let has_left =
            |it: &&Change<M>| it.at.now > deadline && it.state.deadline() == Some(deadline);
        self.changes.values().rev().take_while(has_left).nth(100).is_some()
    }

    fn last(&self) -> Option<&Change<M>> {
        self.changes.values().next_back()
    }

    /// Checks the reply that a client has got. Returns the index of its operation.
    pub fn check_reply(&self, call: u64, got: &M::Reply) -> Result<u64, String> {
        let index = *self.index_of_call.get(&call).ok_or("a call is answered, but not done")?;
        match &self.changes[&(index, true)] {
            Change { call: Some((.., reply)), .. } if reply == got => Ok(index),
            change => Err(format!(
                "a reply differs after it was encoded and decoded\n{change}\nthe client has got {}",
                short(got)
            )),
        }
    }

    /// Returns the time from the last change to the next deadline.
    pub fn time_left(&self) -> Option<Duration> {
        self.last().and_then(|it| Some(it.state.deadline()?.saturating_sub(it.at.now)))
    }

    pub fn expiries(&self) -> u64 {
        (self.changes.len() - self.index_of_call.len()) as u64
    }

    /// Adds the last changes to an error.
    pub fn explain(&self, mut why: String) -> String {
        why.push_str("\nthe last changes:");
        for change in self.changes.values().skip(self.changes.len().saturating_sub(LISTED)) {
            let _ = write!(why, "\n  {change}");
        }
        why
    }
}
