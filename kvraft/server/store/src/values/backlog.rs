//! What a leader still has to send of a database that it copies to another group.
//!
//! A *walk* sends the keys in their order. Meanwhile clients write, and the changes of keys that
//! the walk has passed wait in a queue. To send such keys again wouldn't do:
//!
//! 1. The walk has sent a long list. A push makes it send the list again.
//! 2. The next push comes before that ends, and the move never does.
//!
//! A backlog is in no log and no snapshot, and no response depends on it.

use super::{Change, Edit, Value, Values};
use crate::calls::Effect;
use crate::large::MAX_LARGE_VALUE;
use crate::rows::ROW_OVERHEAD;
use crate::{Expires, Failure};
use kvraft::rsm::Stamp;
use labgob::Bytes;
use std::collections::{BTreeMap, VecDeque};
use std::ops::Bound;
use std::time::Duration;

/// A copy fails if more bytes of changes than this wait, and another change comes.
pub const MAX_BACKLOG: usize = 64 << 20;

#[derive(Clone)]
enum Walk {
    /// It has reached this key, or none yet.
    At(Option<Bytes>),
    Ended,
}

#[derive(Clone)]
pub(crate) struct Backlog {
    /// The copy to which it belongs.
    pub id: u64,
    /// Whether it has exceeded [`MAX_BACKLOG`], and lacks changes.
    pub has_overflowed: bool,
    /// The size of the keys and rows that the walk has sent.
    pub walked_bytes: usize,
    walk: Walk,
    /// The keys that the walk has reached but not finished, each with its number of sent rows.
    begun: BTreeMap<Bytes, usize>,
    queue: VecDeque<Change>,
    pub queued_bytes: usize,
}

impl Backlog {
    pub(crate) fn new(id: u64) -> Self {
        Self {
            id,
            has_overflowed: false,
            walked_bytes: 0,
            walk: Walk::At(None),
            begun: BTreeMap::new(),
            queue: VecDeque::new(),
            queued_bytes: 0,
        }
    }

    pub(crate) fn has_walked(&self) -> bool {
        matches!(self.walk, Walk::Ended)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.has_walked() && self.begun.is_empty() && self.queue.is_empty()
    }

    /// Notes an edit, after which its key has this deadline.
    #[cold]
    pub(super) fn on_change(&mut self, key: &Bytes, edit: Edit<'_>, deadline: Option<u64>) {
        let is_reached = match &self.walk {
            Walk::At(last) => last.as_ref().is_some_and(|last| key <= last),
            Walk::Ended => true,
        };
        if !is_reached || self.has_overflowed {
            return;
        }
        match (self.begun.get_mut(key), edit) {
            // The next rows have the deadline.
            (Some(_), Edit::Keep) => {}
            (Some(sent), Edit::Splice { at, .. }) if at >= *sent => {}
            // The count must follow the rows. Otherwise the walk would skip a row after a pop.
            (Some(sent), Edit::Splice { kind, at, remove, rows }) => {
                let is_within = remove <= *sent - at;
                let (remove, rows) = if is_within { (remove, rows) } else { (*sent - at, &[][..]) };
                *sent = *sent - remove + rows.len();
                let edit = Edit::Splice { kind, at, remove, rows };
                self.push(edit.to_effect(key, Expires::Keep), deadline);
            }
            // The receiver may lack the source of a copy.
            (Some(_), _) | (None, Edit::Copy(_)) => {
                self.begun.insert(key.clone(), 0);
                self.push(Effect::Delete { key: key.clone() }, None);
            }
            (None, edit) => self.push(edit.to_effect(key, Expires::Keep), deadline),
        }
    }

    /// Notes that all keys are deleted.
    pub(super) fn on_clear(&mut self) {
        self.walk = Walk::Ended;
        self.drop_changes();
        self.push(Effect::Clear, None);
    }

    fn push(&mut self, effect: Effect, deadline: Option<u64>) {
        if self.queued_bytes > MAX_BACKLOG {
            self.has_overflowed = true;
            return self.drop_changes();
        }
        self.queued_bytes += effect.size();
        self.queue.push_back(Change { effect, deadline });
    }

    fn drop_changes(&mut self) {
        self.begun.clear();
        self.queue = VecDeque::new();
        self.queued_bytes = 0;
    }

    /// Removes the oldest change. Of a long splice, it takes only about `bytes` of the rows.
    fn pop(&mut self, bytes: usize) -> Option<Change> {
        let mut change = self.queue.pop_front()?;
        self.queued_bytes -= change.effect.size();
        if let Effect::Splice { key, kind, at, rows, .. } = &mut change.effect {
            let count = count_rows(rows.iter().map(|row| &**row), bytes);
            if count < rows.len() {
                let (key, at, rows) =
                    (key.clone(), at.saturating_add(count), rows.split_off(count));
                let effect = Effect::Splice { key, kind: *kind, at, remove: 0, rows };
                self.queued_bytes += effect.size();
                self.queue.push_front(Change { effect, deadline: change.deadline });
            }
        }
        Some(change)
    }

    /// Returns the next string, or about `bytes` of the next rows. The queue must be empty.
    fn walk(&mut self, values: &Values, bytes: usize) -> Option<Change> {
        loop {
            let (key, sent) = match self.begun.pop_first() {
                Some(begun) => begun,
                None => (self.next_key(values)?, 0),
            };
            let effect = match values.map.get(&key) {
                None => continue,
                Some(Value::String(string)) => {
                    Edit::Put(&string.to_bytes()).to_effect(&key, Expires::Keep)
                }
                Some(Value::Collection(it)) => {
                    let rest = it.rows.range(sent..usize::MAX);
                    let count = count_rows(rest.clone(), bytes);
                    if count < rest.len() {
                        self.begun.insert(key.clone(), sent + count);
                    }
                    let rows = rest.take(count).map(Bytes::from).collect();
                    Effect::Splice { key: key.clone(), kind: it.kind, at: sent, remove: 0, rows }
                }
            };
            self.walked_bytes += effect.size();
            return Some(Change { effect, deadline: values.map.deadline(&key) });
        }
    }

    /// Lets the walk reach the next key, which may have expired. Returns `None` at the end.
    fn next_key(&mut self, values: &Values) -> Option<Bytes> {
        let Walk::At(last) = &self.walk else { return None };
        let start = last.as_deref().map_or(Bound::Unbounded, Bound::Excluded);
        let next = values.map.range((start, Bound::Unbounded)).next().map(|(key, _)| key.clone());
        self.walk = if next.is_some() { Walk::At(next.clone()) } else { Walk::Ended };
        next
    }
}

/// Returns how many of the first rows it takes to reach `bytes`.
fn count_rows<'a>(rows: impl Iterator<Item = &'a [u8]>, bytes: usize) -> usize {
    let mut count = 0;
    let mut size = 0;
    for row in rows {
        count += 1;
        size += row.len() + ROW_OVERHEAD;
        if size >= bytes {
            break;
        }
    }
    count
}

// At the sender.
impl Values {
    /// Removes and returns about `queued` bytes of the changes that wait. If those were all, adds
    /// about `walked` bytes of the walk.
    pub(crate) fn take_changes(&mut self, queued: usize, walked: usize) -> Vec<Change> {
        let mut changes = Vec::new();
        let Some(mut backlog) = self.backlog.take() else { return changes };
        let mut bytes = 0;
        while bytes < queued
            && let Some(change) = backlog.pop(queued - bytes)
        {
            bytes += change.effect.size();
            changes.push(change);
        }
        let end = backlog.walked_bytes + walked;
        while backlog.queue.is_empty()
            && backlog.walked_bytes < end
            && let Some(change) = backlog.walk(self, end - backlog.walked_bytes)
        {
            changes.push(change);
        }
        self.backlog = Some(backlog);
        changes
    }

    /// Returns the size of the changes that wait. Once the walk has ended, that includes the keys
    /// that are sent again.
    pub(crate) fn waiting_bytes(&self) -> usize {
        let Some(backlog) = &self.backlog else { return 0 };
        let mut bytes = backlog.queued_bytes;
        if backlog.has_walked() {
            let values = backlog.begun.keys().filter_map(|key| self.map.get(key));
            bytes += values.map(Value::size).sum::<usize>();
        }
        bytes
    }

    /// Returns the time of a stamp on the database's own clock.
    pub(crate) fn time(&self, now: Stamp) -> Duration {
        self.deadlines.clock.at(now)
    }
}

// At the receiver. The clock stands at zero during the copy, so that no key expires:
//
// 1. A list expires in the copy, and is freed.
// 2. At the sender it is still alive, and a client removes its TTL.
impl Values {
    /// Removes all keys, and stops the clock.
    pub(crate) fn reset(&mut self) {
        self.clear();
        self.reset_idle_clock();
    }

    /// Estimates how much some changes add. It compares each with the state before all of them.
    pub(crate) fn growth(&self, changes: &[Change]) -> usize {
        let (mut added, mut removed) = (0_usize, 0_usize);
        for Change { effect, .. } in changes {
            let old = effect.key().and_then(|key| self.map.get(key));
            let old_size = old.map_or(0, Value::size);
            let (more, less) = match (effect, old) {
                (Effect::Put { .. } | Effect::Delete { .. }, _) => (effect.size(), old_size),
                (Effect::Write { offset, part, .. }, _) => {
                    (offset.saturating_add(part.len()).saturating_sub(old_size), 0)
                }
                (Effect::Splice { at, remove, .. }, Some(Value::Collection(it))) => {
                    let rows = it.rows.range(*at..usize::MAX).take(*remove);
                    (effect.size(), rows.map(<[u8]>::len).sum())
                }
                (Effect::Clear, _) => (0, self.size()),
                _ => (effect.size(), 0),
            };
            added = added.saturating_add(more);
            removed = removed.saturating_add(less);
        }
        added.saturating_sub(removed)
    }

    /// Makes a change. Fails only for one that no backlog has made.
    pub(crate) fn receive(&mut self, change: &Change) -> Result<(), Failure> {
        self.free_replaced(2);
        let (Some(key), Some((edit, _))) = (change.effect.key(), Edit::of(&change.effect)) else {
            self.reset();
            return Ok(());
        };
        self.change_within(key, edit, Expires::Keep, MAX_LARGE_VALUE)?;
        if change.deadline != self.map.deadline(key) {
            self.set_deadline(key, change.deadline);
        }
        Ok(())
    }

    /// Lets the clock go on from the sender's time, at the moment of a stamp.
    pub(crate) fn resume_clock(&mut self, time: Duration, stamp: Stamp) {
        self.deadlines.clock.resume(time, stamp);
        self.deadlines.advance(stamp);
        self.reset_idle_clock();
    }
}
