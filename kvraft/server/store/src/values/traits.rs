//! How values are compared, shown and encoded.

use super::{Value, Values};
use crate::MAX_STATE;
use labgob::Bytes;
use serde::{Serialize, Serializer};
use std::collections::BTreeMap;
use std::fmt;

impl Default for Values {
    fn default() -> Self {
        Self::with_max_size(MAX_STATE)
    }
}

impl PartialEq for Values {
    fn eq(&self, other: &Self) -> bool {
        (&self.map, &self.deadlines, &self.versions, self.size)
            == (&other.map, &other.deadlines, &other.versions, other.size)
    }
}

impl Eq for Values {}

impl fmt::Debug for Values {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self.map.iter()).finish()
    }
}

impl Serialize for Values {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.map.serialize(serializer)
    }
}

impl TryFrom<BTreeMap<Bytes, Value>> for Values {
    type Error = String;

    fn try_from(map: BTreeMap<Bytes, Value>) -> Result<Self, String> {
        Self::default().with_map(map)
    }
}
