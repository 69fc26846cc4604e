//! The parts of large states: see [`Persister::save_part`](labrpc::Persister::save_part).
//!
//! Each set of parts has a file, with a frame for each part. A thread writes and deletes these
//! files, so that steps don't wait for the disk. Before a batch with a new snapshot is written,
//! [`wait`](PartFiles::wait) makes all parts durable.
//!
//! Each frame is synced before the next one is written, so a crash leaves at most one incomplete
//! frame. Its checksum is wrong, so the part counts as missing. If only the process crashes, the
//! last frame may be in memory only, so the next start writes it again. A crash can also bring back
//! files of old sets. They are forgotten again with the next call of [`keep`](PartFiles::keep).
//!
//! The largest file that isn't needed any more becomes the next file. So a disk that has become
//! full still has room for a snapshot, and overwriting is cheaper for the file system. The old
//! frames in it are invalid, because the id in a header depends on the set. Files are cut when the
//! state becomes smaller.
//!
//! If there is no such old file, or it is too small, and the disk has no space for the rest, then
//! [`has_room`](PartFiles::has_room) is false. A write on a full disk is repeated until there is
//! space.
//!
//! A job that gets no descriptor is repeated too, and the later ones wait for it. The file of each
//! set stays open for reading, because a part that can't be read counts as damaged.

mod sizes;
#[cfg(test)]
mod tests;

use super::error::{Located, is_disk_full};
use super::files::{Folder, Kind, open_file};
use super::frame::{self, HEADER_BYTES};
use crate::shortage::{lock, no_thread, shortage};
use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};
use std::fs::File;
use std::io::{self, ErrorKind, Read, Seek, SeekFrom};
use std::mem;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::sync::{Arc, Mutex, MutexGuard};
use std::thread::{Builder, JoinHandle};
use std::time::Duration;

/// How long to wait before a write on a full disk is repeated.
const RETRY: Duration = Duration::from_millis(200);

pub(crate) struct PartFiles {
    folder: Folder,
    /// The file of each set.
    files: BTreeMap<u64, PartFile>,
    /// The files of forgotten sets.
    unneeded: Vec<Unneeded>,
    /// A file that the next set can use: its old set, and its size.
    spare: Option<(u64, u64)>,
    /// The part after the last one that was read. The thread reads it ahead.
    next: RefCell<Option<(Place, Receiver<Part>)>>,
    /// Answers when all parts are durable that the next snapshot needs.
    needed: Option<Receiver<()>>,
    jobs: Sender<Job>,
    progress: Arc<Progress>,
    thread: Option<JoinHandle<io::Result<()>>>,
    /// Whether the disk had room for the next set at the last [check](PartFiles::check_room).
    pub has_room: bool,
    /// The set that is being saved, and about how many bytes its parts will have.
    pub expected: Option<(u64, u64)>,
}

/// The file of a forgotten set. It stays until the batch is durable that was open when the set was
/// forgotten. Otherwise:
///
/// 1. During batch 7, a step saves a snapshot for batch 8, and forgets the old parts.
/// 2. Batch 7 ends, and the old parts are deleted or overwritten.
/// 3. After a crash, the durable snapshot has no parts.
struct Unneeded {
    set: u64,
    bytes: u64,
    /// Whether that batch has begun.
    is_due: bool,
}

#[derive(Default)]
struct Progress {
    /// How many frames the thread has not made durable yet.
    frames: AtomicUsize,
    /// The set and the position of the frame for which the thread needs space on the disk.
    stuck_at: Mutex<Option<(u64, u64)>>,
    /// The [shortage](crate::shortage) for whose end the thread waits.
    shortage: Mutex<Option<String>>,
    is_closed: AtomicBool,
}

impl Progress {
    fn stuck_at(&self) -> MutexGuard<'_, Option<(u64, u64)>> {
        lock(&self.stuck_at)
    }

    /// Repeats `work` during a shortage, until the journal is closed.
    fn outlast(&self, folder: &Folder, work: impl Fn() -> io::Result<()>) -> io::Result<()> {
        let gives_up = |error: &io::Error| {
            *lock(&self.shortage) = Some(error.to_string());
            self.is_closed.load(Ordering::Relaxed)
        };
        let result = folder.shortages.wait(gives_up, work);
        *lock(&self.shortage) = None;
        result
    }
}

/// The file of a set, which is open before its first part counts as written.
type Reader = Arc<Mutex<Option<File>>>;

#[derive(Default)]
struct PartFile {
    reader: Reader,
    /// Where each frame ends.
    ends: Vec<u64>,
    /// The size of the file. A reused file can have old bytes behind the frames.
    bytes: u64,
    /// Whether a snapshot may name the set: it has got no part since the last snapshot, or since
    /// the start.
    is_complete: bool,
}

impl PartFile {
    fn end(&self) -> u64 {
        self.ends.last().copied().unwrap_or(0)
    }
}

/// The contents of a part, or `None` if it is missing or damaged.
type Part = Option<Vec<u8>>;

/// Where a part is on the disk.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Place {
    set: u64,
    number: u32,
    at: u64,
    /// The length of the part, without its header.
    bytes: u64,
}

enum Job {
    /// Reads a part, and sends it back.
    Read(Place, Reader, Sender<Part>),
    Write {
        set: u64,
        at: u64,
        frame: Vec<u8>,
        reader: Reader,
    },
    Shrink {
        set: u64,
        bytes: u64,
    },
    Delete {
        set: u64,
    },
    /// Overwrites the file of a set with zeros, from this position on.
    Erase(u64, u64),
    /// Uses the file of the first set for the second one.
    Reuse(u64, u64),
    /// Answers when all earlier jobs are done.
    Answer(Sender<()>),
}

impl PartFiles {
    pub(crate) fn open(folder: &Folder) -> io::Result<Self> {
        let (jobs, inbox) = channel();
        let progress = Arc::<Progress>::default();
        let (writer, shared) = (folder.clone(), Arc::clone(&progress));
        let thread = Builder::new().name("parts".into());
        let thread = thread.spawn(move || run(&writer, &inbox, &shared)).map_err(no_thread)?;
        let mut parts = Self {
            folder: folder.clone(),
            files: BTreeMap::new(),
            unneeded: Vec::new(),
            spare: None,
            next: RefCell::default(),
            needed: None,
            jobs,
            progress,
            thread: Some(thread),
            has_room: true,
            expected: None,
        };
        for set in folder.list(Kind::Parts)? {
            let file = read_ends(folder, set).located(&folder.file(Kind::Parts, set))?;
            let last = (file.ends.len() as u32).checked_sub(1);
            // The file must not grow, because the disk may be full.
            let zeros = (file.bytes - file.end()).min(HEADER_BYTES as u64);
            parts.files.insert(set, file);
            if let Some(last) = last
                && let Some(part) = parts.read(set, last)
            {
                parts.write(set, last, &part, zeros as usize);
            }
        }
        parts.wait_for_all()?;
        Ok(parts)
    }

    pub(crate) fn bytes_on_disk(&self) -> u64 {
        let others = self.unneeded.iter().map(|it| it.bytes).chain(self.spare.map(|it| it.1));
        self.files.values().map(|file| file.bytes).chain(others).sum()
    }

    /// Returns the number of parts in all sets.
    pub(crate) fn count(&self) -> usize {
        self.files.values().map(|file| file.ends.len()).sum()
    }

    pub(crate) fn in_progress(&self) -> usize {
        self.progress.frames.load(Ordering::Acquire)
    }

    /// Writes a part. The parts of a set must come in order. Writing one again drops those behind
    /// it.
    pub(crate) fn save(&mut self, set: u64, number: u32, part: &[u8]) {
        self.next.take();
        let file = self.files.entry(set).or_insert_with(|| {
            // A forgotten set may still have its file.
            let old = self.unneeded.iter().position(|it| it.set == set);
            let old = old.map(|at| (set, self.unneeded.swap_remove(at).bytes));
            let old = old.or_else(|| self.spare.take());
            if let Some((old, _)) = old {
                let _ = self.jobs.send(Job::Reuse(old, set));
            }
            PartFile { bytes: old.map_or(0, |(_, bytes)| bytes), ..PartFile::default() }
        });
        file.is_complete = false;
        let length = file.ends.len();
        assert!(number as usize <= length, "part {number} of {set:x} follows {length}");
        // Zeros end the file's valid frames here, so that the last one is always the one written
        // last.
        self.write(set, number, part, HEADER_BYTES);
    }

    /// Writes a part to the file of its set, with zeros behind it.
    fn write(&mut self, set: u64, number: u32, part: &[u8], zeros: usize) {
        let file = self.files.entry(set).or_default();
        file.ends.truncate(number as usize);
        let at = file.end();
        let header = frame::header(self.folder.id ^ set, number.into(), part);
        let mut frame = [&header, part].concat();
        frame.resize(frame.len() + zeros, 0);
        file.bytes = file.bytes.max(at + frame.len() as u64);
        file.ends.push(at + (HEADER_BYTES + part.len()) as u64);
        self.progress.frames.fetch_add(1, Ordering::Relaxed);
        let reader = Arc::clone(&file.reader);
        self.send(Job::Write { set, at, frame, reader });
    }

    /// Reads a part. Returns `None` if it is missing or damaged.
    pub(crate) fn read(&self, set: u64, number: u32) -> Part {
        let place = self.place(set, number)?;
        let reader = &self.files[&set].reader;
        let ready = self.next.take().filter(|(next, _)| *next == place);
        let part = ready.and_then(|(_, part)| part.try_recv().ok()).flatten();
        let part = part.or_else(|| self.folder.read_part(place, reader));
        if let Some(next) = self.place(set, number + 1) {
            let (answer, answered) = channel();
            self.send(Job::Read(next, Arc::clone(reader), answer));
            self.next.replace(Some((next, answered)));
        }
        part
    }

    fn place(&self, set: u64, number: u32) -> Option<Place> {
        let ends = &self.files.get(&set)?.ends;
        let end = *ends.get(number as usize)?;
        let at = if number == 0 { 0 } else { ends[number as usize - 1] };
        Some(Place { set, number, at, bytes: end - at - HEADER_BYTES as u64 })
    }

    /// Forgets all sets but the given ones. [`delete_unneeded`](Self::delete_unneeded) deletes
    /// them.
    pub(crate) fn keep(&mut self, sets: &[u64]) {
        for (&set, file) in self.files.iter().filter(|(set, _)| !sets.contains(set)) {
            self.unneeded.push(Unneeded { set, bytes: file.bytes, is_due: false });
        }
        self.files.retain(|set, _| sets.contains(set));
    }

    /// Notes that the last batch that has begun needs none of the forgotten sets.
    pub(crate) fn begin_batch(&mut self) {
        for file in &mut self.unneeded {
            file.is_due = true;
        }
    }

    /// Deletes the files of the sets that were forgotten before that batch, except for the largest.
    /// Call this when the batch is durable.
    pub(crate) fn delete_unneeded(&mut self) {
        let due: Vec<_> = self.unneeded.extract_if(.., |file| file.is_due).collect();
        for Unneeded { set, bytes, .. } in due {
            let mut file = (set, bytes);
            if let Some(spare) = &mut self.spare {
                if spare.1 < file.1 {
                    mem::swap(spare, &mut file);
                }
                self.send(Job::Delete { set: file.0 });
            } else {
                self.spare = Some(file);
            }
        }
    }

    /// Returns whether a part can't be written because the disk is full.
    pub(crate) fn is_stuck(&self) -> bool {
        self.progress.stuck_at().is_some()
    }

    /// Lets the next [`wait`](Self::wait) wait for all parts that were saved before this call.
    /// A process usually saves its snapshot when none is in progress, and then nothing waits.
    pub(crate) fn need_all(&mut self) {
        self.needed = None;
        if self.in_progress() > 0 {
            self.need_all_jobs();
        }
    }

    fn need_all_jobs(&mut self) {
        let (answer, answered) = channel();
        self.send(Job::Answer(answer));
        self.needed = Some(answered);
    }

    /// Waits until all parts are durable, and the thread has done all other jobs.
    pub(crate) fn wait_for_all(&mut self) -> io::Result<()> {
        self.need_all_jobs();
        self.wait()
    }

    /// Waits until the parts are durable that the next snapshot [needs](Self::need_all). If the
    /// disk is full, or in a shortage, returns that error, and can be called again.
    pub(crate) fn wait(&mut self) -> io::Result<()> {
        while let Some(needed) = &self.needed {
            match needed.recv_timeout(RETRY) {
                Ok(()) => self.needed = None,
                Err(RecvTimeoutError::Timeout) if self.is_stuck() => {
                    return Err(ErrorKind::StorageFull.into());
                }
                Err(RecvTimeoutError::Timeout) => {
                    if let Some(text) = lock(&self.progress.shortage).clone() {
                        return Err(shortage(text));
                    }
                }
                Err(RecvTimeoutError::Disconnected) => return self.failure(),
            }
        }
        Ok(())
    }

    /// Returns an error if the thread could not write a part.
    pub(crate) fn check(&mut self) -> io::Result<()> {
        let has_failed = self.thread.as_ref().is_none_or(JoinHandle::is_finished);
        if has_failed { self.failure() } else { Ok(()) }
    }

    /// Returns the error that has ended the thread.
    fn failure(&mut self) -> io::Result<()> {
        match self.thread.take() {
            Some(thread) => thread.join().expect("the thread doesn't panic"),
            None => Err(io::Error::other("an earlier write of a part failed")),
        }
    }

    /// Gives the thread a job. If the thread has ended with an error, [`check`](Self::check)
    /// returns the error.
    fn send(&self, job: Job) {
        let _ = self.jobs.send(job);
    }
}

impl Drop for PartFiles {
    /// Waits for the thread: it must not write when another journal has locked the folder.
    fn drop(&mut self) {
        self.jobs = channel().0;
        self.progress.is_closed.store(true, Ordering::Relaxed);
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

fn run(folder: &Folder, jobs: &Receiver<Job>, progress: &Progress) -> io::Result<()> {
    let mut later = VecDeque::new();
    let shrink = |set, bytes| progress.outlast(folder, || folder.shrink_parts(set, bytes));
    while let Some(job) = later.pop_front().or_else(|| jobs.recv().ok()) {
        match job {
            Job::Read(place, reader, answer) => drop(answer.send(folder.read_part(place, &reader))),
            Job::Write { set, at, frame, reader } => {
                let write = || {
                    progress.outlast(folder, || folder.write_part(set, at, &frame))?;
                    progress.outlast(folder, || folder.open_reader(set, &reader))
                };
                let mut result = write();
                while result.as_ref().is_err_and(is_disk_full) {
                    *progress.stuck_at() = Some((set, at));
                    match jobs.recv_timeout(RETRY) {
                        // This can make room, so it comes first. What the old set still waits for
                        // is useless now.
                        Ok(ref job @ (Job::Delete { set: old } | Job::Reuse(old, _))) => {
                            let _ = match *job {
                                Job::Reuse(_, new) => folder.rename(Kind::Parts, old, new),
                                _ => folder.remove(Kind::Parts, old),
                            };
                            later.retain(|job| {
                                let is_useless =
                                    matches!(job, Job::Write { set, .. } if *set == old);
                                progress.frames.fetch_sub(is_useless.into(), Ordering::Relaxed);
                                !is_useless
                            });
                            if set == old {
                                result = Ok(());
                                break;
                            }
                        }
                        Ok(Job::Shrink { set, bytes }) => shrink(set, bytes)?,
                        // The journal is closed.
                        Err(RecvTimeoutError::Disconnected) => break,
                        // Without an answer, the other side reads the part itself.
                        Ok(Job::Read(..)) | Err(RecvTimeoutError::Timeout) => {}
                        Ok(job) => later.push_back(job),
                    }
                    result = write();
                }
                *progress.stuck_at() = None;
                // A frame that has failed stays in progress, so no snapshot names it.
                result?;
                progress.frames.fetch_sub(1, Ordering::Release);
            }
            Job::Shrink { set, bytes } => shrink(set, bytes)?,
            Job::Erase(set, from) => {
                let is_closed = || progress.is_closed.load(Ordering::Relaxed);
                progress.outlast(folder, || folder.erase_parts(set, from, is_closed))?;
            }
            Job::Reuse(old, new) => folder.rename(Kind::Parts, old, new)?,
            Job::Delete { set } => {
                // Cutting frees the space in steps. A later start deletes a file that remains.
                let _ = folder.shrink_parts(set, 0);
                let _ = folder.remove(Kind::Parts, set);
            }
            Job::Answer(answer) => drop(answer.send(())),
        }
    }
    Ok(())
}

impl Folder {
    fn open_reader(&self, set: u64, reader: &Reader) -> io::Result<()> {
        let mut reader = lock(reader);
        if reader.is_none() {
            let path = self.file(Kind::Parts, set);
            *reader = Some(open_file(&path, File::options().read(true)).located(&path)?);
        }
        Ok(())
    }

    fn read_part(&self, Place { set, number, at, bytes }: Place, reader: &Reader) -> Part {
        let reader = lock(reader);
        let mut file = reader.as_ref()?;
        file.seek(SeekFrom::Start(at)).ok()?;
        let (mut header, mut part) = ([0; HEADER_BYTES], Vec::with_capacity(bytes as usize));
        file.read_exact(&mut header).ok()?;
        file.take(bytes).read_to_end(&mut part).ok()?;
        (header == frame::header(self.id ^ set, number.into(), &part)).then_some(part)
    }
}

/// Finds the frames in a file. Reads only their headers.
fn read_ends(folder: &Folder, set: u64) -> io::Result<PartFile> {
    let mut file = File::open(folder.file(Kind::Parts, set))?;
    let bytes = file.metadata()?.len();
    let (mut ends, mut end, mut header) = (Vec::new(), 0, [0; HEADER_BYTES]);
    while end + HEADER_BYTES as u64 <= bytes {
        file.seek(SeekFrom::Start(end))?;
        file.read_exact(&mut header)?;
        let Some(length) = frame::payload_bytes(&header, folder.id ^ set, ends.len() as u64) else {
            break;
        };
        end = end.saturating_add(HEADER_BYTES as u64).saturating_add(length);
        if end > bytes {
            break;
        }
        ends.push(end);
    }
    Ok(PartFile { reader: Arc::new(Mutex::new(Some(file))), ends, bytes, is_complete: true })
}
