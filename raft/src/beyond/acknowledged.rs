//! What the other servers have acknowledged, to notice if one of them forgets it: then its disk was
//! set back to an older copy, for example with the image of a virtual machine.

use crate::types::Index;
use std::hash::{Hash, Hasher};

/// What the other servers have acknowledged to this one, in all terms in which it has led.
///
/// All of these values compare equal, because they change nothing that a server does.
#[derive(Clone, Debug, Default)]
pub(crate) struct Acknowledged {
    /// The last committed entry that each peer had on its disk, by slot. Peers without an entry can
    /// be missing.
    up_to: Vec<Index>,
    /// The peer whose log was too short.
    forgetful: Option<usize>,
}

impl Acknowledged {
    /// Notes that a peer has all entries up to `index` on its disk, and that these are committed.
    pub(crate) fn add(&mut self, slot: usize, index: Index) {
        if slot >= self.up_to.len() {
            self.up_to.resize(slot + 1, Index::BEFORE_FIRST);
        }
        self.up_to[slot] = self.up_to[slot].max(index);
    }

    /// Checks that the log of a peer, which ends before `end`, has what the peer has acknowledged.
    pub(crate) fn check(&mut self, slot: usize, end: Index) {
        if self.up_to.get(slot).is_some_and(|&up_to| end <= up_to) {
            self.forgetful = Some(slot);
        }
    }

    /// Notes that a peer has lost its disk, and takes part again with a new one.
    pub(crate) fn on_new_disk(&mut self, slot: usize) {
        if slot < self.up_to.len() {
            self.up_to[slot] = Index::BEFORE_FIRST;
        }
        self.forgetful = self.forgetful.filter(|&forgetful| forgetful != slot);
    }

    /// Returns the slot of a peer that has forgotten something.
    pub(crate) fn forgetful(&self) -> Option<usize> {
        self.forgetful
    }
}

impl PartialEq for Acknowledged {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Eq for Acknowledged {}

impl Hash for Acknowledged {
    fn hash<H: Hasher>(&self, _: &mut H) {}
}
