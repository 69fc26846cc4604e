//! `check_persister` accepts correct disks, and names the mistakes of wrong ones.

use raft::check_persister;
use raft::labrpc::Persister;
use runtime::internal::JournalReader;
use runtime::{Journal, JournalOptions};
use std::collections::BTreeMap;
use std::ops::Range;

#[derive(Clone, Copy, Debug, PartialEq)]
enum Mistake {
    StartsAtZero,
    AppendKeepsLaterRecords,
    TruncateKeepsItsFirstRecord,
    TrimStopsAtTheEnd,
    TrimMovesBack,
    SnapshotClearsTheLog,
    ShorterStateKeepsOldBytes,
    CountsTheSnapshot,
    ForgetsTheStartOfAnEmptyLog,
    DoesNotSyncTheState,
    DoesNotSyncATruncation,
    SavesTheLogBeforeTheState,
    EndsTheLogAtAnEmptyRecord,
    StoresLengthsIn16Bits,
    StoresIndexesIn32Bits,
    LimitsTheSnapshot,
    ClaimsUnsyncedRecords,
    ClaimsAnUnsyncedState,
}

#[derive(Clone, Default)]
struct Data {
    state: Vec<u8>,
    snapshot: Vec<u8>,
    start: u64,
    records: BTreeMap<u64, Vec<u8>>,
}

/// A disk that loses all unsynced writes in a restart.
struct Own {
    mistake: Option<Mistake>,
    memory: Data,
    stored: Data,
}

impl Own {
    fn check(mistake: Option<Mistake>) -> Result<(), raft::beyond::PersisterError> {
        let start = u64::from(mistake != Some(Mistake::StartsAtZero));
        let memory = Data { start, ..Data::default() };
        check_persister(Self { mistake, stored: memory.clone(), memory }, Self::sync, Self::restart)
    }

    fn makes(&self, mistake: Mistake) -> bool {
        self.mistake == Some(mistake)
    }

    fn sync(&mut self) {
        let old = std::mem::replace(&mut self.stored, self.memory.clone());
        let (end, new) = (self.log().end, &mut self.stored);
        match self.mistake {
            Some(Mistake::DoesNotSyncTheState) => new.state = old.state,
            Some(Mistake::DoesNotSyncATruncation) => {
                new.records.extend(old.records.into_iter().filter(|it| it.0 >= end));
            }
            _ => {}
        }
    }

    fn restart(mut self) -> Self {
        let data = &mut self.stored;
        match self.mistake {
            Some(Mistake::ForgetsTheStartOfAnEmptyLog) if data.records.is_empty() => data.start = 1,
            Some(Mistake::SavesTheLogBeforeTheState) => {
                (data.start, data.records) = (self.memory.start, self.memory.records);
            }
            Some(Mistake::EndsTheLogAtAnEmptyRecord) => {
                data.records =
                    data.records.clone().into_iter().take_while(|it| !it.1.is_empty()).collect();
            }
            Some(Mistake::StoresLengthsIn16Bits) => {
                data.records.values_mut().for_each(|it| it.truncate(it.len() % (1 << 16)));
            }
            Some(Mistake::StoresIndexesIn32Bits) => data.start %= 1 << 32,
            Some(Mistake::LimitsTheSnapshot) => data.snapshot.truncate(labgob::LENGTH_LIMIT),
            _ => {}
        }
        Self { memory: self.stored.clone(), ..self }
    }
}

impl Persister for Own {
    fn state(&self) -> &[u8] {
        &self.memory.state
    }

    fn save_state(&mut self, bytes: &[u8]) {
        let old = std::mem::replace(&mut self.memory.state, bytes.into());
        if self.makes(Mistake::ShorterStateKeepsOldBytes) {
            self.memory.state.extend(old.iter().skip(bytes.len()));
        }
    }

    fn snapshot(&self) -> &[u8] {
        &self.memory.snapshot
    }

    fn save_snapshot(&mut self, bytes: &[u8]) {
        self.memory.snapshot = bytes.into();
        if self.makes(Mistake::SnapshotClearsTheLog) {
            self.trim(self.log().end);
        }
    }

    fn log(&self) -> Range<u64> {
        let Data { start, records, .. } = &self.memory;
        *start..records.last_key_value().map_or(*start, |(last, _)| last + 1)
    }

    fn record(&self, index: u64) -> &[u8] {
        &self.memory.records[&index]
    }

    fn append(&mut self, index: u64, record: &[u8]) {
        if !self.makes(Mistake::AppendKeepsLaterRecords) {
            self.memory.records.split_off(&index);
        }
        if self.memory.records.is_empty() {
            self.memory.start = index;
        }
        self.memory.records.insert(index, record.into());
    }

    fn truncate(&mut self, from: u64) {
        let kept = u64::from(self.makes(Mistake::TruncateKeepsItsFirstRecord));
        self.memory.records.split_off(&(from + kept));
    }

    fn trim(&mut self, below: u64) {
        self.memory.start = match self.mistake {
            Some(Mistake::TrimStopsAtTheEnd) => below.clamp(self.log().start, self.log().end),
            Some(Mistake::TrimMovesBack) => below,
            _ => below.max(self.memory.start),
        };
        self.memory.records.retain(|index, _| *index >= below);
    }

    fn raft_state_bytes(&self) -> usize {
        let Data { state, snapshot, records, .. } = &self.memory;
        let extra = if self.makes(Mistake::CountsTheSnapshot) { snapshot.len() } else { 0 };
        state.len() + records.values().map(Vec::len).sum::<usize>() + extra
    }

    fn durable_end(&self) -> Option<u64> {
        self.makes(Mistake::ClaimsUnsyncedRecords).then(|| self.log().end)
    }

    fn is_state_durable(&self) -> bool {
        self.makes(Mistake::ClaimsAnUnsyncedState)
    }
}

#[test]
fn each_mistake_is_found_and_named() {
    for (mistake, words) in [
        (Mistake::StartsAtZero, "on a new disk, log() is 0..0, but must be 1..1"),
        (Mistake::AppendKeepsLaterRecords, "log() is"),
        (Mistake::TruncateKeepsItsFirstRecord, "log() is"),
        (Mistake::TrimStopsAtTheEnd, "log() is"),
        (Mistake::TrimMovesBack, "log() is"),
        (Mistake::SnapshotClearsTheLog, "log() is"),
        (Mistake::ShorterStateKeepsOldBytes, "state() is"),
        (Mistake::CountsTheSnapshot, "raft_state_bytes() is"),
        (Mistake::ForgetsTheStartOfAnEmptyLog, "log() is 1..1"),
        (Mistake::DoesNotSyncTheState, "state() is"),
        (Mistake::DoesNotSyncATruncation, "log() is"),
        (Mistake::SavesTheLogBeforeTheState, "may lose only the last unsynced writes"),
        (Mistake::EndsTheLogAtAnEmptyRecord, "log() is"),
        (Mistake::StoresLengthsIn16Bits, "A restart"),
        (Mistake::StoresIndexesIn32Bits, "log() is"),
        (Mistake::LimitsTheSnapshot, "snapshot() is"),
        (Mistake::ClaimsUnsyncedRecords, "below durable_end()"),
        (Mistake::ClaimsAnUnsyncedState, "is_state_durable() was true"),
    ] {
        let error = Own::check(Some(mistake)).err().map(|it| it.to_string());
        assert!(error.as_ref().is_some_and(|it| it.contains(words)), "{mistake:?}: {error:?}");
    }
}

#[test]
fn a_disk_without_mistakes_passes() {
    Own::check(None).unwrap();
}

#[test]
#[ignore = "long"]
fn the_journal_keeps_the_contract() {
    let folder = tempfile::tempdir().unwrap();
    let open = || Journal::open(folder.path(), JournalOptions { segment_bytes: 1 << 20 }).unwrap();
    let restart = |journal| {
        drop(journal);
        open()
    };
    check_persister(open(), |journal| journal.sync().unwrap(), restart).unwrap();
}

#[test]
#[ignore = "long"]
fn the_copy_of_a_journal_in_memory_keeps_the_contract() {
    let folder = tempfile::tempdir().unwrap();
    drop(Journal::open(folder.path(), JournalOptions { segment_bytes: 1 << 20 }).unwrap());
    let disk = JournalReader::open(folder.path()).unwrap().into_disk(b"", 1..1);
    check_persister(disk, |_| {}, |disk| disk).unwrap();
}
