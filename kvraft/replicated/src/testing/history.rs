//! Compares the changes of all servers.
//!
//! The first line of an error names its kind, and is the same in all runs that fail in this way.

use super::observed::Cause;
use super::value::{
    Value, describe_difference, is_same_reply, is_same_state, is_same_version, short,
};
use super::version::{Call, Change};
use crate::Error;
use std::collections::BTreeMap;
use std::fmt::{self, Write};
use std::time::Duration;

/// How many operations a failure lists.
const LISTED: usize = 8;

const SERVERS_DIFFER: &str = "two servers differ. Does the machine use a clock, random numbers, or the order of a `HashMap`?";

const VERSIONS_DIFFER: &str = "two versions differ. A new version must do old operations as \
    before, and leave its new fields empty, until `at.level` is its own";

impl fmt::Display for dyn Change {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "entry {} at {:.3?}: ", self.at().index, self.at().now)?;
        match (self.call(), self.cause()) {
            (Some(Call { op, reply, .. }), _) => write!(f, "{op} -> {}", short(reply)),
            (None, Cause::Upgrade(level)) => write!(f, "upgrade to level {level}"),
            (None, _) => f.write_str("expire"),
        }
    }
}

/// The changes in the order of the log, each as the first server has made it.
#[derive(Default)]
pub(crate) struct History {
    changes: BTreeMap<(u64, Cause), Box<dyn Change>>,
    index_of_call: BTreeMap<u64, u64>,
    /// The calls whose callers were told that nothing was done, with their errors.
    forbidden: BTreeMap<u64, Error>,
    pub expiries: u64,
}

impl History {
    pub(crate) fn add(&mut self, change: Box<dyn Change>) -> Result<(), String> {
        let key = (change.at().index, change.cause());
        if let Some(first) = self.changes.get(&key) {
            compare(&**first, &*change)?;
            if !is_same_version(first.state(), change.state()) {
                change.check_snapshot(self.changes.len())?;
            }
            return change.check_rules();
        }
        let result = self.check_new(&*change);
        self.expiries += u64::from(change.cause() == Cause::Expiry);
        self.changes.insert(key, change);
        result
    }

    fn check_new(&mut self, change: &dyn Change) -> Result<(), String> {
        if let Some(call) = change.call()
            && let Some(first) = self.index_of_call.insert(call.number, change.at().index)
        {
            return Err(format!("an operation is done twice\nfirst at entry {first}"));
        }
        if let Some(call) = change.call()
            && let Some(error) = self.forbidden.get(&call.number)
        {
            return Err(done_although_refused(change.at().index, error));
        }
        if change.cause() == Cause::Expiry
            && let Some(deadline) = change.deadline().filter(|it| *it < change.at().now)
        {
            let is_unchanged =
                self.last().is_some_and(|it| is_same_state(it.state(), change.state()));
            if is_unchanged || self.is_stuck_at(deadline) {
                return Err(format!(
                    "`expire` leaves a deadline that has passed\ndeadline: {deadline:?}"
                ));
            }
        }
        change.check_snapshot(self.changes.len())?;
        change.check_rules()
    }

    /// Returns whether many changes have left this deadline. A few may, if `expire` works in
    /// batches.
    fn is_stuck_at(&self, deadline: Duration) -> bool {
        let latest = self.changes.values().rev();
        let mut stuck =
            latest.take_while(|it| it.at().now > deadline && it.deadline() == Some(deadline));
        stuck.nth(100).is_some()
    }

    fn last(&self) -> Option<&dyn Change> {
        self.changes.values().next_back().map(|it| &**it)
    }

    /// Checks that a call isn't done, now or later.
    pub(crate) fn forbid(&mut self, call: u64, error: Error) -> Result<(), String> {
        if let Some(index) = self.index_of_call.get(&call) {
            return Err(done_although_refused(*index, &error));
        }
        self.forbidden.insert(call, error);
        Ok(())
    }

    /// Checks the reply to a call that began after a client had seen the entry `seen_before`.
    /// Returns the index of its operation.
    pub(crate) fn check_reply(
        &self,
        call: u64,
        got: &dyn Value,
        seen_before: u64,
    ) -> Result<u64, String> {
        let index = *self.index_of_call.get(&call).ok_or("a call is answered, but not done")?;
        check_order(index, seen_before + 1)?;
        let change = &self.changes[&(index, Cause::Operation)];
        let made = change.call().expect("an operation has a call").reply;
        if is_same_reply(made, got) {
            return Ok(index);
        }
        let difference =
            describe_difference([made, got], ["`apply` has returned", "the client has got"]);
        Err(format!("a reply differs after it was encoded and decoded\n{change}\n{difference}"))
    }

    /// Returns the time from the last change to the next deadline.
    pub(crate) fn time_left(&self) -> Option<Duration> {
        self.last().and_then(|it| Some(it.deadline()?.saturating_sub(it.at().now)))
    }

    /// Adds the last changes to an error.
    pub(crate) fn explain(&self, mut why: String) -> String {
        if !self.changes.is_empty() {
            why.push_str("\nthe last changes:");
        }
        for change in self.changes.values().skip(self.changes.len().saturating_sub(LISTED)) {
            let _ = write!(why, "\n  {change}");
        }
        why
    }
}

/// Checks that a client that sees the entry `index` doesn't see the past.
pub(crate) fn check_order(index: u64, least: u64) -> Result<(), String> {
    if index < least {
        return Err(format!(
            "not linearizable\na client sees entry {index}, but must see {least} or a later one"
        ));
    }
    Ok(())
}

fn done_although_refused(index: u64, error: &Error) -> String {
    format!("a refused operation is done\nthe call of entry {index} has got {error:?}")
}

/// Compares what two servers have made of one entry.
fn compare(first: &(dyn Change + 'static), second: &(dyn Change + 'static)) -> Result<(), String> {
    let states = [first.state(), second.state()];
    let is_same_call = match (first.call(), second.call()) {
        (Some(one), Some(other)) => {
            one.number == other.number && is_same_reply(one.reply, other.reply)
        }
        _ => true,
    };
    let has_same_state = is_same_state(states[0], states[1]);
    if first.at() == second.at() && is_same_call && has_same_state {
        return Ok(());
    }
    let (kind, labels @ [one, other]) = if is_same_version(states[0], states[1]) {
        (SERVERS_DIFFER, ["one", "another"])
    } else {
        (VERSIONS_DIFFER, states.map(Value::type_name))
    };
    let details = match (first.call(), second.call()) {
        (Some(one), Some(other)) if has_same_state => {
            format!("in the replies, {}", describe_difference([one.reply, other.reply], labels))
        }
        _ => format!("in the states, {}", describe_difference(states, labels)),
    };
    Err(format!("{kind}\n{one} has {first}\n{other} has {second}\n{details}"))
}
