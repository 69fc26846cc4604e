//! A file beside a series of backups that says whose each one is, and how large its databases are.
//!
//! A backup names no store, and to measure its databases would need as much memory as a server.

use crate::admin::client::{Info, keys_by_database, part};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{self, ErrorKind, Write};
use std::path::Path;

const NAME: &str = ".kvraft-backups.json";

/// The unit of the size of the whole file.
pub(crate) const FILE_BYTES: &str = "bytes";

/// The entries by the names of their files, without the extensions.
pub(crate) type Catalog = BTreeMap<String, Entry>;

/// Sizes by their units, such as "keys in database 1".
pub(crate) type Sizes = BTreeMap<String, u64>;

#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct Entry {
    /// The ids of the store and of its clusters. At least one outlasts each change of the groups.
    pub ids: BTreeSet<String>,
    pub sizes: Sizes,
    /// The sizes of which the next backup had less than half.
    pub shrunk: Sizes,
}

impl Entry {
    /// Takes the state of one server of each group.
    pub(crate) fn of(groups: &[Info]) -> Self {
        let mut entry = Self::default();
        for info in groups {
            entry.ids.extend(info.get("store_id").cloned());
            entry.ids.extend(info.get("cluster_id").cloned());
            for (number, keys) in keys_by_database(info) {
                let bytes = part(info, &format!("database{number}"), "bytes").unwrap_or(0);
                for (unit, size) in [("keys", keys), ("bytes", bytes)] {
                    *entry.sizes.entry(format!("{unit} in database {number}")).or_default() += size;
                }
            }
        }
        entry
    }

    /// Returns the number of keys in all databases.
    pub(crate) fn keys(&self) -> u64 {
        let counts = self.sizes.iter().filter(|(unit, _)| unit.starts_with("keys"));
        counts.fold(0, |sum, (_, keys)| sum.saturating_add(*keys))
    }
}

/// Returns `None` if the directory has no catalog yet.
pub(crate) fn read(folder: &Path) -> Result<Option<Catalog>, String> {
    let file = folder.join(NAME);
    match fs::read(&file).and_then(|bytes| Ok(serde_json::from_slice(&bytes)?)) {
        Ok(catalog) => Ok(Some(catalog)),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(error) => Err(format!(
            "can't read {}: {error}. No old backup was deleted. Delete that file, and the oldest \
             backups beyond --keep",
            file.display()
        )),
    }
}

pub(crate) fn write(folder: &Path, catalog: &Catalog) -> Result<(), String> {
    let path = folder.join(NAME);
    let unfinished = path.with_extension("new");
    let replace = || -> io::Result<()> {
        let mut file = File::create(&unfinished)?;
        file.write_all(&serde_json::to_vec_pretty(catalog)?)?;
        file.sync_all()?;
        drop(file);
        runtime::rename_durably(&unfinished, &path)
    };
    replace().map_err(|error| format!("can't write {}: {error}", path.display()))
}
