//! Replicates the state of a program on several servers, with Raft. The disk, the network, snapshots and retries are included.
//!
//! Implement [`Machine`] for the state, and start a [`Replica`] in each process. `docs/LIBRARY.md` is the guide.
//!
//! ```no_run
#![doc = include_str!("../examples/counter.rs")]
//! ```
//!
//! | feature | adds |
//! |---|---|
//! | `tls` | certificates, which servers on several machines need |
//! | `testing` | the module `testing`, which runs a machine in a simulator, with crashes and partitions |

// The hidden items run any `kvraft::rsm::Service` for `kvraft-server`, and can change.
// Each module uses only modules below it:
//
// | module | contents |
// |---|---|
// | `testing` | runs a `Machine` in the simulator |
// | `replica` | the interface for programs: `Machine`, `Replica` |
// | `cbor` | encodes machines |
// | `running` | a server on a thread of a program, which calls the service |
// | `prepared` | opens the sockets and the folder of a server, and runs it |
// | `options` | the options of a server, and their checks |
// | `program` | joins the clients of a server with its program |
// | `frontend` | connects the clients of a server with its gateway |
// | `calls`, `inbox`, `thread` | pass the calls of a program to its server |
// | `warnings` | logs the troubles of a server |
// | `info`, `figures` | figures about a server, for `INFO` and for monitoring |
// | `monitoring` | serves `/metrics` and `/health` |
// | `health` | finds out whether a server can serve clients now |
// | `inspector` | answers `kvraft status` and `kvraft backup` |
// | `dispatch` | what stands between clients and the gateway |
// | `protocol` | what a client's protocol and its server need from each other |
// | `resp` | reads and writes the Redis protocol |
// | `addresses`, `password` | where servers listen, and the comparison of passwords |
// | `backup` | writes and reads backups |

#[expect(clippy::disallowed_types, reason = "it checks which addresses this machine has")]
mod addresses;
mod admin;
#[doc(hidden)]
pub mod backup;
mod calls;
mod cbor;
#[doc(hidden)]
pub mod client;
#[doc(hidden)]
pub mod dispatch;
mod farewell;
mod figures;
mod frontend;
#[doc(hidden)]
pub mod health;
mod inbox;
mod info;
#[doc(hidden)]
pub mod inspector;
mod members;
mod monitoring;
mod options;
mod password;
mod prepared;
mod program;
mod protocol;
mod replica;
#[doc(hidden)]
pub mod resp;
mod running;
mod survivors;
#[cfg(feature = "testing")]
pub mod testing;
mod thread;
mod warnings;

pub use admin::Admin;
pub use members::Member;
#[cfg(feature = "tls")]
pub use replica::builder::create_certificates;
pub use replica::{
    Replica,
    builder::{Builder, backup_folders, rejoin, restore},
    error::{Error, ServerError},
    machine::{At, Machine},
    pending::Pending,
    request_id::{ParseRequestIdError, RequestId},
    status::Status,
};

#[doc(hidden)]
pub use {
    addresses::{client_name, host_and_port, server_name},
    figures::Figures,
    frontend::GatewayFrontend,
    monitoring::Published,
    options::Options,
    prepared::Prepared,
    protocol::{CallError, NodeInfo, Protocol, REDIS_VERSION, Server, ServerMessage},
    running::{Answer, Running},
    survivors::LatestFolder,
};
