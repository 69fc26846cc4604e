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
//! `kvraft_groups` sends the operations of this module, and explains why a client's write is done
//! once.

mod membership;
pub(super) mod op;
mod plan;

pub use super::values::KEYS_AT_ONCE;
pub use membership::{Membership, Whereabouts};
pub use op::{GroupOp, LEVEL, Parcel, Refusal, Route};
pub use plan::{Group, GroupId, Plan, Standing};

use super::properties::Scope;
use super::values::ResponseBudget;
use super::{Command, Response, Store};
use crate::rsm::{Outcome, Stamp};
use labgob::Bytes;
use op::IndexProgress;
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
    pub fn membership(&self) -> Option<&Membership> {
        match &self.stage {
            Stage::Member(membership) => Some(membership),
            _ => None,
        }
    }

    /// Returns whether a command that names no [route](Route) can be done here. A server sends such
    /// commands until it has learned of the groups. They are done only in slots that have never
    /// moved.
    pub(super) fn takes_unrouted(&self, command: &Command) -> bool {
        let Some(membership) = self.membership() else { return true };
        matches!(command.scope(), Scope::NoKey)
            || command.all_slots(&mut |it| membership.has_kept(it))
    }

    /// Returns why an operation would be refused now, unless that is for lack of room.
    pub(super) fn group_refusal(&self, op: &GroupOp) -> Option<Refusal> {
        match (op, self.membership()) {
            (GroupOp::Client { route, .. }, Some(membership)) => membership.refusal(route),
            (GroupOp::Client { .. }, None) => Some(Refusal::NotYet),
            _ => None,
        }
    }

    pub(super) fn apply_to_group(&mut self, op: &GroupOp, stamp: Stamp) -> Outcome<Response> {
        let is_unused = self.data_size() == 0;
        let Self { values, databases, stage, sessions, .. } = self;
        let result = match (op, &mut *stage) {
            (GroupOp::Client { route, command }, Stage::Member(membership)) => {
                let sessions = (!command.is_read()).then_some(&*sessions);
                membership.serve(values, route, command, &mut ResponseBudget::new(sessions))
            }
            (GroupOp::Index | GroupOp::Found(_), _) if databases.size() > 0 => {
                Err(Refusal::because(
                    "it has keys in databases above 0, and a store with groups has only database 0",
                ))
            }
            (GroupOp::Index | GroupOp::Found(_), _) if values.collections() > 0 => {
                Err(Refusal::because(
                    "it has hashes, lists, sets or streams, and a store with groups can have only strings",
                ))
            }
            (GroupOp::Index | GroupOp::Found(_), _) if values.long_strings > 0 => {
                Err(Refusal::because(
                    "it has strings of more than 8 MiB, which a store with groups can't have",
                ))
            }
            (GroupOp::Index, Stage::Alone | Stage::Indexing(_)) => {
                let after = if let Stage::Indexing(after) = stage { Some(&*after) } else { None };
                *stage = values.index_some(after).map_or(Stage::Indexed, Stage::Indexing);
                let is_complete = *stage == Stage::Indexed;
                Ok(if is_complete { IndexProgress::Complete } else { IndexProgress::Partial }
                    .encode())
            }
            (GroupOp::Index, _) => Ok(IndexProgress::Complete.encode()),
            (GroupOp::Found(plan), Stage::Indexed) => Membership::first(plan).map(|first| {
                *stage = Stage::Member(first.into());
                Response::Stored
            }),
            (GroupOp::Enter { me, plan }, Stage::Alone) if is_unused => {
                values.begin_index();
                *stage = Stage::Member(Membership::new(*me, plan.clone()).into());
                Ok(Response::Stored)
            }
            (GroupOp::Enter { .. }, Stage::Alone | Stage::Indexing(_) | Stage::Indexed) => {
                Err(Refusal::because("it has keys, or has been prepared as a first group"))
            }
            (op, Stage::Member(membership)) => membership.apply(values, op, stamp),
            _ => Err(Refusal::NotYet),
        };
        result.map_or_else(|refusal| Outcome::Refused(refusal.into()), Outcome::Done)
    }
}
