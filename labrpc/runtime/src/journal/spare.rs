//! Creates the next segment in a thread, because filling a file takes too long for a step.
//!
//! The thread overwrites an old segment if there is one, because freeing space can delay syncs:
//! see `trash.rs`.

use super::error::is_disk_full;
use super::files::{Folder, Kind};
use super::segment::Segment;
use crate::shortage::{is_shortage, no_thread};
use std::io;
use std::mem;
use std::ops::Range;
use std::thread::{Builder, JoinHandle};

/// How many old segments are kept for reuse.
const MAX_OLD: usize = 2;

/// The segment that follows the current one.
pub(crate) struct Spare {
    folder: Folder,
    bytes: u64,
    state: State,
    /// The numbers and lengths of segments that no batch needs.
    old: Vec<(u64, u64)>,
    /// The number of the last segment that was left before it was full, and its unused bytes.
    zeros: (u64, Range<u64>),
    /// Whether the disk had no space for a segment of the usual size.
    pub is_disk_full: bool,
    /// Whether the segment is missing because of a [shortage](crate::shortage).
    pub is_delayed: bool,
}

enum State {
    Missing,
    InProgress(JoinHandle<io::Result<Segment>>),
    Ready(Segment),
}

impl Spare {
    pub(crate) fn new(folder: &Folder, bytes: u64) -> Self {
        Self {
            folder: folder.clone(),
            bytes,
            state: State::Missing,
            old: Vec::new(),
            zeros: (0, 0..0),
            is_disk_full: false,
            is_delayed: false,
        }
    }

    /// Returns whether [`take`](Self::take) has a segment of the usual size at once.
    pub(crate) fn is_ready(&self) -> bool {
        matches!(self.state, State::Ready(_)) && !self.is_disk_full
    }

    /// Notes that the rest of a segment stays unused, so that it needn't be overwritten.
    pub(crate) fn note_zeros(&mut self, segment: &Segment) {
        self.zeros = (segment.number, segment.used..segment.bytes);
    }

    /// Starts to create segment `number`, unless the spare segment is ready or in progress.
    pub(crate) fn start(&mut self, number: u64) -> io::Result<()> {
        match &self.state {
            // Deleting old segments has made enough room.
            State::Ready(segment) if !self.is_short(segment) => self.is_disk_full = false,
            State::Missing if !self.is_disk_full => self.create(number, self.bytes)?,
            _ => self.enlarge(number, self.bytes)?,
        }
        Ok(())
    }

    fn is_short(&self, segment: &Segment) -> bool {
        segment.bytes < self.bytes / 2
    }

    /// Starts to give a missing or short segment this size, if the disk has space for that. An
    /// attempt that must fail would take all space for a moment, and lose what the segment had.
    pub(crate) fn enlarge(&mut self, number: u64, bytes: u64) -> io::Result<()> {
        if matches!(self.state, State::InProgress(_))
            || self.room().saturating_add(self.folder.free_bytes()) < bytes
        {
            return Ok(());
        }
        if let State::Ready(segment) = mem::replace(&mut self.state, State::Missing) {
            while self.delete_old()? {}
            self.old.push((segment.number, segment.bytes));
        }
        self.create(number, bytes)
    }

    fn create(&mut self, number: u64, bytes: u64) -> io::Result<()> {
        let (folder, old) = (self.folder.clone(), self.old.pop());
        let (left_early, zeros) = self.zeros.clone();
        let create = move || match old {
            Some((old, _)) if old == left_early => folder.reuse_segment(old, number, bytes, zeros),
            Some((old, _)) => folder.reuse_segment(old, number, bytes, 0..0),
            None => folder.create_segment(number, bytes),
        };
        let spawn = || {
            #[cfg(test)]
            super::power_cuts::take_resource(&self.folder.file(Kind::Segment, number))?;
            Builder::new().name("journal".into()).spawn(create).map_err(no_thread)
        };
        match spawn() {
            Ok(thread) => (self.state, self.is_delayed) = (State::InProgress(thread), false),
            Err(error) => {
                self.delay(&error);
                // It can't stay among the old ones: after `enlarge`, it has the next number.
                if let Some((old, _)) = old {
                    self.folder.remove(Kind::Segment, old)?;
                }
            }
        }
        Ok(())
    }

    fn delay(&mut self, shortage: &io::Error) {
        self.folder.shortages.log(shortage);
        self.is_delayed = true;
    }

    /// Takes a segment that no batch needs, to use it again or to delete it.
    pub(crate) fn recycle(&mut self, number: u64, bytes: u64) -> io::Result<()> {
        if self.old.len() < MAX_OLD {
            self.old.push((number, bytes));
            return Ok(());
        }
        self.discard(number, bytes)
    }

    /// Deletes all old segments. Their space may become free a little later.
    pub(crate) fn discard_old(&mut self) -> io::Result<()> {
        while let Some((number, bytes)) = self.old.pop() {
            self.discard(number, bytes)?;
        }
        Ok(())
    }

    fn discard(&self, number: u64, bytes: u64) -> io::Result<()> {
        if self.is_disk_full {
            self.folder.remove(Kind::Segment, number)
        } else {
            self.folder.discard_segment(number, bytes)
        }
    }

    /// Notes whether the thread has finished. Returns errors except for a full disk or a shortage.
    pub(crate) fn poll(&mut self) -> io::Result<()> {
        if matches!(&self.state, State::InProgress(thread) if thread.is_finished()) {
            self.wait()?;
        }
        Ok(())
    }

    /// Waits until the thread has finished.
    pub(crate) fn wait(&mut self) -> io::Result<()> {
        self.state = match mem::replace(&mut self.state, State::Missing) {
            State::InProgress(thread) => {
                let result = thread.join().expect("the thread doesn't panic");
                if let Err(error) = &result
                    && is_shortage(error)
                {
                    self.delay(error);
                    return Ok(());
                }
                self.is_disk_full =
                    result.as_ref().map_or_else(is_disk_full, |it| self.is_short(it));
                match result {
                    Ok(segment) => State::Ready(segment),
                    Err(_) if self.is_disk_full => State::Missing,
                    Err(error) => return Err(error),
                }
            }
            state => state,
        };
        Ok(())
    }

    /// Returns segment `number`. On a full disk, it can be smaller than others. If there isn't even
    /// space for `needed` bytes, returns that error.
    pub(crate) fn take(&mut self, number: u64, needed: u64) -> io::Result<Segment> {
        self.wait()?;
        if let State::Ready(segment) = mem::replace(&mut self.state, State::Missing) {
            return Ok(segment);
        }
        if let Some((old, bytes)) = self.old.pop_if(|(_, bytes)| *bytes >= needed) {
            return self.folder.reuse_segment(old, number, bytes, 0..0);
        }
        let mut bytes = self.bytes;
        loop {
            match self.folder.create_segment(number, bytes) {
                Err(error) if is_disk_full(&error) && bytes > needed => {
                    self.is_disk_full = true;
                    bytes = (bytes / 4).max(needed);
                }
                result => return result,
            }
        }
    }

    /// Frees the space of an old segment at once. Returns false if there is none.
    pub(crate) fn delete_old(&mut self) -> io::Result<bool> {
        let Some((number, _)) = self.old.pop() else { return Ok(false) };
        self.folder.remove(Kind::Segment, number)?;
        self.folder.sync()?;
        Ok(true)
    }

    /// Frees `bytes` on a full disk, or less if there aren't so many: deletes an old segment, or
    /// cuts off the end of the next one. Returns whether it has freed anything.
    pub(crate) fn make_room(&mut self, bytes: u64) -> io::Result<bool> {
        let was_in_progress = matches!(self.state, State::InProgress(_));
        self.wait()?;
        self.is_disk_full = true;
        // If the thread has failed, it has freed what it had written.
        let has_failed = was_in_progress && matches!(self.state, State::Missing);
        if has_failed || self.delete_old()? {
            return Ok(true);
        }
        match &mut self.state {
            State::Ready(segment) if segment.bytes > bytes => {
                segment.shrink(segment.bytes - bytes)?;
            }
            State::Ready(segment) => {
                self.folder.remove(Kind::Segment, segment.number)?;
                self.folder.sync()?;
                self.state = State::Missing;
            }
            _ => return Ok(false),
        }
        Ok(true)
    }

    /// Returns how many bytes of batches fit into the spare segment and the old ones.
    pub(crate) fn room(&self) -> u64 {
        let next = if let State::Ready(segment) = &self.state { segment.bytes } else { 0 };
        next + self.old.iter().map(|(_, bytes)| bytes).sum::<u64>()
    }

    pub(crate) fn bytes_on_disk(&self) -> u64 {
        self.room() + if matches!(self.state, State::InProgress(_)) { self.bytes } else { 0 }
    }
}

impl Drop for Spare {
    /// Waits for the thread: it must not write when another journal has locked the folder.
    fn drop(&mut self) {
        let _ = self.wait();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::journal::power_cuts::new_folder;

    #[test]
    fn a_segment_that_does_not_fit_gives_back_its_space() {
        let path = new_folder();
        let (folder, _lock) = Folder::open(path.path()).unwrap();
        let mut spare = Spare::new(&folder, 1024);
        let fail = || Err(io::ErrorKind::StorageFull.into());
        spare.state = State::InProgress(Builder::new().spawn(fail).unwrap());
        assert!(spare.make_room(100).unwrap());
        assert!(!spare.make_room(100).unwrap());
    }

    #[cfg(unix)]
    #[test]
    fn a_large_segment_is_deleted_at_once_and_emptied_later() {
        let path = new_folder();
        let (folder, _lock) = Folder::open(path.path()).unwrap();
        let bytes = crate::journal::trash::STEP_BYTES + 1;
        folder.create_segment(1, bytes).unwrap();
        let file = std::fs::File::open(folder.file(Kind::Segment, 1)).unwrap();
        let mut spare = Spare::new(&folder, bytes);
        spare.recycle(1, bytes).unwrap();
        spare.discard_old().unwrap();
        assert_eq!(folder.list(Kind::Segment).unwrap(), []);
        crate::tests::wait_until(|| file.metadata().unwrap().len() == 0);
    }
}
