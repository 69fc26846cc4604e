//! Draws a random key. A `BTreeMap` can't find a leaf by its number, so the map also lists the
//! starts of its leaves in a vector.

use super::{KeyMap, Leaf, MAX_LEAF};
use labgob::Bytes;
use labrpc::Rng;
use std::collections::BTreeSet;

/// The starts of all leaves, each once, and those of at most as many removed leaves.
///
/// A leaf doesn't know its place here. That would make its nodes as large as those of a snapshot's
/// old values. Both would share the allocator's pages, which a snapshot then couldn't return: three
/// million keys took 280 MB instead of 210.
#[derive(Clone, Default)]
pub(super) struct Starts {
    all: Vec<Bytes>,
    removed: BTreeSet<Bytes>,
}

impl Starts {
    /// Frees a little memory of a map that is being freed.
    pub(super) fn free_one(&mut self) {
        self.all.pop();
        self.removed.pop_last();
    }

    /// Returns the starts of the present leaves.
    pub(super) fn sorted(&self) -> Vec<&Bytes> {
        let mut present: Vec<_> =
            self.all.iter().filter(|it| !self.removed.contains(*it)).collect();
        present.sort_unstable();
        present
    }
}

impl<V> KeyMap<V> {
    /// Returns `None` if the map is empty. All keys are equally likely.
    pub(crate) fn random_key(&self, rng: &mut Rng) -> Option<&Bytes> {
        // Each leaf counts as full, or else the keys of a small leaf would be more likely. So an
        // attempt can miss. On average, at most twice `MAX_LEAF` attempts are needed.
        let places = MAX_LEAF.min(self.len) as u64;
        loop {
            if let Some(leaf) = self.leaves.get(rng.pick(&self.starts.all)?)
                && let Some((key, _)) = leaf.entries.get(rng.below(places) as usize)
            {
                return Some(key);
            }
        }
    }

    pub(super) fn add_leaf(&mut self, start: Bytes, leaf: Leaf<V>) {
        if !self.starts.removed.remove(&start) {
            self.starts.all.push(start.clone());
        }
        self.leaves.insert(start, leaf);
    }

    pub(super) fn remove_leaf(&mut self, start: Bytes) {
        self.leaves.remove(&start);
        self.starts.removed.insert(start);
        if self.starts.removed.len() > self.leaves.len() {
            self.starts =
                Starts { all: self.leaves.keys().cloned().collect(), ..Starts::default() };
        }
    }
}

#[test]
fn keys_are_equally_likely_in_leaves_of_any_size() {
    let key = |number: u16| Bytes::from(&number.to_be_bytes());
    let (mut map, mut rng) = (KeyMap::default(), Rng::new(1));
    assert_eq!(map.random_key(&mut rng), None);
    for number in 0..1_000 {
        map.insert(key(number), 0);
    }
    for number in (100..1_000).filter(|it| it % 50 != 0) {
        map.remove(&key(number));
    }
    for _ in 0..400 * map.len() {
        let drawn = map.random_key(&mut rng).unwrap().clone();
        *map.get_mut(&drawn).unwrap().0 += 1;
    }
    for (key, draws) in map.iter() {
        assert!((320..480).contains(draws), "{key:?} was drawn {draws} times instead of 400");
    }
}
