//! The small types of the interface: terms, log indexes, configuration and status.

use labrpc::{NodeId, display};
use serde::{Deserialize, Serialize};
use std::fmt;
use std::ops::Range;
use std::time::Duration;

/// A term: Raft's logical clock (section 5.1). Each term has at most one leader.
///
/// ```
/// use raft::Term;
/// assert!(Term::default() < Term::default().next());
/// assert_eq!(Term::new(3).to_string(), "t3");
/// ```
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Term(u64);

/// A position in the log. The first entry is at index 1, as in figure 2; index 0 is the position
/// before it.
///
/// ```
/// use raft::Index;
/// assert_eq!(Index::BEFORE_FIRST.next(), Index::new(1));
/// assert_eq!(Index::new(1).prev(), Index::BEFORE_FIRST);
/// ```
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Index(u64);

impl Term {
    /// Creates a term from its number.
    pub const fn new(number: u64) -> Self {
        Self(number)
    }

    /// Returns the term's number.
    pub const fn get(self) -> u64 {
        self.0
    }

    /// Returns the following term.
    #[must_use]
    pub const fn next(self) -> Self {
        Self(self.0 + 1)
    }
}

impl Index {
    /// The position before the first entry. All logs agree there.
    pub const BEFORE_FIRST: Self = Self(0);

    /// Creates an index from its number.
    pub const fn new(number: u64) -> Self {
        Self(number)
    }

    /// Returns the index's number.
    pub const fn get(self) -> u64 {
        self.0
    }

    /// Returns the following index.
    #[must_use]
    pub const fn next(self) -> Self {
        Self(self.0 + 1)
    }

    /// Returns the preceding index. For [`BEFORE_FIRST`](Self::BEFORE_FIRST), returns
    /// `BEFORE_FIRST` itself.
    #[must_use]
    pub const fn prev(self) -> Self {
        Self(self.0.saturating_sub(1))
    }

    /// Iterates over the indexes from `from` to `to`, both included.
    pub fn span(from: Self, to: Self) -> impl DoubleEndedIterator<Item = Self> {
        (from.0..=to.0).map(Self)
    }
}

/// Identifies a log entry. Entries with the same `LogId` have the same command, even in the logs of
/// different servers (section 5.3).
///
/// Ids are ordered by term, then by index. So comparing the last entries of two logs with `>=` is
/// the check for "at least as up-to-date" in section 5.4.1.
///
/// ```
/// use raft::LogId;
/// let (shorter, longer) = (LogId::new(3, 1), LogId::new(2, 9));
/// assert!(shorter > longer, "a later term beats a longer log");
/// ```
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct LogId {
    /// The term of the leader that created the entry.
    pub term: Term,
    /// The entry's position in the log.
    pub index: Index,
}

impl LogId {
    /// The position before the first entry. All logs agree there.
    pub const BEFORE_FIRST: Self = Self { term: Term(0), index: Index::BEFORE_FIRST };

    /// Creates the id of the entry of `term` at `index`.
    pub const fn new(term: u64, index: u64) -> Self {
        Self { term: Term(term), index: Index(index) }
    }
}

display!(Term, self, "t{}", self.0);
display!(Index, self, "{}", self.0);
display!(LogId, self, "{}@{}", self.index, self.term);
display!(ReadId, self, "r{}", self.0);

/// Identifies a read among all reads of one server. Later reads have higher ids, but a server that
/// has restarted uses its old ids again.
///
/// ```
/// use raft::ReadId;
/// assert!(ReadId::new(1) < ReadId::new(2));
/// assert_eq!(ReadId::new(7).to_string(), "r7");
/// ```
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct ReadId(u64);

impl ReadId {
    /// Creates a read id from its number.
    pub const fn new(number: u64) -> Self {
        Self(number)
    }

    /// Returns the id's number.
    pub const fn get(self) -> u64 {
        self.0
    }
}

/// The error of a server that is not the leader.
///
/// ```
/// use labrpc::{NodeId, display};
/// use raft::NotLeader;
/// assert_eq!(
///     NotLeader { leader: Some(NodeId::new(2)) }.to_string(),
///     "not the leader; the leader is n2",
/// );
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct NotLeader {
    /// The leader of the current term, if this server knows it.
    pub leader: Option<NodeId>,
}

impl fmt::Display for NotLeader {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.leader {
            Some(leader) => write!(f, "not the leader; the leader is {leader}"),
            None => write!(f, "not the leader; the leader is unknown"),
        }
    }
}

impl std::error::Error for NotLeader {}

/// The longest command that a log entry can hold, in bytes. An append with such an entry is just
/// small enough to be decoded: see [`labgob::LENGTH_LIMIT`].
pub const COMMAND_LIMIT: usize = labgob::LENGTH_LIMIT - 32;

/// What a server reports about itself.
///
/// ```
/// use raft::{Index, LogId, Status, Term};
/// # let status = Status {
/// #     term: Term::new(2), is_leader: true, last: LogId::new(2, 8), commit: Index::new(7),
/// #     refused: 0,
/// # };
/// // A leader whose last entry is not committed yet.
/// assert!(status.is_leader && status.last.term == status.term);
/// assert_eq!(status.last.index, status.commit.next());
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Status {
    /// The server's current term.
    pub term: Term,
    /// Whether the server believes that it leads this term.
    pub is_leader: bool,
    /// The last entry of the server's log.
    pub last: LogId,
    /// The highest index that the server knows to be committed.
    pub commit: Index,
    /// The number of messages that the server refused because no correct server can have sent them;
    /// 0 if it doesn't check messages.
    pub refused: u64,
}

/// The settings of a server.
///
/// The defaults suit the labs: a leader sends ten heartbeats a second, and a failed leader is
/// usually replaced within a second. On a real network, turn on `pre_vote` and `check_quorum`.
///
/// ```
/// use raft::Config;
/// let pipelined = Config { max_in_flight: 16, max_entries: 6, ..Config::default() };
/// assert!(pipelined.heartbeat < pipelined.election_timeout.start);
/// let real = Config { pre_vote: true, check_quorum: true, ..Config::default() };
/// assert_ne!(real, Config::default());
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Config {
    /// How long a follower waits to hear from a leader before it starts an election. Each wait is a
    /// new random duration in this range (section 5.2). The timeout should be several times as long
    /// as `heartbeat`, and as the round-trip time between servers.
    pub election_timeout: Range<Duration>,
    /// The interval at which an idle leader sends heartbeats.
    pub heartbeat: Duration,
    /// How long a leader waits for a reply before it resends entries, or the heartbeats that
    /// confirm a read. If replies usually take longer, the leader sends all entries twice. The wait
    /// grows by this time for each MiB in flight to the follower, because a link may be slow.
    pub retry: Duration,
    /// The maximum number of entries in one `AppendEntries` request, from 1 to 1024. Without a
    /// limit, a follower that was cut off for long would be sent all missing entries in one
    /// message.
    pub max_entries: usize,
    /// The maximum size of the entries in one `AppendEntries` request, in bytes, from 1 to
    /// [`labgob::LENGTH_LIMIT`]. A larger entry is sent alone.
    pub max_append_bytes: usize,
    /// The maximum number of `AppendEntries` requests that can await a reply from the same
    /// follower, from 1 to 64. Heartbeats don't count. With a limit of 1, new commands wait for the
    /// reply, and then share a request. A higher limit lowers the latency but needs more messages.
    pub max_in_flight: usize,
    /// The number of entries that stay in the log although the snapshot covers them. With a few
    /// such entries, a follower that lags a little needs no snapshot. The labs' tests expect 0.
    pub snapshot_tail: u64,
    /// The maximum size in bytes of the entries that `snapshot_tail` keeps. Without a limit, large
    /// entries could fill the log even directly after a snapshot.
    pub snapshot_tail_bytes: usize,
    /// Whether a server starts an election only after a majority has said that it would vote for it
    /// (*pre-vote*). Then a server that has lost only its own connection to the leader doesn't
    /// depose the leader. Also, a server can start an election soon after the connection to the
    /// leader [broke](crate::Consensus::on_lost). Turn on `check_quorum` too: followers that hear a
    /// leader but can't reply to it refuse every other leader.
    pub pre_vote: bool,
    /// Whether a leader steps down if no majority has replied to it for the longest election
    /// timeout. Without this, a leader that is cut off leads until it hears of a later term.
    pub check_quorum: bool,
    /// Whether a leader sends new commands, and the heartbeats that confirm new reads, only at its
    /// next wake-up, which is then due at once. So everything that the driver hands over before
    /// that wake-up shares one request to each follower. The labs leave this off, but a solution
    /// of lab 2 may batch anyway.
    pub batching: bool,
    /// The additional time that a server in term 0 waits for a leader after it has booted. In a new
    /// cluster, the server with the shortest delay usually becomes the first leader.
    pub first_election_delay: Duration,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            election_timeout: Duration::from_millis(400)..Duration::from_millis(800),
            heartbeat: Duration::from_millis(100),
            retry: Duration::from_millis(50),
            max_entries: 64,
            max_append_bytes: 1 << 20,
            max_in_flight: 1,
            snapshot_tail: 0,
            snapshot_tail_bytes: 1 << 20,
            pre_vote: false,
            check_quorum: false,
            batching: false,
            first_election_delay: Duration::ZERO,
        }
    }
}

/// A safe way to differ from the Raft of lab 2, which an implementation can
/// [declare](crate::Consensus::freedoms). The scenarios notice the first four by themselves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Freedom {
    /// A new leader appends an entry of its own (section 8).
    /// [`next_applied`](crate::Consensus::next_applied) must return it as an empty command.
    NoOp,
    /// A server asks for pre-votes even if [`Config::pre_vote`] is false (the dissertation, 9.6).
    PreVote,
    /// A server may drop a request of an earlier term without a reply, as the network may.
    DropsStaleRequests,
    /// A candidate doesn't repeat a lost vote request, but waits for its next election.
    RequestsVotesOnce,
    /// The Raft saves nothing, so no server may restart.
    NoDisk,
    /// The Raft never compacts its log, so the scenarios of lab 2 don't call
    /// [`snapshot`](crate::Consensus::snapshot).
    NoSnapshots,
}
