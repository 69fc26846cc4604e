//! Draws a random key. A `BTreeMap` can't find a leaf by its number, so the map also lists the
//! starts of its leaves in a vector.

use super::{KeyMap, Leaf, MAX_LEAF};
use labgob::Bytes;
use labrpc::Rng;

impl<V> KeyMap<V> {
    /// Returns `None` if the map is empty. All keys are equally likely.
    pub(crate) fn random_key(&self, rng: &mut Rng) -> Option<&Bytes> {
        // Each leaf counts as full, or else the keys of a small leaf would be more likely. So an
        // attempt can miss, and on average at most `MAX_LEAF` attempts are needed.
        let places = MAX_LEAF.min(self.len) as u64;
        loop {
            let leaf = &self.leaves[rng.pick(&self.starts)?];
            if let Some((key, _)) = leaf.entries.get(rng.below(places) as usize) {
                return Some(key);
            }
        }
    }

    pub(super) fn add_leaf(&mut self, start: Bytes, leaf: Leaf<V>) {
        self.leaves.insert(start.clone(), Leaf { number: self.starts.len(), ..leaf });
        self.starts.push(start);
    }

    pub(super) fn remove_leaf(&mut self, start: &Bytes) {
        let Leaf { number, .. } = self.leaves.remove(start).expect("the leaf exists");
        self.starts.swap_remove(number);
        if let Some(moved) = self.starts.get(number) {
            self.leaves.get_mut(moved).expect("each start has a leaf").number = number;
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
