//! The simulated clusters of the real store. No lab needs them.

mod engine;
pub mod gateway_cluster;
pub mod group_cluster;
mod replica;

pub use engine::{Engine, StoreClerk};
pub use replica::StoreReplica;
