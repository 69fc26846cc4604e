//! A replicated state machine: runs any deterministic [`Service`] on a cluster, as if on one
//! machine that never fails.
//!
//! Raft gives the servers of a cluster the same log. This module adds what a usable service needs
//! on top: clients find the leader, an operation is done once even if it is requested three times,
//! each client gets the result of its own operation, and the log stays short. It implements section
//! 8 of the Raft paper (*In Search of an Understandable Consensus Algorithm (Extended Version)*,
//! "the paper") and chapter 6 of Ongaro's dissertation (*Consensus: Bridging Theory and Practice*,
//! "the dissertation").
//!
//! Three services in this workspace use this module: the key/value store, the shard master, and the
//! groups that hold the shards. It works with any [`Consensus`](raft::Consensus). Like Raft,
//! servers and clerks are synchronous state machines: a driver calls them for each message and
//! wakeup, and they use no clock, thread or socket.
//!
//! ```
//! use kvraft::rsm::{Actor, Clients, Config, Outcome, Reads, Server};
//! use kvraft::store::{Command, Response, Store};
//! use labrpc::{CrashPoint, Network, NodeId, World};
//! use raft::Raft;
//! use std::time::Duration;
//!
//! let mut world: World<Actor<Store, Raft>> = World::new(7, Network::unreliable());
//! let servers = [0, 1, 2].map(NodeId::new);
//! let config = Config { max_raft_state: Some(1_000), reads: Reads::Index, ..Config::default() };
//! for config in [&config; 3].map(Config::clone) {
//!     world.add(move |cx| Server::boot(cx, &servers, Store::default(), config.clone()).into());
//! }
//! let append = |value: &str| Command::Append { key: "x".into(), value: value.into() };
//! let mut ops = vec![Command::Get { key: "x".into() }, append("b"), append("a")];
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
//! assert_eq!(outcome, Outcome::Done(Response::Value(Some("ab".into()))));
//! ```
//!
//! # Your own service
//!
//! Implement [`Service`]. The function `harness::service::test_service` tests it on many seeds,
//! with faults, and its documentation has a complete example. The test uses the service itself as
//! the reference model, so you need not write one. For a test with faults or clients of your own,
//! add [`Clients`] to a simulated world.
//!
//! Replicas must not read a clock. If something in your service expires, let the leader
//! [stamp](Service::stamp) the operations, and compare times of the [`ClusterClock`]. The example
//! `lock` shows a lock with leases, and tests it with clocks that run at different speeds
//! (`cargo run -p kvraft --example lock`). The module `kvraft_server::guide` runs that lock as
//! three real servers.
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
//! - operations without a session are [idempotent](Service::is_idempotent);
//! - no two clerks ever use the same [`ClientId`], and a clerk runs one operation at a time.
//!
//! *Progress*: every operation gets an answer if a majority of the servers is up, and connected to
//! each other and to the client, for long enough to elect a leader and to commit.
//!
//! Linearizability doesn't cover [refused](Outcome::Refused) operations. A refusal only means that
//! the operation has not been done so far.
//!
//! # The path of an operation
//!
//! 1. The clerk numbers the operation and sends it to the server that it believes to be the leader
//!    ([`Clerk::start`]).
//! 2. The server checks whether the operation is done or in progress. If neither, it proposes the
//!    operation to its Raft, and registers the client as waiting for this log entry, by index *and*
//!    term (`Server::on_request`, `Server::start_operation`).
//! 3. Raft commits the entry, and every server applies it. If the client's session shows that the
//!    operation is already done, the server skips it, because the same operation may be in the log
//!    twice (`Server::apply`).
//! 4. The server with the waiting client replies (`Server::reply_to_waiting`). If a different entry
//!    was applied at this index, or the server has lost leadership, the reply is
//!    [`Answer::NotLeader`], which means that the outcome is unknown.
//! 5. The clerk retries under the same number until it gets a result ([`Clerk::on_reply`],
//!    [`Clerk::on_wakeup`]).
//!
//! By default, reads follow the same steps as writes. With [`Reads::Index`], they need no log
//! entry.
//!
//! # Where each rule is implemented
//!
//! | rule | function |
//! |---|---|
//! | **Finding the leader** (paper, 8; dissertation, 6.2) | |
//! | start with any server; a follower names the leader | [`Clerk::on_reply`]; [`Answer::NotLeader`] |
//! | no reply in time, or the connection broke: try another server | [`Clerk::on_wakeup`], [`Clerk::on_lost`] |
//! | each request restarts the timer | `Clerk::send_request` |
//! | no server leads: wait for the election | `Clerk::on_reply` pauses |
//! | a deposed leader tells its waiting clients | `Server::update_leadership` |
//! | **Exactly once** (paper, 8; dissertation, 6.3) | |
//! | "clients to assign unique serial numbers to every command" | [`Clerk::start`], [`Seq`], [`ClientId`] |
//! | a retry keeps its number | `Clerk::send_request` |
//! | "the state machine tracks the latest serial number processed for each client, along with the associated response" | [`Sessions`] |
//! | a retry of a completed operation gets the stored result | `Server::apply`; to save a log entry also `Server::on_request` |
//! | sessions are part of the state, in snapshots too | [`Service::save`], [`Service::sessions`] |
//! | a write without a session must be idempotent | `Server::apply` panics otherwise |
//! | **Replies** | |
//! | a client gets its reply only after its entry is committed and applied | `Server::reply_to_waiting` |
//! | if another entry has replaced the client's entry, the client must retry | `WaitsFor::Entry`, `Server::reply_to_waiting` |
//! | a client is registered as waiting before its entry is applied | `Server::start_operation`, then `Server::after_raft` |
//! | a repeated request adds no second entry | `WaitingClients::merge_retry` |
//! | **Refusals** | |
//! | the service can refuse an operation when it applies it | [`Outcome::Refused`] |
//! | if the service would refuse an operation now, the leader doesn't propose it | [`Service::refuses`], called in `Server::on_request` |
//! | refusals are not recorded; a retry, perhaps at other servers, keeps its number | `Server::apply`; [`Clerk::retry`], [`Clerk::set_servers`] |
//! | **Leadership** | |
//! | a new leader commits an entry of its own term (paper, 5.4.2 and 8) | `Server::update_leadership` proposes a no-op |
//! | **Reads** (dissertation, 6.4) | |
//! | a deposed leader that still believes it leads must not answer from its state | reads go through the log, or follow the next two rules |
//! | the leader notes the read index and confirms its leadership with a round of heartbeats | [`Consensus::read`](raft::Consensus::read), called in `Server::start_operation` |
//! | the read waits until the read index has been applied | `Server::serve_reads` |
//! | **Snapshots** (paper, 7) | |
//! | a server takes a snapshot when its log is too large | `Server::maybe_snapshot`, [`Config::max_raft_state`] |
//! | a snapshot covers exactly the entries that have been applied | `Server::maybe_snapshot` |
//! | a large state is saved, sent and loaded in parts, between other steps | `Server::save_part`, `Server::load_part`, `Server::fetch_part` |
//! | servers keep the parts and entries that another one needs to catch up | `Server::track_catch_up`, `Server::check_holds` |
//! | a server loads its snapshot after a boot, and any snapshot that the leader sends | `Server::apply_committed` |
//!
//! | module | contents |
//! |---|---|
//! | `service` | the interface of a service: [`Service`], [`Outcome`] |
//! | `message` | messages and log entries |
//! | `session` | each client's latest operation: [`Sessions`] |
//! | `requests`, `waiting` | all requests that wait for a reply, and their states |
//! | `server` | [`Server`], snapshots in parts, and full disks |
//! | `levels`, `envelope` | programs of different versions in one cluster |
//! | `change`, `members` | membership changes: requests and outcomes; the leader's rules |
//! | `executions` | operations that only the leader runs |
//! | `long_entries`, `window` | operations that take many entries, and how fast they are proposed |
//! | `config` | [`Config`], [`Reads`] |
//! | `time` | time in services: [`ClusterClock`], [`Stamp`] |
//! | `clerk` | [`Clerk`] |
//! | `actor` | [`Actor`]: servers and clients in one world |
//! | `clients` | [`Clients`]: clients for tests, which call operations by themselves |
//! | `gateway` | [`Gateway`]: a server that also passes its clients' operations to the leader |
//! | `once` | [`Once`]: sessions in bounded memory, for gateways |
//! | `restore` | [`Restore`]: a new cluster that begins with a backup |
//! | [`recorded`] | how a real server boots, and how its recording is replayed |
//! | `internal`, `hooks` | what only the other packages of this workspace use |
//!
//! # Invalid input
//!
//! Input that no correct server or clerk can have produced never causes a panic. It is counted
//! ([`Server::refused`]) and noted in the trace:
//!
//! - A server ignores replies, because it sends no requests.
//! - A server doesn't propose a command that is longer than [`raft::COMMAND_LIMIT`].
//! - All servers skip a command in the log that can't be decoded.
//! - A snapshot that can't be decoded stops the server for good, like a crash
//!   ([`Server::has_stopped`]).
//!
//! Late and duplicate messages are normal: they are dropped or answered again, and not counted. A
//! message of a kind that only later versions know is noted in the trace, and not counted either.
//! Clients are trusted: a client that uses the id of another can act in that client's name.
//!
//! # What is left out
//!
//! - *Ending the sessions of clerks.* Every clerk that has ever changed something keeps its session
//!   for ever, and each snapshot contains all of them. A request doesn't say whether its clerk is
//!   new. So a server that had dropped the session could take a retry for a new operation. The
//!   requests of a [`Gateway`] do say it, so [`Once`] can drop old sessions.
//! - *Concurrent operations of one client.* For these, a session would hold the results of several
//!   operations, and each request would say up to which operation the client has all results
//!   (dissertation, 6.3). Use several clerks instead.
//! - *Reads with leases*, which need no messages but rely on clocks (dissertation, 6.4.1), and
//!   *reads at followers*, which would ask the leader for the read index (dissertation, 6.4).
//! - *Other servers for a clerk*: it keeps those with which it was created. Only [`Gateway`]s
//!   change their list.
//! - *Batches*: each request gets its own log entry, though Raft sends several entries in one
//!   message.
//! - *A limit on waiting clients*: any number can wait for a reply. A leader refuses writes only
//!   without room: while disks are full, or while its log grows faster than it can save the state
//!   in parts ([`Service::without_room`]).
//! - *Incremental snapshots*: each snapshot is the whole state. Without
//!   [parts](Config::part_bytes), it is encoded in one step. A state with a string longer than
//!   [`labgob::LENGTH_LIMIT`], for instance, can be encoded but not decoded. It would be lost at
//!   the next restart. The service must prevent this, as `kvraft::store` does.

#![cfg_attr(not(feature = "reference"), allow(dead_code, rustdoc::broken_intra_doc_links))]

#[cfg(feature = "reference")]
mod actor;
#[cfg(feature = "reference")]
mod change;
#[cfg(feature = "reference")]
mod checks;
#[cfg(feature = "reference")]
mod clerk;
#[cfg(feature = "reference")]
mod clients;
mod config;
#[cfg(feature = "reference")]
mod encodings;
#[cfg(feature = "reference")]
mod envelope;
#[cfg(feature = "reference")]
mod executions;
#[cfg(feature = "reference")]
mod gateway;
#[cfg(feature = "reference")]
mod hooks;
mod ids;
#[doc(hidden)]
#[cfg(feature = "reference")]
pub mod internal;
#[cfg(feature = "reference")]
mod levels;
#[cfg(feature = "reference")]
mod long_entries;
#[cfg(feature = "reference")]
mod mark;
#[cfg(feature = "reference")]
mod members;
#[cfg(feature = "reference")]
mod message;
#[cfg(feature = "reference")]
mod offline;
#[cfg(feature = "reference")]
mod once;
#[cfg(feature = "reference")]
mod peer_maps;
#[cfg(feature = "reference")]
pub mod recorded;
#[cfg(feature = "reference")]
mod requests;
#[cfg(feature = "reference")]
mod restore;
#[cfg(feature = "reference")]
mod server;
#[cfg(feature = "reference")]
mod service;
#[cfg(feature = "reference")]
mod session;
#[cfg(feature = "reference")]
mod time;
#[cfg(feature = "reference")]
mod turns;
#[cfg(feature = "reference")]
mod voters;
#[cfg(feature = "reference")]
mod waiting;
#[cfg(feature = "reference")]
mod window;

pub use config::{Config, Reads};
pub use ids::{ClientId, Seq};
#[cfg(feature = "reference")]
pub use {
    actor::Actor,
    clerk::{Clerk, with_jitter},
    clients::{Call, Client, Clients, Moment},
    gateway::{Finished, Gateway, GatewayCall, NoAnswer},
    message::{Answer, ClientMessage, Message, Reply, Request, describe},
    once::{MIN_RESULTS, MIN_SESSIONS, Once, OnceOp, SessionId},
    restore::Restore,
    server::{Manifest, MessageOf, PartMessage, Server, level_of_state},
    service::{Outcome, Service},
    session::{Lookup, Sessions},
    time::{ClusterClock, Stamp},
};
