//! What all solutions of the lab have in common: the shard of a key, and the phases that monitors see.

use shardmaster::Shard;

/// Returns the shard of a key: its first byte modulo the number of shards, as in the labs. The
/// empty key is in shard 0. Shards from 256 on never have keys.
///
/// ```
/// use shardkv::shard_of;
/// use shardmaster::Shard;
/// assert_eq!(shard_of("0", 10), Shard::new(8));
/// assert_eq!(shard_of("", 10), Shard::new(0));
/// ```
///
/// # Panics
/// If `shards` is 0.
#[doc(alias = "key2shard")]
pub fn shard_of(key: impl AsRef<[u8]>, shards: usize) -> Shard {
    let first = key.as_ref().first().map_or(0, |byte| usize::from(*byte));
    Shard::new((first % shards) as u16)
}

/// The name of a [`State`](crate::State), without its data.
///
/// ```
/// use shardkv::{Contents, Phase, State};
/// assert_eq!(State::Serving(Contents::default()).phase(), Phase::Serving);
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Phase {
    /// The group owns the shard and has it.
    Serving,
    /// The group owns the shard, but hasn't received it yet.
    Awaited,
    /// Another group owns the shard, but may not have it yet.
    Leaving,
    /// No group owns the shard. Its last owner keeps it for the next one.
    Parked,
}
