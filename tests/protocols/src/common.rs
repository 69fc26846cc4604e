//! What the protocols share: three nodes, a log on the disk, and the properties of such a log.

use labrpc::{NodeId, Persister, Process, World};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::ops::Deref;
use std::time::Duration;

pub(crate) const NODES: [NodeId; 3] = [NodeId::new(0), NodeId::new(1), NodeId::new(2)];

pub(crate) fn peers(me: NodeId) -> impl Iterator<Item = NodeId> {
    NODES.into_iter().filter(move |it| *it != me)
}

pub(crate) const fn ms(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

/// Returns the saved state, or the default on a new disk.
pub(crate) fn load<T: DeserializeOwned + Default>(disk: &dyn Persister) -> T {
    match disk.state() {
        [] => T::default(),
        saved => labgob::decode(saved).expect("the node has saved this type"),
    }
}

/// Counts a boot in the disk's state, and returns its number, from 1.
pub(crate) fn count_boot(disk: &mut dyn Persister) -> u64 {
    let boots = load::<u64>(disk) + 1;
    disk.save_state(&labgob::encode(&boots));
    boots
}

/// An entry of a log. It needs no data, because its epoch (or term) and index identify it.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Entry {
    pub epoch: u32,
    pub index: usize,
}

impl fmt::Debug for Entry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.epoch, self.index)
    }
}

/// Returns the last entry, or `0.0` if there is none.
pub(crate) fn last(entries: &[Entry]) -> Entry {
    entries.last().copied().unwrap_or_default()
}

/// The disk's log, with a copy in memory. Indexes count from 1.
pub(crate) struct Log(Vec<Entry>);

impl Log {
    pub(crate) fn load(disk: &dyn Persister) -> Self {
        let decode = |index| labgob::decode(disk.record(index)).expect("`merge` has written it");
        Self(disk.log().map(decode).collect())
    }

    /// Appends a new entry, and returns it.
    pub(crate) fn create(&mut self, disk: &mut dyn Persister, epoch: u32) -> Entry {
        let entry = Entry { epoch, index: self.len() + 1 };
        self.merge(disk, &[entry]);
        entry
    }

    /// Writes each entry that the log lacks. A conflict drops the rest of the log.
    pub(crate) fn merge(&mut self, disk: &mut dyn Persister, entries: &[Entry]) {
        for entry in entries {
            if self.get(entry.index - 1) != Some(entry) {
                disk.append(entry.index as u64, &labgob::encode(entry));
                self.0.truncate(entry.index - 1);
                self.0.push(*entry);
            }
        }
    }

    pub(crate) fn truncate(&mut self, disk: &mut dyn Persister, len: usize) {
        if len < self.len() {
            disk.truncate(len as u64 + 1);
            self.0.truncate(len);
        }
    }

    /// Returns at most the first `len` entries.
    pub(crate) fn prefix(&self, len: usize) -> &[Entry] {
        self.get(..len).unwrap_or(self)
    }

    pub(crate) fn after(&self, index: usize) -> Vec<Entry> {
        self.get(index..).unwrap_or_default().to_vec()
    }
}

impl Deref for Log {
    type Target = [Entry];

    fn deref(&self) -> &[Entry] {
        &self.0
    }
}

/// Returns the property that no two entries are ever committed at one index.
pub(crate) fn commits_agree<P: Process>(
    committed: fn(&P) -> &[Entry],
) -> impl FnMut(&World<P>) -> Result<(), String> + Clone {
    let mut firsts = Vec::new();
    move |world| {
        // A crash can still undo the state of a node that is syncing.
        for id in world.ids().filter(|id| !world.is_syncing(*id)) {
            let Some(node) = world.node(id) else { continue };
            for &entry in committed(node) {
                if entry.index > firsts.len() {
                    firsts.push((entry, id, world.now()));
                }
                let (first, by, at) = firsts[entry.index - 1];
                if first != entry {
                    return Err(format!("{by} committed {first:?} at {at}, but {id} {entry:?}"));
                }
            }
        }
        Ok(())
    }
}

/// Returns the property that more entries are committed than at its first call.
pub(crate) fn commits_grow<P: Process>(
    committed: fn(&P) -> &[Entry],
) -> impl FnMut(&World<P>) -> Result<(), String> + Clone {
    let mut after_faults = None;
    move |world| {
        let most = world.processes().map(|it| committed(it).len()).max().unwrap_or(0);
        if most > *after_faults.get_or_insert(most) {
            return Ok(());
        }
        Err(format!("the highest committed index stays at {most}"))
    }
}
