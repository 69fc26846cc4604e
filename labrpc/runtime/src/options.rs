//! The settings of a node, and the figures that it shows.

use crate::journal;
use crate::recording::RecordingOptions;
use crate::tls::Certificates;
use labrpc::Instant;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

/// The settings of a node.
#[derive(Clone, Debug)]
pub struct Options {
    /// This server's number in `servers`, from 0. It is also its [`NodeId`](labrpc::NodeId).
    pub me: u16,
    /// The addresses at which the servers reach each other. An unspecified one, such as
    /// 0.0.0.0:17001, stands for a host in `names` that couldn't be found yet.
    pub servers: Vec<SocketAddr>,
    /// The same addresses as the user wrote them, perhaps with host names. All servers need the
    /// same list, which can't change. The address behind a host name can.
    pub names: Vec<String>,
    /// The address at which this server accepts the others. It differs from the one in `servers`
    /// where packets are forwarded, or if the server listens on all addresses of its machine.
    pub listen: SocketAddr,
    /// The address at which this server accepts clients.
    pub clients: SocketAddr,
    /// How many clients may be connected at a time.
    pub max_clients: usize,
    /// Without certificates, nothing is encrypted, and any program can pose as a server. So all
    /// addresses must then be loopback addresses.
    pub certificates: Option<Certificates>,
    /// The folder with this server's data.
    pub folder: PathBuf,
    /// How the journal uses the folder.
    pub journal: journal::Options,
    /// Whether and how the node records its inputs, in `folder`.
    pub recording: Option<RecordingOptions>,
}

/// Figures about a node, for people who run it.
#[derive(Clone, Debug, Default)]
pub struct Status {
    /// How many other servers this one has a connection to.
    pub connected_servers: usize,
    /// How many clients are connected.
    pub clients: usize,
    /// How often the disk was synced.
    pub syncs: u64,
    /// How long all these syncs have taken together.
    pub sync_time: Duration,
    /// The longest sync.
    pub longest_sync: Duration,
    /// The longest step of the process. The node did nothing else meanwhile.
    pub longest_step: Duration,
    /// The size of the data folder, in bytes.
    pub disk_bytes: u64,
    /// Whether the disk has room. If not, this server refuses most writes while it leads.
    pub has_room: bool,
    /// When answers to clients were last sent.
    pub last_sent: Option<Instant>,
}
