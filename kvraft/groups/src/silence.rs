//! Finds the groups that don't answer, so that their commands fail at once. Each would otherwise keep the later commands of its
//! connection waiting, also those for other groups.
//!
//! At the first sign of trouble, a server *checks* the group with a read. The group is *silent* if that has no answer within the
//! time that a client waits. Then one check follows the other, so the first answer ends the silence.

use super::calls::{Caller, Calls, deadline};
use super::encodings::{Outcome, empty_read};
use super::view::View;
use kvraft::rsm::{ClientId, NoAnswer, OnceOp, Seq, SessionId};
use kvraft::store::group::GroupId;
use labrpc::{Context, Instant};
use litemap::LiteMap;

#[derive(Default)]
pub(super) struct Silence {
    checks: LiteMap<GroupId, Check>,
    /// The version of the plan under which they have begun.
    version: u64,
}

struct Check {
    call: u64,
    is_silent: bool,
}

impl Silence {
    /// Iterates over the silent groups.
    pub fn groups(&self) -> impl Iterator<Item = GroupId> {
        self.checks.iter().filter(|(_, check)| check.is_silent).map(|(group, _)| *group)
    }

    /// Begins the checks that are due.
    pub fn advance(&mut self, now: Instant, view: &mut View, calls: &mut Calls) {
        let version = view.plan.as_ref().map_or(0, |plan| plan.version);
        // A group may have left, or have got its addresses.
        if std::mem::replace(&mut self.version, version) != version {
            for (_, check) in std::mem::take(&mut self.checks) {
                calls.cancel(check.call);
            }
        }
        // The group may be starting. Its clients can wait for that.
        for group in std::mem::take(&mut view.contacts.returned) {
            self.on_answer(group, calls);
            view.contacts.suspects.push(group);
        }
        while let Some(group) = view.contacts.suspects.pop() {
            let is_living = view.plan.as_ref().is_some_and(|plan| plan.group(group).is_some());
            if is_living && !self.checks.contains_key(&group) {
                self.check(now, group, false, calls);
            }
        }
    }

    fn check(&mut self, now: Instant, group: GroupId, is_silent: bool, calls: &mut Calls) {
        // Nothing remembers a read, so any session will do.
        let session = SessionId { client: ClientId::new(0), since: 0 };
        let op = OnceOp { session, seq: Seq::default(), op: empty_read().into() };
        let call = calls.start(Caller::Check, group, op, deadline(now, 0));
        self.checks.insert(group, Check { call, is_silent });
    }

    /// Notes that a group has answered an operation.
    pub fn on_answer(&mut self, group: GroupId, calls: &mut Calls) {
        if let Some(check) = self.checks.remove(&group) {
            calls.cancel(check.call);
        }
    }

    /// Takes the outcome of the check with this id.
    pub fn on_outcome<M>(
        &mut self,
        cx: &mut Context<'_, M>,
        id: u64,
        outcome: &Outcome,
        calls: &mut Calls,
    ) {
        let Some((&group, check)) = self.checks.iter().find(|(_, it)| it.call == id) else {
            return;
        };
        if !matches!(outcome, Outcome::Unknown(NoAnswer::NoMajority)) {
            return self.on_answer(group, calls);
        }
        if !check.is_silent {
            cx.note("group is silent", format_args!("{group}"));
            calls.give_up(group);
        }
        self.check(cx.now, group, true, calls);
    }
}
