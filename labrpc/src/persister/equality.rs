//! Compares, hashes and shows disks by their contents.

use super::{Disk, Persister};
use std::fmt;
use std::hash::{Hash, Hasher};

impl PartialEq for Disk {
    fn eq(&self, other: &Self) -> bool {
        self.state == other.state
            && self.snapshot == other.snapshot
            && self.log() == other.log()
            && self.log().all(|index| self.record(index) == other.record(index))
            && self.parts == other.parts
            && self.level == other.level
    }
}

impl Eq for Disk {}

impl Hash for Disk {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        self.state.hash(hasher);
        self.snapshot.hash(hasher);
        self.log().hash(hasher);
        for index in self.log() {
            self.record(index).hash(hasher);
        }
        self.parts.hash(hasher);
        if self.level > 0 {
            self.level.hash(hasher);
        }
    }
}

impl fmt::Debug for Disk {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Disk")
            .field("state", &self.state)
            .field("snapshot_bytes", &self.snapshot.len())
            .field("log", &self.log())
            .finish_non_exhaustive()
    }
}
