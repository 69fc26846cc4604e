//! The configuration of a server.

use kvraft::rsm::Reads;
use serde::{Deserialize, Serialize};

/// The configuration of a [`Server`](super::Server). The first three fields are those of
/// [`kvraft::rsm::Config`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Config {
    /// Raft's configuration.
    pub raft: raft::Config,
    /// The size of the log, in bytes, at which to take a snapshot. `None` means never.
    pub max_raft_state: Option<usize>,
    /// How reads are served.
    pub reads: Reads,
    /// Servers tell each other when their disks are full. Then a leader without room makes way for
    /// a server with room, and writes are refused only while a majority has no room. By default, a
    /// leader checks only its own disk.
    pub shares_room: bool,
    /// Saves, sends and loads snapshots in parts of about this many bytes, so that a large state
    /// doesn't stop the server. All servers need the same setting. `None` treats the state as a
    /// whole.
    pub part_bytes: Option<usize>,
}

impl From<kvraft::rsm::Config> for Config {
    fn from(config: kvraft::rsm::Config) -> Self {
        let kvraft::rsm::Config { raft, max_raft_state, reads } = config;
        Self { raft, max_raft_state, reads, shares_room: false, part_bytes: None }
    }
}
