//! Runs any [`Service`](kvraft_rsm::Service) on a real server, for a `Replica` and for the package
//! `kvraft-server`. That package re-exports the items that are promised to users. All others can
//! change.
//!
//! Each module uses only the modules below it:
//!
//! | module | contents |
//! |---|---|
//! | `running` | a server on a thread of a program, which calls the service |
//! | `prepared` | opens the sockets and the data directory of a server, and runs it |
//! | `options` | the options of a server, and their checks |
//! | `program` | joins the clients of a server with its program |
//! | `frontend` | connects the clients of a server with its gateway |
//! | `calls`, `inbox`, `thread` | pass the calls of a program to its server |
//! | `transfer` | transfers the leadership before a server stops |
//! | `warnings` | logs the troubles of a server |
//! | `info` | the answer to `INFO`, and the metrics |
//! | `members` | the membership, and the command `MEMBERS` |
//! | `figures` | counts requests and their latencies |
//! | `last_backup` | keeps the time of the last good backup |
//! | `memory_limit` | how much memory the process can get |
//! | `monitoring` | serves `/metrics` and `/health` |
//! | `addresses` | where the servers are, and where this one listens |
//! | `error` | why a server can't run, and what its log warns of |
//! | `health` | finds out whether a server can serve clients now |
//! | `hanging_disk` | lets a leader whose disk hangs hand over |
//! | `inspector` | answers the operator's commands |
//! | `dispatch` | what stands between clients and the gateway |
//! | `protocol` | what a client's protocol and its server need from each other |
//! | `folder` | tells the data directory of a `Machine` from that of a `Service` |
//! | `sockets` | outgoing connections, real or simulated |
//! | `password` | compares passwords |

#[expect(clippy::disallowed_types, reason = "it checks which addresses this machine has")]
pub(crate) mod addresses;
pub(crate) mod calls;
pub mod dispatch;
pub(crate) mod error;
pub(crate) mod figures;
pub(crate) mod folder;
pub(crate) mod frontend;
mod hanging_disk;
pub mod health;
pub(crate) mod inbox;
mod info;
pub mod inspector;
mod last_backup;
pub(crate) mod members;
mod memory_limit;
pub(crate) mod monitoring;
pub(crate) mod options;
mod password;
pub(crate) mod prepared;
pub(crate) mod program;
pub(crate) mod protocol;
mod pulse;
mod running;
mod sockets;
pub(crate) mod thread;
mod transfer;
mod warnings;

pub use addresses::{client_name, host_and_port, server_name};
pub use error::{AddressError, DoubtfulName, HostError, Warning, Wording};
pub use figures::Figures;
pub use frontend::{GatewayFrontend, simulated_frontend};
pub use members::ClusterView;
pub use monitoring::Published;
pub use options::Options;
pub use password::{PasswordCheck, is_equal};
pub use prepared::Prepared;
pub use protocol::{CallError, NodeInfo, Protocol, REDIS_VERSION, Server, ServerMessage};
pub use running::{Answer, Running};
pub use runtime::internal::Admission;
pub use sockets::Sockets;
