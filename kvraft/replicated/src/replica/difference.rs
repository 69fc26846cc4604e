//! What a program learns when its servers differ.

use super::comparison::LOG;
use super::error::{ServerError, ServerErrorKind};
use kvraft_host::HostError;
use serde::Serialize;
use std::path::Path;
use std::{fmt, fs};

/// The file in the data directory of a server that has been in the minority. It has the reason.
const MARK: &str = "differs";

/// Says that this server and others have computed different things from the same log.
///
/// The comparison ignores fields with `#[serde(skip)]`, and the order of maps, sets and lists, even
/// of a `Vec<u8>` without `serde_bytes`. So that a new version can add fields, it also ignores
/// empty fields, and replies whose fields differ between versions. States are compared every 10 s
/// and soon after the last write, but at most every 100 s with 100 MB outside of tables.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize)]
#[non_exhaustive]
pub struct Difference {
    /// The first [index](crate::At::index) at which a difference was seen. If states differ, the
    /// cause may be an earlier entry. It is 0 for initial states.
    pub index: u64,
    /// What has differed at that index.
    pub kind: DifferenceKind,
    /// The numbers of the servers from which this one differs.
    pub servers: Vec<usize>,
    /// Whether a majority of the voters agrees on something else than this server. If all servers
    /// differ from each other, it is false for all of them.
    pub is_in_minority: bool,
}

/// What servers compare.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize)]
#[non_exhaustive]
pub enum DifferenceKind {
    /// The states that the programs have passed to [`start`](crate::Builder::start).
    InitialState,
    /// The replies to one operation.
    Reply,
    /// The states after one entry of the log.
    State,
}

impl fmt::Display for Difference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { index, kind, servers, is_in_minority } = self;
        write!(f, "this server differs from {}, ", name_servers(servers))?;
        match kind {
            DifferenceKind::InitialState => write!(f, "first in the initial state")?,
            DifferenceKind::Reply => write!(f, "first in the reply to log entry {index}")?,
            DifferenceKind::State => write!(f, "first in the state after log entry {index}")?,
        }
        if *is_in_minority {
            f.write_str(", and is in the minority")?;
        }
        Ok(())
    }
}

/// Notes that a server is in the minority. After a restart, it would otherwise serve its state
/// until it has compared that again.
pub(super) fn mark_folder(folder: &Path, difference: &Difference) {
    let file = folder.join(MARK);
    if let Err(error) = runtime::internal::replace_file(&file, &format!("{difference}\n")) {
        log::error!(target: LOG, "can't write {}: {error}. Don't restart this server", file.display());
    }
}

/// Refuses the data directory of a server that has been in the minority.
pub(super) fn check_folder(folder: &Path) -> Result<(), ServerError> {
    let file = folder.join(MARK);
    if !file.exists() {
        return Ok(());
    }
    let why = HostError::Differs(fs::read_to_string(&file).unwrap_or_default().trim().into());
    let message = format!("{why}. If the majority is the wrong side, delete {}", file.display());
    Err(ServerError::new(ServerErrorKind::Differs, message))
}

/// Returns a text such as "server 2" or "servers 2 and 3".
pub(super) fn name_servers(numbers: &[usize]) -> String {
    let plural = if numbers.len() > 1 { "s" } else { "" };
    let numbers: Vec<_> = numbers.iter().map(usize::to_string).collect();
    format!("server{plural} {}", numbers.join(" and "))
}
