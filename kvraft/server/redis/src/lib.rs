//! The commands of Redis 7.2, for the key/value store. `kvraft-server` re-exports what programs
//! can rely on. The other items of this package may change.
//!
//! A [`Connection`] finds each command of its client in the one `table`. Then `path::choose`
//! decides where the command runs:
//!
//! | path | example | what happens |
//! |---|---|---|
//! | local | `PING` | the connection answers |
//! | store | `SET` | it becomes commands of the store, which each replica applies |
//! | leader | `LPUSH`, `EVAL` | the leader runs it on a draft of the store, and logs its effects |
//!
//! For a few commands, such as `GETDEL`, the leader makes the last choice between two paths.
//! Only the first two paths work in a database that groups have split, and without the feature
//! `types`.
//!
//! # Layers
//!
//! A module imports only modules that come after it in this table. The test
//! `tests/lab/tests/slow/layers.rs` reads the table, and checks that.
//!
//! | module | contents |
//! |---|---|
//! | `driver` | runs the leader's commands between two steps of the server, and advances the hub |
//! | `inspector` | refuses the commands for keys, for a service of your own |
//! | `requests` | reads a client's commands, checks its rights, and takes each on its path |
//! | `path` | chooses the path of a command |
//! | `table`, `commands`, `entry` | the command table: its index, its entries, and their type |
//! | [`connection`] | the state of a client |
//! | `batch` | takes a pipeline to the store, in as few requests as possible |
//! | `engine`, `hub` | what the leader's path needs of a server; its waiters and subscribers |
//! | `flushes` | refuses and logs the flushes of scripts |
//! | `draft` | what a command gets at the leader |
//! | `lua`, `no_lua` | the interpreter for scripts, and its stub without the feature `types` |
//! | `answer`, `sweep`, `repeated` | make the answers from the responses of the store |
//! | `locks`, `times` | translate lock scripts and TTLs for the store |
//! | `shared`, `scripts`, [`cursors`] | what all connections of a server share |
//! | `sessions` | who owns a session of `ONCE`, and which command has its number |
//! | `clients`, `mailbox` | who is connected, and what the hub has for each client |
//! | [`users`], `failed_logins` | who may connect |
//! | `units` | says which commands of a request the leader does together |
//! | `quotas` | evicts keys or refuses writes, in a database with a limit |
//! | `sentinel`, `stats` | what a server remembers for `SENTINEL`, `INFO` and `SLOWLOG` |
//! | `limits`, `meaning`, `internal_names`, `double`, `errors`, [`glob`] | small shared parts |
//!
//! Some commands need a higher layer when they run. Scripts and the hub find commands through the
//! trait `Lookup`, and `PUBLISH` counts subscribers through `Receivers`: `draft` declares both.
//! The entries for transactions, `ONCE` and `COMMAND` call methods that `requests` adds to
//! [`Connection`], because they run or describe other commands.

#![cfg_attr(not(feature = "types"), allow(dead_code))]
#![allow(
    clippy::cast_possible_wrap,
    clippy::cast_sign_loss,
    reason = "lengths are far below 2^63, and signs are checked"
)]

mod answer;
mod batch;
mod clients;
mod commands;
pub mod connection;
pub mod cursors;
mod double;
mod draft;
mod driver;
mod engine;
mod entry;
mod errors;
mod failed_logins;
mod flushes;
pub mod glob;
mod hub;
mod inspector;
mod internal_names;
mod limits;
mod locks;
#[cfg_attr(not(feature = "types"), path = "no_lua.rs")]
mod lua;
mod mailbox;
mod meaning;
mod path;
mod quotas;
mod repeated;
mod requests;
mod scripts;
mod sentinel;
mod sessions;
mod shared;
mod stats;
mod sweep;
mod table;
mod times;
mod units;
pub mod users;

pub use connection::Connection;
pub use driver::Driver;
pub use hub::Router;
pub use inspector::{Inspector, answer_inspector, shared_by_inspectors};
pub use limits::Limits;
pub use shared::Shared;

// The parser counts the size of a command as the store does.
const _: () = assert!(kvraft_host::resp::OVERHEAD == kvraft_store::OVERHEAD);
