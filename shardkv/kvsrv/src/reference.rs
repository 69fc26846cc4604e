//! The reference solutions. If you do the labs, don't read on.
//!
//! They are as short as a student's. For a real service, use [`kvraft::rsm`]: it also has reads without log entries,
//! snapshots in parts, full disks and updates.

#[cfg(feature = "reference")]
mod clerk;
#[cfg(feature = "reference")]
mod controller;
#[cfg(feature = "reference")]
mod group;
#[cfg(feature = "reference")]
mod leaders;
#[cfg(feature = "reference")]
mod lock;
#[cfg(feature = "reference")]
pub mod once;
mod rsm;
#[cfg(feature = "reference")]
mod shard_clerk;
#[cfg(feature = "reference")]
mod store;

pub use rsm::Rsm;
#[cfg(feature = "reference")]
pub use {
    clerk::{Clerk, ReplicatedClerk},
    controller::Controller,
    group::Group,
    lock::Lock,
    shard_clerk::ShardClerk,
    store::Store,
};

use std::time::Duration;

/// How long a client waits for a reply. On the labs' unreliable network, a replicated operation takes up to 82 ms, and 50 ms
/// more if an append is lost.
const TIMEOUT: Duration = Duration::from_millis(150);

/// How long a client waits for others: for an election, a shard that moves, or a lock.
const PAUSE: Duration = Duration::from_millis(50);
