//! Skips many expired keys at once.
//!
//! Expired keys stay in their map until they are freed. To step over a million of them, one by one,
//! takes longer than an election. So neighbouring keys form *blocks*, and each block counts its
//! keys by deadline.
//!
//! Where blocks begin depends on how a replica has got its keys. So no response may depend on it.

use super::deadlines::Deadlines;
use super::key_map::KeyMap;
use labgob::Bytes;
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::ops::Bound;

/// A block is split when it has more keys than this.
const MAX_KEYS: usize = 512;

/// The deadline of a key that never expires.
pub const NEVER: u64 = u64::MAX;

/// The blocks of a map, in the order of their keys. None is empty.
#[derive(Clone, Default)]
pub(super) struct Blocks(Vec<Block>);

#[derive(Clone, Default)]
struct Block {
    /// Where it begins. The first block also has all lower keys.
    start: Bytes,
    keys: usize,
    /// The number of keys with each deadline.
    deadlines: BTreeMap<u64, usize>,
}

impl Block {
    fn add(&mut self, deadline: u64) {
        self.keys += 1;
        *self.deadlines.entry(deadline).or_default() += 1;
    }

    fn remove(&mut self, deadline: u64) {
        self.keys -= 1;
        let Entry::Occupied(mut keys) = self.deadlines.entry(deadline) else {
            panic!("the block at {:?} has no key with the deadline {deadline}", self.start)
        };
        *keys.get_mut() -= 1;
        if *keys.get() == 0 {
            keys.remove();
        }
    }
}

impl Blocks {
    /// Returns the blocks for all keys of a map.
    pub fn of<V>(map: &KeyMap<V>, deadlines: &Deadlines) -> Self {
        let mut blocks = Vec::new();
        for (number, key) in map.keys().enumerate() {
            if number % MAX_KEYS == 0 {
                blocks.push(Block { start: key.clone(), ..Block::default() });
            }
            blocks[number / MAX_KEYS].add(deadlines.get(key).unwrap_or(NEVER));
        }
        Self(blocks)
    }

    /// Notes the old and the new deadline of a key. `None` means that it is missing. `map` and
    /// `deadlines` have the change.
    pub fn update<V>(
        &mut self,
        key: &Bytes,
        [old, new]: [Option<u64>; 2],
        map: &KeyMap<V>,
        deadlines: &Deadlines,
    ) {
        if old == new {
            return;
        }
        if self.0.is_empty() {
            self.0 = vec![Block::default()];
        }
        let at = self.position(key);
        let block = &mut self.0[at];
        if let Some(deadline) = new {
            block.add(deadline);
        }
        if let Some(deadline) = old {
            block.remove(deadline);
        }
        if block.keys == 0 {
            self.0.remove(at);
        } else if block.keys > MAX_KEYS {
            let mut upper = Block::default();
            let keys = map.range((Bound::Unbounded, self.end(at)));
            let upper_keys: Vec<_> = keys.rev().take(MAX_KEYS / 2).map(|(key, _)| key).collect();
            for key in &upper_keys {
                let deadline = deadlines.get(key).unwrap_or(NEVER);
                self.0[at].remove(deadline);
                upper.add(deadline);
            }
            upper.start = upper_keys[MAX_KEYS / 2 - 1].clone();
            self.0.insert(at + 1, upper);
        }
    }

    /// Iterates over the keys after this one, without most blocks whose keys have all expired by
    /// `now`. Where keys that haven't expired end, the next key always follows, wherever blocks
    /// begin.
    pub fn keys<'a, V>(
        &'a self,
        map: &'a KeyMap<V>,
        after: Option<&'a [u8]>,
        now: u64,
    ) -> impl Iterator<Item = &'a Bytes> {
        let first = after.map_or(0, |key| self.position(&key.into()));
        let is_alive = move |at: &usize| self.0[*at].deadlines.keys().next_back() > Some(&now);
        let end = if (first..self.0.len()).any(|at| is_alive(&at)) { self.0.len() } else { first };
        let is_needed = move |at: &usize| *at == first || is_alive(at) || is_alive(&(at - 1));
        (first..end).filter(is_needed).flat_map(move |at| {
            let start = if at == first {
                after.map_or(Bound::Unbounded, Bound::Excluded)
            } else {
                Bound::Included(&*self.0[at].start)
            };
            map.range((start, self.end(at))).map(|(key, _)| key)
        })
    }

    /// Iterates over numbers whose sum is that of the keys that have expired by `now`.
    pub fn expired(&self, now: u64) -> impl Iterator<Item = usize> {
        self.0.iter().flat_map(move |block| block.deadlines.range(..=now)).map(|(_, keys)| *keys)
    }

    /// Returns the block to which a key belongs.
    fn position(&self, key: &Bytes) -> usize {
        self.0.get(1..).map_or(0, |later| later.partition_point(|block| block.start <= *key))
    }

    fn end(&self, at: usize) -> Bound<&[u8]> {
        self.0.get(at + 1).map_or(Bound::Unbounded, |next| Bound::Excluded(&*next.start))
    }
}
