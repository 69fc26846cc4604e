//! `kvraft backup --folder` saves a store from the data directories of its stopped servers.

use super::slots::{self, Settlement};
use crate::groups::backup::GroupsWriter;
use kvraft_engine::OfflineState;
use kvraft_host::operator::{
    BackupError, BackupReport, LatestDataDir, OnLoss, check_losses, empty_report,
    is_data_directory, report_cluster, report_unused, save_alone,
};
use kvraft_store::group::Membership;
use kvraft_store::sharding::TAKEN_FOR_GROUP_FILE;
use kvraft_store::{Store, large};
use runtime::internal::began_after_0_4;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

/// The latest directory of a group, and what its log says.
struct Group<'a> {
    latest: &'a LatestDataDir,
    own: Membership,
    report: BackupReport,
}

/// Writes the backup.
pub(crate) fn save(
    file: &mut File,
    named: &[PathBuf],
    on_loss: OnLoss,
) -> Result<BackupReport, BackupError> {
    let folders: Vec<_> = named.iter().flat_map(|it| servers_in(it)).collect();
    let clusters = LatestDataDir::of_each_cluster(&folders, false)?;
    let (mut groups, mut report) = (Vec::new(), empty_report());
    let (first, others) = clusters.split_first().ok_or(BackupError::NoFolders)?;
    let mut without_groups = Vec::new();
    for latest in &clusters {
        if !latest.has_data() {
            report.losses.extend(latest.loss.clone());
            continue;
        }
        // Only one state is in memory at a time, so each group is loaded twice.
        let state = load(latest)?;
        if let Some(own) = state.service().membership() {
            let mut group = Group { latest, own: own.clone(), report: empty_report() };
            report_cluster(&mut group.report, latest, &state);
            add_group(&mut groups, group, &mut report)?;
        } else if others.is_empty() {
            check_not_wiped(&folders)?;
            return save_alone(file, latest, state, others, on_loss);
        } else {
            without_groups.push(latest);
        }
    }
    if groups.is_empty() {
        return save_alone(file, first, load(first)?, others, on_loss);
    }
    for latest in without_groups {
        leave_out(latest, &mut report)?;
    }
    save_groups(file, groups, report, on_loss)
}

/// Fails if a server has learned that its cluster stands in for a group whose data is lost.
fn check_not_wiped(folders: &[PathBuf]) -> Result<(), BackupError> {
    let mut markers = folders.iter().map(|it| it.join(TAKEN_FOR_GROUP_FILE));
    let Some(marker) = markers.find(|it| it.exists()) else { return Ok(()) };
    Err(BackupError::Io(io::Error::other(format!(
        "these directories were a group of a store, and have lost its data. Name the original \
         ones. If their data is right, delete {}",
        marker.display()
    ))))
}

fn load(latest: &LatestDataDir) -> Result<OfflineState<Store>, BackupError> {
    let mut state = latest.state(Store::large(usize::MAX))?;
    // The id gives this store its further databases, but a restored cluster gets a new id.
    let has_databases = cfg!(feature = "types") && latest.cluster().is_some_and(began_after_0_4);
    if has_databases && state.service().membership().is_none() {
        state.service_mut().enable_databases();
        state.use_level(large::LEVEL).map_err(io::Error::other)?;
    }
    Ok(state)
}

fn not_a_group(latest: &LatestDataDir) -> BackupError {
    BackupError::Io(io::Error::other(format!(
        "{} isn't a group of the same store as the other directories, or lacks its join. Name only \
         the others",
        latest.path().display()
    )))
}

/// Adds a group, unless it is of another store, or the list has it already.
fn add_group<'a>(
    groups: &mut Vec<Group<'a>>,
    new: Group<'a>,
    report: &mut BackupReport,
) -> Result<(), BackupError> {
    let is_same_store = groups.iter().all(|it| it.own.plan().store == new.own.plan().store);
    let same_group = groups.iter().position(|it| is_same_store && it.own.me() == new.own.me());
    if is_same_store && same_group.is_none() {
        groups.push(new);
    } else if new.latest.names_its_cluster() {
        return Err(not_a_group(new.latest));
    } else if let Some(at) = same_group {
        let used = &mut groups[at];
        report_unused(&mut used.report, new.latest, used.latest);
    } else {
        report.notes.push(new.latest.describe_as_unused());
    }
    Ok(())
}

/// Handles a cluster that knows of no groups, although the others do.
fn leave_out(latest: &LatestDataDir, report: &mut BackupReport) -> Result<(), BackupError> {
    if let Some(loss) = &latest.loss {
        report.losses.push(format!(
            "{loss}. That state is from before the cluster became a group, so it is left out. To \
             save it, name {} alone",
            latest.path().display()
        ));
    } else if latest.names_its_cluster() {
        return Err(not_a_group(latest));
    } else {
        // Its whole log lacks the join, so every directory of its group is later.
        report.notes.push(latest.describe_as_unused());
    }
    Ok(())
}

fn save_groups(
    file: &mut File,
    groups: Vec<Group<'_>>,
    mut report: BackupReport,
    on_loss: OnLoss,
) -> Result<BackupReport, BackupError> {
    let memberships: Vec<_> = groups.iter().map(|it| &it.own).collect();
    let Settlement { plan, owners, losses } =
        slots::settle(&memberships).map_err(|why| BackupError::Io(io::Error::other(why)))?;
    // So far, the losses are those of directories that aren't used. The store may not need them.
    if losses.is_empty() {
        report.notes.append(&mut report.losses);
    }
    let mut saved = Vec::new();
    for Group { latest, own, report: mut of_group } in groups {
        let Some(group) = plan.group(own.me()) else {
            report.notes.push(format!(
                "{} is of a group that has left, was given up, or hasn't finished its join: the \
                 backup does without it",
                latest.path().display()
            ));
            continue;
        };
        report.has_majority &= of_group.has_majority;
        report
            .losses
            .extend(of_group.losses.iter().map(|it| format!("group {}: {it}", group.number)));
        report.notes.append(&mut of_group.notes);
        saved.push((group.number, latest));
    }
    report.losses.extend(losses);
    check_losses(&mut report, on_loss)?;
    let mut writer = GroupsWriter::new(file, saved.len())?;
    for (number, latest) in saved {
        let mut state = load(latest)?;
        state.service_mut().settle_slots(&plan, &owners);
        writer.add(number, |file| latest.save(state, file))?;
    }
    Ok(report)
}

/// Returns the data directories in a parent such as `kvraft-data`, or else that directory.
fn servers_in(folder: &Path) -> Vec<PathBuf> {
    if is_data_directory(folder) {
        return vec![folder.into()];
    }
    let mut servers = Vec::new();
    for entry in fs::read_dir(folder).into_iter().flatten().flatten() {
        let number = entry.file_name().to_str().and_then(|name| name.parse::<usize>().ok());
        if let Some(number) = number
            && is_data_directory(&entry.path())
        {
            servers.push((number, entry.path()));
        }
    }
    if servers.is_empty() {
        return vec![folder.into()];
    }
    servers.sort();
    servers.into_iter().map(|(_, path)| path).collect()
}
