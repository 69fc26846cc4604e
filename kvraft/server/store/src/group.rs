//! A store whose keys are spread over several groups: what each group has in its log and in its
//! state.
//!
//! A *group* is an ordinary cluster. It owns some of the [slots](kvraft_engine::slots). Each slot has a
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
//! A [whole](crate::Store::is_whole) database lives in one slot. It is copied before `Give`, while
//! it is served.
//!
//! [`sharding`](crate::sharding) sends the operations of this module, and explains why a client's
//! write is done once.

pub mod copy;
mod database_parcel;
mod databases;
mod membership;
pub(super) mod op;
pub(crate) mod pin;
mod plan;
mod stage;

pub use super::values::KEYS_AT_ONCE;
pub use database_parcel::DatabaseParcel;
pub use membership::{Membership, Whereabouts};
pub use op::{GroupOp, LEVEL, Parcel, Refusal, Route};
pub use plan::{Group, GroupId, Layout, Plan, Standing};
pub(super) use {copy::Incoming, stage::Stage};

use super::Response;

/// The response to a command that no group has answered. It may have been done, or may still be
/// done.
pub const UNANSWERED: Response = Response::UNANSWERED;
