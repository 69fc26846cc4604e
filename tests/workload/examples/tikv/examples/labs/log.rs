//! The storage of a server: a copy in memory, whose changes also go to the simulated disk.

use lab::raft::{Index, LogId};
use labrpc::Persister;
use protobuf::Message as _;
use raft::{GetEntriesContext, Result, StorageError, prelude::*};

pub struct Log {
    at_boot: RaftState,
    pub snapshot: Snapshot,
    /// The entries after the snapshot.
    entries: Vec<Entry>,
}

impl Log {
    pub fn load(disk: &mut dyn Persister, voters: ConfState) -> Self {
        let read = |index| Entry::parse_from_bytes(disk.record(index)).unwrap();
        let mut log = Self {
            at_boot: RaftState::new(HardState::parse_from_bytes(disk.state()).unwrap(), voters),
            snapshot: Snapshot::parse_from_bytes(disk.snapshot()).unwrap(),
            entries: disk.log().map(read).collect(),
        };
        // The saved commit index may be ahead of the entries that survived a crash.
        log.at_boot.hard_state.commit = log.base().index.get();
        // A crash may have interrupted `install`.
        log.trim(disk);
        log
    }

    /// Returns the last entry that the snapshot covers.
    pub fn base(&self) -> LogId {
        let metadata = self.snapshot.get_metadata();
        LogId::new(metadata.term, metadata.index)
    }

    pub fn last(&self) -> LogId {
        self.entries.last().map_or(self.base(), |entry| LogId::new(entry.term, entry.index))
    }

    pub fn entry(&self, index: u64) -> Option<&Entry> {
        self.entries.get(index.checked_sub(self.entries.first()?.index)? as usize)
    }

    pub fn append(&mut self, disk: &mut dyn Persister, entry: Entry) {
        disk.append(entry.index, &entry.write_to_bytes().unwrap());
        self.entries.truncate((entry.index - self.base().index.next().get()) as usize);
        self.entries.push(entry);
    }

    /// Replaces the entries up to an index with the service's state.
    pub fn compact(&mut self, disk: &mut dyn Persister, up_to: Index, state: &[u8]) {
        let Some(entry) = self.entry(up_to.get()) else { return };
        let mut snapshot = Snapshot { data: state.to_vec().into(), ..Snapshot::default() };
        let metadata = snapshot.mut_metadata();
        (metadata.term, metadata.index) = (entry.term, entry.index);
        metadata.set_conf_state(self.at_boot.conf_state.clone());
        self.install(disk, snapshot);
    }

    pub fn install(&mut self, disk: &mut dyn Persister, snapshot: Snapshot) {
        disk.save_snapshot(&snapshot.write_to_bytes().unwrap());
        self.snapshot = snapshot;
        self.trim(disk);
    }

    /// Drops the entries that the snapshot covers or contradicts.
    fn trim(&mut self, disk: &mut dyn Persister) {
        let &SnapshotMetadata { term, index, .. } = self.snapshot.get_metadata();
        if self.entry(index).is_some_and(|entry| entry.term != term) {
            self.entries.clear();
            disk.truncate(index);
        }
        self.entries.retain(|entry| entry.index > index);
        disk.trim(index + 1);
    }
}

impl Storage for Log {
    fn initial_state(&self) -> Result<RaftState> {
        Ok(self.at_boot.clone())
    }

    fn entries(
        &self,
        low: u64,
        high: u64,
        max_bytes: impl Into<Option<u64>>,
        _: GetEntriesContext,
    ) -> Result<Vec<Entry>> {
        let mut entries = Vec::new();
        for index in low..high {
            entries.push(self.entry(index).ok_or(StorageError::Compacted)?.clone());
        }
        raft::util::limit_size(&mut entries, max_bytes.into());
        Ok(entries)
    }

    fn term(&self, index: u64) -> Result<u64> {
        if index == self.base().index.get() {
            return Ok(self.base().term.get());
        }
        Ok(self.entry(index).ok_or(StorageError::Compacted)?.term)
    }

    fn first_index(&self) -> Result<u64> {
        Ok(self.base().index.next().get())
    }

    fn last_index(&self) -> Result<u64> {
        Ok(self.last().index.get())
    }

    fn snapshot(&self, _: u64, _: u64) -> Result<Snapshot> {
        Ok(self.snapshot.clone())
    }
}
