//! Log replication, the follower's side: the `AppendEntries` RPC (lab 2B; figure 2, section 5.3).
//!
//! With `max_in_flight` above 1, a leader sends several such requests (*appends*) without waiting
//! for replies. If one arrives before its predecessor, the follower keeps it in memory, and the
//! reply to the missing append covers both. If the follower crashes or the term changes, the kept
//! appends are lost, and the leader sends them again.

use crate::message::{AppendEntries, AppendEntriesReply, AppendOutcome, Message};
use crate::node::{Cx, Node};
use crate::types::{Config, Index, LogId};
use crate::validation::InvalidMessage;
use labrpc::NodeId;

/// A full disk still takes entries of this size. Without the first one of a new leader, nothing
/// could be committed.
const MAX_SMALL: usize = 16;

impl Node {
    /// Handles an `AppendEntries` RPC (figure 2, receiver implementation).
    pub(crate) fn on_append_entries(
        &mut self,
        cx: &mut Cx<'_>,
        from: NodeId,
        request: &AppendEntries,
    ) -> Result<(), InvalidMessage> {
        let outcome = if request.term < self.term() {
            AppendOutcome::Stale
        } else if self.is_out_of_order(request) {
            // No reply now: the reply to the missing append will cover this one.
            cx.note("out-of-order append", format_args!("after {}", request.prev));
            self.out_of_order.insert(request.prev.index, request.clone());
            return Ok(());
        } else if let Some(conflict) = self.find_conflict(request.prev)? {
            conflict
        } else {
            let last = self.append(cx, request)?;
            AppendOutcome::Matched(self.append_out_of_order(cx, last))
        };
        let (term, prev, round) = (self.term(), request.prev.index, request.round);
        let reply = AppendEntriesReply { term, prev, outcome, round };
        cx.send(from, Message::AppendEntriesReply(reply));
        Ok(())
    }

    /// Returns whether an append arrived before the append that precedes it. Returns false for an
    /// append so far ahead that no leader with the same [`Config`] would have sent it.
    fn is_out_of_order(&self, request: &AppendEntries) -> bool {
        let (last, prev) = (self.log.last().index, request.prev.index);
        let Config { max_in_flight, max_entries, .. } = self.config;
        let highest = last.get() + (max_in_flight * max_entries) as u64;
        prev > last
            && prev.get() <= highest
            && !request.entries.is_empty()
            && (self.out_of_order.len() < max_in_flight || self.out_of_order.contains_key(&prev))
    }

    /// Handles the stored out-of-order appends that now fit, because the log agrees with the
    /// leader's up to `last`. Returns the index up to which the logs agree afterwards.
    fn append_out_of_order(&mut self, cx: &mut Cx<'_>, mut last: Index) -> Index {
        while let Some(next) = self.out_of_order.first_entry().filter(|next| *next.key() <= last) {
            let next = next.remove();
            // An append that doesn't fit or is invalid is dropped, as if the network had lost it.
            if let Ok(None) = self.find_conflict(next.prev)
                && let Ok(index) = self.append(cx, &next)
            {
                cx.note("used out-of-order append", format_args!("after {}", next.prev));
                last = last.max(index);
            }
        }
        last
    }

    /// "Reply false if log doesn't contain an entry at prevLogIndex whose term matches
    /// prevLogTerm."
    fn find_conflict(&self, prev: LogId) -> Result<Option<AppendOutcome>, InvalidMessage> {
        let last = self.log.last().index;
        if prev.index > last {
            return Ok(Some(AppendOutcome::Conflict { term: None, first: last.next() }));
        }
        match self.log.term_at(prev.index) {
            Some(term) if term == prev.term => Ok(None),
            // Every leader has all committed entries.
            Some(_) if prev.index <= self.commit_index => {
                Err(InvalidMessage::ConflictWithCommitted)
            }
            Some(term) => {
                let first = self.log.first_of_term_at(prev.index);
                let first = first.max(self.log.last_included().index.next());
                Ok(Some(AppendOutcome::Conflict { term: Some(term), first }))
            }
            // The snapshot covers this entry, so it is committed.
            None => Ok(None),
        }
    }

    /// "If an existing entry conflicts with a new one, delete the existing entry and all that
    /// follow it. Append any new entries not already in the log."
    ///
    /// Entries that are already in the log stay, and so do the entries after them, because the
    /// request may be an old one that arrives late. Returns the index up to which the log is known
    /// to agree with the leader's. `commitIndex` may rise to that index, but no further.
    fn append(
        &mut self,
        cx: &mut Cx<'_>,
        request: &AppendEntries,
    ) -> Result<Index, InvalidMessage> {
        let (mut index, last_before) = (request.prev.index, self.log.last());
        for entry in request.entries.iter() {
            let entry = entry?;
            index = index.next();
            match self.log.term_at(index) {
                Some(term) if term == entry.term => continue,
                // The snapshot covers this entry.
                None if index <= self.log.last_included().index => continue,
                Some(_) if index <= self.commit_index => {
                    return Err(InvalidMessage::ConflictWithCommitted);
                }
                _ if entry.record.len() > cx.disk.space().max(MAX_SMALL) => {
                    // The leader sends the rest again, until there is space.
                    cx.note("no space on the disk", format_args!("for the entries from {index}"));
                    index = index.prev();
                    break;
                }
                Some(term) => {
                    let last = self.log.last();
                    cx.note("dropped", format_args!("{index}@{term} to {last}, which conflict"));
                    if term != last.term {
                        cx.note("dropped several terms", format_args!("{term} to {}", last.term));
                    }
                    self.log.truncate(index);
                    self.drop_configurations(index);
                }
                None => {}
            }
            self.log.push(entry.term);
            // On disk, writing a record removes all records after it.
            cx.disk.append(index.get(), entry.record);
            self.on_record(index, entry.record);
        }
        if !request.entries.is_empty() && self.log.last() == last_before {
            cx.note("entries already in log", format_args!("up to {index}"));
        }
        self.commit_up_to(cx, request.commit.min(index));
        Ok(index)
    }
}
