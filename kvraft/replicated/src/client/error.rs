//! Why a client has no result.

use crate::replica::error::Error as ReplicaError;
use std::fmt;

/// Why a client can't connect, or why a call has no result.
/// [`may_be_done`](Error::may_be_done) tells whether the call may have had an effect.
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct Error {
    kind: ErrorKind,
    may_be_done: bool,
    can_resume: bool,
    message: String,
}

/// The cause of an [`Error`], for programs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum ErrorKind {
    /// No server with a majority (quorum) has answered within the timeout.
    Unavailable,
    /// The servers can't tell whether they have done the write. They have dropped its session or
    /// its reply, or the only group that knew is gone.
    Forgotten,
    /// A server has answered with an error, such as `WRONGTYPE …` or `OOM …`.
    Refused,
    /// The servers don't accept this client's password, user, database or use of TLS.
    Denied,
    /// An address belongs to another cluster, or to another kind of server.
    WrongServer,
    /// An option or a request is invalid.
    Invalid,
    /// The reply is too long, or can't be decoded.
    BadReply,
    /// 100,000 calls, or 256 MiB of them, wait in this client, or nearly as many for one group. Or
    /// a `Machine` has so many calls that this one couldn't get its reply in time.
    Busy,
    /// The client's thread can't start, or has failed.
    Stopped,
    /// The program has [cancelled](crate::Pending::cancel) the call.
    Cancelled,
}

impl Error {
    pub(super) fn new(kind: ErrorKind, message: impl Into<String>) -> Self {
        Self { kind, may_be_done: false, can_resume: false, message: message.into() }
    }

    pub(super) fn with_doubt(self, may_be_done: bool) -> Self {
        Self { may_be_done, ..self }
    }

    pub(super) fn with_resumption(self, can_resume: bool) -> Self {
        Self { can_resume, ..self }
    }

    pub(super) fn busy() -> Self {
        let message =
            "a client holds at most 100,000 calls, or 256 MiB: send fewer or shorter ones";
        Self::new(ErrorKind::Busy, message)
    }

    pub(super) fn too_late() -> Self {
        let message = "the cluster is busy with earlier calls, so this one couldn't get its reply in time: send fewer, or try again later";
        Self::new(ErrorKind::Busy, message).with_resumption(true)
    }

    pub(super) fn cancelled() -> Self {
        Self::new(ErrorKind::Cancelled, "the call is cancelled").with_resumption(true)
    }

    pub(super) fn not_resumable() -> Self {
        let message = "the call has had its final result: check `can_resume` before `resume`";
        Self::new(ErrorKind::Invalid, message).with_doubt(true)
    }

    /// Returns the cause.
    pub fn kind(&self) -> ErrorKind {
        self.kind
    }

    /// Returns false if the call has changed nothing, and never will unless it is resumed.
    /// Otherwise it may have taken effect, or still may, but not twice.
    pub fn may_be_done(&self) -> bool {
        self.may_be_done
    }

    /// Returns whether the call can be [resumed](crate::Pending::resume), to get its one result.
    /// That is so after a timeout or a cancellation, and after a refusal that hides the outcome of
    /// an earlier copy.
    pub fn can_resume(&self) -> bool {
        self.can_resume
    }

    /// Returns the details. For [`ErrorKind::Refused`], that is the server's error with its code.
    pub fn message(&self) -> &str {
        &self.message
    }
}

/// For a function that uses both a [`Replica`](crate::Replica) and a client.
impl From<ReplicaError> for Error {
    fn from(error: ReplicaError) -> Self {
        let kind = match error {
            ReplicaError::Unknown | ReplicaError::Unavailable => ErrorKind::Unavailable,
            ReplicaError::Forgotten => ErrorKind::Forgotten,
            ReplicaError::BadReply(_) => ErrorKind::BadReply,
            ReplicaError::Busy => ErrorKind::Busy,
            ReplicaError::Stopped => ErrorKind::Stopped,
            _ => ErrorKind::Refused,
        };
        Self::new(kind, error.to_string()).with_doubt(error.may_be_done())
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let outcome =
            if self.may_be_done { "it may have taken effect" } else { "nothing was done" };
        write!(f, "{} ({outcome})", self.message)
    }
}

/// Shows the plain text, because `main` prints its error in this way.
impl fmt::Debug for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl std::error::Error for Error {}
