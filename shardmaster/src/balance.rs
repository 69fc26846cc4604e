//! Assigns shards to groups evenly.
//!
//! It follows these rules, each checked by a property test:
//!
//! 1. If there are groups, each shard belongs to one of them, and the numbers of shards of any two
//!    groups differ by at most one.
//! 2. If there are no groups, no shard belongs to one.
//! 3. No other assignment that follows rule 1 moves fewer shards.
//! 4. The result depends only on the arguments, and not on the order of the groups.
//! 5. A balanced assignment doesn't change.

use std::collections::{BTreeMap, BTreeSet};

/// Reassigns shards to groups evenly, and moves as few shards as possible.
///
/// A group with too many shards keeps those with the lowest numbers. If the shards can't be divided
/// equally, the larger shares go to the groups that had the most shards before and, among equals,
/// to the lowest gids.
///
/// ```
/// use shardmaster::{Gid, balance};
/// let (one, two) = (Gid::new(1), Gid::new(2));
/// let before = vec![Some(one); 4];
/// let after = balance(&before, [two, one]);
/// assert_eq!(after, [Some(one), Some(one), Some(two), Some(two)]);
/// ```
pub fn balance<G: Copy + Ord>(
    shards: &[Option<G>],
    groups: impl IntoIterator<Item = G>,
) -> Vec<Option<G>> {
    let groups: BTreeSet<G> = groups.into_iter().collect();
    if groups.is_empty() {
        return vec![None; shards.len()];
    }
    // First each group keeps shards up to its share, then the remaining shards fill the gaps.
    let mut room = shares(shards, &groups);
    let mut after: Vec<Option<G>> = shards
        .iter()
        .map(|&owner| owner.filter(|gid| room.get_mut(gid).is_some_and(take_one)))
        .collect();
    let mut free = room.into_iter().flat_map(|(gid, room)| std::iter::repeat_n(gid, room));
    for owner in &mut after {
        *owner = owner.or_else(|| free.next());
    }
    after
}

/// Returns how many shards each group should have.
fn shares<G: Copy + Ord>(shards: &[Option<G>], groups: &BTreeSet<G>) -> BTreeMap<G, usize> {
    let (share, remainder) = (shards.len() / groups.len(), shards.len() % groups.len());
    let load = |gid: &G| shards.iter().filter(|owner| **owner == Some(*gid)).count();
    let mut ranked: Vec<(usize, G)> = groups.iter().map(|gid| (load(gid), *gid)).collect();
    // A larger share saves a move only if the group already has that many shards.
    ranked.sort_by(|(a, one), (b, other)| b.cmp(a).then(one.cmp(other)));
    let share_of = |rank| share + usize::from(rank < remainder);
    ranked.into_iter().enumerate().map(|(rank, (_, gid))| (gid, share_of(rank))).collect()
}

/// Decrements `room` and returns true, or returns false if `room` is zero.
fn take_one(room: &mut usize) -> bool {
    let has_room = *room > 0;
    *room -= usize::from(has_room);
    has_room
}
