//! What other packages of this workspace need from the store, beyond its public interface. All of
//! it may change in any version. Only the encodings are fixed, because logs and messages have them.
//!
//! | user | what it needs |
//! |---|---|
//! | `kvraft-redis` | [`calls`], [`large`]; [`Access`] and [`MAX_DELETION`], to divide a pipeline; [`Ask`] |
//! | `kvraft-groups` | [`Walk`], the results of a group's operations, and the sizes of slots |
//!
//! The same holds for the variants `Command::Call`, `Command::Done` and `Command::Large`, and for
//! the hidden methods of `Command` at the end of `properties.rs`.

pub use super::group::op::{IndexProgress, Receipt, Walked, limit_for_moves};
pub use super::properties::{Access, MAX_DELETION, Walk};
pub use super::turns::Ask;
pub use super::values::SlotSize;

/// The level and the ceiling of what exceeds the store's fixed limits: see `store/large.rs`.
pub mod large {
    pub use crate::store::large::{LEVEL, MAX_LARGE_VALUE};
}

/// Commands that only the leader runs, their effects, and the draft on which they run.
/// `store/calls.rs` explains the way of a call.
pub mod calls {
    pub use crate::store::calls::{
        Call, Effect, LEVEL, MAX_NOTIFICATION_BYTES, Message, Mode, Notifications, Published,
    };
    pub use crate::store::offer::CallOffer;
    pub use crate::store::rows::{Iter, ROW_OVERHEAD, Rows};
    pub use crate::store::values::{Collection, Draft, Shape, Value};
}

use super::calls::{ExecutorLink, Notifications};
use super::group::{GroupId, Plan, Stage};
use super::{Store, Values};
use crate::slots::BySlot;
use labgob::Bytes;
use labrpc::Rng;

#[doc(hidden)]
impl Store {
    /// Creates a [large](Self::large) store whose server executes calls. Other stores refuse them.
    pub fn with_executor(max_data: usize) -> Self {
        Self { executor: ExecutorLink::present(), ..Self::large(max_data) }
    }

    /// Returns whether a database above 0 has ever been written to.
    #[inline]
    pub fn has_further_databases(&self) -> bool {
        !self.databases.is_empty()
    }

    /// Returns how many keys have expired since this replica was started.
    pub fn expiries(&self) -> u64 {
        self.databases().map(|(_, values)| values.expiries).sum()
    }

    /// Frees some removed rows, on which no response depends. Returns false if there were none.
    /// Each command frees a few, too.
    #[inline]
    pub fn free_garbage(&mut self) -> bool {
        self.values.free_garbage() || self.databases.free_garbage()
    }

    /// Returns what has been applied since the last call. `wants_keys` decides whether the next
    /// notifications name the collections that have changed.
    #[inline]
    pub fn take_notifications(&mut self, wants_keys: bool) -> Option<Box<Notifications>> {
        self.executor.take_notifications(wants_keys)
    }

    /// Makes this group agree with the other groups of a backup. `owners` has the number and the
    /// owner of each slot. Deletes the keys of other owners, and those of incomplete slots.
    pub fn settle_slots(&mut self, plan: &Plan, owners: &BySlot<(u64, GroupId)>) {
        if let Stage::Member(membership) = &mut self.stage {
            membership.settle(&mut self.values, plan, owners);
        }
    }
}

#[doc(hidden)]
impl Values {
    /// Returns how many keys have hashes, lists or other collections, also if they have just
    /// expired.
    pub fn collections(&self) -> usize {
        self.collections
    }

    /// Returns a key that may have expired, or `None` if there is none.
    pub fn random_key(&self, rng: &mut Rng) -> Option<&Bytes> {
        self.draw_key(rng)
    }

    /// Iterates over the slots that have keys. Returns nothing unless the store has groups.
    pub fn describe_slots(&self) -> impl Iterator<Item = SlotSize> {
        self.slots_with_keys()
    }
}
