//! Counts what the commands of an import would add towards `--max-data`.

use super::link::Link;
use super::wire::{Command, command, size};
use kvraft_engine::slots::{BySlot, slot_of, slot_of_database};
use kvraft_store::OVERHEAD;
use kvraft_store::calls::ROW_OVERHEAD;
use std::collections::BTreeMap;
use std::mem;

// What the rows of the collections count beside the bytes that a client has sent. A test compares
// the sums with those of a server.
const FIELD: usize = ROW_OVERHEAD + 7;
const SCORED_MEMBER: usize = FIELD + ROW_OVERHEAD + 17;
const STREAM_ROW: usize = ROW_OVERHEAD + 18;
const PENDING_ENTRY: usize = 2 * ROW_OVERHEAD + 51;

/// By how many bytes the data grows. Replaced keys can make it shrink.
#[derive(Clone, Copy, Default)]
pub(crate) struct Growth {
    now: i128,
    pub peak: u64,
}

impl Growth {
    fn add(&mut self, key: &Counted, replaced: usize) {
        let before = self.now;
        self.now += key.bytes as i128 - replaced as i128;
        // A collection grows beside the key that it replaces.
        let highest = if key.is_collection { before + key.bytes as i128 } else { self.now };
        self.peak = self.peak.max(highest.try_into().unwrap_or(0));
    }
}

struct Counted {
    name: Vec<u8>,
    bytes: usize,
    is_collection: bool,
}

#[derive(Default)]
pub(crate) struct Tally {
    /// The number of each slot's group, which is 0 without groups.
    owners: BySlot<u32>,
    temp_key_bytes: usize,
    batch: Vec<Counted>,
    /// The size of the longest step that is too large for the script, or 0.
    pub longest_step: usize,
    pub by_group: BTreeMap<u32, Growth>,
    pub by_database: BTreeMap<u32, Growth>,
}

impl Tally {
    pub(crate) fn new(owners: BySlot<u32>) -> Self {
        Self { owners, ..Self::default() }
    }

    pub(crate) fn set(&mut self, name: &[u8], value: &[u8]) {
        let bytes = name.len() + value.len() + OVERHEAD;
        self.batch.push(Counted { name: name.into(), bytes, is_collection: false });
    }

    /// Counts a step that builds a collection.
    pub(crate) fn step(&mut self, step: &Command) {
        match step[0].as_slice() {
            b"DEL" => self.temp_key_bytes = 0,
            b"finish" => {
                let bytes = step[1].len() + mem::take(&mut self.temp_key_bytes) + OVERHEAD;
                self.batch.push(Counted { name: step[1].clone(), bytes, is_collection: true });
            }
            name => self.temp_key_bytes += size_of_rows(name, &step[2..]),
        }
    }

    /// Adds the latest keys to the sums. `replaced_at` is the cluster, if they replace its keys.
    pub(crate) fn flush(
        &mut self,
        database: u32,
        is_split: bool,
        replaced_at: Option<&mut Link>,
    ) -> Result<(), String> {
        let keys = mem::take(&mut self.batch);
        let replaced = match replaced_at {
            Some(link) => present_sizes(link, &keys)?,
            None => vec![0; keys.len()],
        };
        for (key, replaced) in keys.iter().zip(replaced) {
            let slot = if is_split { slot_of(&key.name) } else { slot_of_database(database as u8) };
            self.by_group.entry(*self.owners.get(slot)).or_default().add(key, replaced);
            self.by_database.entry(database).or_default().add(key, replaced);
        }
        Ok(())
    }
}

/// Returns whether a step makes its collection larger.
pub(crate) fn adds_rows(step: &Command) -> bool {
    size_of_rows(&step[0], &step[2..]) > 0
}

/// Takes the name of a command, and its words from the third on.
fn size_of_rows(name: &[u8], words: &[Vec<u8>]) -> usize {
    match name {
        b"RPUSH" => size(words) + words.len() * ROW_OVERHEAD,
        b"SADD" => size(words) + words.len() * FIELD,
        b"HSET" => size(words) + words.len() / 2 * FIELD,
        b"ZADD" => {
            let (pairs, _) = words.as_chunks();
            pairs.iter().map(|[_score, member]| 2 * member.len() + SCORED_MEMBER).sum()
        }
        b"XADD" => STREAM_ROW + words[1..].iter().map(|it| it.len() + 1).sum::<usize>(),
        b"XCLAIM" => PENDING_ENTRY + 2 * size(&words[..2]),
        // The group that creates a stream stands for its header. `DESTROY` has only two words.
        b"XGROUP" if words.len() > 2 => STREAM_ROW + size(&words[1..3]),
        _ => 0,
    }
}

/// Returns what the cluster counts for each of these keys now. A split database lacks `MEMORY
/// USAGE`, so that is only for collections.
fn present_sizes(link: &mut Link, keys: &[Counted]) -> Result<Vec<usize>, String> {
    let asks =
        keys.iter().flat_map(|it| [command!["EXISTS", it.name], command!["STRLEN", it.name]]);
    let replies = link.repeat(&asks.collect::<Vec<_>>())?;
    let (mut sizes, mut collections) = (vec![0; keys.len()], Vec::new());
    for (at, pair) in replies.chunks(2).enumerate() {
        match (pair[0].number(), pair[1].number()) {
            (Some(1), Some(length)) => sizes[at] = keys[at].name.len() + length as usize + OVERHEAD,
            (Some(1), None) => collections.push(at),
            _ => {}
        }
    }
    let asks = collections.iter().map(|at| command!["MEMORY", "USAGE", keys[*at].name]);
    for (at, reply) in collections.iter().zip(link.repeat(&asks.collect::<Vec<_>>())?) {
        sizes[*at] = reply.number().unwrap_or(0) as usize;
    }
    Ok(sizes)
}
