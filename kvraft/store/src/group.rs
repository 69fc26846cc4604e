//! A store whose keys are spread over several groups: what each group has in its log and in its
//! state.
//!
//! A *group* is an ordinary cluster. It owns some of the [slots](crate::slots). Each slot has a
//! number that grows with each move, and a move is three entries in the logs:
//!
//! ```text
//!  A: Serving(n) ── Give ──► Leaving(n+1) ── Forget, after B's answer ──► nothing(n+1)
//!                              │ Take, repeated until B answers
//!  B: any lower number ────────┴──► Awaited(n+1) ── the last parcel ──► Serving(n+1)
//! ```
//!
//! - *At most one group serves a slot:* only the group that serves n can create n+1, once, for one
//!   receiver.
//! - *Nothing is lost:* A forgets its copy only after B has committed the last parcel.
//!
//! These are the [rules of lab 4B](crate::handover). The [`Plan`] says where slots should be. It is
//! only a wish: no group serves a slot because of it.
//!
//! A [whole](Store::is_whole) database lives in one slot. It is copied before `Give`, while it is
//! served.
//!
//! `kvraft_groups` sends the operations of this module, and explains why a client's write is done
//! once.

pub(super) mod copy;
mod databases;
mod membership;
pub(super) mod op;
mod plan;

pub use super::values::KEYS_AT_ONCE;
pub use copy::DatabaseParcel;
pub(super) use copy::Incoming;
pub use membership::{Membership, Whereabouts};
pub use op::{GroupOp, LEVEL, Parcel, Refusal, Route};
pub use plan::{Group, GroupId, Layout, Plan, Standing};

use super::properties::Scope;
use super::values::ResponseBudget;
use super::{Command, Response, Store, Values};
use kvraft_rsm::{Outcome, Stamp};
use labgob::Bytes;
use op::{IndexProgress, Receipt};
use serde::{Deserialize, Serialize};

/// The response to a command that no group has answered. It may have been done, or may still be
/// done. A [`Failure`](super::Failure) of its own would break programs that match all of them.
pub const UNANSWERED: Response = Response::UNANSWERED;

/// How far a cluster has got in becoming a group.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Stage {
    /// It has all keys, and no index by slot.
    #[default]
    Alone,
    /// The index has the keys up to this one, and all that were written since it began.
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
    pub(super) fn takes_unrouted(&self, command: &Command) -> bool {
        let Some(membership) = self.membership() else { return true };
        if self.is_whole(0) {
            return self.has_kept(0);
        }
        matches!(command.scope(), Scope::NoKey)
            || command.all_slots(&mut |it| membership.has_kept(it))
    }

    /// Returns why an operation would be refused now, unless that is for lack of room.
    pub(super) fn group_refusal(&self, op: &GroupOp) -> Option<Refusal> {
        let GroupOp::Client { route, command } = op else { return None };
        let Some(membership) = self.membership() else { return Some(Refusal::NotYet) };
        if let Command::In { database, .. } = command
            && let Err(refusal) = self.check_route(route, *database)
        {
            return Some(refusal);
        }
        membership.refusal(route)
    }

    pub(super) fn apply_to_group(&mut self, op: &GroupOp, stamp: Stamp) -> Outcome<Response> {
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
        if command.asks_for_databases() {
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
    pub(super) fn with_split_keys<T>(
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
