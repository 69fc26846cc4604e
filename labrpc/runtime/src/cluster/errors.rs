//! The reasons to refuse a data directory that have a [`Remedy`].
//!
//! `has_list` says whether the membership has ever changed. From then on, a server can't rejoin
//! with a new directory, but must be replaced.

use crate::access::Login;
use crate::error::{Cause, Error, Remedy};
use crate::journal::{Journal, JournalError};
use std::path::Path;

pub(super) fn old_folder(folder: &Path, has_list: bool) -> Error {
    let problem = format!(
        "{} is an old directory of this server, or the server has run with an old copy of it, \
         which lacked what the server had acknowledged. If there is another directory, start the \
         server with that",
        folder.display()
    );
    otherwise_replace(&problem, folder, has_list)
}

/// Refuses a data directory without a journal.
pub(crate) fn check_log(folder: &Path, has_list: bool) -> Result<(), Error> {
    match Journal::exists(folder) {
        Ok(true) => Ok(()),
        Ok(false) => Err(missing_log(folder, has_list)),
        Err(error) => Err(unusable_journal(&error.into(), has_list)),
    }
}

fn missing_log(folder: &Path, has_list: bool) -> Error {
    let problem = format!(
        "{} belongs to a cluster, but the log of this server is missing. Without it, the server \
         could undo writes that were acknowledged. If files were moved, put them back",
        folder.display()
    );
    otherwise_replace(&problem, folder, has_list)
}

fn otherwise_replace(problem: &str, folder: &Path, has_list: bool) -> Error {
    let (step, remedy) = if has_list {
        ("replace the server", Remedy::AddServer)
    } else {
        ("prepare it to rejoin the cluster", Remedy::Rejoin(folder.into()))
    };
    let text = format!("{problem}. Otherwise, delete {}, and {step}", folder.display());
    Error::with_remedy(text, remedy)
}

pub(crate) fn unusable_journal(error: &JournalError, has_list: bool) -> Error {
    let cause = match error {
        JournalError::InUse(_) => Cause::FolderInUse,
        JournalError::Format { .. } => Cause::UnknownFormat,
        JournalError::Damaged { .. } => Cause::Damaged,
        JournalError::Io(_) => Cause::Disk,
    };
    if cause != Cause::Damaged {
        return Error::from(error.to_string()).because(cause);
    }
    let remedy = if has_list { Remedy::AddServer } else { Remedy::RejoinElsewhere };
    Error::with_remedy(format!("{error}. Prepare an empty directory"), remedy).because(cause)
}

/// The data directory is empty, but the cluster of this many first servers is complete.
pub(super) fn lost_folder(folder: &Path, cluster: u64, servers: usize) -> Error {
    let problem = format!(
        "the cluster {cluster:016x} exists already, but the directory of this server is empty. \
         Without its votes and its log, it could undo writes that were acknowledged. If its disk \
         isn't mounted or the directory was moved, put it back at {}",
        folder.display()
    );
    if servers < 3 {
        let step = "begin a new cluster with a backup: a cluster of two can't replace a directory";
        return format!("{problem}. Otherwise, {step}").into();
    }
    let step = "if all other servers have their directories, prepare it to rejoin the cluster";
    Error::with_remedy(format!("{problem}. Otherwise, {step}"), Remedy::Rejoin(folder.into()))
}

/// The data directory is empty, and the membership of the cluster has changed.
pub(super) fn not_added(folder: &Path) -> Error {
    let text = format!(
        "the cluster exists already and has changed its servers, but the directory of this server \
         is new. If its disk isn't mounted or the directory was moved, put it back at {}. \
         Otherwise, the server must be added again: empty the directory, and prepare it",
        folder.display()
    );
    Error::with_remedy(text, Remedy::AddServer)
}

/// A single server has begun with an empty data directory, but its cluster had grown.
pub(super) fn superseded(file: &Path) -> Error {
    let text = format!(
        "the cluster exists already and has changed its servers, but this server has begun a new \
         one. If its disk isn't mounted or its data directory was moved, put it back. If the \
         earlier cluster is obsolete, stop its servers, and delete {}. Otherwise, the server must \
         be added again: empty the data directory, and prepare it",
        file.display()
    );
    Error::with_remedy(text, Remedy::AddServer)
}

pub(super) fn old_copy(folder: &Path) -> Error {
    let text = format!(
        "{} is an old copy, which lacks what this server had acknowledged. Delete it, and replace \
         the server",
        folder.display()
    );
    Error::with_remedy(text, Remedy::AddServer)
}

pub(super) fn other_servers(file: &Path, founders: &[String], given: &[String]) -> Error {
    let text = format!(
        "this directory belongs to the cluster of {} (according to {}), and the servers given are \
         {} (with their ports for each other). The servers can't be changed in this way: change \
         the membership",
        founders.join(" "),
        file.display(),
        given.join(" ")
    );
    Error::with_remedy(text, Remedy::AddServer)
}

/// `change` says what the server had at its last start, and what it has now.
pub(super) fn weaker_than_before(folder: &Path, change: &str) -> Error {
    weaker(&format!("the server of {} last ran with {change}", folder.display()))
}

pub(super) fn weaker_than_peer(own: Login, peer: u16, theirs: Login) -> Error {
    weaker(&format!("this server has {own}, but server {} has {theirs}", peer + 1))
}

fn weaker(problem: &str) -> Error {
    let text = format!(
        "{problem}. That would open the cluster's data to more clients. Start it with the missing \
         option, or allow the change"
    );
    Error::with_remedy(text, Remedy::AllowWeakerAccess)
}

pub(super) fn not_ready(file: &Path) -> Error {
    let text = format!(
        "according to {}, the preparation of this directory was interrupted. Run it again with the \
         same directory",
        file.display()
    );
    Error::with_remedy(text, Remedy::PrepareAgain)
}
