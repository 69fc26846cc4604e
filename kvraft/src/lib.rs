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
//! The solution has about 500 lines, in files with the course's names, and uses only what a student
//! may use. Read it in this order:
//!
//! | module | contents |
//! |---|---|
//! | [`kv`] | the operations: `Get`, `Put`, `Append` |
//! | [`common`] | requests and replies, and the ID that makes a retry recognizable |
//! | [`client`] | the clerk: finds the leader, and retries until there is a reply |
//! | [`server`] | the store with its sessions; proposing, applying and snapshots |
//!
//! # The same for real use
//!
//! In that solution, every read takes a log entry, sessions never expire, and a server encodes its
//! whole state in one step. The other modules pass the same scenarios without these limits. Lab 4
//! and the program `kvraft` build on them. In a test, `KvImpl::reference()` selects them.
//!
//! | module | contents | folder |
//! |---|---|---|
//! | [`rsm`] | replicates any deterministic service: servers, sessions, a clerk | `rsm` |
//! | [`store`] | the key/value store, a service | `store` |
//! | [`Clerk`] | a client of that store, with the lab's operations | `src` |
//! | [`balance`] | which group gets a shard | `sharding` |
//! | [`handover`] | when to install a shard, and when to delete it | `sharding` |
//! | [`slots`] | the slots of keys, for a store with several groups | `store` |
//! | [`recorded`] | the setup and the version of a recorded server | `rsm`, `store` |
//!
//! ```
//! use kvraft::rsm::{Outcome, Service};
//! use kvraft::store::{Command, Response, Store};
//!
//! // A service is a plain value, so you can try it without a cluster.
//! let mut store = Store::default();
//! store.apply(&Command::Put { key: "x".into(), value: "1".into() });
//! store.apply(&Command::Append { key: "x".into(), value: "2".into() });
//! let get = Command::Get { key: "x".into() };
//! assert_eq!(store.apply(&get), Outcome::Done(Response::Value(Some("12".into()))));
//! ```
//!
//! To write and test your own service, start with the example `lock`
//! (`cargo run -p kvraft --example lock`) and the documentation of [`rsm`].
//!
//! # Names in the labs
//!
//! | the labs | the solution | for real use |
//! |---|---|---|
//! | `StartKVServer` | [`server::Server::boot`] | [`rsm::Server::boot`] with a [`store::Store`] |
//! | `maxraftstate`; -1 | [`rsm::Config::max_raft_state`]; `None` | the same |
//! | `MakeClerk` | [`client::Clerk::new`] | [`Clerk::new`] |
//! | `nrand` | [`rsm::ClientId::random`] | the same |
//! | `Get`, `Put`, `Append` | [`client::Clerk::start`] | [`Clerk::get`] and its neighbours |
//! | `ErrNoKey` | an empty string | [`kv::Reply::Value`] with `None` |
//! | `ErrWrongLeader` | [`common::Reply::NotLeader`] | [`rsm::Answer::NotLeader`] |
//! | `Op`, in the log | `Command` in [`server`] | private to [`rsm`] |
//! | the goroutine that reads `applyCh` | `Server::apply`, in every step | the same |
//!
//! # Tests
//!
//! In this folder, `cargo test 3A` and `cargo test 3B` run the course's tests on the solution.
//! Their scripts are in the workspace's `tests/scenarios/src/suites`. The tests in `tests/all`
//! cover the store, and a single server and clerk of [`rsm`].

#![cfg_attr(not(feature = "default"), allow(rustdoc::broken_intra_doc_links))]

#[cfg(feature = "textbook")]
pub mod client;
#[cfg(feature = "textbook")]
pub mod common;
pub mod kv;
#[cfg(feature = "rsm")]
pub mod recorded;
#[cfg(feature = "textbook")]
pub mod server;
#[cfg(feature = "store")]
mod store_clerk;

#[doc(inline)]
pub use kvraft_rsm as rsm;
#[cfg(feature = "balance")]
#[doc(inline)]
pub use kvraft_sharding::balance;
#[cfg(feature = "handover")]
#[doc(inline)]
pub use kvraft_sharding::handover;
#[cfg(feature = "values")]
#[doc(inline)]
pub use kvraft_store::{self as store, slots};
#[cfg(feature = "store")]
pub use store_clerk::Clerk;
