//! The backup of a store with groups.
//!
//! It has a header of its own, and then the number of groups. For each group follow its number, a
//! length, and the backup of one cluster.

#[cfg(doc)]
use crate::restore;
use kvraft_host::operator::backup::{
    SEVERAL_HEADER, cannot_restore, fill_folder, find_groups, is_restored, states_in_backup,
};
use kvraft_store::Store;
use runtime::fill_new_folder;
use std::fs::File;
use std::io::{self, Seek, SeekFrom, Write};
use std::path::Path;

/// Writes the backup of a store with groups.
pub(crate) struct GroupsWriter<'a>(&'a mut File);

impl<'a> GroupsWriter<'a> {
    /// Begins a backup of this many groups.
    ///
    /// # Errors
    /// If the file can't be written.
    pub(crate) fn new(file: &'a mut File, groups: usize) -> io::Result<Self> {
        file.write_all(&[&SEVERAL_HEADER[..], &(groups as u64).to_le_bytes()].concat())?;
        Ok(Self(file))
    }

    /// Adds a group. `write` appends its backup to the file, with a `BackupWriter`.
    ///
    /// # Errors
    /// If `write` fails, or the file can't be written.
    pub(crate) fn add(
        &mut self,
        number: u32,
        write: impl FnOnce(&mut File) -> io::Result<()>,
    ) -> io::Result<()> {
        self.0.write_all(&[u64::from(number), 0].map(u64::to_le_bytes).concat())?;
        let start = self.0.stream_position()?;
        write(self.0)?;
        let length = self.0.stream_position()? - start;
        self.0.seek(SeekFrom::Start(start - 8))?;
        self.0.write_all(&length.to_le_bytes())?;
        self.0.seek(SeekFrom::End(0)).map(drop)
    }
}

/// Returns the numbers of the groups in a backup. Returns nothing if its store has no groups.
///
/// # Errors
/// If the file can't be read, or is damaged.
pub(crate) fn groups_in_backup(file: &Path) -> Result<Vec<u64>, String> {
    let groups = find_groups(file).map_err(cannot_restore(file))?;
    Ok(groups.into_iter().map(|(number, _)| number).collect())
}

/// Does what [`restore`] does, for a server of one group. The groups find each other when they join
/// again.
///
/// # Errors
/// As [`restore`], and if the backup has no such group.
pub(crate) fn restore_group(file: &Path, group: u64, folder: &Path) -> Result<(), String> {
    let restore = || {
        let found = find_groups(file)?.into_iter().find(|(number, _)| *number == group);
        let (_, start) = found.ok_or_else(|| format!("it has no group {group}"))?;
        if is_restored(file, start, folder).map_err(|error| error.to_string())? {
            return Ok(());
        }
        fill_new_folder(folder, |folder| {
            fill_folder(file, start, folder, Store::default()).map_err(|error| error.to_string())
        })
    };
    restore().map_err(cannot_restore(file))
}

/// Checks a backup of the key/value store without a cluster, and returns its number of keys. It
/// loads the state of one group at a time, so it needs as much memory as a server.
///
/// # Errors
/// If the file can't be read, is damaged, or needs a later version.
pub fn verify_backup(file: &Path) -> Result<usize, String> {
    let mut keys = 0;
    for state in states_in_backup(file, || Store::large(usize::MAX))? {
        let state = state?;
        let store = state.service();
        let served = store.databases().filter(|(number, _)| store.serves(*number));
        keys += served.map(|(_, values)| values.len()).sum::<usize>();
    }
    Ok(keys)
}
