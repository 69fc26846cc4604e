//! Makes a backup from the data directories of stopped servers, which it only reads.
//!
//! Among the directories of a cluster, the backup takes the latest log, as an election would. If
//! that log is at least as recent as those of a majority, it has every committed entry. A damaged
//! directory offers the part of its log that is before the damage.

mod history;

use super::backup::{BackupWriter, create_backup};
use super::error::BackupError;
use crate::data_dir::is_for_machine;
use kvraft_engine::{Hosted, OfflineReplica, OfflineState};
use labrpc::NodeId;
use raft::{Consensus, Index, LogId, Members};
use runtime::internal::{Damage, Identity, JournalReader, ReadOnlyDisk};
use std::cmp::Reverse;
use std::io::{self, Write};
use std::path::{Path, PathBuf};

/// What a backup from data directories has, and what it lacks.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, serde::Serialize)]
#[non_exhaustive]
pub struct BackupReport {
    /// Whether the directories are a majority, so that no answered write is missing. It is false if
    /// there are `losses`.
    pub has_majority: bool,
    /// What the backup lacks or may lack, in sentences for people. Empty if it is complete.
    pub losses: Vec<String>,
    /// What else the operator should know, such as damage that has cost nothing.
    pub notes: Vec<String>,
}

/// What to do if a backup may lack acknowledged writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OnLoss {
    /// Write no backup.
    Refuse,
    /// Save the rest.
    Salvage,
}

/// Begins the report for the clusters that [`report_cluster`] gets.
pub fn empty_report() -> BackupReport {
    BackupReport { has_majority: true, ..BackupReport::default() }
}

/// Adds the findings for a cluster that is in the backup.
pub fn report_cluster<S: Hosted>(
    report: &mut BackupReport,
    latest: &LatestDataDir,
    state: &OfflineState<S>,
) {
    report.has_majority &= latest.has_majority;
    report.losses.extend(latest.loss.clone());
    if latest.has_majority || latest.loss.is_some() {
        report.notes.extend_from_slice(&latest.doubts);
    } else {
        let mut sentences = vec![format!(
            "these data directories are not a majority of their cluster, so acknowledged writes \
             after log entry {} may be missing",
            latest.folder.replica.last().index
        )];
        sentences.extend_from_slice(&latest.doubts);
        report.losses.push(sentences.join(". "));
    }
    report.notes.extend_from_slice(&latest.notes);
    if let Some(first) = state.skipped.first() {
        report.notes.push(format!(
            "{}: log entries that can't be decoded are skipped, as the servers skip them: {} \
             in all, first entry {first}",
            latest.path().display(),
            state.skipped.len()
        ));
    }
}

/// Adds a directory that doesn't name its cluster, and isn't used because `used` is.
pub fn report_unused(report: &mut BackupReport, unused: &LatestDataDir, used: &LatestDataDir) {
    let (text, last) = (unused.describe_as_unused(), used.folder.replica.last());
    let (path, index) = (used.path().display(), last.index);
    if used.has_majority {
        report.notes.push(text);
    } else if unused.folder.latest > last {
        report.losses.push(format!("{path} has an earlier log, up to entry {index}. {text}"));
    } else if unused.folder.end.is_none() {
        let damage = describe_loss(&[&unused.folder], last.index);
        report.losses.push(format!("{damage}. {text}"));
    } else {
        report.notes.push(text);
    }
}

/// Returns an error if there are losses that `on_loss` doesn't allow.
pub fn check_losses(report: &mut BackupReport, on_loss: OnLoss) -> Result<(), BackupError> {
    report.has_majority &= report.losses.is_empty();
    if on_loss == OnLoss::Refuse && !report.losses.is_empty() {
        return Err(BackupError::WouldLose(report.losses.clone()));
    }
    Ok(())
}

/// The data directory with the latest log, among those of one cluster.
pub struct LatestDataDir {
    folder: DataDir,
    /// Whether the log has every committed entry.
    has_majority: bool,
    /// What the log lacks because of damage, and where that damage is.
    pub loss: Option<String>,
    /// The damage that has cost nothing, as far as can be known.
    notes: Vec<String>,
    /// Why some directories don't count for a majority.
    doubts: Vec<String>,
}

struct DataDir {
    path: PathBuf,
    is_machine: bool,
    /// `None` if the file `cluster` is damaged or missing.
    identity: Option<Identity>,
    /// The longest history in the directory.
    replica: OfflineReplica<ReadOnlyDisk>,
    /// The last entry that the server had, unless damage hides it.
    end: Option<LogId>,
    /// Whether the file `synced` confirms that the server had no later entry.
    is_end_proven: bool,
    /// The latest entry of which anything is readable.
    latest: LogId,
    /// The server had entries at least up to this index.
    last_index: Index,
    damage: Vec<Damage>,
}

impl LatestDataDir {
    /// Opens some data directories, and returns the latest of each cluster. Directories that don't
    /// name their cluster come last, each on its own, the latest first. `is_machine` says whether
    /// they must be those of a `Machine`.
    pub fn of_each_cluster(
        paths: &[impl AsRef<Path>],
        is_machine: bool,
    ) -> Result<Vec<Self>, BackupError> {
        let mut clusters: Vec<Vec<DataDir>> = Vec::new();
        for path in paths.iter().map(AsRef::as_ref) {
            let is_same = |it: &DataDir| it.path.canonicalize().ok() == path.canonicalize().ok();
            if clusters.iter().flatten().any(is_same) {
                continue;
            }
            let folder = DataDir::open(path, is_machine)?;
            let id = folder.cluster();
            match clusters.iter_mut().find(|cluster| id.is_some() && cluster[0].cluster() == id) {
                Some(cluster) => cluster.push(folder),
                None => clusters.push(vec![folder]),
            }
        }
        let mut clusters: Vec<_> = clusters.into_iter().map(Self::of).collect();
        clusters
            .sort_by_key(|it| (!it.names_its_cluster()).then(|| Reverse(it.folder.replica.last())));
        Ok(clusters)
    }

    fn of(mut folders: Vec<DataDir>) -> Self {
        folders.sort_by_key(|it| (it.replica.last(), it.is_complete()));
        let best = folders.last().expect("a cluster has a folder");
        let last = best.replica.last();
        // The log of a removed server may end before its removal, and list an earlier majority.
        let is_removed = best.identity.as_ref().is_some_and(|it| it.standing.is_removed);
        let has_majority = !is_removed && best.has_majority_among(&folders);
        let (mut lost, mut notes, mut doubts) = (Vec::new(), Vec::new(), Vec::new());
        for folder in &folders {
            if folder.end.is_none_or(|end| end > last) && !has_majority {
                lost.push(folder);
            } else {
                notes.extend(
                    folder.damage.iter().map(|it| format!("{it}: the backup does without it")),
                );
            }
            if folder.end.is_some() && !folder.is_end_proven && !has_majority {
                doubts.push(format!(
                    "{} doesn't count for a majority: its file 'synced' doesn't tell where its log \
                     ended",
                    folder.path.display()
                ));
            }
        }
        if is_removed {
            doubts.push(format!(
                "{} is of a server that its cluster has removed. It lacks all writes since then, \
                 so it may be months old. If you can, name the directories of the last members",
                best.path.display()
            ));
        }
        let loss = (!lost.is_empty()).then(|| describe_loss(&lost, last.index));
        Self {
            folder: folders.pop().expect("a cluster has a folder"),
            has_majority,
            loss,
            notes,
            doubts,
        }
    }

    /// Returns its path.
    pub fn path(&self) -> &Path {
        &self.folder.path
    }

    /// Returns the id of its cluster, if it [names](Self::names_its_cluster) that.
    pub fn cluster(&self) -> Option<u64> {
        self.folder.cluster()
    }

    /// Returns false if its file `cluster` is damaged or missing.
    pub fn names_its_cluster(&self) -> bool {
        self.folder.identity.is_some()
    }

    /// Returns whether any entry or snapshot can be used.
    pub fn has_data(&self) -> bool {
        self.folder.replica.last() != LogId::BEFORE_FIRST
    }

    /// Says why a directory that doesn't [name its cluster](Self::names_its_cluster) isn't used.
    pub fn describe_as_unused(&self) -> String {
        format!(
            "{}, so the cluster of this data directory is unknown: the backup does without it. Its \
             log can be read up to entry {}. To save that, name it alone",
            Damage::at(self.path().join("cluster"), 0),
            self.folder.replica.last().index
        )
    }

    /// Returns the state after its whole log. `service` must be in its initial state.
    pub fn state<S: Hosted>(&self, service: S) -> Result<OfflineState<S>, BackupError> {
        if !self.has_data() {
            let no_data = || BackupError::NoData(self.path().into());
            return Err(self.loss.clone().map_or_else(no_data, BackupError::NothingLeft));
        }
        let state = self.folder.replica.state(service, self.folder.is_machine);
        state.map_err(|why| BackupError::InvalidState { folder: self.path().into(), why })
    }

    /// Writes that state as a backup.
    pub fn save<S: Hosted>(&self, state: OfflineState<S>, file: impl Write) -> io::Result<()> {
        let mut writer = BackupWriter::new(file, self.folder.replica.last().index.get())?;
        state.save(|part| writer.add(part))?;
        writer.finish()?.flush()
    }
}

/// Says where some directories are damaged, and what they had after the entry `last`.
fn describe_loss(folders: &[&DataDir], last: Index) -> String {
    let damage: Vec<_> = folders.iter().flat_map(|it| &it.damage).map(Damage::to_string).collect();
    let damage = damage.join(", and ");
    if last == Index::BEFORE_FIRST {
        return format!("{damage}. No complete state is before the damage");
    }
    let known = folders.iter().map(|it| it.last_index).fold(last, Index::max);
    let (first, is_exact) = (last.next(), folders.iter().all(|it| it.end.is_some()));
    let lost = match (known.get() - last.get(), is_exact) {
        (0, _) => "Any later entries are lost, and their number is unknown".into(),
        (1, true) => format!("Entry {first} is lost"),
        (_, true) => format!("Entries {first} to {known} are lost"),
        (_, false) => format!("The later entries are lost, at least up to entry {known}"),
    };
    format!("{damage}. The state after log entry {last} is intact. {lost}")
}

impl DataDir {
    fn open(path: &Path, is_machine: bool) -> Result<Self, BackupError> {
        if !is_data_directory(path) {
            return Err(BackupError::NotAFolder(path.into()));
        }
        let journal = JournalReader::open(path)
            .map_err(|error| BackupError::Journal { folder: path.into(), error })?;
        match (is_for_machine(path), is_machine) {
            (true, false) => return Err(BackupError::FolderOfMachine(path.into())),
            (false, true) => return Err(BackupError::FolderOfService(path.into())),
            _ => {}
        }
        let history::Findings { snapshot, log, end, latest, last_index, mut damage } =
            history::examine(&journal, path)?;
        let identity = Identity::read(path);
        if identity.is_none() {
            damage.push(Damage::at(path.join("cluster"), 0));
        }
        let me = NodeId::new(identity.as_ref().map_or(0, |it| it.me));
        let is_end_proven = journal.is_end_proven();
        let replica = OfflineReplica::new(me, journal.into_disk(&snapshot, log));
        Ok(Self {
            path: path.into(),
            is_machine,
            identity,
            replica,
            end,
            is_end_proven,
            latest,
            last_index,
            damage,
        })
    }

    fn cluster(&self) -> Option<u64> {
        self.identity.as_ref().map(Identity::cluster)
    }

    /// Returns whether the history has all entries that the server had.
    fn is_complete(&self) -> bool {
        self.end == Some(self.replica.last())
    }

    /// Returns whether a majority of the voters is among `all`, and had no later entry than this
    /// history.
    fn has_majority_among(&self, all: &[Self]) -> bool {
        let Some(identity) = &self.identity else { return false };
        let (last, mut covered) = (self.replica.last(), Vec::new());
        for other in all {
            let is_covered = other.is_end_proven && other.end.is_some_and(|end| end <= last);
            if is_covered && other.has_all_it_acknowledged(all) {
                covered.extend(other.identity.as_ref().map(|it| NodeId::new(it.me)));
            }
        }
        // The latest membership decides what a majority is. Without a change, the log has none.
        let founders: Vec<_> = (0..identity.founders.len() as u16).map(NodeId::new).collect();
        let first = Members::first(&founders);
        let members = self.replica.raft.members(last.index).unwrap_or(&first);
        members.is_majority(&|id| covered.contains(&id))
    }

    /// Returns whether the directory counts for a majority. It doesn't if its server was still
    /// rejoining, or if one of `all` knows it as an old copy.
    fn has_all_it_acknowledged(&self, all: &[Self]) -> bool {
        let Some(identity) = &self.identity else { return false };
        let may_vote = Consensus::view(&self.replica.raft).is_some_and(raft::View::may_vote);
        let mut others = all.iter().filter_map(|it| it.identity.as_ref());
        may_vote && !others.any(|other| identity.is_outdated(other))
    }
}

/// Returns whether a directory has one of the files that every data directory has.
pub fn is_data_directory(path: &Path) -> bool {
    ["cluster", "format", "lock", "synced"].iter().any(|name| path.join(name).exists())
}

/// Makes the backup of a cluster that is on its own. `service` must be in its initial state.
pub fn save_cluster<S: Hosted>(
    file: &Path,
    folders: &[impl AsRef<Path>],
    service: S,
    is_machine: bool,
    on_loss: OnLoss,
) -> Result<BackupReport, BackupError> {
    let clusters = LatestDataDir::of_each_cluster(folders, is_machine)?;
    create_backup(file, |file, _| {
        let (latest, others) = clusters.split_first().ok_or(BackupError::NoFolders)?;
        let state = latest.state(service)?;
        if state.service().fixed_addresses().is_some() {
            return Err(BackupError::FoldersOfGroup);
        }
        save_alone(file, latest, state, others, on_loss)
    })
}

/// Writes the backup of a cluster that is on its own. `others` are the remaining results of
/// [`LatestDataDir::of_each_cluster`].
pub fn save_alone<S: Hosted>(
    file: impl Write,
    latest: &LatestDataDir,
    state: OfflineState<S>,
    others: &[LatestDataDir],
    on_loss: OnLoss,
) -> Result<BackupReport, BackupError> {
    let mut report = empty_report();
    report_cluster(&mut report, latest, &state);
    for other in others {
        if other.names_its_cluster() {
            return Err(BackupError::DifferentClusters(latest.path().into(), other.path().into()));
        }
        report_unused(&mut report, other, latest);
    }
    check_losses(&mut report, on_loss)?;
    latest.save(state, file)?;
    Ok(report)
}
