//! A change of a key, on its way to another group.

use crate::calls::Effect;
use serde::{Deserialize, Serialize};

/// What the receiver of a database does to its copy.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct Change {
    pub effect: Effect,
    /// When the key expires afterwards, on the database's own clock.
    pub(super) deadline: Option<u64>,
}
