//! The simulated clusters of the real store, and the replay of its recordings. No lab needs them.

mod engine;
pub mod gateway_cluster;
pub mod group_cluster;
pub mod recorded;
mod replica;

pub use engine::{Engine, StoreClerk};
pub use replica::StoreReplica;
