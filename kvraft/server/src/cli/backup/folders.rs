//! `kvraft backup --folder` saves a store from the folders of its stopped servers.

use crate::local::folders::numbered;
use kvraft::handover::Phase;
use kvraft::store::Store;
use kvraft::store::group::{GroupId, Membership, Standing};
use kvraft_groups::is_fulfilled;
use kvraft_server::GroupsWriter;
use replicated::operator::{BackupError, LatestFolder};
use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};

/// Writes the backup. Returns whether the folders are a majority of each cluster.
pub fn save(file: &mut File, named: &[PathBuf]) -> Result<bool, BackupError> {
    let folders: Vec<_> = named.iter().flat_map(|it| servers_in(it)).collect();
    let clusters = LatestFolder::of_each_cluster(&folders, false)?;
    let (count, has_majority) = (clusters.len(), clusters.iter().all(|it| it.has_majority));
    // Only one state is in memory at a time.
    let load = |mut latest: LatestFolder| {
        latest.state(Store::large(usize::MAX)).map(|state| (latest, state))
    };
    let mut states = clusters.into_iter().map(load);
    let (first, state) = states.next().expect("there is a folder")?;
    if count == 1 && state.service().membership().is_none() {
        first.save(state, file)?;
        return Ok(has_majority);
    }
    let (mut writer, mut groups) = (GroupsWriter::new(file, count)?, BTreeMap::new());
    for next in [Ok((first, state))].into_iter().chain(states) {
        let (latest, state) = next?;
        let failed = |why| io::Error::other(format!("{} {why}", latest.path().display()));
        let fits = |own: &&Membership| {
            groups
                .values()
                .all(|it: &Membership| it.plan().store == own.plan().store && it.me() != own.me())
        };
        let own = state.service().membership().filter(fits).cloned();
        let own = own.ok_or_else(|| {
            failed("isn't a group of the same store as the other folders, or lacks its join")
        })?;
        let group = own.plan().group(own.me());
        let group =
            group.ok_or_else(|| failed("is of a group that has left: name only the others"))?;
        writer.add(group.number, |file| latest.save(state, file))?;
        groups.insert(own.me(), own);
    }
    check_at_rest(&groups).map_err(io::Error::other)?;
    Ok(has_majority)
}

/// Returns the folders of the servers in one such as `kvraft-data`, or else that folder.
fn servers_in(folder: &Path) -> Vec<PathBuf> {
    let servers: Vec<_> = numbered(folder).iter().map(|it| folder.join(it.0.to_string())).collect();
    if servers.is_empty() { vec![folder.into()] } else { servers }
}

/// Checks that exactly one group serves each slot. A folder that lags may still have a slot that
/// its group has given away.
fn check_at_rest(groups: &BTreeMap<GroupId, Membership>) -> Result<(), String> {
    let plans = || groups.values().map(Membership::plan);
    let plan = plans().max_by_key(|it| it.version).expect("there is a group");
    if let Some(group) = plan.living().find(|it| !groups.contains_key(&it.id)) {
        return Err(format!(
            "no folder is of group {}. Stop all groups of the store, and name folders of each",
            group.number
        ));
    }
    let mut own = groups.values().filter_map(|it| it.plan().group(it.me()));
    if let Some(gone) = own.find(|own| plan.living().all(|it| it.id != own.id)) {
        return Err(format!(
            "group {} has left, or was given up: name only the folders of the others",
            gone.number
        ));
    }
    let serves_more = |own: &Membership| {
        let others = plan.wishes.runs().filter(|it| *it.1 != own.me());
        others.flat_map(|it| own.slots().within(it.0)).any(|it| it.1.is(Phase::Serving))
    };
    let is_at_rest = plans().all(|it| it == plan)
        && plan.groups.iter().all(|it| it.standing == Standing::Stays)
        && is_fulfilled(plan, groups)
        && !groups.values().any(serves_more);
    if is_at_rest {
        return Ok(());
    }
    Err("slots were moving, or a folder lacks a move, so keys would be lost or in two groups. Name more folders, restore \
         an earlier backup, or give up the group without a majority: see 'kvraft leave --help'"
        .into())
}
