//! Makes a group of a cluster, and applies the operations of that group.

use super::op::{IndexProgress, Receipt};
use super::{GroupOp, Layout, Membership, Refusal, Route};
use crate::properties::Scope;
use crate::values::ResponseBudget;
use crate::{Command, Response, Store, Values};
use kvraft::rsm::{Outcome, Stamp};
use kvraft_engine::Envelope;
use labgob::Bytes;
use serde::{Deserialize, Serialize};

/// How far a cluster has got in becoming a group.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Stage {
    /// It has all keys, and no index by slot.
    #[default]
    Alone,
    /// The index has the keys up to this one, and all that were added since it began.
    Indexing(Bytes),
    Indexed,
    Member(Box<Membership>),
}

impl Store {
    /// Returns what this replica knows of the groups, or `None` if its cluster is on its own.
    #[inline]
    pub fn membership(&self) -> Option<&Membership> {
        match &self.stage {
            Stage::Member(membership) => Some(membership),
            _ => None,
        }
    }

    /// Returns whether a command for database 0 that names no [route](Route) can be done here. A
    /// server sends such commands until it has learned of the groups. They are done only in slots
    /// that have never moved.
    pub(crate) fn takes_unrouted(&self, command: &Command) -> bool {
        let Some(membership) = self.membership() else { return true };
        if self.is_whole(0) {
            return self.has_kept(0);
        }
        matches!(command.scope(), Scope::NoKey)
            || command.all_slots(&mut |it| membership.has_kept(it))
    }

    /// Returns why an operation would be refused now, unless that is for lack of room.
    pub(crate) fn group_refusal(&self, op: &GroupOp) -> Option<Refusal> {
        let GroupOp::Client { route, command } = op else { return None };
        let Some(membership) = self.membership() else { return Some(Refusal::NotYet) };
        if let Command::In { database, .. } = command
            && let Err(refusal) = self.check_route(route, *database)
        {
            return Some(refusal);
        }
        membership.refusal(route)
    }

    pub(crate) fn apply_to_group(&mut self, op: &GroupOp, stamp: Stamp) -> Outcome<Response> {
        if let Some(refusal) = self.group_refusal(op) {
            return Outcome::Refused(refusal.into());
        }
        let result = match op {
            GroupOp::Client { route, command } => self.serve(route, command),
            // A first write may have created a database since the leader chose these slots. They
            // would move without a copy of it, and without room for it.
            GroupOp::Give { slots, .. }
                if self.databases_within(slots.clone()).next().is_some() =>
            {
                Err(Refusal::NotYet)
            }
            GroupOp::WithDatabases(op) => self.change_slots(op, stamp),
            op => self.change_slots(op, stamp),
        };
        result.map_or_else(|refusal| Outcome::Refused(refusal.into()), Outcome::Done)
    }

    /// Does a [`GroupOp::Client`] whose route is right.
    fn serve(&mut self, route: &Route, command: &Command) -> Result<Response, Refusal> {
        if let Command::In { database, command } = command {
            return Ok(self.apply_in(*database, command));
        }
        if Envelope::try_from(command).is_ok_and(|it| it.kind == Envelope::HAS_DATABASES) {
            return Ok(Response::Integer((!self.databases.is_empty()).into()));
        }
        if self.is_whole(0) {
            // A command without keys only asks whether the group has a majority.
            return match command {
                Command::All(none) if none.is_empty() => Ok(Response::All(Vec::new())),
                _ => Err(Refusal::because("database 0 is whole")),
            };
        }
        let Self { values, stage: Stage::Member(membership), sessions, .. } = self else {
            return Err(Refusal::NotYet);
        };
        let sessions = (!command.is_read()).then_some(&*sessions);
        membership.serve(values, route, command, &mut ResponseBudget::new(sessions))
    }

    /// Does an operation that no client has sent.
    fn change_slots(&mut self, op: &GroupOp, stamp: Stamp) -> Result<Response, Refusal> {
        let result = match op {
            GroupOp::Receive(parcel) => self.receive(parcel, stamp).map(Receipt::encode),
            GroupOp::Index if self.membership().is_some() => Ok(IndexProgress::Complete.encode()),
            _ if self.membership().is_some() => {
                self.with_split_keys(|membership, values| membership.apply(values, op, stamp))
            }
            _ => self.become_group(op),
        };
        self.follow_slots(stamp);
        result
    }

    /// Changes what a group knows of the slots, and the keys that are split over them.
    pub(crate) fn with_split_keys<T>(
        &mut self,
        change: impl FnOnce(&mut Membership, &mut Values) -> T,
    ) -> T {
        let values = if self.is_whole(0) { &mut Values::default() } else { &mut self.values };
        let Stage::Member(membership) = &mut self.stage else { panic!("the store has no groups") };
        change(membership, values)
    }

    /// Does an operation while the cluster is on its own.
    fn become_group(&mut self, op: &GroupOp) -> Result<Response, Refusal> {
        let membership = match op {
            GroupOp::Index => {
                self.check_splittable()?;
                return Ok(self.index_some().encode());
            }
            GroupOp::Found(plan) if plan.layout() == Layout::Whole => Membership::first(plan)?,
            GroupOp::Found(plan)
                if plan.layout() == Layout::Strings && self.databases.size() > 0 =>
            {
                return Err(Refusal::because(
                    "it has keys in databases above 0, which need 'kvraft join' of version 0.5.0 \
                     or later",
                ));
            }
            GroupOp::Found(plan) => {
                self.check_splittable()?;
                if self.stage != Stage::Indexed {
                    return Err(Refusal::NotYet);
                }
                // The index is complete, so the stage needs no new one.
                self.stage = Stage::Member(Membership::first(plan)?.into());
                return Ok(Response::Stored);
            }
            GroupOp::Enter { me, plan } if self.stage == Stage::Alone && self.data_size() == 0 => {
                Membership::new(*me, plan.clone())
            }
            GroupOp::Enter { .. } => {
                return Err(Refusal::because("it has keys, or has been prepared as a first group"));
            }
            _ => return Err(Refusal::NotYet),
        };
        self.set_stage(Stage::Member(membership.into()));
        Ok(Response::Stored)
    }

    /// Checks that database 0 has only what a split one can have.
    fn check_splittable(&self) -> Result<(), Refusal> {
        let what = if self.values.collections() > 0 {
            "hashes, lists, sets or streams"
        } else if self.values.long_strings > 0 {
            "strings of more than 8 MiB"
        } else {
            return Ok(());
        };
        Err(Refusal::Because(format!(
            "database 0 has {what}, so it can't be split. 'kvraft join --whole' keeps it in one \
             group"
        )))
    }

    fn index_some(&mut self) -> IndexProgress {
        let after = match &self.stage {
            Stage::Alone => None,
            Stage::Indexing(after) => Some(after),
            Stage::Indexed | Stage::Member(_) => return IndexProgress::Complete,
        };
        self.stage = self.values.index_some(after).map_or(Stage::Indexed, Stage::Indexing);
        if self.stage == Stage::Indexed { IndexProgress::Complete } else { IndexProgress::Partial }
    }
}
