//! The rows of the table: each message or call, by what it means for the receiver's log.

use crate::paper_raft::{Body, Entry, Message, PaperRaft, Role};
use labrpc::NodeId;
use raft::{Consensus, Index, LogId, Term};
use std::cmp::Ordering;

/// An event and a case, as the table names them.
pub type Row = (&'static str, &'static str);

/// The term of a message, compared with that of its receiver.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Relation {
    Earlier,
    Same,
    Later,
}

impl Relation {
    pub fn of(message: Term, receiver: Term) -> Self {
        match message.cmp(&receiver) {
            Ordering::Less => Self::Earlier,
            Ordering::Equal => Self::Same,
            Ordering::Greater => Self::Later,
        }
    }
}

pub fn of_message(raft: &PaperRaft, from: NodeId, message: &Message) -> Vec<Row> {
    let leads_without_snapshot = raft.role == Role::Leader && raft.base == LogId::BEFORE_FIRST;
    let row = match message.body {
        Body::RequestVote { last } => {
            let vote = match raft.voted_for {
                None => "receiver has not voted",
                Some(it) if it == from => "receiver has voted for the sender",
                Some(_) => "receiver has voted for another",
            };
            let mut cases = vec![candidates_log(last, raft.last()), vote];
            if raft.base == raft.last() && raft.base != LogId::BEFORE_FIRST {
                cases.push("receiver has only a snapshot");
            }
            return cases.into_iter().map(|case| ("vote request", case)).collect();
        }
        Body::Vote { granted: false } => ("vote reply", "refused"),
        Body::Vote { .. } if raft.role != Role::Follower && raft.voters.contains(&from) => {
            ("vote reply", "granted again")
        }
        Body::Vote { .. } => ("vote reply", "granted"),
        Body::Append { prev, ref entries, .. } => ("append", append(raft, prev, entries)),
        Body::Appended { matched, .. }
            if raft.role == Role::Leader && matched <= raft.matched(from) =>
        {
            ("append reply", "success, not beyond matchIndex")
        }
        Body::Appended { .. } => ("append reply", "success"),
        Body::Refused { asked_in, .. } if asked_in == message.term => ("append reply", "conflict"),
        Body::Refused { .. } if leads_without_snapshot && message.term == raft.term => {
            ("append reply", "request was stale; receiver has no snapshot")
        }
        Body::Refused { try_next, .. } if try_next.prev() > raft.last().index => {
            ("append reply", "request was stale; longer log")
        }
        Body::Refused { .. } => ("append reply", "request was stale; shorter or equal log"),
        Body::Snapshot { last, .. } => ("snapshot", snapshot(raft, last)),
        Body::SnapshotReply { asked_in, .. } if asked_in == message.term => {
            ("snapshot reply", "success")
        }
        Body::SnapshotReply { .. } => ("snapshot reply", "request was stale"),
        Body::RequestPreVote { .. } | Body::PreVote { .. } => return Vec::new(),
    };
    vec![row]
}

fn candidates_log(last: LogId, own: LogId) -> &'static str {
    match (last.term.cmp(&own.term), last.index.cmp(&own.index)) {
        (Ordering::Less, Ordering::Greater) => "log ends in an earlier term, but is longer",
        (Ordering::Less, _) => "log ends in an earlier term",
        (Ordering::Equal, Ordering::Less) => "log is shorter",
        (Ordering::Equal, Ordering::Equal) => "log is equal",
        (Ordering::Equal, Ordering::Greater) => "log is longer",
        (Ordering::Greater, Ordering::Less) => "log ends in a later term, but is shorter",
        (Ordering::Greater, _) => "log ends in a later term",
    }
}

fn append(raft: &PaperRaft, prev: LogId, entries: &[Entry]) -> &'static str {
    let (end, last) = (Index::new(prev.index.get() + entries.len() as u64), raft.last().index);
    if prev.index < raft.base.index {
        return if end > raft.base.index {
            "begins within the snapshot, and ends after it"
        } else if prev.index == Index::BEFORE_FIRST && !entries.is_empty() {
            "begins at entry 1, within the snapshot"
        } else {
            "lies within the snapshot"
        };
    }
    match raft.term_at(prev.index) {
        None => return "begins after the log's end",
        Some(term) if term != prev.term => return "previous entry conflicts",
        Some(_) => {}
    }
    let mut pairs = Index::span(prev.index.next(), last).zip(entries);
    if pairs.any(|(index, entry)| raft.term_at(index) != Some(entry.term)) {
        "an entry conflicts"
    } else if end < last {
        "nothing new, and the log goes on"
    } else if end == last {
        "nothing new, at the log's end"
    } else if prev.index < last {
        "known entries, then new ones"
    } else if prev == raft.base && prev != LogId::BEFORE_FIRST {
        "new entries, directly after the snapshot"
    } else {
        "new entries"
    }
}

fn snapshot(raft: &PaperRaft, last: LogId) -> &'static str {
    if last.index <= raft.base.index {
        return "no newer than the receiver's";
    }
    if last.index <= raft.commit {
        return "newer, but all of it is applied";
    }
    let goes_on = raft.last().index > last.index;
    match raft.term_at(last.index) {
        None => "ends after the log",
        Some(term) if term == last.term && goes_on => "matches an entry, and the log goes on",
        Some(term) if term == last.term => "matches the last entry",
        Some(_) if goes_on => "conflicts with an entry, and the log goes on",
        Some(_) => "conflicts with the last entry",
    }
}

pub fn of_call(raft: &PaperRaft, event: &'static str) -> Vec<Row> {
    let is_alone = raft.is_majority(0);
    vec![(event, if is_alone { "single server" } else { "several servers" })]
}

pub fn of_own_snapshot(raft: &PaperRaft, up_to: Index) -> Row {
    let is_whole = up_to == raft.status().last.index;
    ("the service takes a snapshot", if is_whole { "of the whole log" } else { "entries remain" })
}
