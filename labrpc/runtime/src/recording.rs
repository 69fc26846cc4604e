//! The files in which a node keeps its inputs, so that its run can be repeated.
//!
//! While the node runs, the recording continues in one new file after the other, so that old files
//! can be deleted. Each file begins with the disk and the memory of the process.

#[cfg(test)]
mod tests;

use crate::logging::{info, warn};
use crate::shortage::{lacks_descriptors, mark};
use labrpc::recording::{Recorder, Start};
use labrpc::{Instant, Persister, private_file};
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

const PREFIX: &str = "recording-";

/// The name of a file that isn't a recording yet: its beginning is incomplete.
const NEXT: &str = "next-recording";

/// The next file is prepared when the steps in the present one have an eighth of the limit.
const FILES: u64 = 8;

/// The log is copied to the next file in one step. If the log exceeds `SHORT_LOG` bytes, that file
/// begins later. While it exceeds `LONG_LOG`, no file begins.
const SHORT_LOG: usize = 4 << 20;
const LONG_LOG: usize = 100 << 20;

/// Steps that don't change the node's disk are kept in memory for this long. After a crash, they
/// are missing.
const DELAY: Duration = Duration::from_millis(100);

/// How a node records its inputs.
#[derive(Clone, Debug)]
pub struct RecordingOptions {
    /// The largest size of all recordings in the folder together, in bytes. Old ones are deleted,
    /// so that the latest have at least a third of it.
    pub limit: u64,
    /// See [`Start::program`].
    pub program: String,
    /// See [`Start::setup`].
    pub setup: Vec<u8>,
}

/// A file that takes only a certain number of bytes.
struct LimitedFile {
    file: Arc<File>,
    left: u64,
    /// If set, it takes the bytes in place of the file.
    deferred: Option<Vec<u8>>,
}

impl LimitedFile {
    fn create(path: &Path, left: u64) -> io::Result<Self> {
        Ok(Self { file: Arc::new(private_file::create(path)?), left, deferred: None })
    }
}

/// The next bytes of a recording, which another thread writes.
pub(crate) struct DeferredWrite {
    file: Arc<File>,
    bytes: Vec<u8>,
}

impl DeferredWrite {
    pub(crate) fn write(mut self) -> io::Result<()> {
        self.file.write_all(&self.bytes)
    }
}

impl Write for LimitedFile {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let Some(left) = self.left.checked_sub(bytes.len() as u64) else {
            return Err(io::Error::other("the recordings have reached their limit"));
        };
        match &mut self.deferred {
            Some(deferred) => deferred.extend_from_slice(bytes),
            None => self.file.write_all(bytes)?,
        }
        self.left = left;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// The recording of a node, until it has an error or reaches its limit.
#[derive(Default)]
pub(crate) struct Recording(Option<Run>);

struct Run {
    recorder: Recorder<LimitedFile>,
    path: PathBuf,
    folder: PathBuf,
    /// See [`RecordingOptions::limit`].
    limit: u64,
    /// When the steps in this file have this size, the next file is prepared. `None` if it is
    /// prepared.
    next_at: Option<u64>,
    /// When to write the steps that didn't change the node's disk.
    flush_at: Instant,
}

impl Recording {
    /// Begins to record. If that fails, the server runs without a recording. Only a
    /// [shortage](crate::shortage) is returned.
    pub(crate) fn begin(
        folder: &Path,
        limit: u64,
        start: &Start,
        disk: &dyn Persister,
    ) -> io::Result<Self> {
        Run::begin(folder, limit, start, disk).map(|run| Self(Some(run))).or_else(|error| {
            let _ = fs::remove_file(folder.join(NEXT));
            if lacks_descriptors(&error) {
                return Err(mark(error));
            }
            warn!("can't record this run: {error}");
            Ok(Self(None))
        })
    }

    pub(crate) fn recorder(&mut self) -> Option<&mut Recorder<impl Write>> {
        self.0.as_mut().map(|run| &mut run.recorder)
    }

    /// Writes all steps since the last call.
    pub(crate) fn flush(&mut self) {
        if let Some(run) = &mut self.0
            && let Err(error) = run.recorder.flush()
        {
            self.abandon(&error);
        }
    }

    /// Does what [`flush`](Self::flush) does, but leaves the write to the caller. It must be done
    /// before the next one.
    pub(crate) fn flush_elsewhere(&mut self) -> Option<DeferredWrite> {
        self.0.as_mut()?.recorder.get_mut().deferred = Some(Vec::new());
        self.flush();
        let LimitedFile { file, deferred, .. } = self.0.as_mut()?.recorder.get_mut();
        Some(DeferredWrite { file: Arc::clone(file), bytes: deferred.take()? })
    }

    /// Ends the recording without another write to the disk.
    pub(crate) fn abandon(&mut self, error: &io::Error) {
        let Some(mut run) = self.0.take() else { return };
        run.recorder.get_mut().left = 0;
        warn!("the recording ends here, and begins again at the next start: {error}");
        // A file with hardly any steps is worth less than the earlier ones.
        if run.recorder.step_bytes() < run.limit / 100 {
            let _ = fs::remove_file(&run.path);
        }
    }

    /// Returns the size of the steps since the last flush.
    pub(crate) fn unflushed_bytes(&self) -> u64 {
        self.0.as_ref().map_or(0, |run| run.recorder.unflushed_bytes() as u64)
    }

    /// Writes all steps since the last call, unless that was a moment ago.
    pub(crate) fn flush_later(&mut self, now: Instant) {
        if let Some(run) = &mut self.0
            && now >= run.flush_at
        {
            run.flush_at = now + DELAY;
            self.flush();
        }
    }

    /// Ends the recording because the disk is full, and deletes all but the latest file.
    pub(crate) fn make_room(&mut self) {
        if let Some(run) = self.0.take() {
            warn!("the recording ends here, and begins again at the next start: the disk is full");
            let _ = delete_old(&run.folder, 0, true);
        }
    }

    /// Prepares the next file if the present one is long. Returns whether the next one can begin.
    pub(crate) fn is_next_ready(&mut self, disk: &dyn Persister) -> bool {
        let Some(run) = &mut self.0 else { return false };
        if !disk.has_room() {
            return false;
        }
        let log = disk.raft_state_bytes();
        let result = match run.next_at {
            Some(size) => {
                let size = if log <= SHORT_LOG { size } else { 2 * size };
                if run.recorder.step_bytes() < size || log > LONG_LOG {
                    return false;
                }
                run.prepare_next()
            }
            // The log has grown while the parts of the state were copied.
            None if log > LONG_LOG => Err(io::Error::other("the log is too long to be copied")),
            None => Ok(()),
        };
        let result = result.and_then(|()| run.recorder.copy_part(disk));
        result.unwrap_or_else(|error| {
            run.cancel_next(&error);
            false
        })
    }

    /// Continues in the next file, which must be [ready](Self::is_next_ready). Call this between
    /// two steps. See [`Recorder::begin_next`]. Returns false if the recording goes on in the
    /// present file.
    pub(crate) fn begin_next(
        &mut self,
        start: &Start,
        now: Instant,
        memory: &[u8],
        disk: &dyn Persister,
    ) -> bool {
        let Some(run) = &mut self.0 else { return false };
        // The list needs a descriptor, and after `begin_next` there is no way back.
        let begun = find(&run.folder)
            .and_then(|old| run.recorder.begin_next(start, now, memory, disk).map(|()| old));
        let Ok(old) = begun.inspect_err(|error| run.cancel_next(error)) else { return false };
        match finish_next(&run.folder, old, run.limit) {
            Ok((path, left)) => {
                (run.path, run.recorder.get_mut().left) = (path, left);
                run.next_at = Some(run.limit / FILES);
            }
            Err(error) => {
                warn!("the recording ends here, and begins again at the next start: {error}");
                self.0 = None;
            }
        }
        true
    }
}

impl Run {
    fn begin(folder: &Path, limit: u64, start: &Start, disk: &dyn Persister) -> io::Result<Self> {
        if !disk.has_room() {
            delete_old(folder, 0, true)?;
            return Err(io::Error::other("the disk is full"));
        }
        let file = LimitedFile::create(&folder.join(NEXT), limit / 2)?;
        let mut recorder = Recorder::new(file, start, disk)?;
        let (path, left) = finish_next(folder, find(folder)?, limit)?;
        recorder.get_mut().left = left;
        info!("records this run in {}", path.display());
        let next_at = Some(limit / FILES);
        Ok(Self { recorder, path, folder: folder.into(), limit, next_at, flush_at: Instant::ZERO })
    }

    fn prepare_next(&mut self) -> io::Result<()> {
        let used = delete_old(&self.folder, self.limit / 2, true)?;
        let left = self.limit.saturating_sub(used);
        let file = LimitedFile::create(&self.folder.join(NEXT), left / 2)?;
        // Both files grow until the next one begins.
        self.recorder.get_mut().left = left / 2;
        self.next_at = None;
        self.recorder.prepare_next(file)
    }

    /// Goes on in the present file. Tries again when that has twice as many steps, or sooner if
    /// only a descriptor was missing.
    fn cancel_next(&mut self, why: &io::Error) {
        info!("the recording goes on in the same file: {why}");
        self.recorder.cancel_next();
        let _ = fs::remove_file(self.folder.join(NEXT));
        let steps = self.recorder.step_bytes();
        self.next_at = Some(steps + if lacks_descriptors(why) { self.limit / 100 } else { steps });
        if let Ok(used) = delete_old(&self.folder, self.limit, true) {
            self.recorder.get_mut().left = self.limit.saturating_sub(used);
        }
    }
}

impl Drop for Run {
    fn drop(&mut self) {
        // After a panic, the recording has the step that caused it.
        let _ = self.recorder.flush();
        let _ = fs::remove_file(self.folder.join(NEXT));
    }
}

/// Makes the next file the latest recording. Deletes old ones until a quarter of the limit is free.
/// Returns the path, and how much the file may grow.
fn finish_next(folder: &Path, old: Vec<Found>, limit: u64) -> io::Result<(PathBuf, u64)> {
    let next = folder.join(NEXT);
    let number = old.last().map_or(1, |(number, ..)| number + 1);
    let bytes = next.metadata()?.len();
    let used = delete_oldest(old, (limit / 4 * 3).saturating_sub(bytes), false)? + bytes;
    let path = folder.join(format!("{PREFIX}{number}"));
    fs::rename(next, &path)?;
    Ok((path, limit.saturating_sub(used)))
}

/// Deletes the oldest recordings until at most `limit` bytes are left. With `keeps_latest`, never
/// deletes the latest. Returns the size of those that are left.
fn delete_old(folder: &Path, limit: u64, keeps_latest: bool) -> io::Result<u64> {
    delete_oldest(find(folder)?, limit, keeps_latest)
}

fn delete_oldest(mut old: Vec<Found>, limit: u64, keeps_latest: bool) -> io::Result<u64> {
    let mut used = old.iter().map(|(.., bytes)| bytes).sum();
    if keeps_latest {
        old.pop();
    }
    for (_, path, bytes) in old {
        if used <= limit {
            break;
        }
        fs::remove_file(path)?;
        used -= bytes;
    }
    Ok(used)
}

/// Deletes all recordings of a server that doesn't run.
pub(crate) fn delete_recordings(folder: &Path) -> io::Result<()> {
    // Only a crash leaves this file.
    let _ = fs::remove_file(folder.join(NEXT));
    find(folder)?.into_iter().try_for_each(|(_, path, _)| fs::remove_file(path))
}

/// Returns whether a recording can have this name.
pub(crate) fn is_recording(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    name == NEXT || name.starts_with(PREFIX)
}

/// The number, the path and the size of a recording.
type Found = (u64, PathBuf, u64);

/// Returns all recordings, the oldest first.
fn find(folder: &Path) -> io::Result<Vec<Found>> {
    let mut found = Vec::new();
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        let name = entry.file_name();
        let number = name.to_str().and_then(|name| name.strip_prefix(PREFIX)?.parse().ok());
        if let Some(number) = number {
            found.push((number, entry.path(), entry.metadata()?.len()));
        }
    }
    found.sort_unstable();
    Ok(found)
}
