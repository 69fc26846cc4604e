//! Checks the tables of [`Values`] against its keys. Simulations do that after each step.

use super::{Footprint, Values};

impl Values {
    /// Panics if sizes, deadlines or the order of use don't match the keys.
    pub(crate) fn check_invariants(&self) {
        self.map.check_invariants();
        let mut deadlines = self.deadlines.emptied();
        let (mut size, mut collections, mut long_strings) = (0, 0, 0);
        for entry in self.map.entries() {
            let (key, footprint) = (entry.key(), Footprint::of(entry));
            size += footprint.size;
            collections += usize::from(entry.value().is_collection());
            long_strings += usize::from(entry.value().is_long_string());
            deadlines.add(footprint);
            let may_evict = self.policy.may_evict(footprint.deadline.is_some());
            assert_eq!(entry.last_use().is_some(), may_evict, "whether {key:?} can be evicted");
        }
        assert_eq!(self.size, size, "the size");
        assert_eq!(self.collections, collections, "the number of collections");
        assert_eq!(self.long_strings, long_strings, "the number of long strings");
        assert_eq!(self.deadlines, deadlines, "the keys and bytes by deadline");
        if let Some(index) = &self.index {
            index.check_invariants(&self.map);
        }
    }
}
