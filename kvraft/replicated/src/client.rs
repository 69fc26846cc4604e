//! Calls a cluster from another process. A [`Clerk`] calls the store `kvraft`, and a [`Client`]
//! calls the servers of a [`Machine`](crate::Machine).
//!
//! Both find the leader, and retry a call until it gets a reply or times out. A write takes effect
//! at most once, and exactly once on success. Clients follow membership changes, and never use a
//! server of another cluster. Clones share one thread and its connections.
//!
//! # Servers and connections
//!
//! A client prefers the leader. It turns to another server if that one has no leader, has missed an
//! election, or hasn't answered a status check for a second. So a slow read can run more than once.
//! It also resends a call whose connection is silent for a third of the timeout (2 s to 2 min).
//!
//! A clerk sends a call to the group of its database or first key, or else to a server that
//! forwards it. Each group has its own queue, so a group that is down delays no others. Only scans
//! and reads of several slots of a split database share a queue.
//!
//! A clerk has at most 512 connections for calls. A client also stays connected to your addresses,
//! to 128 further servers, and to the groups that it has called in the last 30 s.

// Each module uses only the modules below it. Those from `caller` on have no clock, thread or
// socket, so the simulator runs them too.
//
// | module | contents |
// |---|---|
// | `clerk`, `machine`, `builder` | the interface |
// | `handle` | begins, cancels and resumes calls |
// | `driver` | runs a `Caller` on a thread |
// | `caller` | takes replies, and decides which servers to ask and to avoid |
// | `pool` | the connections for one group |
// | `calls`, `queue` | the calls with their deadlines, and their order for each group |
// | `servers`, `server` | asks servers for reports, and chooses one for a group |
// | `connection` | logs in, and matches replies with requests |
// | `call` | decides where a write may be repeated, and what its error says |
// | `topology` | which clusters belong to the store, and where its slots are |
// | `scripts` | the texts of loaded scripts |
// | `report`, `commands`, `protocol`, `route` | what requests and replies mean |
// | `error` | why a call fails |

mod builder;
mod call;
mod caller;
mod calls;
mod clerk;
mod commands;
mod connection;
mod driver;
mod error;
mod handle;
mod machine;
mod pool;
pub(crate) mod protocol;
mod queue;
mod report;
mod route;
mod scripts;
mod server;
mod servers;
#[cfg(test)]
mod simulation;
#[cfg(test)]
mod tests;
mod topology;

pub use builder::Builder;
pub use clerk::Clerk;
pub use error::{Error, ErrorKind};
#[doc(inline)]
pub use kvraft_host::resp::Value;
pub use machine::Client;

/// The core of both clients, for simulators. It can change in any version.
#[doc(hidden)]
pub mod internal {
    pub use super::caller::Caller;
    pub use super::commands::request_of;
    pub use super::protocol::{Effect, Request, Service, Settings};
}
