//! Makes a backup from the folders of stopped servers.

use crate::host::folder::{JOURNAL, is_for_machine};
use crate::operator::backup::{BackupWriter, create_backup};
use kvraft::rsm::{Once, Service, Survivor};
use labrpc::NodeId;
use raft::{Consensus, LogId, Members};
use runtime::{Identity, Journal};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

/// The folder with the latest log, among those of one cluster.
pub struct LatestFolder {
    folder: Folder,
    /// Whether the folders are a majority, so that no answered write is missing.
    pub has_majority: bool,
}

struct Folder {
    path: PathBuf,
    identity: Identity,
    survivor: Survivor<Journal>,
}

impl LatestFolder {
    /// Opens some folders, and returns the latest one of each cluster. `is_machine` says whether they are those of a `Machine`.
    pub fn of_each_cluster(
        paths: &[impl AsRef<Path>],
        is_machine: bool,
    ) -> Result<Vec<Self>, String> {
        let mut clusters: Vec<Vec<Folder>> = Vec::new();
        for path in paths.iter().map(AsRef::as_ref) {
            let is_same = |it: &Folder| it.path.canonicalize().ok() == path.canonicalize().ok();
            if clusters.iter().flatten().any(is_same) {
                continue;
            }
            let folder = Folder::open(path, is_machine)
                .map_err(|why| format!("{}: {why}", path.display()))?;
            match clusters
                .iter_mut()
                .find(|it| it[0].identity.cluster() == folder.identity.cluster())
            {
                Some(cluster) => cluster.push(folder),
                None => clusters.push(vec![folder]),
            }
        }
        clusters.into_iter().map(Self::of).collect()
    }

    fn of(folders: Vec<Folder>) -> Result<Self, String> {
        let has_all_it_acknowledged = |it: &&Folder| {
            Consensus::view(&it.survivor.raft).is_some_and(raft::View::may_vote)
                && !folders.iter().any(|other| it.identity.is_outdated(&other.identity))
        };
        let whole = folders.iter().filter(has_all_it_acknowledged);
        let whole: Vec<_> = whole.map(|it| NodeId::new(it.identity.me)).collect();
        let folder = folders.into_iter().max_by_key(Folder::last).expect("a cluster has a folder");
        if folder.last() == LogId::BEFORE_FIRST {
            return Err(format!("{} has no data yet: name other folders", folder.path.display()));
        }
        let founders: Vec<_> =
            (0..folder.identity.founders.len() as u16).map(NodeId::new).collect();
        let first = Members::first(&founders);
        let list = folder.survivor.raft.members(folder.last().index).unwrap_or(&first);
        Ok(Self { has_majority: list.is_majority(&|id| whole.contains(&id)), folder })
    }

    /// Returns its path.
    pub fn path(&self) -> &Path {
        &self.folder.path
    }

    /// Returns the state after its whole log. `service` must be in its initial state.
    pub fn state<S: Service>(&mut self, service: S) -> Result<Once<S>, String> {
        self.folder
            .survivor
            .state(service)
            .map_err(|why| format!("{}: {why}", self.path().display()))
    }

    /// Writes that state as a backup.
    pub fn save<S: Service>(&self, state: Once<S>, file: impl Write) -> io::Result<()> {
        let mut writer = BackupWriter::new(file, self.folder.last().index.get())?;
        self.folder.survivor.parts(state).try_for_each(|part| writer.add(&part))?;
        writer.finish()?.flush()
    }
}

impl Folder {
    fn open(path: &Path, is_machine: bool) -> Result<Self, String> {
        let identity = Identity::read(path).filter(|_| Journal::exists(path));
        let identity =
            identity.ok_or("it isn't the data folder of a server, or this user can't read it")?;
        match (is_for_machine(path), is_machine) {
            (true, false) => {
                return Err(
                    "it is of a `replicated::Machine`: use `replicated::backup_folders` in its program"
                        .into(),
                );
            }
            (false, true) => return Err("it isn't of a `replicated::Machine`".into()),
            _ => {}
        }
        let journal = Journal::open(path, JOURNAL).map_err(|error| error.to_string())?;
        let survivor = Survivor::new(NodeId::new(identity.me), journal);
        Ok(Self { path: path.into(), identity, survivor })
    }

    fn last(&self) -> LogId {
        Consensus::status(&self.survivor.raft).last
    }
}

/// Makes a backup from the folders of stopped servers, as when a majority is gone for good. Returns whether they are a
/// majority. If not, answered operations may be missing. `service` must be in its initial state.
///
/// `kvraft backup --folder` reads only the key/value store. A service of your own needs a program that calls this.
///
/// # Errors
/// If a folder is in use, damaged, or of another cluster or service, or if the file exists or can't be written.
pub fn backup_folders<S: Service>(
    file: &Path,
    folders: &[impl AsRef<Path>],
    service: S,
) -> Result<bool, String> {
    save_cluster(file, folders, service, false)
}

/// Makes the backup of a cluster that is on its own. Returns whether its folders are a majority.
pub(crate) fn save_cluster<S: Service>(
    file: &Path,
    folders: &[impl AsRef<Path>],
    service: S,
    is_machine: bool,
) -> Result<bool, String> {
    let mut clusters = LatestFolder::of_each_cluster(folders, is_machine)?;
    create_backup(file, |file| match &mut clusters[..] {
        [] => Err("name a folder".into()),
        [latest] => {
            let state = latest.state(service)?;
            if state.fixed_addresses().is_some() {
                return Err("these folders are of a group: use 'kvraft backup --folder'".into());
            }
            latest.save(state, file).map(|()| latest.has_majority).map_err(|it| it.to_string())
        }
        [one, other, ..] => Err(format!(
            "{} and {} belong to different clusters",
            one.path().display(),
            other.path().display()
        )),
    })
}
