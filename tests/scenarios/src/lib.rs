//! The test scenarios of all labs, and fuzzing.
//!
//! | module | contents |
//! |---|---|
//! | [`suites`] | all scenarios, one file per part of the labs |
//! | [`catalogue`] | finds scenarios by name, part or Go test, and runs them |
//! | [`points`] | the points of each scenario |
//! | [`fuzz`] | random clusters, workloads and faults |
//! | [`load`], [`scale`] | measure the cost of Raft and the throughput of the sharded store |

#![cfg_attr(
    not(feature = "reference"),
    allow(dead_code, unused_imports, unused_macros, rustdoc::broken_intra_doc_links)
)]

#[cfg(any(feature = "lab3", feature = "lab4a", feature = "rsm", feature = "moves"))]
mod adversary;
pub mod catalogue;
#[cfg(any(feature = "lab3", feature = "lab4a", feature = "rsm", feature = "moves"))]
mod courier;
mod decided;
pub mod fuzz;
#[doc(hidden)]
pub mod internal;
pub mod load;
pub mod points;
mod random;
pub mod scale;
#[cfg(any(feature = "lab3", feature = "lab4a"))]
mod search;
#[cfg(feature = "reference")]
pub mod store;
pub mod suites;
