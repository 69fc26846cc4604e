//! Assigns shards to groups evenly.

use super::Gid;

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
pub fn balance(shards: &[Option<Gid>], groups: impl IntoIterator<Item = Gid>) -> Vec<Option<Gid>> {
    kvraft::balance::balance(shards, &groups.into_iter().collect())
}
