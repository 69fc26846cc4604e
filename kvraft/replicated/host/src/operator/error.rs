//! Why a command of the operator fails.
//!
//! The texts here name no option and no command, because the library and the command line have
//! different ones. Each of the two adds its own advice.

use super::client::ClientError;
use crate::error::{AddressError, HostError};
use kvraft_engine::{RefusalReason, WaitReason};
use runtime::JournalError;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;
use std::{fmt, io};

/// Why a membership change isn't confirmed.
#[derive(Debug)]
pub enum AdminError {
    /// Has each named address, and why its server is of no use. The text lacks this list.
    NoUsableServer(Vec<(String, Unusable)>),
    /// The leader refuses the change.
    Refused(RefusalReason),
    /// The change may still happen.
    TimedOut {
        /// How long the client has waited.
        timeout: Duration,
        /// The latest reason for the delay.
        last: Delay,
    },
    /// An answer to `MEMBERS` can't be parsed.
    InvalidAnswer {
        /// The address of the server.
        server: String,
        /// The text that it has sent.
        answer: String,
    },
    /// The new address is invalid.
    Address(AddressError),
    /// The new address stands for all addresses of a machine.
    UnspecifiedAddress,
    /// The new address needs a port of this member, but isn't written as the member's address.
    SamePort {
        /// The number of the member.
        id: usize,
        /// The address of the member.
        address: String,
    },
    /// Other machines could reach the new address without TLS.
    NeedsCertificates(SocketAddr),
    /// The data directory has the new address, but belongs to another cluster.
    OtherCluster(PathBuf),
    /// The data directory has the new address, but its server can't take part again.
    OldFolder {
        /// The data directory.
        folder: PathBuf,
        /// The number of its server.
        id: usize,
        /// The address of its server.
        address: String,
    },
    /// The data directory is prepared already, but not as the replacement of the server `old`.
    NotReplacing {
        /// The data directory.
        folder: PathBuf,
        /// The number of its server.
        id: usize,
        /// The number of the server to replace.
        old: usize,
    },
    /// The data directory can't be written, or the system fails in another way.
    System(runtime::Error),
}

impl fmt::Display for AdminError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NoUsableServer(_) => f.write_str("none of the named servers can be used"),
            Self::Refused(reason) => reason.fmt(f),
            Self::TimedOut { timeout, last } => {
                write!(f, "not confirmed within {timeout:?}: {last}")
            }
            Self::InvalidAnswer { server, answer } => write!(f, "{server} answers {answer:?}"),
            Self::Address(error) => write!(f, "the new server: {error}"),
            Self::UnspecifiedAddress => {
                f.write_str("name the address at which the others reach the new server")
            }
            Self::SamePort { id, address } => write!(
                f,
                "server {id} needs the same port. To replace it, write its address as {address}"
            ),
            Self::NeedsCertificates(address) => HostError::NeedsCertificates(*address).fmt(f),
            Self::OtherCluster(folder) => {
                write!(
                    f,
                    "{} belongs to another cluster: name an empty directory",
                    folder.display()
                )
            }
            Self::OldFolder { folder, id, address } => write!(
                f,
                "{} is the old directory of server {id} at {address}: name an empty one",
                folder.display()
            ),
            Self::NotReplacing { folder, id, old } => write!(
                f,
                "{} is the directory of server {id}, but the cluster doesn't confirm that it \
                 replaces server {old}. If it has never run, empty the directory, and repeat this. \
                 Otherwise remove server {old}",
                folder.display()
            ),
            Self::System(error) => error.fmt(f),
        }
    }
}

impl AdminError {
    /// Returns why the servers that were asked are of no use, if that is the error.
    pub fn unusable_servers(&self) -> impl Iterator<Item = &Unusable> {
        let failures = if let Self::NoUsableServer(all) = self { &all[..] } else { &[] };
        failures.iter().map(|(_, why)| why)
    }
}

impl std::error::Error for AdminError {}

impl From<runtime::Error> for AdminError {
    fn from(error: runtime::Error) -> Self {
        Self::System(error)
    }
}

/// Why a server is of no use for a membership change.
#[derive(Debug)]
pub enum Unusable {
    /// It can't be reached, or refuses the command.
    Client(ClientError),
    /// Its answer lacks the id of its cluster.
    NoClusterId,
    /// It belongs to another cluster.
    OtherCluster,
    /// The named servers are of several clusters. Has the members of this server's.
    OneOfSeveral(Vec<String>),
    /// Its cluster knows none of these addresses, which are most of the named ones.
    Outnumbered(Vec<String>),
}

impl Unusable {
    /// Returns whether the server runs, but waiting doesn't make it usable.
    pub fn is_refusal(&self) -> bool {
        match self {
            Self::Client(ClientError::Removed) | Self::NoClusterId => false,
            Self::Client(ClientError::Io(error)) if error.kind() == io::ErrorKind::InvalidInput => {
                true
            }
            Self::Client(error) => error.is_refusal(),
            Self::OtherCluster | Self::OneOfSeveral(_) | Self::Outnumbered(_) => true,
        }
    }

    /// Returns whether a program has accepted the connection, and kept it open or answered.
    pub fn is_listening(&self) -> bool {
        match self {
            Self::Client(ClientError::Io(error)) => {
                self.is_refusal() || error.kind() == io::ErrorKind::WouldBlock
            }
            _ => true,
        }
    }
}

impl fmt::Display for Unusable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Client(ClientError::UnknownCommand(_)) => {
                f.write_str("its program can't change the servers: update it")
            }
            Self::Client(ClientError::Io(error)) if error.kind() == io::ErrorKind::WouldBlock => {
                f.write_str("no answer within a second")
            }
            Self::Client(error) => error.fmt(f),
            Self::NoClusterId => f.write_str("it doesn't name its cluster"),
            Self::OtherCluster => f.write_str("it runs another cluster, with other directories"),
            Self::OneOfSeveral(members) => write!(
                f,
                "it is of the cluster {}, but another named server is of another cluster: name \
                 only one cluster",
                members.join(",")
            ),
            Self::Outnumbered(unknown) => write!(
                f,
                "it may be of another cluster, because it doesn't know {}, which don't answer: if \
                 it is the right server, leave those out",
                unknown.join(",")
            ),
        }
    }
}

/// What a membership change waits for.
#[derive(Debug)]
pub enum Delay {
    /// No leader answers.
    NoLeader,
    /// The leader has named this reason.
    Leader(WaitReason),
}

impl fmt::Display for Delay {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NoLeader => f.write_str(
                "no leader answers: it is busy, no majority is up, or its program is too old",
            ),
            Self::Leader(reason) => reason.fmt(f),
        }
    }
}

/// Why a backup can't be made.
#[derive(Debug)]
pub enum BackupError {
    /// This file exists already.
    Exists(PathBuf),
    /// The file was begun, and is deleted again.
    Unfinished {
        /// The path of the backup.
        file: PathBuf,
        /// The error that has interrupted it.
        cause: Box<Self>,
    },
    /// No data directory was named.
    NoFolders,
    /// This path isn't a readable data directory.
    NotAFolder(PathBuf),
    /// The data directory is of a `Machine`, but the program has a `Service`.
    FolderOfMachine(PathBuf),
    /// The data directory is of a `Service`, but the program has a `Machine`.
    FolderOfService(PathBuf),
    /// The cluster is one of several groups, so it has only a part of the data.
    FoldersOfGroup,
    /// These two data directories belong to different clusters.
    DifferentClusters(PathBuf, PathBuf),
    /// This data directory has no state yet.
    NoData(PathBuf),
    /// The backup would lack data that the directories once had. Has a text for each loss.
    WouldLose(Vec<String>),
    /// The damage leaves no state at all. Has a text that says where it is.
    NothingLeft(String),
    /// A journal can't be read.
    Journal {
        /// The data directory.
        folder: PathBuf,
        /// What is wrong with its journal.
        error: JournalError,
    },
    /// The snapshot or the log can't be applied, for this reason.
    InvalidState {
        /// The data directory.
        folder: PathBuf,
        /// What is wrong with its state.
        why: String,
    },
    /// The backup can't be written.
    Io(io::Error),
}

impl BackupError {
    /// Returns the innermost error, with which the text ends.
    pub fn first_cause(&self) -> &Self {
        match self {
            Self::Unfinished { cause, .. } => cause.first_cause(),
            _ => self,
        }
    }
}

impl fmt::Display for BackupError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Exists(file) => write!(f, "{} exists: choose another file", file.display()),
            Self::Unfinished { file, cause } => {
                write!(f, "the backup {} is not finished: {cause}", file.display())
            }
            Self::NoFolders => f.write_str("name a directory"),
            Self::NotAFolder(folder) => write!(
                f,
                "{}: it isn't the data directory of a server, or this user can't read it",
                folder.display()
            ),
            Self::FolderOfMachine(folder) => write!(
                f,
                "{}: it is of a `replicated::Machine`: use `replicated::backup_folders` in its \
                 program",
                folder.display()
            ),
            Self::FolderOfService(folder) => {
                write!(f, "{}: it isn't of a `replicated::Machine`", folder.display())
            }
            Self::FoldersOfGroup => f.write_str("these directories are of a group"),
            Self::DifferentClusters(one, other) => {
                write!(
                    f,
                    "{} and {} belong to different clusters: name the directories of only one",
                    one.display(),
                    other.display()
                )
            }
            Self::NoData(folder) => {
                write!(f, "{} has no data yet: name other directories", folder.display())
            }
            Self::WouldLose(losses) => {
                f.write_str("it would lack data.")?;
                losses.iter().try_for_each(|loss| write!(f, "\n- {loss}."))
            }
            Self::NothingLeft(damage) => write!(
                f,
                "{damage}. Name more data directories if there are any, or restore an earlier \
                 backup"
            ),
            Self::Journal { folder, error } => write!(f, "{}: {error}", folder.display()),
            Self::InvalidState { folder, why } => write!(f, "{}: {why}", folder.display()),
            Self::Io(error) => error.fmt(f),
        }
    }
}

impl std::error::Error for BackupError {}

impl From<io::Error> for BackupError {
    fn from(error: io::Error) -> Self {
        Self::Io(error)
    }
}

/// Why a backup can't be restored. The text calls the file "it".
#[derive(Debug)]
pub enum RestoreError {
    /// The file can't be opened.
    CannotOpen(io::Error),
    /// The file ends early, or can't be read to its end.
    Incomplete(io::Error),
    /// The file has no header that this version knows.
    UnknownFormat,
    /// The file is an RDB file or an append-only file, as the text says.
    OfRedis(&'static str),
    /// The file has one backup for each group of a store.
    SeveralGroups,
    /// The length of a part is impossible.
    PartTooLong,
    /// The service doesn't know the level of the state. The text names both levels.
    LaterLevel(String),
    /// The service can't load a part, for this reason.
    InvalidPart(String),
    /// The parts make no complete state, for this reason.
    InvalidState(String),
    /// The contents don't match their checksum.
    WrongChecksum,
    /// The checksum is right, but the service can't load the state, for this reason.
    CannotLoad(String),
    /// The data directory isn't empty, is in use or can't be written.
    Folder(runtime::Error),
}

impl fmt::Display for RestoreError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::CannotOpen(error) => error.fmt(f),
            Self::Incomplete(error) => write!(f, "it is damaged or incomplete ({error})"),
            Self::UnknownFormat => {
                f.write_str("it isn't a backup, or another version of kvraft made it")
            }
            Self::OfRedis(kind) => write!(
                f,
                "it is {kind} of Redis or Valkey, not a backup of kvraft. Start a Redis with this \
                 file, and copy its keys with 'kvraft import'"
            ),
            Self::SeveralGroups => f.write_str("it has several groups"),
            Self::PartTooLong => f.write_str("it is damaged"),
            Self::LaterLevel(why) => f.write_str(why),
            Self::InvalidPart(why) => write!(f, "it is damaged, or of another service: {why}"),
            Self::InvalidState(why) => write!(f, "it is damaged: {why}"),
            Self::WrongChecksum => f.write_str("its checksum is wrong: it is damaged"),
            Self::CannotLoad(why) => write!(
                f,
                "its checksum is right, but it is of another service or a later version: {why}"
            ),
            Self::Folder(error) => error.fmt(f),
        }
    }
}

impl std::error::Error for RestoreError {}

impl From<runtime::Error> for RestoreError {
    fn from(error: runtime::Error) -> Self {
        Self::Folder(error)
    }
}

/// Returns a failure of the disk or the system, for which there is no remedy.
pub(super) fn system_error(error: impl fmt::Display) -> runtime::Error {
    error.to_string().into()
}
