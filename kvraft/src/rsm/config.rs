//! The configuration of a server.

use serde::{Deserialize, Serialize};

/// How reads are served.
///
/// ```
/// use kvraft::rsm::Reads;
/// assert_eq!(Reads::default(), Reads::Log);
/// ```
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Reads {
    /// Through the log, like writes.
    #[default]
    Log,
    /// By the leader without a log entry, after it has confirmed that it still leads (the
    /// dissertation, section 6.4). If the Raft below doesn't support this, reads go through the
    /// log.
    Index,
}

/// The configuration of a [`Server`](super::Server).
///
/// ```
/// use kvraft::rsm::{Config, Reads};
/// let config = Config { max_raft_state: Some(1_000), reads: Reads::Index, ..Config::default() };
/// assert_eq!(config.raft.snapshot_tail, 0);
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Config {
    /// Raft's configuration. Entries that stay in the log because of `snapshot_tail` count towards
    /// `max_raft_state`.
    pub raft: raft::Config,
    /// The server takes a snapshot when the Raft state (term, vote and log) reaches this
    /// number of bytes: the labs' `maxraftstate`. `None` disables snapshots.
    #[doc(alias = "maxraftstate")]
    pub max_raft_state: Option<usize>,
    /// How reads are served.
    pub reads: Reads,
}
