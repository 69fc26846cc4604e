//! Labs 3A and 3B: a linearizable key/value service over Raft, with sessions and snapshots.
//!
//! Five servers lose messages, and then their leader. Each append takes effect once, on 50 seeds:
//!
//! ```
//! use lab::harness::kv_cluster::{KvImpl, KvLab, Setup};
//! use lab::labrpc::Network;
//!
//! let setup = Setup { network: Network::unreliable(), ..Setup::new(5) };
//! let solution = KvImpl::of::<lab::kvraft::server::Server<lab::raft::Raft>>();
//! KvLab::test(solution, &setup, 0..50, |lab| async move {
//!     let clerk = lab.client();
//!     lab.put(clerk, "x", "a").await;
//!     let leader = lab.wait_for_leader().await?;
//!     lab.crash(leader);
//!     lab.append(clerk, "x", "b").await;
//!     lab.restart(leader);
//!     lab.partition(&[vec![0, 1], vec![2, 3, 4]]);
//!     lab.append(clerk, "x", "c").await;
//!     assert_eq!(lab.get(clerk, "x").await, "abc");
//!     Ok(())
//! });
//! ```
//!
//! `KvLab` also checks that the operations are linearizable.
//! The package `lab` is in the same repository, and this crate's README shows how to depend on it.
//!
//! # The solution
//!
//! Read it in this order:
//!
//! | module | contents |
//! |---|---|
//! | [`kv`] | the operations: `Get`, `Put`, `Append` |
//! | [`rsm`] | a server and a clerk for any service: retries, sessions, snapshots. Lab 4 builds on it |
//! | [`server`] | the key/value store, as such a service |
//! | [`client`] | its clerk |
//!
//! # Names in the labs
//!
//! | the labs | here |
//! |---|---|
//! | `StartKVServer` | [`rsm::Server::boot`] with a [`server::Store`] |
//! | `maxraftstate`; -1 | [`rsm::Config::max_raft_state`]; `None` |
//! | `MakeClerk` | [`Clerk::new`] |
//! | `nrand` | [`rsm::ClientId::random`] |
//! | `Get`, `Put`, `Append` | [`Clerk::get`], [`Clerk::put`], [`Clerk::append`] |
//! | `ErrNoKey` | an empty string |
//! | `ErrWrongLeader` | [`rsm::Answer::NotLeader`] |
//! | `Op`, in the log | [`rsm::Command`] |
//! | the goroutine that reads `applyCh` | `Server::apply`, in every step |
//!
//! # Tests
//!
//! In this folder, `cargo test 3A` and `cargo test 3B` run the course's tests on the solution.
//! Their scripts are in the workspace's `tests/scenarios/src/suites`. The scripts in
//! `tests/scripts` show step by step how a single server and a single clerk react.

#![cfg_attr(not(feature = "default"), allow(rustdoc::broken_intra_doc_links))]

#[cfg(feature = "textbook")]
pub mod client;
pub mod kv;
pub mod rsm;
#[cfg(feature = "textbook")]
pub mod server;

#[cfg(feature = "textbook")]
pub use client::Clerk;
