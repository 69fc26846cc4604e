//! Lab 4A: the shard master. It decides which replica group serves which shard, and keeps a history
//! of these decisions.
//!
//! Keys are partitioned into shards, and replica groups serve the shards (lab 4B). A configuration
//! assigns each shard to a group. When groups join or leave, the master creates a new configuration
//! that spreads the shards evenly and moves as few of them as possible. Groups query all
//! configurations one after the other, by number. Clients query the latest.
//!
//! Two groups join, the master's leader crashes, and one group leaves, on 50 seeds:
//!
//! ```
//! use lab::harness::shard_cluster::{Setup, ShardImpl, ShardLab};
//! use lab::shardmaster::Gid;
//!
//! let setup = Setup { shards: 4, ..Setup::new() };
//! ShardLab::test(ShardImpl::reference(), &setup, 0..50, |lab| async move {
//!     lab.add_groups([100, 101]);
//!     let admin = lab.admin(); // a shardmaster::Clerk
//!     let joined = lab.join(admin, &[100, 101]).await?;
//!     lab.crash(lab.leader_of(&lab.masters()).expect("it has just replied"));
//!     lab.leave(admin, &[100]).await?;
//!
//!     let [one, two] = [100, 101].map(|gid| Some(Gid::new(gid)));
//!     assert_eq!(lab.query(admin, None).await?.shards, [two; 4]);
//!     assert_eq!(lab.query(admin, Some(joined)).await?.shards, [one, one, two, two]);
//!     Ok(())
//! });
//! ```
//!
//! `ShardLab` also checks that the operations are linearizable.
//! The package `lab` is in the same repository, and this crate's README shows how to depend on it.
//!
//! # The master
//!
//! Like the key/value store of lab 3, a [`Master`] is a service on top of [`kvraft::rsm`], which
//! handles replication, sessions and snapshots. So this crate contains only the master's state, its
//! operations, and a [`Clerk`] that sends them. A master is a plain value:
//!
//! ```
//! use kvraft::rsm::{Outcome, Service};
//! use labrpc::NodeId;
//! use shardmaster::{ConfigNum, Gid, Master, Op, Reply, Shard};
//!
//! let (one, two) = (Gid::new(100), Gid::new(101));
//! let mut master = Master::new(4);
//! let servers = |first: u16| [first, first + 1, first + 2].map(NodeId::new).to_vec();
//! let groups = [(one, servers(0)), (two, servers(3))].into();
//! assert_eq!(master.apply(&Op::Join { groups }), Outcome::Done(Reply::Made(ConfigNum::new(1))));
//! assert_eq!(master.latest().shards, [Some(one), Some(one), Some(two), Some(two)]);
//!
//! master.apply(&Op::Move { shard: Shard::new(0), gid: two });
//! master.apply(&Op::Leave { gids: vec![one] });
//! assert_eq!(master.latest().shards, [Some(two); 4]);
//! let Outcome::Done(Reply::Config(first)) =
//!     master.apply(&Op::Query { num: Some(ConfigNum::new(1)) })
//! else {
//!     unreachable!("a query returns a configuration");
//! };
//! assert_eq!(first.owner(Shard::new(0)), Some(one), "old configurations never change");
//! ```
//!
//! # Where each rule is implemented
//!
//! | rule | item |
//! |---|---|
//! | configurations are numbered from 0; configuration 0 has no groups | [`Config::first`], [`ConfigNum::FIRST`] |
//! | configurations never change | [`Master::configs`] only grows |
//! | Join and Leave balance the shards and move as few as possible | [`balance()`] |
//! | Move assigns one shard to a group and ignores the balance, which is restored when groups next join or leave | [`Op::Move`] |
//! | a change returns the new configuration's number; without a change there is no new configuration | [`Reply::Made`], [`Reply::Unchanged`] |
//! | an invalid request changes nothing, even if parts of it are valid | [`Reply::Invalid`], [`Problem`] |
//! | a query for a future number returns the latest configuration | [`Op::Query`] |
//! | all servers create the same configurations | [`balance()`] depends only on its arguments, and no map is iterated in random order |
//! | a group that leaves keeps the data of its shards until another group serves them | [`Config::holders`] |
//! | configurations from other nodes are validated before use | [`Config::is_valid`], [`Config::follows`] |
//! | each request is executed only once, and a deposed leader doesn't answer it | [`kvraft::rsm`] |
//!
//! # Names in the labs
//!
//! | the labs | here |
//! |---|---|
//! | `NShards` | an argument of [`Master::new`]; [`SHARDS`] |
//! | gid 0 | `None`; a request with gid 0 is answered with [`Problem::GroupZero`] |
//! | `Query(-1)` | [`Clerk::query`] with `None` |
//! | `StartServer` | [`kvraft::rsm::Server::boot`] with a [`Master`], or `shardkv::MasterServer` |
//! | `MakeClerk` | [`Clerk::new`] |
//! | `Join`, `Leave`, `Move` | [`Clerk::join`], [`Clerk::leave`], [`Clerk::move_shard`] |
//!
//! # What is left out
//!
//! - *Deleting old configurations*: all of them are kept for ever, and each snapshot contains them.
//!   To delete a configuration, the master would have to know that no group still needs it.
//! - *Weights*: balancing ignores the size and load of shards, and the capacity of groups.
//! - *New servers for a group*: a group keeps the servers that it joined with.
//!
//! # Tests
//!
//! `tests/all` tests one master alone. `cargo test 4A` runs the course's tests on clusters of
//! masters. Their scripts are in the workspace's `tests/scenarios/src/suites`.

#![cfg_attr(not(feature = "reference"), allow(dead_code))]
#![cfg_attr(not(feature = "default"), allow(rustdoc::broken_intra_doc_links))]

#[cfg(feature = "balance")]
mod balance;
#[cfg(feature = "reference")]
mod clerk;
mod config;
#[cfg(feature = "reference")]
mod master;
mod op;

#[cfg(feature = "balance")]
pub use balance::balance;
#[cfg(feature = "reference")]
pub use clerk::Clerk;
pub use config::{Config, ConfigNum, Gid, SHARDS, Shard};
#[cfg(feature = "reference")]
pub use master::Master;
pub use op::{Op, Problem, Reply};
