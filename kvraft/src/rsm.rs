//! A replicated state machine: runs any deterministic [`Service`] on a cluster, as if on one
//! machine that never fails.
//!
//! Raft gives the servers of a cluster the same log. This module adds the rest: clients find the
//! leader, an operation is done once even if it is requested three times, each client gets the
//! result of its own operation, and the log stays short. That is section 8 of the Raft paper ("the
//! paper") and chapter 6 of Ongaro's dissertation ("the dissertation"). The key/value store of
//! lab 3, the master of lab 4A and the groups of lab 4B are three services on this one server.
//!
//! Read it in this order:
//!
//! | file | contents |
//! |---|---|
//! | `service` | what a service implements: [`Service`], [`Outcome`] |
//! | `ids`, `message` | requests and replies, and the numbers that make a retry recognizable |
//! | `clerk` | [`Clerk`]: finds the leader, and retries until there is a reply |
//! | `session` | [`Sessions`]: each client's latest operation, so that a retry isn't done again |
//! | `server`, `config` | [`Server`]: proposing, applying and snapshots |
//!
//! No lab needs the other files: `server/reads` has reads without a log entry, `time` has a clock
//! for leases, and `actor` and `clients` put a service into a simulated world of your own.
//!
//! # The path of an operation
//!
//! 1. The clerk numbers the operation and sends it to the server that it believes to be the leader
//!    ([`Clerk::start`]).
//! 2. Unless the operation is done or in progress, the server proposes it to its Raft, and notes
//!    that the clerk waits (`Server::on_request`).
//! 3. Raft commits the entry, and every server applies it, unless the client's session shows that
//!    it is done. The server with the waiting clerk replies (`Server::apply_request`).
//! 4. If that server loses the leadership first, it replies [`Answer::NotLeader`]. The outcome is
//!    then unknown (`Server::check_leadership`).
//! 5. The clerk retries under the same number until it gets a result ([`Clerk::on_reply`],
//!    [`Clerk::on_wakeup`]).
//!
//! # Guarantees
//!
//! *Linearizability*: each operation that is answered with [`Answer::Done`] takes effect once, at
//! one moment between request and reply, and all clients see the operations in the same order. If a
//! client crashes before the reply, its operation takes effect once or not at all. Linearizability
//! requires that
//!
//! - the Raft below keeps the guarantees of [`Consensus`](raft::Consensus);
//! - the service is deterministic, and its [reads](Service::is_read) change nothing;
//! - operations without a session are safe to do twice;
//! - no two clerks ever use the same [`ClientId`], and a clerk runs one operation at a time.
//!
//! *Progress*: every operation gets an answer if a majority of the servers is up, and connected to
//! each other and to the client, for long enough to elect a leader and to commit.
//!
//! Linearizability doesn't cover [refused](Outcome::Refused) operations. A refusal only means that
//! the operation has not been done so far.
//!
//! # Your own service
//!
//! Implement [`Service`]. The function `harness::service::test_service` tests it on many seeds,
//! with faults, and uses the service itself as the model. For faults or clients of your own, add
//! [`Clients`] to a simulated world:
//!
//! ```
//! use kvraft::kv::Op;
//! use kvraft::rsm::{Actor, Clients, Config, Outcome, Server};
//! use kvraft::server::Store;
//! use labrpc::{CrashPoint, Network, NodeId, World};
//! use raft::Raft;
//! use std::time::Duration;
//!
//! let mut world: World<Actor<Store, Raft>> = World::new(7, Network::unreliable());
//! let servers = [0, 1, 2].map(NodeId::new);
//! for _ in servers {
//!     world.add(move |cx| Server::boot(cx, &servers, Store::default(), Config::default()).into());
//! }
//! let append = |value: &str| Op::Append { key: "x".into(), value: value.into() };
//! let mut ops = vec![Op::Get { key: "x".into() }, append("b"), append("a")];
//! let clients = Clients::default();
//! clients.add(&mut world, &servers, move |_, _| ops.pop());
//!
//! let limit = Duration::from_secs(30);
//! world.run_until(limit, |_| clients.completed() == 1).expect("a majority is up");
//! let leads = |id: &NodeId| world.node(*id).unwrap().server().leading_term().is_some();
//! let leader = servers.into_iter().find(leads).unwrap();
//! world.crash(leader, CrashPoint::Undone); // in the middle of its next step
//! world.run_until(limit, |_| clients.completed() == 3).expect("a majority is up");
//! let (_, outcome) = clients.calls()[2].returned.clone().unwrap();
//! assert_eq!(outcome, Outcome::Done("ab".to_string()));
//! ```
//!
//! Replicas must not read a clock. If something in your service expires, let the leader
//! [stamp](Service::stamp) the operations, and compare times of the [`ClusterClock`]. The example
//! `lock` does that (`cargo run -p kvraft --example lock`).
//!
//! # Invalid input
//!
//! Input that no correct server or clerk can have produced never causes a panic. It is counted
//! ([`Server::refused`]) and noted in the trace. A server ignores replies, and skips commands that
//! can't be decoded. To a request that is longer than [`raft::COMMAND_LIMIT`], it answers
//! `NotLeader`. At a snapshot that can't be decoded, it stops for good. Late and duplicate messages
//! are normal, and not counted. Clients are trusted: one that uses the id of another can act in its
//! name.
//!
//! # What is left out
//!
//! - *Ending sessions.* Every clerk that has ever changed something keeps its session. A request
//!   doesn't say whether its clerk is new, so a server that had dropped the session could take a
//!   retry for a new operation.
//! - *Concurrent operations of one client* (dissertation, 6.3). Use several clerks instead.
//! - *Large states.* A snapshot is the whole state, encoded in one step and sent in one message. It
//!   must be shorter than [`labgob::LENGTH_LIMIT`].
//! - *Changing the servers of a cluster.*

#[cfg(feature = "rsm")]
mod actor;
#[cfg(feature = "rsm")]
mod clerk;
#[cfg(feature = "rsm")]
mod clients;
mod config;
mod ids;
#[cfg(feature = "rsm")]
mod message;
#[cfg(feature = "rsm")]
mod server;
#[cfg(feature = "rsm")]
mod service;
#[cfg(feature = "rsm")]
mod session;
#[cfg(feature = "rsm")]
mod time;

pub use config::{Config, Reads};
pub use ids::{ClientId, Seq};
#[cfg(feature = "rsm")]
pub use {
    actor::Actor,
    clerk::{Clerk, with_jitter},
    clients::{Call, Client, Clients, Moment},
    message::{Answer, ClientMessage, Message, MessageOf, Reply, Request, describe},
    server::{Command, Server},
    service::{Outcome, Service},
    session::{Lookup, Sessions},
    time::{ClusterClock, Stamp},
};
