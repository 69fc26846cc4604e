//! Runs any replicated [service](kvraft::rsm::Service) on real servers.
//!
//! Programs use this package through `kvraft-server`, which adds the command line, the commands of Redis, and groups. The
//! items here are hidden, because they can change.
//!
//! Each module uses only modules below it:
//!
//! | module | contents |
//! |---|---|
//! | `running` | a server on a thread of a program, which calls the service |
//! | `prepared` | opens the sockets and the folder of a server, and runs it |
//! | `options` | the options of a server, and their checks |
//! | `calls` | passes the calls of a program to its server |
//! | `frontend` | connects the clients of a server with its [`Gateway`](kvraft::rsm::Gateway) |
//! | `info`, `figures` | figures about a server, for `INFO` and for monitoring |
//! | `monitoring` | serves `/metrics` and `/health` |
//! | `health` | finds out whether a server can serve clients now |
//! | `inspector` | answers `kvraft status` and `kvraft backup` |
//! | `dispatch` | what stands between clients and the gateway |
//! | `protocol` | what a client's protocol and its server need from each other |
//! | `resp` | reads and writes the Redis protocol |
//! | `addresses`, `password` | where servers listen, and the comparison of passwords |
//! | `backup` | writes and reads backups |

#[expect(clippy::disallowed_types, reason = "it checks which addresses this machine has")]
mod addresses;
#[doc(hidden)]
pub mod backup;
mod calls;
#[doc(hidden)]
pub mod dispatch;
mod figures;
mod frontend;
#[doc(hidden)]
pub mod health;
mod info;
#[doc(hidden)]
pub mod inspector;
mod monitoring;
mod options;
mod password;
mod prepared;
mod protocol;
#[doc(hidden)]
pub mod resp;
mod running;

#[doc(hidden)]
pub use {
    addresses::host_and_port,
    figures::Figures,
    frontend::GatewayFrontend,
    monitoring::Published,
    options::Options,
    prepared::Prepared,
    protocol::{CallError, NodeInfo, Protocol, REDIS_VERSION, Server, ServerMessage},
    running::{Answer, Running},
};
