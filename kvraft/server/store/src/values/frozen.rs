//! Saving a large store in parts, while it changes.
//!
//! Copying a gigabyte takes a second, in which a server can do nothing else. So nothing is copied
//! at first. The parts are taken from the present values, in the order of the keys. If a value
//! changes before its part is made, [`Frozen`] keeps the old value until then.
//!
//! Keys that have expired are saved too, until they are freed. All replicas free them at the same
//! entries of the log, also those that have loaded a snapshot. So they agree on the size of the
//! store, and refuse the same writes.

use super::chunks::{self, Chunks, MAX_EXCESS};
use super::{Collection, Edit, Footprint, OVERHEAD, Replaced, Value, Values, Versions, resize};
use crate::clock::Clock;
use crate::rows::ROW_OVERHEAD;
use labgob::Bytes;
use labgob::internal::{NO_NUMBER, decode_long_prefix};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::ops::Bound;
use std::time::Duration;

/// What is saved beside the keys, their values and their deadlines.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Head {
    pub clock: Clock,
    versions: Versions,
    missing_ticks: usize,
}

/// What is needed to save the values as they were at the call of [`freeze`](Values::freeze).
#[derive(Clone, Default)]
pub(super) struct Frozen {
    /// The last key in the parts so far.
    last: Option<Bytes>,
    /// The old value and deadline of each key after `last` that has changed; `None` if the key was
    /// missing.
    old: BTreeMap<Bytes, Option<(Value, Option<u64>)>>,
    /// All other old values, if the store has been cleared.
    pub cleared: Option<Replaced>,
    /// The collection of `last`, if the parts so far lack some of its rows.
    begun: Option<Cursor>,
    /// The rest of the latest part, if that was huge.
    chunks: Chunks,
}

/// Some rows of a collection, in a part.
#[derive(Serialize, Deserialize)]
struct Piece {
    key: Bytes,
    kind: u8,
    /// The number of rows in earlier parts.
    offset: usize,
    deadline: Option<u64>,
    rows: Vec<Bytes>,
}

/// A collection that is being saved. It is a copy, because a pop would shift the rows between two
/// parts.
#[derive(Clone)]
struct Cursor {
    key: Bytes,
    collection: Collection,
    offset: usize,
    deadline: Option<u64>,
}

impl Cursor {
    /// Returns at least one row, and more until `bytes` has reached `min_bytes`.
    fn next_piece(&mut self, bytes: &mut usize, min_bytes: usize) -> Piece {
        let (mut rows, offset) = (Vec::new(), self.offset);
        for row in self.collection.rows.range(offset..usize::MAX) {
            rows.push(row.into());
            *bytes += row.len() + ROW_OVERHEAD;
            if *bytes >= min_bytes {
                break;
            }
        }
        self.offset += rows.len();
        Piece {
            key: self.key.clone(),
            kind: self.collection.kind,
            offset,
            deadline: self.deadline,
            rows,
        }
    }
}

impl Frozen {
    /// Returns whether the value of a key must be kept before it changes.
    pub(crate) fn needs(&self, key: &Bytes) -> bool {
        self.cleared.is_none()
            && self.last.as_ref().is_none_or(|last| last < key)
            && !self.old.contains_key(key)
    }

    /// Keeps the value and deadline that a key had before it changed. Call this only if it
    /// [needs](Self::needs) them.
    pub(crate) fn keep(&mut self, key: &Bytes, old: Option<(Value, Option<u64>)>) {
        self.old.insert(key.clone(), old);
    }
}

impl Values {
    /// Begins to save the present values. [`next_part`](Self::next_part) returns them.
    pub fn freeze(&mut self) {
        self.thaw();
        self.frozen = Some(Frozen::default());
    }

    /// Stops saving.
    fn thaw(&mut self) {
        let Some(Frozen { old, cleared, begun, .. }) = self.frozen.take() else { return };
        self.replaced.extend(cleared);
        self.garbage.add(begun.map_or_default(|it| it.collection.rows));
        old.into_values().flatten().for_each(|(value, _)| value.discard(&mut self.garbage));
    }

    /// Returns the head, or `None` if it has nothing to say. The state then has the encoding of
    /// level 0.
    pub(crate) fn head(&self) -> Option<Head> {
        let head = || Head {
            clock: self.deadlines.clock.clone(),
            versions: self.versions.clone(),
            missing_ticks: self.missing_ticks,
        };
        let is_used = !self.deadlines.is_empty() || !self.versions.is_unused();
        (is_used || self.missing_ticks > 0 || self.index.is_some()).then(head)
    }

    fn set_head(&mut self, head: Head) {
        (self.deadlines.clock, self.versions) = (head.clock, head.versions);
        self.missing_ticks = head.missing_ticks;
    }

    /// Returns what the encoding of the clock leaves out.
    pub(crate) fn clock_offset(&self) -> Duration {
        self.deadlines.clock.offset
    }

    pub(crate) fn set_clock_offset(&mut self, offset: Duration) {
        self.deadlines.clock.offset = offset;
    }

    /// Removes everything, so that [`load_part`](Self::load_part) can add other values.
    pub(crate) fn begin_to_load(&mut self, head: Head) {
        self.thaw();
        // It would lack the changes that the snapshot covers.
        self.backlog = None;
        self.clear();
        self.loaded_chunks = Vec::new();
        self.set_head(head);
    }

    /// Returns what `Serialize` leaves out: the [head](Self::head), if there is one, and the
    /// deadlines of all keys.
    pub(crate) fn save_rest(&self) -> Vec<u8> {
        let of = |key: &Bytes| self.map.deadline(key);
        self.head().map_or(Vec::new(), |head| {
            labgob::encode(&(head, self.map.keys().map(of).collect::<Vec<_>>()))
        })
    }

    /// Loads what [`save_rest`](Self::save_rest) has returned, and returns the bytes that follow.
    ///
    /// # Errors
    /// If the bytes don't belong to these keys.
    pub(crate) fn load_rest<'a>(&mut self, bytes: &'a [u8]) -> Result<&'a [u8], labgob::Error> {
        if bytes.is_empty() {
            return Ok(bytes);
        }
        let ((head, deadlines), rest) = labgob::decode_prefix::<(Head, Vec<Option<u64>>)>(bytes)?;
        check_number(&deadlines, self.map.len())?;
        self.set_head(head);
        let keys: Vec<Bytes> = self.map.keys().cloned().collect();
        for (key, deadline) in keys.iter().zip(deadlines) {
            self.set_deadline(key, deadline);
        }
        Ok(rest)
    }

    /// Returns some of the frozen values, encoded for [`load_part`](Self::load_part). A part ends
    /// after `min_bytes`, and new keys count too. Returns `None` after the last part.
    pub fn next_part(&mut self, min_bytes: usize) -> Option<Vec<u8>> {
        let Frozen { last, old, cleared, begun, chunks } = self.frozen.as_mut()?;
        if let Some(chunk) = chunks.next(min_bytes) {
            return Some(chunk);
        }
        let map = cleared.as_ref().map_or(&self.map, |(map, _)| map);
        let start = last.as_deref().map_or(Bound::Unbounded, Bound::Excluded);
        let mut present = map.range((start, Bound::Unbounded)).peekable();
        let mut changed = old.iter().peekable();
        let (mut part, mut part_deadlines, mut bytes) = (Vec::new(), Vec::new(), 0);
        let (mut pieces, mut end) = (Vec::new(), begun.as_ref().and(last.as_ref()));
        while bytes < min_bytes.max(1) {
            if let Some(cursor) = begun {
                pieces.push(cursor.next_piece(&mut bytes, min_bytes));
                let saved = begun.take_if(|it| it.offset == it.collection.rows.len());
                self.garbage.add(saved.map_or_default(|it| it.collection.rows));
                continue;
            }
            let is_changed = match (present.peek(), changed.peek()) {
                (None, None) => break,
                (present, Some((changed, _))) => present.is_none_or(|(key, _)| key >= changed),
                (Some(_), None) => false,
            };
            let (key, value) = if is_changed {
                let (key, value) = changed.next().expect("it was there");
                present.next_if(|(present, _)| *present == key);
                (key, value.as_ref().map(|(value, deadline)| (value, *deadline)))
            } else {
                let (key, value) = present.next().expect("it was there");
                (key, Some((value, map.deadline(key))))
            };
            end = Some(key);
            // Keys without an old value count too. Otherwise one call might go through a million of
            // them.
            bytes += key.len() + OVERHEAD;
            if let Some((Value::Collection(it), deadline)) = value {
                *begun = Some(Cursor {
                    key: key.clone(),
                    collection: (**it).clone(),
                    offset: 0,
                    deadline,
                });
            } else if let Some((value, deadline)) = value {
                bytes += value.size();
                part.push((key, value));
                part_deadlines.push(deadline);
            }
        }
        drop(present);
        let Some(end) = end.cloned() else {
            self.thaw();
            return None;
        };
        let has_long_string = part.iter().any(|(_, value)| value.is_long_string());
        let mut part = if pieces.is_empty() {
            labgob::encode(&part)
        } else {
            labgob::encode(&(NO_NUMBER, &pieces, &part))
        };
        if part_deadlines.iter().any(Option::is_some) {
            labgob::encode_into(&part_deadlines, &mut part);
        }
        *old = old.split_off(&end);
        old.remove(&end);
        *last = Some(end);
        self.garbage.free(pieces.len());
        if has_long_string || part.len() > min_bytes.saturating_add(MAX_EXCESS) {
            *chunks = Chunks::of(part);
            return chunks.next(min_bytes);
        }
        Some(part)
    }

    /// Adds the values of a part.
    ///
    /// # Errors
    /// If the bytes are not a part, or the values exceed a limit. Some of them may have been added.
    pub fn load_part(&mut self, part: &[u8]) -> Result<(), labgob::Error> {
        let Some((contents, is_last)) = chunks::open(part) else { return self.load_whole(part) };
        self.loaded_chunks.extend_from_slice(contents);
        if !is_last {
            return Ok(());
        }
        let whole = std::mem::take(&mut self.loaded_chunks);
        self.load_whole(&whole)
    }

    fn load_whole(&mut self, mut part: &[u8]) -> Result<(), labgob::Error> {
        if !self.loaded_chunks.is_empty() {
            return Err(labgob::Error::Invalid("the end of a long value is missing".into()));
        }
        if let [NO_NUMBER, rest @ ..] = part {
            let pieces: Vec<Piece>;
            (pieces, part) = decode_long_prefix(rest)?;
            pieces.into_iter().try_for_each(|it| self.load_piece(it))?;
        }
        let (values, rest) = decode_long_prefix::<Vec<(Bytes, Value)>>(part)?;
        let mut deadlines = vec![None; values.len()];
        if !rest.is_empty() {
            deadlines = labgob::decode(rest)?;
            check_number(&deadlines, values.len())?;
        }
        for ((key, value), deadline) in values.into_iter().zip(deadlines) {
            let entry = self.map.entry(&key);
            let (old, before) = (entry.map(|it| it.value().size()), entry.map(Footprint::of));
            resize(&mut self.size, self.max_size, &key, old, value.size()).map_err(|failure| {
                labgob::Error::Invalid(format!("the store exceeds a limit at {key:?}: {failure:?}"))
            })?;
            self.free_replaced(2);
            let after = Footprint::new(&key, &value, deadline);
            self.long_strings += usize::from(value.is_long_string());
            let old = self.map.insert(key.clone(), value);
            self.long_strings -= usize::from(old.as_ref().is_some_and(Value::is_long_string));
            self.collections -= usize::from(old.is_some_and(|it| it.is_collection()));
            self.update_tables(&key, before, Some(after));
        }
        Ok(())
    }

    /// Adds rows. Unlike a change, this keeps the version of their key.
    fn load_piece(
        &mut self,
        Piece { key, kind, offset, deadline, rows }: Piece,
    ) -> Result<(), labgob::Error> {
        let loaded = match self.map.get(&key) {
            None => Some(0),
            Some(Value::Collection(it)) => Some(it.rows.len()),
            Some(Value::String(_)) => None,
        };
        let edit = Edit::Splice { kind, at: offset, remove: 0, rows: &rows };
        if loaded != Some(offset) || rows.is_empty() || edit.check(&key, None, 0).is_err() {
            return Err(labgob::Error::Invalid(format!(
                "the rows of {key:?} don't go on at {offset}"
            )));
        }
        self.free_replaced(2);
        let before = self.map.entry(&key).map(Footprint::of);
        let old = self.map.remove(&key);
        self.update_tables(&key, before, None);
        let value = edit.apply(old, &mut self.garbage).expect("it has rows");
        let after = Footprint::new(&key, &value, deadline);
        self.size += after.size - before.map_or(0, |it| it.size);
        self.collections += usize::from(offset == 0);
        self.map.insert(key.clone(), value);
        self.update_tables(&key, None, Some(after));
        Ok(())
    }
}

fn check_number(deadlines: &[Option<u64>], keys: usize) -> Result<(), labgob::Error> {
    let message = || format!("{} deadlines for {keys} keys", deadlines.len());
    if deadlines.len() == keys { Ok(()) } else { Err(labgob::Error::Invalid(message())) }
}
