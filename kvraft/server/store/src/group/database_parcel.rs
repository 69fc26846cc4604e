//! The message of a database's copy: see `copy.rs`.

use super::GroupId;
use crate::values::Change;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// A part of a database on its way to another group.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct DatabaseParcel {
    pub(super) from: GroupId,
    pub(super) database: u8,
    /// The number that the move gives the database's slot.
    pub(super) number: u64,
    /// Names the copy. Otherwise the first parcels of the next leader would pass for repetitions.
    pub(super) id: u64,
    /// How many parcels of the copy come before this one.
    pub(super) position: u64,
    /// Whether the sender has stopped serving the database.
    pub(super) is_given: bool,
    pub(super) changes: Vec<Change>,
    /// Only the last parcel has this.
    pub(super) end: Option<End>,
}

/// What a database has beside its keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(super) struct End {
    pub(super) time: Duration,
    pub(super) last_version: i64,
    pub(super) messages: u64,
}

impl DatabaseParcel {
    /// Returns whether a full group refuses it. After `Give`, no group would serve the database.
    pub(crate) fn needs_room(&self) -> bool {
        !self.is_given && !self.changes.is_empty()
    }
}
