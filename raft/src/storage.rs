//! The disk: figure 2's persistent state and section 7's snapshot.
//!
//! | place | content | written by |
//! |---|---|---|
//! | state | term, vote, and what the server has [forgotten](Forgotten) | [`save_hard_state`] |
//! | record *i* | entry *i*: its term, then the command | [`encode_entry`] |
//! | snapshot | the last entry that it covers, then the service's state | [`save_snapshot`] |
//!
//! Each of the three can begin with a configuration of the cluster: see `beyond/codec.rs`.
//!
//! # The order of writes
//!
//! A crash can come between any two writes of a step, so a server must be able to boot when only
//! the first few writes of a step are on disk. (The messages of an interrupted step are never
//! sent.) Therefore a server writes a new term before any entry of that term, and writes a snapshot
//! before it drops the log that the snapshot replaces. [`load`] completes what a crash interrupted.
//!
//! | step | writes, in order | after a crash between them |
//! |---|---|---|
//! | start an election | term and own vote, in one write | |
//! | vote in a later term | the term; the vote | the new term is on disk without the vote; no server has heard of the vote |
//! | append | a later term, if any; each new entry (the first one that conflicts removes the rest of the log) | some of the new entries are missing; the removed entries were not committed |
//! | propose | the entry | |
//! | take a snapshot | the snapshot; trim the log | the log begins too early; `load` trims it |
//! | install a snapshot that matches the log | the snapshot; trim the log | the log begins too early; `load` trims it |
//! | install any other snapshot | the snapshot; empty the log; move its start | the old log is still there; `load` discards it |
//!
//! `commitIndex` and `lastApplied` are not written. After a restart the service first gets the
//! snapshot, if there is one. Later entries follow when a leader says that they are committed.

use crate::beyond::codec::{has_configuration, split_configuration, write_configuration};
use crate::beyond::members::Members;
use crate::log::Log;
use crate::types::{Config, Index, LogId, Term};
use labrpc::{NodeId, Persister};
use serde::{Deserialize, Serialize};
use std::fmt;

/// The paper's `currentTerm` and `votedFor`. If a server forgot one of them, it could vote twice in
/// a term.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct HardState {
    pub term: Term,
    pub voted_for: Option<NodeId>,
    pub forgotten: Forgotten,
}

/// What a server has forgotten because it lost an earlier disk: see `rejoin`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) enum Forgotten {
    #[default]
    Nothing,
    /// Everything. The server doesn't know the others' terms yet.
    Everything,
    /// What happened before this term.
    Before(Term),
}

pub(crate) fn save_hard_state(disk: &mut dyn Persister, state: HardState) {
    let HardState { term, voted_for, forgotten } = state;
    let mut bytes = labgob::encode(&(term, voted_for));
    // Without a lost disk, the format is that of earlier versions.
    if forgotten != Forgotten::Nothing {
        labgob::encode_into(&forgotten, &mut bytes);
    }
    disk.save_state(&bytes);
}

/// Puts the configuration that has removed this server before its state. A removed server never
/// saves its state again.
pub(crate) fn save_removal(disk: &mut dyn Persister, members: &Members) {
    let mut bytes = Vec::new();
    write_configuration(members, &mut bytes);
    bytes.extend_from_slice(disk.state());
    disk.save_state(&bytes);
}

pub(crate) fn read_removal(disk: &dyn Persister) -> Option<Members> {
    split_configuration(disk.state()).map(|(members, _)| members)
}

fn read_hard_state(bytes: &[u8]) -> Result<HardState, labgob::Error> {
    let bytes = split_configuration(bytes).map_or(bytes, |(_, rest)| rest);
    if bytes.is_empty() {
        return Ok(HardState::default());
    }
    let ((term, voted_for), rest) = labgob::decode_prefix(bytes)?;
    let forgotten = if rest.is_empty() { Forgotten::Nothing } else { labgob::decode(rest)? };
    Ok(HardState { term, voted_for, forgotten })
}

/// A log entry, borrowed from a disk or a message.
///
/// ```
/// use raft::{Entries, Term};
/// let mut entries = Entries::default();
/// entries.push(Term::new(2), b"x = 1");
/// let entry = entries.iter().next().unwrap().unwrap();
/// assert_eq!((entry.term, entry.command), (Term::new(2), &b"x = 1"[..]));
/// ```
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Entry<'a> {
    /// The term of the leader that created the entry.
    pub term: Term,
    /// The command for the service.
    pub command: &'a [u8],
    /// The encoded entry, as on disk.
    pub(crate) record: &'a [u8],
}

impl<'a> Entry<'a> {
    #[inline]
    pub(crate) fn decode(record: &'a [u8]) -> Option<Self> {
        let rest = if has_configuration(record) { after_configuration(record) } else { record };
        let (term, command) = labgob::internal::decode_number(rest)?;
        Some(Self { term: Term::new(term), command, record })
    }
}

#[cold]
#[inline(never)]
fn after_configuration(record: &[u8]) -> &[u8] {
    split_configuration(record).map_or(&[], |(_, rest)| rest)
}

/// Shows at most 32 bytes of the command.
impl fmt::Debug for Entry<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const SHOWN: usize = 32;
        let shown = &self.command[..self.command.len().min(SHOWN)];
        write!(f, "{} \"{}\"", self.term, shown.escape_ascii())?;
        if shown.len() < self.command.len() {
            write!(f, "... ({} bytes)", self.command.len())?;
        }
        Ok(())
    }
}

#[inline]
pub(crate) fn encode_entry(term: Term, command: &[u8], record: &mut Vec<u8>) {
    labgob::internal::encode_number(term.get(), record);
    record.extend_from_slice(command);
}

#[inline]
pub(crate) fn read_entry(disk: &dyn Persister, index: u64) -> Entry<'_> {
    Entry::decode(disk.record(index)).expect("a record on disk is an entry")
}

pub(crate) fn save_snapshot(
    disk: &mut dyn Persister,
    last: LogId,
    configuration: Option<&Members>,
    state: &[u8],
) {
    let mut bytes = Vec::with_capacity(state.len() + 18);
    if let Some(configuration) = configuration {
        write_configuration(configuration, &mut bytes);
    }
    labgob::encode_into(&last, &mut bytes);
    bytes.extend_from_slice(state);
    disk.save_snapshot(&bytes);
}

/// Writes a snapshot to the disk of a server that has never run, for a new cluster that starts with
/// an existing state. All servers of the cluster need the same snapshot.
///
/// ```
/// use labrpc::{ManualDriver, NodeId};
/// use raft::{Applied, Config, Consensus, LogId, Raft};
///
/// let mut driver = ManualDriver::new(NodeId::new(0));
/// raft::restore(&mut driver.disk, LogId::new(1, 9), b"x = 1");
/// let mut raft = Raft::boot(&mut driver.cx(), &[NodeId::new(0)], Config::default());
/// let snapshot = Applied::Snapshot { last: LogId::new(1, 9), state: b"x = 1" };
/// assert_eq!(raft.next_applied(&driver.disk), Some(snapshot));
/// ```
///
/// # Panics
/// If the server has run.
pub fn restore(disk: &mut dyn Persister, last: LogId, state: &[u8]) {
    assert!(disk.state().is_empty() && disk.log() == (1..1), "this server has run");
    save_hard_state(disk, HardState { term: last.term, ..HardState::default() });
    save_snapshot(disk, last, None, state);
    discard_log(disk, last);
}

/// Returns the last entry that the snapshot on disk covers, and the service's state; `None` if
/// there is no snapshot.
pub(crate) fn read_snapshot(disk: &dyn Persister) -> Option<(LogId, &[u8])> {
    let bytes = disk.snapshot();
    if bytes.is_empty() {
        return None;
    }
    let bytes = split_configuration(bytes).map_or(bytes, |(_, rest)| rest);
    Some(labgob::decode_prefix(bytes).expect("a snapshot on disk begins with its last entry"))
}

/// Reads a server's state at boot. If a crash left a log that the snapshot should have trimmed or
/// replaced, trims or discards it.
///
/// # Panics
/// If the disk holds anything that this crate can't have written.
pub(crate) fn load(disk: &mut dyn Persister, config: &Config) -> (HardState, Log) {
    let hard_state = read_hard_state(disk.state()).expect("the state on disk is valid");
    let snapshot = read_snapshot(disk).map_or(LogId::BEFORE_FIRST, |(last, _)| last);
    // The snapshot replaces a log that ends before the snapshot does, or that has a different entry
    // at the snapshot's last index. If such a log is still on disk, the server crashed before it
    // dropped the log.
    let log_range = disk.log();
    let at = snapshot.index.get();
    let replaced = if log_range.contains(&at) {
        read_entry(disk, at).term != snapshot.term
    } else {
        log_range.end <= at
    };
    if replaced {
        discard_log(disk, snapshot);
    }
    let log_range = disk.log();
    assert!(log_range.start <= at + 1, "gap between snapshot {snapshot} and log {log_range:?}");
    // Add the entries first, then the snapshot: the first entries may have earlier terms than the
    // snapshot's last entry, and `Log::push` asserts that terms never decrease.
    let mut log = Log::new(Index::new(log_range.start), LogId::BEFORE_FIRST);
    for index in log_range {
        log.push(read_entry(disk, index).term);
    }
    compact(disk, &mut log, snapshot, config);
    (hard_state, log)
}

/// Removes the entries that a snapshot covers, except for the last few, as `Config::snapshot_tail`
/// and `Config::snapshot_tail_bytes` allow.
pub(crate) fn compact(disk: &mut dyn Persister, log: &mut Log, snapshot: LogId, config: &Config) {
    let keep_from = start_of_tail(disk, snapshot, config);
    trim(disk, log, snapshot, keep_from);
}

/// Returns the first entry that [`compact`] keeps.
pub(crate) fn start_of_tail(disk: &dyn Persister, snapshot: LogId, config: &Config) -> Index {
    let end = snapshot.index.get() + 1;
    let first = end.saturating_sub(config.snapshot_tail).max(disk.log().start);
    let mut bytes = 0;
    let fits = |index: &u64| {
        bytes += disk.record(*index).len();
        bytes <= config.snapshot_tail_bytes
    };
    let kept = (first..end).rev().take_while(fits).count() as u64;
    Index::new(end - kept)
}

/// Removes the entries before `keep_from`, which a snapshot covers.
pub(crate) fn trim(disk: &mut dyn Persister, log: &mut Log, snapshot: LogId, keep_from: Index) {
    log.compact(snapshot, keep_from);
    let start = log.range().start.get();
    if disk.log().start < start {
        disk.trim(start);
    }
}

/// Removes all entries from the disk. The next entry will be the one after the snapshot.
pub(crate) fn discard_log(disk: &mut dyn Persister, snapshot: LogId) {
    let start = disk.log().start;
    disk.truncate(start);
    disk.trim(snapshot.index.next().get());
}
