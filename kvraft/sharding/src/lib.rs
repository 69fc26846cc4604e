//! The rules of sharding that the labs and the store share: which group gets a shard, and how the
//! shard gets there.

#[cfg(feature = "balance")]
pub mod balance;
#[cfg(feature = "handover")]
pub mod handover;
