//! One version of a machine with its clients and its rules, and how a run uses it without knowing
//! its types.
//!
//! The first line of an error names its kind, and is the same in all runs that fail in this way.

use super::Testable;
use super::hardware::{Costs, Hardware};
use super::node::{AnyServer, Cx, LOG_LIMIT, SimulatedServer};
use super::observed::{Cause, Noted, NotedCall, Observed};
use super::value::{Value, describe_difference, short};
use crate::At;
use crate::replica::ops::{Op, decode_op};
use crate::replica::service::MachineService;
use crate::state::cbor::{self, STATE_DEPTH};
use crate::state::difference::{FirstDifference, Order};
use crate::state::frozen::Frozen;
use labrpc::Rng;
use std::any::Any;
use std::rc::Rc;
use std::time::Duration;

/// The rows of tables are saved and loaded after one change in as many as they have these rows.
const ROWS_PER_CHANGE: usize = 32;

pub(crate) type Next<M> =
    Box<dyn FnMut(Option<&<M as crate::Machine>::Reply>, &mut Rng) -> <M as crate::Machine>::Op>;

type MakeNext<M> = Rc<dyn Fn() -> Next<M>>;

type IsSlow<M> = fn(&<M as crate::Machine>::Op) -> bool;

type Invariant<M> = Rc<dyn Fn(&M) -> bool>;

type Check<M> =
    Rc<dyn Fn(&M, &<M as crate::Machine>::Op, &<M as crate::Machine>::Reply, &M) -> bool>;

type UpgradeCheck<M> = Rc<dyn Fn(&M, &M) -> bool>;

pub(crate) struct Version<M: crate::Machine> {
    /// Takes the number of a server, from 1.
    pub initial: Rc<dyn Fn(usize) -> M>,
    pub clients: Vec<MakeNext<M>>,
    /// Each with its number of calls.
    pub bursts: Vec<(usize, MakeNext<M>)>,
    pub slow_operations: Vec<(Duration, IsSlow<M>)>,
    pub invariants: Vec<(String, Invariant<M>)>,
    pub checks: Vec<(String, Check<M>)>,
    pub upgrade_checks: Vec<(String, UpgradeCheck<M>)>,
}

impl<M: crate::Machine> Clone for Version<M> {
    fn clone(&self) -> Self {
        Self {
            initial: Rc::clone(&self.initial),
            clients: self.clients.clone(),
            bursts: self.bursts.clone(),
            slow_operations: self.slow_operations.clone(),
            invariants: self.invariants.clone(),
            checks: self.checks.clone(),
            upgrade_checks: self.upgrade_checks.clone(),
        }
    }
}

/// Takes the number of a call and the last reply, and returns a client's next operation.
pub(crate) type AnyClient = Box<dyn FnMut(u64, Option<&dyn Value>, &mut Rng) -> Result<Op, String>>;

pub(crate) trait AnyVersion {
    fn level(&self) -> u16;

    /// Returns the initial state of a server, after checking it.
    fn initial_state(&self, id: usize) -> Result<Box<dyn Value>, String>;

    fn boot(self: Rc<Self>, cx: &mut Cx<'_>, hardware: Hardware) -> Box<dyn AnyServer>;

    fn clients(&self) -> Vec<AnyClient>;

    /// Returns the number of calls and the source of the operations, for each kind of burst.
    fn bursts(&self) -> Vec<(usize, AnyClient)>;
}

impl<M: Testable> Version<M> {
    pub(crate) fn costs(&self, hardware: Hardware) -> Costs {
        let slow_operations = self.slow_operations.clone();
        Rc::new(move |op| {
            let op = op.and_then(<dyn Any>::downcast_ref);
            let slow = slow_operations.iter().find(|(_, is_slow)| op.is_some_and(is_slow));
            let time = slow.map_or(hardware.apply_time, |(time, _)| *time);
            if hardware.is_slower { 2 * time } else { time }
        })
    }

    fn check_invariants(&self, state: &M) -> Result<(), String> {
        match self.invariants.iter().find(|(_, holds)| !holds(state)) {
            Some((name, _)) => {
                Err(format!("the invariant {name:?} doesn't hold\nstate: {}", short(state)))
            }
            None => Ok(()),
        }
    }
}

impl<M: Testable> AnyVersion for Version<M> {
    fn level(&self) -> u16 {
        M::LEVEL
    }

    fn initial_state(&self, id: usize) -> Result<Box<dyn Value>, String> {
        let state = (self.initial)(id);
        self.check_invariants(&state)?;
        Ok(Box::new(MachineService::new(state)?.machine))
    }

    fn boot(self: Rc<Self>, cx: &mut Cx<'_>, hardware: Hardware) -> Box<dyn AnyServer> {
        let initial = Observed::new((self.initial)(cx.me.index() + 1));
        let service = MachineService::new(initial).expect("the initial state is checked");
        Box::new(SimulatedServer::boot(cx, service, self, hardware, LOG_LIMIT))
    }

    fn clients(&self) -> Vec<AnyClient> {
        self.clients.iter().map(|make| any_client::<M>(make())).collect()
    }

    fn bursts(&self) -> Vec<(usize, AnyClient)> {
        self.bursts.iter().map(|(calls, make)| (*calls, any_client::<M>(make()))).collect()
    }
}

fn any_client<M: Testable>(mut next: Next<M>) -> AnyClient {
    Box::new(move |call, last, rng| {
        let last = last.and_then(as_reply::<M>);
        encode_call::<M>(&(call, next(last.as_ref(), rng)))
    })
}

/// Returns a reply of any version for a client of the version `M`. A later level may have replies
/// that it can't read. No real program of that version runs by then.
fn as_reply<M: Testable>(reply: &dyn Value) -> Option<M::Reply> {
    match (reply as &dyn Any).downcast_ref::<M::Reply>() {
        Some(own) => Some(own.clone()),
        None => cbor::decode_known(&reply.encode(), STATE_DEPTH).ok(),
    }
}

fn encode_call<M: Testable>(call: &(u64, M::Op)) -> Result<Op, String> {
    let op = &call.1;
    let encoded =
        Op::of::<Observed<M>>(call, None).map_err(|why| format!("a call fails\n{op:?}: {why}"))?;
    let (_, decoded) = decode_op::<Observed<M>>(encoded.of_machine().unwrap_or_default())?;
    let (before, after) = (format!("{op:?}"), format!("{decoded:?}"));
    if before != after
        && let Some(difference) = FirstDifference::between(&before, &after, Order::Ignored)
    {
        return Err(format!("an operation differs after it was encoded and decoded\n{difference}"));
    }
    Ok(encoded)
}

/// A change that a server has made.
pub(crate) trait Change {
    fn at(&self) -> At;

    fn cause(&self) -> Cause;

    fn call(&self) -> Option<Call<'_>>;

    /// Returns the state after the change.
    fn state(&self) -> &dyn Value;

    fn deadline(&self) -> Option<Duration>;

    /// Checks the invariants and the checks of the server's version.
    fn check_rules(&self) -> Result<(), String>;

    /// Checks that a snapshot loses nothing of the state. `count` numbers the changes of a run.
    fn check_snapshot(&self, count: usize) -> Result<(), String>;
}

pub(crate) struct Call<'a> {
    pub number: u64,
    pub op: &'a str,
    pub reply: &'a dyn Value,
}

pub(crate) struct ChangeOf<M: Testable> {
    pub version: Rc<Version<M>>,
    pub noted: Noted<M>,
}

impl<M: Testable> Change for ChangeOf<M> {
    fn at(&self) -> At {
        self.noted.at
    }

    fn cause(&self) -> Cause {
        self.noted.cause
    }

    fn call(&self) -> Option<Call<'_>> {
        let NotedCall { number, op_text, reply, .. } = self.noted.call.as_ref()?;
        Some(Call { number: *number, op: op_text, reply })
    }

    fn state(&self) -> &dyn Value {
        &self.noted.state
    }

    fn deadline(&self) -> Option<Duration> {
        self.noted.state.deadline()
    }

    fn check_rules(&self) -> Result<(), String> {
        let Self { version, noted: Noted { call, before, state, .. } } = self;
        version.check_invariants(state)?;
        let Some(before) = before else { return Ok(()) };
        let failed = match call {
            None => {
                let mut checks = version.upgrade_checks.iter();
                checks.find(|(_, holds)| !holds(before, state)).map(|(name, _)| name)
            }
            Some(_) if version.checks.is_empty() => None,
            Some(NotedCall { op, reply, .. }) => {
                let (op, mut checks) = (decode_op::<M>(op)?, version.checks.iter());
                checks.find(|(_, holds)| !holds(before, &op, reply, state)).map(|(name, _)| name)
            }
        };
        let Some(name) = failed else { return Ok(()) };
        let change = if before == state {
            "the state is unchanged".into()
        } else {
            describe_difference([before, state], ["before", "after"])
        };
        Err(format!("the check {name:?} fails\n{}\n{change}", self as &dyn Change))
    }

    fn check_snapshot(&self, count: usize) -> Result<(), String> {
        let state = &self.noted.state;
        // Checking all rows after each change would take quadratic time.
        let loaded = Frozen::new(state).and_then(|mut frozen| {
            let rows: usize =
                frozen.places.iter().flat_map(|it| &it.table).map(|it| it.len()).sum();
            let is_turn_of_rows = rows > 0 && count.is_multiple_of(1 + rows / ROWS_PER_CHANGE);
            if is_turn_of_rows {
                frozen.inline(|_| true)?;
            }
            frozen.thaw()
        });
        let loaded: M =
            loaded.map_err(|why| format!("a state can't be saved and loaded\n{why}"))?;
        if loaded != *state {
            let difference = describe_difference([state, &loaded], ["before", "after"]);
            return Err(format!("a state differs after it was saved and loaded\n{difference}"));
        }
        Ok(())
    }
}
