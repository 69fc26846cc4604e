//! The program `lab`, and everything that a crate with its own solution of the labs needs.
//!
//! # Test your own solution
//!
//! Depend on this package alone. Implement the traits of the lab, then add the tests and your own program `lab` with one line
//! each:
//!
//! ```no_run
//! # use lab::raft::Raft as MyRaft;
//! lab::raft_tests!(MyRaft); // in tests/: one test for each scenario of lab 2
//!
//! fn main() -> std::process::ExitCode {
//!     lab::main(&lab::raft_catalogue!(MyRaft)) // in src/main.rs
//! }
//! ```
//!
//! | lab | implement | tests | catalogue |
//! |---|---|---|---|
//! | 2, Raft | [`raft::Consensus`] | [`raft_tests!`], [`raft_tests_2x!`] | [`raft_catalogue!`] |
//! | 3, key/value service | [`Lab3`] | [`kv_tests!`], [`kv_tests_3x!`] | [`Catalogue::of_kv`] |
//! | 4A, shard master | [`Lab4A`] | [`master_tests!`], [`master_tests_4ax!`] | [`Catalogue::of_master`] |
//! | 4B, sharded key/value service | [`Lab4B`] | [`shard_tests!`], [`shard_tests_4x!`] | [`Catalogue::of_shards`] |
//! | 2 of 2024, a single server | [`OnceLab`] | [`once_tests!`] | [`Catalogue::of_once`] |
//! | 2 since 2025, versions and a lock | [`VersionsLab`] | [`versions_tests!`] | [`Catalogue::of_versions`] |
//! | 4 since 2025, a replicated state machine | [`RsmLab`] | [`rsm_tests!`] | [`Catalogue::of_rsm`] |
//! | 5 since 2025, shards that a controller moves | [`MovesLab`] | [`moves_tests!`] | [`Catalogue::of_moves`] |
//!
//! [`cli::testing`] describes how the tests are run.
//!
//! # Features
//!
//! By default, this package has all scenarios and all reference solutions. With the feature of one lab, it compiles only what that lab needs:
//!
//! ```toml
//! lab = { path = "../raft-labs/tests/lab", default-features = false, features = ["lab2"] }
//! ```
//!
//! | feature | scenarios | reference solutions |
//! |---|---|---|
//! | `lab2`, `once`, `versions` | of the skeleton with this name | none |
//! | `lab0` | of `lab2` | Raft |
//! | `lab3`, `lab4a`, `rsm` | of the skeleton | Raft |
//! | `lab4b` | of `lab4a` and `lab4b` | Raft, [`kvraft::rsm`], the shard master |
//! | `moves` | of the skeleton | Raft, and the replicated state machine of `rsm` |
//! | `reference-shards` | none | Raft, [`kvraft::rsm`], and the solutions of labs 4A and 4B |
//! | `reference`, the default | all | all, and the simulated server |
//!
//! The feature `cluster` adds `cluster::main`, which runs a solution of lab 3 as three real
//! servers, and `cluster::main_sharded` for lab 4B. No other feature turns it on.
//!
//! The feature `play` has the command `play`, and the shortened failures of `replay`. Only
//! `reference` turns it on. Without it, both commands run cargo with `--features lab/play`.
//!
//! # The program `lab`
//!
//! ```text
//! cargo run --release                                    all scenarios
//! cargo run --release -- run 2b --seeds 100              part 2B with 100 seeds
//! cargo run --release -- run figure_8_2c --seed 3        one scenario with one seed
//! cargo run --release -- replay figure_8_2c --seed 3     the same run, event by event
//! cargo run --release -- --help                          all commands
//! ```
//!
//! `run` prints a table with a row for each scenario. The figures are averages per seed:
//!
//! | column | meaning |
//! |---|---|
//! | `servers` | servers in each cluster |
//! | `sim s` | simulated seconds |
//! | `RPCs` | requests sent by servers and clients |
//! | `bytes` | size of all requests and replies |
//! | `ops` | operations of clients, such as get and put |
//! | `commands` | log entries applied |
//! | `steps` | events handled by servers and clients |
//! | `CPU ms` | CPU time in milliseconds |

#![cfg_attr(not(feature = "reference"), allow(dead_code, rustdoc::broken_intra_doc_links))]

pub mod cli;
#[cfg(feature = "cluster")]
pub mod cluster;

pub use cli::main;
pub use harness::kv_cluster::Lab3;
#[cfg(feature = "reference-rsm")]
pub use harness::kvsrv_cluster::ReferenceRsm;
pub use harness::kvsrv_cluster::{MovesLab, OnceLab, RsmLab, VersionsLab};
pub use harness::node::{GroupStatus, KvClerk, LabServer, MasterClerk};
pub use harness::raft_cluster::NeverCloned;
pub use harness::shard_cluster::{GroupInfo, Lab4A, Lab4B};
#[cfg(feature = "reference-shards")]
pub use harness::shard_cluster::{MasterClerkNode, ReferenceShardKv, ShardClerkNode};
pub use harness::simulation::{ApplyRecords, RecordingRaft, Replica};
pub use harness::{ensure, fail, not_written};
#[cfg(feature = "reference")]
pub use harness::{kv_cluster::ReferenceKv, kvsrv_cluster::ReferenceKvsrv};
pub use scenarios::catalogue::Catalogue;
pub use {
    harness, kvraft, kvsrv, labgob, labrpc, linearizability, raft, scenarios, shardkv, shardmaster,
};

// Cargo copies the README into a packed crate, and changes this path.
#[cfg(doctest)]
#[doc = include_str!(concat!("../", env!("CARGO_PKG_README")))]
struct Readme;
