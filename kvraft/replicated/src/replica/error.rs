//! Why a request has no result, and why a server can't run.

use serde::Serialize;
use std::fmt;

/// Why a call or a read has no result. [`may_be_done`](Error::may_be_done) tells whether a call may
/// have had an effect.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Error {
    /// No majority has answered in time, or this server has ended meanwhile. The operation may be
    /// done, or may still be. With a [`RequestId`](crate::RequestId), it can be repeated.
    Unknown,
    /// The [`RequestId`](crate::RequestId) is too old, or of another cluster. If an earlier call
    /// had it, that may be done.
    Forgotten,
    /// The operation is done, but its reply is too long, or serde would change it.
    BadReply(String),
    /// This server hasn't reached a majority in time, or has no state yet. Or the leader's program
    /// lacks the operation's level.
    Unavailable,
    /// `apply`, a disk or a link is busy with earlier calls, so this one couldn't get its reply in
    /// time. Or 100,000 requests, or 256 MiB of them, wait at this server.
    Busy,
    /// The disks of a majority are full, or the log grows faster than snapshots shorten it.
    NoRoom,
    /// The term of [`call_as_leader`](crate::Replica::call_as_leader) is over.
    NotLeader,
    /// The operation is too long, or serde would change it.
    BadOperation(String),
    /// The closure has panicked, with this message. The server goes on.
    Panicked(String),
    /// This server has ended, or is about to. [`stop`](crate::Replica::stop) returns the reason.
    /// The [status](crate::Status::ended) has it only when the ports and the folder are free.
    Stopped,
    /// The [`RequestId`](crate::RequestId) belongs to another operation, which is done.
    ReusedId,
    /// Serde would change the state of a view or a backup, or a feed's cursor isn't a
    /// key of its table.
    BadState(String),
    /// The file of a [backup](crate::Replica::backup) exists, or can't be written.
    Backup(String),
    /// At least this many rows were inserted behind the cursor of a [`Feed`](crate::Feed), or were
    /// removed before it delivered them. See
    /// [`next_despite_skips`](crate::Feed::next_despite_skips).
    SkippedRows(u64),
}

impl Error {
    /// Returns false if this call has changed nothing, and never will.
    pub fn may_be_done(&self) -> bool {
        matches!(self, Self::Unknown | Self::Forgotten | Self::BadReply(_))
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Unknown => "unknown outcome: no majority has answered in time, a server lacks the operation's level, or this one has ended. It may still take effect",
            Self::Forgotten => "unknown outcome: the servers don't remember this request id, which is too old or of another cluster",
            Self::BadReply(why) => return write!(f, "the operation is done, but its reply can't be sent: {why}"),
            Self::Unavailable => "nothing was done: this server reaches no majority or has no state yet, or the leader lacks the operation's level. If the cluster is new, it needs all of its servers",
            Self::Busy => "nothing was done: the cluster is busy with earlier calls, so this request couldn't get its reply in time. Send fewer, or try again later",
            Self::NoRoom => "nothing was done: disks are full, or snapshots don't keep up with the log",
            Self::NotLeader => "nothing was done: that leader's term is over",
            Self::BadOperation(why) => return write!(f, "nothing was done: the operation can't be stored: {why}"),
            Self::Panicked(why) => return write!(f, "the closure has panicked: {why}"),
            Self::Stopped => "nothing was done: this server has ended, or is about to. `stop()` returns the reason",
            Self::ReusedId => "nothing was done: another operation has used this request id. Each operation needs its own",
            Self::BadState(why) => return write!(f, "the state can't be read in this way: {why}"),
            Self::Backup(why) => why,
            Self::SkippedRows(count) => return write!(f, "the feed has skipped rows, at least {count}: their keys weren't above its cursor, or they were removed before their delivery. Use keys that grow, and go on with `Feed::next_despite_skips`"),
        })
    }
}

impl std::error::Error for Error {}

/// Why a server can't start or go on, and what to do about it.
#[derive(Clone, PartialEq, Eq, Hash, Serialize)]
pub struct ServerError {
    kind: ServerErrorKind,
    message: String,
}

/// The cause of a [`ServerError`], for programs. Its text has the details for people.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize)]
#[non_exhaustive]
pub enum ServerErrorKind {
    /// An option or an argument is invalid.
    InvalidOption,
    /// Another program listens on a port of this server.
    AddressInUse,
    /// Another server uses the data directory.
    DirectoryInUse,
    /// The data directory belongs to another server or cluster, or is outdated or not prepared.
    WrongDirectory,
    /// A data directory or a backup is damaged.
    Damaged,
    /// The program can't read the data, mostly because a later version has written it. Or it can't
    /// read its own initial state.
    Unreadable,
    /// The system has refused to read or write a file.
    Io,
    /// The server has been removed from its cluster.
    Removed,
    /// The server is [in the minority](crate::Builder::stop_in_minority), or was before a restart.
    Differs,
    /// The machine or the server has panicked.
    Panicked,
    /// An [`Admin`](crate::Admin) can use none of its servers.
    Unreachable,
    /// The leader refuses a change of the membership.
    Refused,
    /// A change of the membership isn't confirmed, and may still happen.
    TimedOut,
    /// Another cause. A later version may give it a kind of its own.
    Other,
}

impl ServerError {
    pub(crate) fn new(kind: ServerErrorKind, message: String) -> Self {
        Self { kind, message }
    }

    /// Returns the cause.
    pub fn kind(&self) -> ServerErrorKind {
        self.kind
    }
}

impl fmt::Display for ServerError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

/// Shows the plain text, because `main` prints its error in this way.
impl fmt::Debug for ServerError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl std::error::Error for ServerError {}
