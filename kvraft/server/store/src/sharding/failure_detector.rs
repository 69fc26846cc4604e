//! Finds the groups that don't answer, so that their commands fail at once. Each would otherwise
//! keep the later commands of its connection waiting, also those for other groups.
//!
//! At the first sign of trouble, a server *checks* the group with a read. The group is *silent* if
//! that has no answer within the time that a client waits. Then one check follows the other, so the
//! first answer ends the silence.

use super::encodings::{Outcome, empty_read};
use super::rpcs::{Caller, Rpcs, deadline};
use super::view::View;
use crate::group::GroupId;
use kvraft::rsm::{ClientId, Seq};
use kvraft_engine::{NoAnswer, OnceOp, SessionId};
use labrpc::{Context, Instant};
use litemap::LiteMap;

#[derive(Default)]
pub(super) struct FailureDetector {
    checks: LiteMap<GroupId, Check>,
    /// The version of the plan under which they have begun.
    version: u64,
}

struct Check {
    rpc: u64,
    is_silent: bool,
}

impl FailureDetector {
    /// Iterates over the silent groups.
    pub(crate) fn groups(&self) -> impl Iterator<Item = GroupId> {
        self.checks.iter().filter(|(_, check)| check.is_silent).map(|(group, _)| *group)
    }

    /// Begins the checks that are due.
    pub(crate) fn advance(&mut self, now: Instant, view: &mut View, rpcs: &mut Rpcs) {
        let version = view.plan.as_ref().map_or(0, |plan| plan.version);
        // A group may have left, or have got its addresses.
        if std::mem::replace(&mut self.version, version) != version {
            for (_, check) in std::mem::take(&mut self.checks) {
                rpcs.cancel(check.rpc);
            }
        }
        // The group may be starting. Its clients can wait for that.
        for group in std::mem::take(&mut view.contacts.returned) {
            self.on_answer(group, rpcs);
            view.contacts.suspects.push(group);
        }
        while let Some(group) = view.contacts.suspects.pop() {
            let is_living = view.plan.as_ref().is_some_and(|plan| plan.group(group).is_some());
            if is_living && !self.checks.contains_key(&group) {
                self.check(now, group, false, rpcs);
            }
        }
    }

    fn check(&mut self, now: Instant, group: GroupId, is_silent: bool, rpcs: &mut Rpcs) {
        // Nothing remembers a read, so any session will do.
        let session = SessionId { client: ClientId::new(0), since: 0 };
        let op = OnceOp { session, seq: Seq::default(), op: empty_read().into() };
        let rpc = rpcs.start(Caller::Check, group, op, deadline(now, 0));
        self.checks.insert(group, Check { rpc, is_silent });
    }

    /// Notes that a group has answered an operation.
    pub(crate) fn on_answer(&mut self, group: GroupId, rpcs: &mut Rpcs) {
        if let Some(check) = self.checks.remove(&group) {
            rpcs.cancel(check.rpc);
        }
    }

    /// Takes the outcome of the check with this id.
    pub(crate) fn on_outcome<M>(
        &mut self,
        cx: &mut Context<'_, M>,
        id: u64,
        outcome: &Outcome,
        rpcs: &mut Rpcs,
    ) {
        let Some((&group, check)) = self.checks.iter().find(|(_, it)| it.rpc == id) else {
            return;
        };
        if !matches!(outcome, Outcome::Unknown(NoAnswer::NoMajority)) {
            return self.on_answer(group, rpcs);
        }
        if !check.is_silent {
            cx.note("group is silent", format_args!("{group}"));
            rpcs.give_up(group);
        }
        self.check(cx.now, group, true, rpcs);
    }
}
