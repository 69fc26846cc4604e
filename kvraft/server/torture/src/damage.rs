//! Damages files of a server that was killed. Its journal must notice that, or still have everything.
//!
//! This happens to copies: a server with a damaged log would need a new place in the cluster. But another
//! server can replace its snapshot.

use labrpc::{Persister, Rng};
use runtime::{Journal, JournalOptions};
use std::borrow::Cow;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

/// How often the files of a server are damaged, one file at a time.
const ATTEMPTS: u64 = 5;

/// What a journal has: state, snapshot, start of the log, and its records.
type Contents = (Vec<u8>, Vec<u8>, u64, Vec<Vec<u8>>);

/// Damages copies of the files in `data`, and opens their journal. `copy` is a folder that doesn't
/// exist. It stays if something is wrong.
///
/// # Errors
/// If a journal opens without all its contents, or is refused without saying which file is damaged.
pub(crate) fn check(
    data: &Path,
    copy: &Path,
    options: JournalOptions,
    rng: &mut Rng,
) -> Result<(), String> {
    let failed = |error: io::Error| format!("can't copy {}: {error}", data.display());
    // The last batch may not be durable yet. After a start, it is.
    let started = copy.with_extension("started");
    let files = copy_files(data, &started).map_err(failed)?;
    let sets: Vec<u64> = files.iter().filter_map(|file| set(file)).collect();
    let open = |folder| Journal::open(folder, options).map(|journal| contents(&journal, &sets));
    let good = open(&started).map_err(|error| format!("a server can't start again: {error}"))?;
    for _ in 0..ATTEMPTS {
        if copy.exists() {
            fs::remove_dir_all(copy).map_err(failed)?;
        }
        let files = copy_files(&started, copy).map_err(failed)?;
        let file = rng.pick(&files).expect("a server has files");
        let what = damage(file, rng).map_err(failed)?;
        match open(copy) {
            Err(error) if error.to_string().contains(&*copy.to_string_lossy()) => {}
            Err(error) => {
                return Err(format!(
                    "{what}, and the server's error doesn't name the file: {error}"
                ));
            }
            // If parts of a snapshot are missing, the server notices.
            Ok((contents, parts))
                if contents == good.0
                    && parts.iter().zip(&good.1).all(|it| it.1.starts_with(it.0)) => {}
            Ok(_) => return Err(format!("{what}, and the server starts without some of its data")),
        }
    }
    fs::remove_dir_all(started).and_then(|()| fs::remove_dir_all(copy)).map_err(failed)
}

/// Damages a file with parts of a snapshot, if there is one.
pub(crate) fn damage_snapshot(data: &Path, rng: &mut Rng) -> Result<(), String> {
    let failed = |error| format!("can't damage files in {}: {error}", data.display());
    let entries: Vec<_> = fs::read_dir(data).and_then(Iterator::collect).map_err(failed)?;
    let mut files: Vec<_> = entries.iter().map(fs::DirEntry::path).collect();
    files.retain(|file| set(file).is_some() && file.metadata().is_ok_and(|it| it.len() > 0));
    files.sort();
    let Some(file) = rng.pick(&files) else { return Ok(()) };
    damage(file, rng).map(drop).map_err(failed)
}

/// Copies the files of a folder, and returns their new places if they aren't empty.
fn copy_files(from: &Path, to: &Path) -> io::Result<Vec<PathBuf>> {
    fs::create_dir(to)?;
    let mut files = Vec::new();
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        if entry.file_type()?.is_file() {
            let file = to.join(entry.file_name());
            if fs::copy(entry.path(), &file)? > 0 {
                files.push(file);
            }
        }
    }
    files.sort();
    Ok(files)
}

/// Returns the number of the set whose parts are in this file.
fn set(file: &Path) -> Option<u64> {
    file.file_name()?.to_str()?.strip_prefix("parts-")?.parse().ok()
}

/// Returns the contents of a journal, and the first parts of these sets, up to one that is missing.
fn contents(journal: &Journal, sets: &[u64]) -> (Contents, Vec<Vec<Vec<u8>>>) {
    let log = journal.log();
    let records = log.clone().map(|index| journal.record(index).to_vec()).collect();
    let parts = sets.iter().map(|&set| {
        (0..).map_while(|number| journal.part(set, number).map(Cow::into_owned)).collect()
    });
    let contents = (journal.state().to_vec(), journal.snapshot().to_vec(), log.start, records);
    (contents, parts.collect())
}

/// Changes a byte of a file, or cuts its end off. Returns what was done.
fn damage(file: &Path, rng: &mut Rng) -> io::Result<String> {
    let mut bytes = fs::read(file)?;
    // Most files have zeros at their ends, which aren't needed.
    let used = bytes.iter().rposition(|&byte| byte != 0).map_or(bytes.len(), |last| last + 1);
    let at = rng.below(used as u64) as usize;
    let what = if rng.chance(1, 2) {
        bytes[at] ^= 1 << rng.below(8);
        format!("byte {at} of {} was changed", file.display())
    } else {
        bytes.truncate(at);
        format!("{} was cut to {at} bytes", file.display())
    };
    fs::write(file, bytes)?;
    Ok(what)
}
