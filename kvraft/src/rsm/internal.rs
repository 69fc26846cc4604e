//! What the other packages of this workspace need from [`rsm`](super), and users don't.
//!
//! Nothing here is promised: any version can change it.

pub use super::change::{
    AddedServer, ChangeOutcome, ChangeRequest, RefusalReason, WaitReason, is_same_address,
};
pub use super::checks::{check_state, check_value, panic_text};
pub use super::executions::{Execution, ExecutionResults};
pub use super::message::operation_in;
pub use super::offline::OfflineReplica;
