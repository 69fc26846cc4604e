//! What the other packages of this workspace need from [`rsm`](super), and users don't.
//!
//! Nothing here is promised: any version can change it. That also holds for the methods below. They
//! need private fields, so they stand in `server/internal.rs` and `gateway/internal.rs`.
//!
//! - **What a service adds to its methods:** [`Hooks`], [`Wrapper`], [`Ask`], [`Claim`].
//! - **Membership changes:** [`ChangeRequest`], [`ChangeOutcome`], [`AddedServer`];
//!   `Gateway::{request_change, change_outcome}`;
//!   `Server::{members, committed_members, wait_reason}`.
//! - **Operations that the leader runs:** [`Execution`], [`ExecutionResults`];
//!   `Server::{has_execution, next_execution}`; `Gateway::{finish_execution, unrecorded_service}`.
//! - **Small disks:** `Gateway::share_capacity`.
//! - **Simulations:** `Server::check_invariants`.
//! - **Long work:** `Server::is_cluster_busy`.
//! - **Giving disk space back:** `Server::{quiet_log_limit, has_shrunk, owes_save}`;
//!   `Gateway::shorten_log`.
//! - **Erasing deleted data:** `Server::{can_erase, last_change, last_saved}`;
//!   `Gateway::{erase, forget_delivered, forget_result}`.
//! - **Servers that catch up:** [`CatchUp`]; `Server::{catch_up, given_up}`.
//! - **The router of groups:** `Gateway::is_busy`.
//! - **A program that embeds a server:** [`check_value`], [`check_state`], [`panic_text`];
//!   `Gateway::{embed, is_unsent, propose_own, take_reports, announce_commit}`;
//!   `Server::{other_voters, has_enough_voters, save_began}`.
//! - **Databases that move:** `ClusterClock::{resume, offset, set_offset}`, in `time.rs`.
//! - **New kinds of messages and responses:** [`Envelope`].
//! - **Tools that read a disk or a log:** [`OfflineReplica`], [`OfflineState`], [`operation_in`].

pub use super::change::{
    AddedServer, ChangeOutcome, ChangeRequest, RefusalReason, WaitReason, is_same_address,
};
pub use super::checks::{check_state, check_value, panic_text};
pub use super::envelope::Envelope;
pub use super::executions::{Execution, ExecutionResults};
pub use super::hooks::{Hooks, Identity, Situation, Wrapper};
pub use super::message::operation_in;
pub use super::offline::{OfflineReplica, OfflineState};
pub use super::server::{CatchUp, CatchUpStage};
pub use super::turns::{Ask, Claim};
