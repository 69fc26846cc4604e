//! Runs any [`Service`](kvraft::rsm::Service) on a real server, and has the operator's commands.
//!
//! Users get the promised items through `replicated` and `kvraft-server`. The other items serve
//! the packages of this workspace, and may change.
//!
//! To start a server, turn its [`Options`] into a [`Prepared`]. Run that on the current thread, or
//! on its own as a [`Running`]. A product adds its behaviour through these traits:
//!
//! | trait | job |
//! |---|---|
//! | [`Protocol`] | turns a client's bytes into operations, and their results into bytes |
//! | [`Dispatch`](dispatch::Dispatch) | takes operations to where they are done |
//! | [`Metrics`](metrics::Metrics) | adds to `INFO`, `/metrics` and `/health` |
//! | [`Links`] | takes over connections from other clusters |
//! | [`Program`] | makes calls from within the server's process |
//!
//! # Layers
//!
//! Each module uses only the modules below it:
//!
//! | module | contents |
//! |---|---|
//! | [`operator`] | backups and membership changes, from outside the cluster |
//! | `running` | a server on a thread of a program, which calls the service |
//! | `prepared` | opens the sockets and the data directory of a server, and runs it |
//! | `options` | the options of a server, and their checks |
//! | `program` | joins the clients of a server with its program |
//! | `frontend` | connects the clients of a server with its gateway |
//! | `calls`, `inbox`, `thread` | pass the calls of a program to its server |
//! | `throttle` | keeps calls out of the log until the leader can apply them soon |
//! | `pace` | applies the entries of a slow service in slices, and measures them |
//! | `transfer` | transfers the leadership before a server stops |
//! | `eraser` | lets deleted data leave the disk |
//! | `keepalive` | tells the other servers that this one is busy, not dead |
//! | `warnings` | logs the troubles of a server |
//! | `info` | the answer to `INFO`, and the metrics |
//! | `members` | the membership, and the command `MEMBERS` |
//! | `figures` | counts requests and their latencies |
//! | `last_backup` | keeps the time of the last good backup |
//! | `memory_limit` | how much memory the process can get |
//! | `monitoring` | serves `/metrics` and `/health` |
//! | `addresses` | where the servers are, and where this one listens |
//! | `ignored` | notices data that a start would ignore |
//! | `error` | why a server can't run, and what its log warns of |
//! | `health` | finds out whether a server can serve clients now |
//! | `hanging_disk` | lets a leader whose disk hangs hand over |
//! | `inspector` | answers the operator's commands |
//! | `dispatch` | what stands between clients and the gateway |
//! | `links` | incoming connections from other clusters |
//! | `metrics` | what a product adds to `INFO`, `/metrics` and `/health` |
//! | `protocol` | what a client's protocol and its server need from each other |
//! | `view` | a cluster as its clients see it |
//! | `data_dir` | tells the data directory of a `Machine` from that of a `Service` |
//! | `sockets` | outgoing connections, real or simulated |
//! | [`resp`] | the wire format of Redis, RESP |
//! | `password` | compares passwords |
//! | `log_target` | the name under which a server logs |

#[expect(clippy::disallowed_types, reason = "it checks which addresses this machine has")]
mod addresses;
pub mod calls;
pub mod data_dir;
pub mod dispatch;
mod eraser;
mod error;
mod figures;
mod frontend;
mod hanging_disk;
pub mod health;
mod ignored;
pub mod inbox;
mod info;
pub mod inspector;
mod keepalive;
mod last_backup;
mod links;
mod log_target;
mod members;
mod memory_limit;
pub mod metrics;
mod monitoring;
pub mod operator;
mod options;
mod pace;
mod password;
mod prepared;
mod program;
mod protocol;
pub mod resp;
mod running;
mod sockets;
pub mod thread;
mod throttle;
mod transfer;
mod view;
mod warnings;

pub use addresses::{SERVER_PORT_OFFSET, client_name, host_and_port, server_name};
pub use error::{AddressError, DoubtfulName, HostError, Warning, Wording};
pub use figures::Figures;
pub use frontend::{GatewayFrontend, simulated_frontend};
pub use links::Links;
pub use members::list_members;
pub use monitoring::{Published, end_metrics, latest_metrics};
pub use options::{Options, UserLogins};
pub use pace::{Stopwatch, real_stopwatch};
pub use password::{PasswordCheck, is_equal};
pub use prepared::Prepared;
pub use program::Program;
pub use protocol::{
    CallError, Hooks, HostInfo, NodeInfo, Protocol, REDIS_VERSION, Server, ServerMessage,
};
pub use running::{Answer, Running};
pub use runtime::internal::Admission;
pub use sockets::Sockets;
pub use throttle::{QueueFigures, Weight};
pub use view::{ClusterView, Member};
