//! `kvraft restore` starts a new cluster from a backup, and `kvraft verify` checks that it could.
//! `kvraft rejoin` prepares a folder for a server that has lost its own.

use crate::cli::output::{Progress, print_line};
use crate::cli::spool::with_input;
use crate::cli::transfer::backup::OneDatabase;
use crate::groups::backup::{groups_in_backup, restore_group};
use crate::serve::prepare_to_rejoin;
use kvraft_host::operator::backup::{find_groups, states_in_backup};
use kvraft_store::Store;
use runtime::{fill_new_folder, internal::FolderState};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

const THEN_START: &str =
    "Restore the same file for all servers of the new cluster, then start them.";

#[derive(clap::Args)]
pub(crate) struct Restore {
    /// The backup, or - for standard input
    file: PathBuf,
    /// A new or empty directory for the data of each server, such as kvraft-data/1 kvraft-data/2
    /// kvraft-data/3
    ///
    /// If the backup has several groups, the first group gets the first directories, and each gets
    /// as many.
    #[arg(value_name = "DIR", required_unless_present = "database")]
    #[arg(conflicts_with_all = ["database", "into", "cluster", "replace", "wait_time"])]
    folders: Vec<PathBuf>,
    /// Restore only this group of the backup, into all directories
    #[arg(long, value_name = "N", conflicts_with = "database")]
    group: Option<u64>,
    #[command(flatten)]
    one: OneDatabase,
}

#[derive(clap::Args)]
pub(crate) struct Verify {
    /// The backup, or - for standard input
    file: PathBuf,
}

#[derive(clap::Args)]
pub(crate) struct Rejoin {
    /// A new or empty directory for its data
    #[arg(value_name = "DIR")]
    folder: PathBuf,
}

pub(crate) fn restore(Restore { file, folders, group, one }: &Restore) -> Result<ExitCode, String> {
    with_input(file, |file| match one.database {
        Some(database) => one.restore(file, database),
        None => restore_file(file, folders, *group).map(|()| ExitCode::SUCCESS),
    })
}

fn restore_file(file: &Path, folders: &[PathBuf], group: Option<u64>) -> Result<(), String> {
    let mut seen = BTreeSet::new();
    for folder in folders {
        let full = folder.canonicalize().or_else(|_| std::path::absolute(folder));
        if full.is_ok_and(|it| !seen.insert(it)) {
            return Err(format!("{} is named twice: each server needs its own", folder.display()));
        }
    }
    let mut all = groups_in_backup(file)?;
    all.sort_unstable();
    if all.is_empty() && group.is_none_or(|group| group == 1) {
        for folder in folders {
            crate::restore(file, folder, Store::default())?;
            print_line!("{}: restored", folder.display())?;
        }
        return print_line!("{THEN_START}");
    }
    let numbers = all.iter().map(u64::to_string).collect::<Vec<_>>().join(", ");
    let groups = group.map_or(all.clone(), |group| vec![group]);
    if group.is_some_and(|group| !all.contains(&group))
        || !folders.len().is_multiple_of(groups.len())
    {
        let has = if all.is_empty() { "no groups".into() } else { format!("the groups {numbers}") };
        return Err(format!(
            "{} has {has}. Name as many directories for each group, or one of the groups with \
             --group",
            file.display()
        ));
    }
    for (group, folders) in groups.iter().zip(folders.chunks(folders.len() / groups.len())) {
        for folder in folders {
            restore_group(file, *group, folder)?;
            print_line!("{}: group {group} restored", folder.display())?;
        }
    }
    if all.len() == 1 {
        return print_line!("{THEN_START}");
    }
    print_line!(
        "Restore the same file for all servers of the groups {numbers}, and start each group as \
         a cluster. Then let each further group join the first, with 'kvraft join'. On one \
         machine, 'kvraft --groups {}' does both.",
        all.len()
    )
}

pub(crate) fn verify(Verify { file }: &Verify) -> Result<(), String> {
    let (keys, lines) = with_input(file, |file| {
        if !file.is_file() {
            return Err(format!("there is no file {}. For a pipe, write -", file.display()));
        }
        let mut progress = Progress::default();
        progress.show("loads the backup");
        list_contents(file).map_err(|why| format!("can't use {}: {why}", file.display()))
    })?;
    print_line!("The backup is good, with {}.{lines}", show_keys(keys))
}

/// Loads a backup. Returns its number of keys, and a line for each group and database.
fn list_contents(file: &Path) -> Result<(usize, String), String> {
    let (mut groups, mut keys, mut lines) = (find_groups(file)?.into_iter(), 0, String::new());
    for state in states_in_backup(file, || Store::large(usize::MAX))? {
        let state = state?;
        if let Some((group, _)) = groups.next() {
            lines = format!("{lines}\ngroup {group}");
        }
        for (number, values) in state.service().databases() {
            if state.service().serves(number) && !values.is_empty() {
                keys += values.len();
                lines = format!("{lines}\n  database {number}: {}", show_keys(values.len()));
            }
        }
    }
    Ok((keys, lines))
}

fn show_keys(keys: usize) -> String {
    format!("{keys} {}", if keys == 1 { "key" } else { "keys" })
}

pub(crate) fn rejoin(Rejoin { folder }: &Rejoin) -> Result<(), String> {
    if !matches!(FolderState::of(folder), Ok(FolderState::Rejoining)) {
        fill_new_folder(folder, prepare_to_rejoin)
            .map_err(|error| format!("can't prepare {}: {error}", folder.display()))?;
    }
    print_line!(
        "Start the server with this directory while all others run. Its old directory is useless \
         from then on."
    )
}
