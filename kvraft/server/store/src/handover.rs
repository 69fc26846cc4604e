//! The rules by which a shard goes from one group to another, whatever has decided the move.
//!
//! Each move of a shard has a higher number than the last one.
//!
//! 1. The old owner freezes the shard, and sends it with this number until the new owner confirms
//!    it.
//! 2. The new owner installs it once: [`Place::on_install`].
//! 3. After the confirmation, the old owner deletes its copy: [`Place::may_drop`].
//!
//! ```
//! use kvraft_store::handover::{Install, Phase, Place};
//!
//! assert_eq!(Place { number: 3, phase: None }.on_install(7), Install::New);
//! assert_eq!(Place { number: 7, phase: Some(Phase::Serving) }.on_install(7), Install::Repeated);
//! let old_owner = Place { number: 7, phase: Some(Phase::Leaving) };
//! assert!(old_owner.may_drop(7) && !old_owner.may_drop(5));
//! ```

use serde::{Deserialize, Serialize};
use std::cmp::Ordering;

/// What a group does with a shard.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Phase {
    /// The group owns the shard, and waits for its contents.
    Awaited,
    /// The group serves the shard.
    Serving,
    /// The group keeps the contents until the next owner has them.
    Leaving,
}

/// What a group knows of a shard.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Place<N> {
    /// The group has finished its part in all moves with lower numbers, and begun none with a
    /// higher one.
    pub number: N,
    /// `None` if the group neither owns the shard nor has its contents.
    pub phase: Option<Phase>,
}

/// What a request to install a shard means to a group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Install {
    /// The group installs the shard, and confirms that when it is committed. A higher number wins
    /// even over a shard that the group still serves, though no correct group sends that.
    New,
    /// The group has installed it before, and only confirms that.
    Repeated,
    /// No correct group sends such a request. The sender must keep its copy.
    Invalid,
}

impl<N: Copy + Ord> Place<N> {
    /// Decides on a request to install the shard. It must be installed only once:
    ///
    /// 1. B installs a shard from A, and its answer gets lost;
    /// 2. a client writes to the shard at B;
    /// 3. A sends the shard again. Installing it now would undo the write.
    pub fn on_install(self, number: N) -> Install {
        match (number.cmp(&self.number), self.phase) {
            (Ordering::Greater, _) | (Ordering::Equal, Some(Phase::Awaited)) => Install::New,
            // The group can't have got beyond that move without the shard.
            (Ordering::Less, _) | (Ordering::Equal, Some(Phase::Serving)) => Install::Repeated,
            (Ordering::Equal, Some(Phase::Leaving) | None) => Install::Invalid,
        }
    }

    /// Returns whether the group can delete its copy, now that the move with this number is
    /// confirmed. A late drop must not delete a shard that is leaving again:
    ///
    /// 1. two successive leaders propose to drop the shard;
    /// 2. between the two entries, the shard comes back and leaves again.
    pub fn may_drop(self, number: N) -> bool {
        self.phase == Some(Phase::Leaving) && self.number == number
    }
}
