//! Labs 2, 4 and 5 of the course since 2025, and lab 2 of 2024: what their solutions implement, and the
//! [reference](mod@reference) solutions.
//!
//! A service is a [`StateMachine`]. It runs on a single server, or on several that an [`Rsm`] keeps equal. Clients are
//! async functions that call servers with an [`Rpc`], as those of the Go labs do.
//!
//! | lab | topic | a solution implements |
//! |---|---|---|
//! | 2 of 2024 | one server that does each operation once | [`StateMachine`], [`Clerk`] |
//! | 2 | one server with versions, and a lock | [`StateMachine`] for [`Op`], [`Clerk`], [`Lock`] |
//! | 4 | a replicated state machine, and the store on it | [`Rsm`], [`Clerk`] |
//! | 5 | groups that hold shards, and a controller that moves them | [`StateMachine`] for [`GroupOp`](shards::GroupOp), [`Clerk`], [`Controller`](shards::Controller) |
//!
//! ```
//! use kvsrv::reference::Store;
//! use kvsrv::{Op, Reply, StateMachine};
//!
//! let mut store = Store::default();
//! assert_eq!(store.apply(Op::put("x", "a", 0)), Reply::Ok);
//! assert_eq!(store.apply(Op::put("x", "b", 0)), Reply::WrongVersion);
//! assert_eq!(store.apply(Op::get("x")), Reply::Value { value: "a".into(), version: 1 });
//! ```
//!
//! # Names in the labs
//!
//! | the labs | here |
//! |---|---|
//! | `OK`, `ErrNoKey`, `ErrVersion`, `ErrMaybe` | [`Reply`] |
//! | `clnt.Call` | [`Rpc::call`] |
//! | `DoOp`, `Snapshot`, `Restore` | [`StateMachine`] |
//! | `Submit`, `ErrWrongLeader` | [`Rsm::submit`] and [`Rsm::next_finished`], [`WrongLeader`] |
//! | `FreezeShard`, `InstallShard`, `DeleteShard`, `ErrWrongGroup` | [`shards::GroupOp`], [`shards::GroupReply`] |
//! | `shardcfg` | [`shards::Config`] |
//! | `InitConfig`, `Query`, `ChangeConfigTo`, `InitController` | [`shards::Controller`] |

#![cfg_attr(not(feature = "reference"), allow(dead_code, rustdoc::broken_intra_doc_links))]

mod client;
mod machine;
mod op;
#[cfg(feature = "rsm")]
pub mod reference;
pub mod shards;

pub use client::{Clerk, Driver, Kv, Lock, Pending, Rpc};
pub use machine::{Rsm, StateMachine, Submitted, Ticket, WrongLeader};
pub use op::{Op, Reply};
