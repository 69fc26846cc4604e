//! A directory with the latest backups of a store, whose names tell their times.

use super::catalog::{self, Catalog, Entry, FILE_BYTES, Sizes};
use crate::admin::client::Info;
use crate::cli::output::{print_line, warn};
use kvraft_host::operator::backup::finished_name;
use runtime::internal::FolderLock;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;
use time::OffsetDateTime;

/// The name of a backup, with `0` for each digit. Such names sort by their times.
const PATTERN: &str = "kvraft-00000000T000000Z.backup";

/// The extension of a backup that is kept beyond the count.
const SPARED: &str = "before-shrink.backup";

pub(crate) struct Series {
    folder: PathBuf,
    keep: usize,
    /// The file for the new backup.
    pub next: PathBuf,
    _lock: FolderLock,
}

impl Series {
    /// Creates the directory, and deletes what interrupted backups have left there. That could
    /// fill the disk, so that no further backup succeeds.
    pub(crate) fn open(folder: &Path, keep: usize) -> Result<Self, String> {
        runtime::create_folder(folder)
            .map_err(|error| format!("can't make the directory {}: {error}", folder.display()))?;
        let lock = FolderLock::try_new(folder)
            .ok_or_else(|| format!("another backup into {} is running", folder.display()))?;
        for file in find(folder, |name| finished_name(name).is_some_and(is_backup))? {
            delete(&file)?;
        }
        let mut next = folder.join(name_for(now()));
        if next.exists() {
            #[expect(clippy::disallowed_methods, reason = "the next second has another name")]
            std::thread::sleep(Duration::from_secs(1));
            next = folder.join(name_for(now()));
        }
        Ok(Self { folder: folder.into(), keep, next, _lock: lock })
    }

    /// Warns, and returns true, if the new backup may be of the wrong cluster, or of one that has
    /// lost its disks: it is the first of its store, and the one before has over twice the keys.
    pub(crate) fn warn_if_emptied(&self, groups: &[Info]) -> bool {
        // `delete_old` reports a catalog that can't be read.
        let catalog = catalog::read(&self.folder).ok().flatten().unwrap_or_default();
        let new = Entry::of(groups);
        let is_first = catalog.values().all(|it| it.ids.is_disjoint(&new.ids));
        let Some((name, previous)) = catalog.last_key_value() else { return false };
        let seems_emptied = is_first && new.keys() < previous.keys().div_ceil(2);
        if seems_emptied {
            warn(&format!(
                "this backup has {} keys, but {name} has {} and is of another cluster. Check that \
                 the addresses are right, and that the servers haven't lost their data",
                new.keys(),
                previous.keys()
            ));
        }
        seems_emptied
    }

    /// Deletes the oldest backups of a store, once the new one is written. `groups` describe the
    /// store, and `previous` is the time of its last backup before this one.
    pub(crate) fn delete_old(
        self,
        groups: &[Info],
        previous: Option<OffsetDateTime>,
    ) -> Result<(), String> {
        let new = Entry::of(groups);
        let mut catalog = self.update_catalog(&new, previous)?;
        let (mut old, mut spared, mut foreign) = (Vec::new(), Vec::new(), Vec::new());
        for file in find(&self.folder, |name| is_backup(name) || is_spared(name))? {
            match catalog.get(&stem(&file)).filter(|it| !it.ids.is_disjoint(&new.ids)) {
                None => foreign.push(file),
                Some(_) if has_spared_name(&file) => spared.push(file),
                // If the clock was set back, the new backup doesn't have the highest name.
                Some(_) if file == self.next => {}
                Some(_) => old.push(file),
            }
        }
        if let Some(first) = foreign.first() {
            warn(&format!(
                "backups that stay because they may be of another store, or from before a restore: \
                 {}, such as {}. Give each store its own directory, or delete them",
                foreign.len(),
                first.display()
            ));
        }
        let surplus = (old.len() + 1).saturating_sub(self.keep);
        for (place, file) in old[..surplus].iter().enumerate() {
            let next = old.get(place + 1).unwrap_or(&self.next);
            self.retire(file, next, &mut catalog, &mut spared)?;
        }
        Ok(())
    }

    /// Returns whether earlier runs of this job can have left the backups in the directory. Version
    /// 0.6.0 wrote no catalog, so there is no better sign of whose they are.
    fn may_have_written_all(&self, previous: Option<OffsetDateTime>) -> Result<bool, String> {
        let Some(previous) = previous else { return Ok(false) };
        let latest = self.folder.join(name_for(previous));
        let mut files = find(&self.folder, is_backup)?;
        files.retain(|file| *file != self.next);
        Ok(files.len() <= self.keep && files.iter().all(|file| *file <= latest))
    }

    /// Adds the new backup to the catalog, and drops the files that are gone.
    fn update_catalog(
        &self,
        new: &Entry,
        previous: Option<OffsetDateTime>,
    ) -> Result<Catalog, String> {
        let known = catalog::read(&self.folder)?;
        let adopts = known.is_none() && self.may_have_written_all(previous)?;
        let (mut known, mut catalog) = (known.unwrap_or_default(), Catalog::new());
        known.insert(stem(&self.next), new.clone());
        for file in find(&self.folder, |name| is_backup(name) || is_spared(name))? {
            let size = size_of(&file)?;
            // An empty file is of no use to any store.
            let mut entry = match known.get(&stem(&file)) {
                Some(entry) => entry.clone(),
                None if adopts || size == 0 => Entry { ids: new.ids.clone(), ..Entry::default() },
                None => continue,
            };
            entry.sizes.insert(FILE_BYTES.into(), size);
            if has_spared_name(&file) && entry.shrunk.is_empty() {
                entry.shrunk = entry.sizes.clone();
            }
            catalog.insert(stem(&file), entry);
        }
        catalog::write(&self.folder, &catalog)?;
        Ok(catalog)
    }

    /// Deletes a backup, unless it may be the last from before a wrong flush: the next one has less
    /// than half of it, or of one of its databases.
    ///
    /// Such a file gets another name. It stays until each size that shrank has shrunk again, from
    /// at least half as much. So queues that drain every day don't fill the disk.
    fn retire(
        &self,
        file: &Path,
        next: &Path,
        catalog: &mut Catalog,
        spared: &mut Vec<PathBuf>,
    ) -> Result<(), String> {
        let next_sizes = catalog.get(&stem(next)).map_or_default(|it| it.sizes.clone());
        let entry = catalog.entry(stem(file)).or_default();
        let shrunk = shrunk_sizes(&entry.sizes, &next_sizes);
        let Some((unit, size)) = shrunk.last_key_value() else { return delete(file) };
        entry.shrunk.clone_from(&shrunk);
        catalog::write(&self.folder, catalog)?;
        let renamed = file.with_extension(SPARED);
        runtime::rename_durably(file, &renamed)
            .map_err(|error| format!("can't rename {}: {error}", file.display()))?;
        warn(&format!(
            "{}: kept, because the next backup has shrunk from {size} to {} {unit}. If no data was \
             lost, delete the file",
            renamed.display(),
            next_sizes.get(unit).unwrap_or(&0)
        ));
        spared.push(renamed);
        delete_superseded(spared, catalog)
    }
}

/// Deletes each spared backup if later ones have at least half of each size that it was spared for.
fn delete_superseded(spared: &mut Vec<PathBuf>, catalog: &Catalog) -> Result<(), String> {
    let mut later = Sizes::new();
    for place in (0..spared.len()).rev() {
        let sizes = shrunk_sizes(&catalog[&stem(&spared[place])].shrunk, &later);
        if sizes.is_empty() {
            delete(&spared.remove(place))?;
        }
        later.extend(sizes);
    }
    Ok(())
}

/// Returns the sizes of which `later` has less than half.
fn shrunk_sizes(earlier: &Sizes, later: &Sizes) -> Sizes {
    let mut sizes = earlier.clone();
    sizes.retain(|unit, size| later.get(unit).copied().unwrap_or(0) < size.div_ceil(2));
    sizes
}

/// Returns the part of a file's name that stays when it is spared.
fn stem(file: &Path) -> String {
    let name = file.file_name().unwrap_or_default().to_string_lossy();
    name.split('.').next().unwrap_or_default().into()
}

fn has_spared_name(file: &Path) -> bool {
    file.to_string_lossy().ends_with(SPARED)
}

fn size_of(file: &Path) -> Result<u64, String> {
    let size = fs::metadata(file).map(|it| it.len());
    size.map_err(|error| format!("can't read {}: {error}", file.display()))
}

fn now() -> OffsetDateTime {
    #[expect(clippy::disallowed_types, reason = "the name tells the time of day")]
    let since_1970 = std::time::SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
    OffsetDateTime::UNIX_EPOCH + since_1970
}

pub(crate) fn seconds_ago(seconds: u64) -> Option<OffsetDateTime> {
    now().checked_sub(time::Duration::seconds(seconds.try_into().ok()?))
}

fn name_for(time: OffsetDateTime) -> String {
    let ((year, month, day), (hour, minute, second)) = (time.to_calendar_date(), time.to_hms());
    let month = u8::from(month);
    format!("kvraft-{year:04}{month:02}{day:02}T{hour:02}{minute:02}{second:02}Z.backup")
}

fn is_backup(name: &str) -> bool {
    name.replace(|it: char| it.is_ascii_digit(), "0") == PATTERN
}

fn is_spared(name: &str) -> bool {
    name.strip_suffix(SPARED).is_some_and(|stem| is_backup(&format!("{stem}backup")))
}

/// Returns the files whose names match, the oldest first.
fn find(folder: &Path, matches: fn(&str) -> bool) -> Result<Vec<PathBuf>, String> {
    let unreadable = |error| format!("can't read {}: {error}", folder.display());
    let mut files = Vec::new();
    for entry in fs::read_dir(folder).map_err(unreadable)? {
        let entry = entry.map_err(unreadable)?;
        if matches(&entry.file_name().to_string_lossy()) {
            files.push(entry.path());
        }
    }
    files.sort();
    Ok(files)
}

fn delete(file: &Path) -> Result<(), String> {
    fs::remove_file(file).map_err(|error| format!("can't delete {}: {error}", file.display()))?;
    print_line!("{}: deleted", file.display())
}
