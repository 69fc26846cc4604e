//! Replicates the state of a program on several servers, with Raft. The disk, the network,
//! snapshots and retries are included.
//!
//! Implement [`Machine`] for the state, and start a [`Replica`] in each process.
//! Begin with the [guide]. It also explains [states that grow](guide::tables), and
//! [upgrades](guide::versions). Other processes call your state machine with a [`Client`]. A
//! [`Clerk`] is the client of the key/value store `kvraft`.
//!
//! ```no_run,standalone_crate
#![doc = include_str!("../examples/counter.rs")]
//! ```
//!
//! | feature | adds |
//! |---|---|
//! | `tls` | certificates, which servers on several hosts need |
//! | `testing` | the module `testing`, which simulates your state machine under faults |

// Each module uses only the modules below it:
//
// | module | contents |
// |---|---|
// | `testing` | runs a `Machine` in the simulator |
// | `client` | calls a cluster from another process. `replica` shares its protocol |
// | `replica` | the library: all that a program with a `Machine` uses |
// | `table`, `state` | tables, and how values are encoded, frozen and compared |
//
// The package `kvraft-host` runs the servers, and has their wire protocol.

pub mod client;
#[cfg(all(doc, not(doctest)))]
pub mod guide;
mod replica;
mod state;
pub mod table;
#[cfg(any(feature = "testing", doc))]
pub mod testing;

#[doc(inline)]
pub use client::{Clerk, Client};
#[doc(inline)]
pub use kvraft_host::Member;
#[doc(inline)]
pub use kvraft_host::operator::BackupReport;
pub use replica::builder::create_certificates;
pub use replica::{
    Replica,
    access::Queryable,
    admin::Admin,
    builder::{Builder, backup_folders, rejoin, restore, salvage_folders},
    difference::{Difference, DifferenceKind},
    error::{Error, ServerError, ServerErrorKind},
    feed::{Batch, Feed, Leadership},
    machine::{At, Machine},
    pending::Pending,
    request_id::{ParseRequestIdError, RequestId},
    status::Status,
    view::View,
};
#[doc(inline)]
pub use table::Table;
