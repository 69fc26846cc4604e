//! The mistakes in which a read gets no log entry of its own. It *joins* an entry that was proposed
//! before it arrived, and is answered from the state once that entry is applied.

use crate::mistake::Mistake;
use lab::kvraft::kv::Op;
use lab::raft::{LogId, Status};

pub(crate) const GET_JOINS_ANY_ENTRY: Mistake = Mistake {
    name: "get_joins_any_entry",
    about: "A get joins the leader's last entry if that isn't committed yet.",
    source: "docs/labs/lab3.md",
};

pub(crate) const GET_JOINS_GET: Mistake = Mistake {
    name: "get_joins_get",
    about: "A get joins the uncommitted entry of another get.",
    source: "docs/labs/lab3.md",
};

pub(crate) const GET_JOINS_WRITE: Mistake = Mistake {
    name: "get_joins_write",
    about: "A get joins the uncommitted entry of a write.",
    source: "docs/labs/lab3.md",
};

pub(crate) const GET_JOINS_NOOP: Mistake = Mistake {
    name: "get_joins_noop",
    about: "A get joins the uncommitted no-op of a new leader.",
    source: "docs/labs/lab3.md",
};

/// What a log entry does.
#[derive(Clone, Copy)]
pub(crate) enum EntryKind {
    Noop,
    Read,
    Write,
}

impl EntryKind {
    pub(crate) fn of(op: &Op) -> Self {
        if matches!(op, Op::Get { .. }) { Self::Read } else { Self::Write }
    }

    /// Returns whether the active mistake lets a get join such an entry.
    pub(crate) fn is_joined_by_gets(self) -> bool {
        let mistake = match self {
            Self::Noop => GET_JOINS_NOOP,
            Self::Read => GET_JOINS_GET,
            Self::Write => GET_JOINS_WRITE,
        };
        mistake.is_active() || GET_JOINS_ANY_ENTRY.is_active()
    }
}

/// The reads that have joined entries. Without a mistake, there are none.
pub(crate) struct JoinedReads<T> {
    /// The last entry that this server has proposed, if a mistake lets reads join it.
    pub joinable: Option<LogId>,
    reads: Vec<(LogId, T)>,
}

impl<T> JoinedReads<T> {
    pub(crate) fn new() -> Self {
        Self { joinable: None, reads: Vec::new() }
    }

    /// Returns the entry that a read joins if it arrives now.
    pub(crate) fn pending_entry(&self, status: &Status) -> Option<LogId> {
        let entry = self.joinable?;
        let is_own = status.is_leader && entry.term == status.term;
        (is_own && entry.index > status.commit).then_some(entry)
    }

    pub(crate) fn join(&mut self, entry: LogId, read: T) {
        self.reads.push((entry, read));
    }

    /// Returns the reads whose entries are applied. Drops those whose entries may be replaced.
    pub(crate) fn take_ready(&mut self, applied: LogId) -> Vec<T> {
        let ended = self.reads.extract_if(.., |(entry, _)| entry.index <= applied.index);
        ended.filter(|(entry, _)| entry.term == applied.term).map(|(_, read)| read).collect()
    }
}
