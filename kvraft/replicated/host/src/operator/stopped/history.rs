//! Finds the longest history in a journal that may be damaged.
//!
//! A *history* is a snapshot, or the empty state, and the entries that follow it without a gap. A
//! lost batch may have replaced entries. So two readable entries with neighbouring indexes need not
//! belong to one log:
//!
//! 1. A server has entry 5 of term 1.
//! 2. A batch replaces it with entry 5 of term 2. The next batch appends entry 6 of term 2.
//! 3. The first of these batches is damaged. The old entry 5 and the new entry 6 together would
//!    make a state that no server has had.
//!
//! An entry follows another one only if both were in the log together, or if they have the same
//! term. Then one leader has created both, and a leader never changes its log.

use crate::operator::error::BackupError;
use kvraft_engine::{Manifest, OfflineReplica};
use labrpc::{Disk, NodeId, Persister};
use raft::{Index, LogId, Term};
use runtime::internal::{Damage, JournalReader, Record};
use std::ops::Range;
use std::path::Path;

/// The longest history of a journal, and what the journal had beyond it.
pub(crate) struct Findings {
    /// Raft's snapshot; empty if the history begins with entry 1.
    pub snapshot: Vec<u8>,
    /// The entries after the snapshot.
    pub log: Range<u64>,
    /// The last entry that the server had, unless damage hides it.
    pub end: Option<LogId>,
    /// The latest entry of which anything is readable.
    pub latest: LogId,
    /// The server had entries at least up to this index.
    pub last_index: Index,
    pub damage: Vec<Damage>,
}

struct History<'a> {
    snapshot: Option<Snapshot<'a>>,
    last: LogId,
}

#[derive(Clone, Copy)]
struct Snapshot<'a> {
    /// The batch that saved it.
    batch: u64,
    bytes: &'a [u8],
    last: LogId,
    manifest: Manifest,
}

/// Examines the journal in the directory `path`.
pub(crate) fn examine(journal: &JournalReader, path: &Path) -> Result<Findings, BackupError> {
    let snapshots = read_snapshots(journal)
        .map_err(|why| BackupError::InvalidState { folder: path.into(), why })?;
    let last_index = journal.log().end.saturating_sub(1);
    let last_record = journal.record(last_index);
    let id_at =
        |index| Some(LogId { term: term_of(journal.record(index)?), index: Index::new(index) });
    let of_record = journal.log().rev().find_map(id_at);
    let of_snapshot = snapshots.iter().map(|it| it.last).max().unwrap_or(LogId::BEFORE_FIRST);
    let end = if !journal.has_end() {
        None
    } else if of_snapshot.index.get() >= last_index {
        Some(of_snapshot)
    } else if last_record.is_some_and(|it| it.confirmed_by == journal.last_batch()) {
        of_record
    } else {
        None
    };

    let mut histories = vec![History::after(None, journal)];
    histories.extend(snapshots.iter().map(|it| History::after(Some(*it), journal)));
    // The sort is stable, so of equal histories the one with the latest snapshot is last.
    histories.sort_by_key(|it| (Some(it.last) == end, it.last));
    // A snapshot with damaged parts isn't the fault of the log.
    let longest = histories.last().expect("the empty state begins a history").last;
    let has_start = !snapshots.is_empty() || longest != LogId::BEFORE_FIRST;
    let missing = (has_start && Some(longest) != end).then(|| longest.index.get() + 1);
    let mut damage = journal.damage(missing);
    let best = loop {
        let history = histories.pop().expect("the empty state has no parts");
        let Some(Snapshot { manifest, .. }) = history.snapshot else { break history };
        match journal.check_parts(manifest.set, manifest.parts)? {
            Some(found) => damage.push(found),
            None => break history,
        }
    };
    if damage.is_empty() && Some(best.last) != end {
        damage = journal.damage(Some(best.last.index.get() + 1));
    }
    let start = best.snapshot.map_or(0, |it| it.last.index.get()) + 1;
    Ok(Findings {
        snapshot: best.snapshot.map_or_default(|it| it.bytes.to_vec()),
        log: start..best.last.index.get() + 1,
        end,
        latest: of_snapshot.max(of_record.unwrap_or(longest)),
        last_index: of_snapshot.index.max(Index::new(last_index)),
        damage,
    })
}

fn read_snapshots(journal: &JournalReader) -> Result<Vec<Snapshot<'_>>, String> {
    let mut snapshots = Vec::new();
    for (batch, bytes) in journal.snapshots() {
        let mut disk = Disk::default();
        disk.save_snapshot(bytes);
        if let Some((last, manifest)) = OfflineReplica::new(NodeId::new(0), disk).snapshot()? {
            snapshots.push(Snapshot { batch, bytes, last, manifest });
        }
    }
    Ok(snapshots)
}

impl<'a> History<'a> {
    /// Follows the entries after a snapshot, or from the first entry on.
    fn after(snapshot: Option<Snapshot<'a>>, journal: &JournalReader) -> Self {
        let start = snapshot.map_or(LogId::BEFORE_FIRST, |it| it.last);
        let mut index = start.index.get();
        let first = journal.record(index + 1);
        let first = first.filter(|first| snapshot.is_none_or(|it| it.leads_to(*first, journal)));
        let Some(mut last) = first else { return Self { snapshot, last: start } };
        index += 1;
        while let Some(next) = journal.record(index + 1)
            && (next.confirmed_by == last.confirmed_by || term_of(next) == term_of(last))
        {
            (index, last) = (index + 1, next);
        }
        Self { snapshot, last: LogId { term: term_of(last), index: Index::new(index) } }
    }
}

impl Snapshot<'_> {
    /// Returns whether a record with the next index follows the snapshot's last entry.
    fn leads_to(self, next: Record<'_>, journal: &JournalReader) -> bool {
        if next.confirmed_by >= self.batch || term_of(next) == self.last.term {
            return true;
        }
        let covered = journal.record(self.last.index.get());
        covered
            .is_some_and(|it| it.confirmed_by == next.confirmed_by && term_of(it) == self.last.term)
    }
}

/// Lets Raft decode the term of a record.
fn term_of(record: Record<'_>) -> Term {
    let mut disk = Disk::default();
    disk.append(1, record.bytes);
    OfflineReplica::new(NodeId::new(0), disk).last().term
}
