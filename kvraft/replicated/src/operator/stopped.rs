//! Makes a backup from the data directories of stopped servers.
//!
//! Among the directories of a cluster, the backup takes the latest log, as an election would. If
//! the directories are a majority, that log has every committed entry.

use super::backup::{BackupWriter, create_backup};
use super::error::BackupError;
use crate::host::folder::{JOURNAL, is_for_machine};
use kvraft::rsm::internal::OfflineReplica;
use kvraft::rsm::{Once, Service};
use labrpc::NodeId;
use raft::{Consensus, LogId, Members};
use runtime::Journal;
use runtime::internal::Identity;
use std::io::{self, Write};
use std::path::{Path, PathBuf};

/// The data directory with the latest log, among those of one cluster.
pub struct LatestFolder {
    folder: Folder,
    /// Whether the directories are a majority, so that no answered write is missing.
    pub has_majority: bool,
}

struct Folder {
    path: PathBuf,
    identity: Identity,
    replica: OfflineReplica<Journal>,
}

impl LatestFolder {
    /// Opens some data directories, and returns the latest of each cluster. `is_machine` says
    /// whether they must be those of a `Machine`.
    pub fn of_each_cluster(
        paths: &[impl AsRef<Path>],
        is_machine: bool,
    ) -> Result<Vec<Self>, BackupError> {
        let mut clusters: Vec<Vec<Folder>> = Vec::new();
        for path in paths.iter().map(AsRef::as_ref) {
            // A directory that is named twice is locked already, and would seem to be in use.
            let is_same = |it: &Folder| it.path.canonicalize().ok() == path.canonicalize().ok();
            if clusters.iter().flatten().any(is_same) {
                continue;
            }
            let folder = Folder::open(path, is_machine)?;
            let id = folder.identity.cluster();
            match clusters.iter_mut().find(|cluster| cluster[0].identity.cluster() == id) {
                Some(cluster) => cluster.push(folder),
                None => clusters.push(vec![folder]),
            }
        }
        clusters.into_iter().map(Self::of).collect()
    }

    fn of(folders: Vec<Folder>) -> Result<Self, BackupError> {
        let mut complete = Vec::new();
        for folder in &folders {
            if folder.has_all_it_acknowledged(&folders) {
                complete.push(NodeId::new(folder.identity.me));
            }
        }
        let latest = folders.into_iter().max_by_key(Folder::last).expect("a cluster has a folder");
        if latest.last() == LogId::BEFORE_FIRST {
            return Err(BackupError::NoData(latest.path));
        }
        // The latest membership decides what a majority is. Without a change, the log has none.
        let founders: Vec<_> =
            (0..latest.identity.founders.len() as u16).map(NodeId::new).collect();
        let first = Members::first(&founders);
        let members = latest.replica.raft.members(latest.last().index).unwrap_or(&first);
        let has_majority = members.is_majority(&|id| complete.contains(&id));
        Ok(Self { folder: latest, has_majority })
    }

    /// Returns its path.
    pub fn path(&self) -> &Path {
        &self.folder.path
    }

    /// Returns the state after its whole log. `service` must be in its initial state.
    pub fn state<S: Service>(&mut self, service: S) -> Result<Once<S>, BackupError> {
        let state = self.folder.replica.state(service);
        state.map_err(|why| BackupError::InvalidState { folder: self.path().into(), why })
    }

    /// Writes that state as a backup.
    pub fn save<S: Service>(&self, state: Once<S>, file: impl Write) -> io::Result<()> {
        let mut writer = BackupWriter::new(file, self.folder.last().index.get())?;
        for part in self.folder.replica.parts(state) {
            writer.add(&part)?;
        }
        writer.finish()?.flush()
    }
}

impl Folder {
    fn open(path: &Path, is_machine: bool) -> Result<Self, BackupError> {
        let not_a_folder = || BackupError::NotAFolder(path.into());
        if !Journal::exists(path) {
            return Err(not_a_folder());
        }
        let identity = Identity::read(path).ok_or_else(not_a_folder)?;
        match (is_for_machine(path), is_machine) {
            (true, false) => return Err(BackupError::FolderOfMachine(path.into())),
            (false, true) => return Err(BackupError::FolderOfService(path.into())),
            _ => {}
        }
        let journal = Journal::open(path, JOURNAL)
            .map_err(|error| BackupError::Journal { folder: path.into(), error })?;
        let replica = OfflineReplica::new(NodeId::new(identity.me), journal);
        Ok(Self { path: path.into(), identity, replica })
    }

    fn last(&self) -> LogId {
        Consensus::status(&self.replica.raft).last
    }

    /// Returns whether the directory counts for a majority. It doesn't if its server was still
    /// rejoining, or if one of `all` knows it as an old copy.
    fn has_all_it_acknowledged(&self, all: &[Self]) -> bool {
        let may_vote = Consensus::view(&self.replica.raft).is_some_and(raft::View::may_vote);
        let is_outdated = all.iter().any(|other| self.identity.is_outdated(&other.identity));
        may_vote && !is_outdated
    }
}

/// Makes the backup of a cluster that is on its own. Returns whether its data directories are a
/// majority. `service` must be in its initial state.
pub fn save_cluster<S: Service>(
    file: &Path,
    folders: &[impl AsRef<Path>],
    service: S,
    is_machine: bool,
) -> Result<bool, BackupError> {
    let mut clusters = LatestFolder::of_each_cluster(folders, is_machine)?;
    create_backup(file, |file| match &mut clusters[..] {
        [] => Err(BackupError::NoFolders),
        [latest] => {
            let state = latest.state(service)?;
            if state.fixed_addresses().is_some() {
                return Err(BackupError::FoldersOfGroup);
            }
            latest.save(state, file)?;
            Ok(latest.has_majority)
        }
        [one, other, ..] => {
            Err(BackupError::DifferentClusters(one.path().into(), other.path().into()))
        }
    })
}
