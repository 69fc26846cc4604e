//! The engine of real servers: the library `replicated` and the program `kvraft` both run on it.
//!
//! It does what lab 3's [`kvraft::rsm::Server`] does, and has the same clerks, sessions and log
//! entries. Read that one first. On top, a real server must never stop for long, must live with
//! full disks, and must be upgraded and replaced while it runs. Like Raft, the engine is a
//! synchronous state machine, with no clock, thread or socket.
//!
//! | module | contents |
//! |---|---|
//! | `hosted` | what a server asks of its service: [`Hosted`] |
//! | `message`, `config` | messages and log entries; [`Config`] |
//! | `requests`, `waiting` | all requests that wait for a reply, and their states |
//! | `server` | [`Server`], snapshots in parts, and full disks |
//! | `levels`, `envelope` | programs of different versions in one cluster |
//! | `change`, `members` | membership changes: requests and outcomes; the leader's rules |
//! | `executions` | operations that only the leader runs |
//! | `long_entries`, `window` | operations that take many entries, and how fast they are proposed |
//! | `gateway` | [`Gateway`]: a server that also passes its clients' operations to the leader |
//! | `once` | [`Once`]: sessions in bounded memory, for gateways |
//! | `restore`, `offline` | [`Restore`]: a new cluster that begins with a backup; a stopped server's disk |
//! | [`recorded`] | how a real server boots, and how its recording is replayed |
//! | [`slots`] | the slots of keys, for a store with several groups |
//!
//! # Where its own rules are implemented
//!
//! | rule | function |
//! |---|---|
//! | a client waits for a log entry by index *and* term, and must retry if another one replaces it | `WaitsFor::Entry`, `Server::reply_to_waiting` |
//! | a repeated request adds no second entry | `WaitingClients::merge_retry` |
//! | a large state is saved, sent and loaded in parts, between other steps | `Server::save_part`, `Server::load_part`, `Server::fetch_part` |
//! | servers keep the parts and entries that another one needs to catch up | `Server::track_catch_up`, `Server::check_holds` |
//! | a leader refuses writes while disks are full, or while its log grows faster than it can save | [`Hosted::without_room`] |
//!
//! A message of a kind that only later versions know is noted in the trace, and not counted as
//! [invalid](Server::refused).
//!
//! # What is left out
//!
//! - *Reads with leases*, which need no messages but rely on clocks (the dissertation, 6.4.1).
//! - *Batches*: each request gets its own log entry, though Raft sends several entries in one
//!   message.
//! - *Incremental snapshots*: each snapshot is the whole state.

mod change;
mod checks;
mod config;
mod encodings;
mod envelope;
mod executions;
mod gateway;
mod hosted;
mod levels;
mod long_entries;
mod mark;
mod members;
mod message;
mod offline;
mod once;
mod peer_maps;
pub mod recorded;
mod requests;
mod restore;
mod server;
pub mod slots;
mod turns;
mod voters;
mod waiting;
mod window;

use kvraft::rsm::{
    Answer, ClientId, ClientMessage, Lookup, Outcome, Reads, Reply, Request, Seq, Sessions, Stamp,
};

pub use change::{
    AddedServer, ChangeOutcome, ChangeRequest, RefusalReason, WaitReason, is_same_address,
};
pub use checks::{check_state, check_value, panic_text};
pub use config::Config;
pub use envelope::Envelope;
pub use executions::{Execution, ExecutionResults};
pub use gateway::{Finished, Gateway, GatewayCall, NoAnswer};
pub use hosted::{Hosted, Identity, Situation};
pub use message::{Message, describe};
pub use offline::{OfflineReplica, OfflineState};
pub use once::{MIN_RESULTS, MIN_SESSIONS, Once, OnceOp, SessionId};
pub use restore::Restore;
pub use server::{CatchUp, CatchUpStage, Manifest, MessageOf, PartMessage, Server, level_of_state};
pub use turns::{Ask, Claim};
