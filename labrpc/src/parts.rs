//! The parts of large states on a simulated disk: see [`Persister::save_part`](crate::Persister::save_part).

use labgob::Bytes;
use std::collections::BTreeMap;
use std::hash::{Hash, Hasher};

#[derive(Clone, Debug, Default)]
pub(crate) struct Parts {
    /// The parts by set and number.
    saved: BTreeMap<(u64, u32), Part>,
}

#[derive(Clone, Debug)]
struct Part {
    bytes: Bytes,
    /// Whether the part survives every crash.
    is_durable: bool,
    /// Whether the disk had no space for the part yet.
    is_waiting: bool,
}

impl Parts {
    /// Saves a part. If `is_waiting`, it is not on the disk until [`write`](Parts::write) finds space for it.
    pub(crate) fn save(&mut self, set: u64, number: u32, part: &[u8], is_waiting: bool) {
        let part = Part { bytes: part.into(), is_durable: false, is_waiting };
        self.saved.insert((set, number), part);
    }

    /// Writes the parts that wait, as long as all written ones have at most `limit` bytes.
    pub(crate) fn write(&mut self, limit: usize) {
        let mut used = self.bytes();
        for part in self.saved.values_mut().filter(|part| part.is_waiting) {
            used = used.saturating_add(part.bytes.len());
            if used > limit {
                return;
            }
            part.is_waiting = false;
        }
    }

    /// Returns the size of all written parts.
    pub(crate) fn bytes(&self) -> usize {
        let written = self.saved.values().filter(|part| !part.is_waiting);
        written.map(|part| part.bytes.len()).sum()
    }

    /// Returns how many parts wait for space.
    pub(crate) fn waiting(&self) -> usize {
        self.saved.values().filter(|part| part.is_waiting).count()
    }

    pub(crate) fn get(&self, set: u64, number: u32) -> Option<&[u8]> {
        let part = self.saved.get(&(set, number)).filter(|part| !part.is_waiting);
        part.map(|part| &part.bytes[..])
    }

    pub(crate) fn has_others(&self, sets: &[u64]) -> bool {
        self.saved.keys().any(|(set, _)| !sets.contains(set))
    }

    pub(crate) fn keep(&mut self, sets: &[u64]) {
        self.saved.retain(|(set, _), _| sets.contains(set));
    }

    pub(crate) fn sync(&mut self) {
        self.saved.values_mut().for_each(|part| part.is_durable = !part.is_waiting);
    }

    pub(crate) fn lose(&mut self, mut is_lost: impl FnMut() -> bool) {
        self.saved.retain(|_, part| part.is_durable || !is_lost() && !part.is_waiting);
    }

    /// Returns the set, number and bytes of each part.
    fn contents(&self) -> impl Iterator<Item = (&(u64, u32), &Bytes)> {
        self.saved.iter().map(|(id, part)| (id, &part.bytes))
    }
}

impl PartialEq for Parts {
    fn eq(&self, other: &Self) -> bool {
        self.contents().eq(other.contents())
    }
}

impl Hash for Parts {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        self.contents().for_each(|it| it.hash(hasher));
    }
}
