//! How much space the files of parts need, and how they give back the rest.
//!
//! `growth` is always how much larger the next set can be than the last one.

use super::{HEADER_BYTES, Job, PartFiles};
use crate::space::Space;

/// The zeros behind the last frame of a file.
const END_BYTES: u64 = HEADER_BYTES as u64;

/// Returns whether a file is much larger than needed. Small changes of the state's size shouldn't
/// cut it each time.
fn is_wasteful(bytes: u64, needed: u64) -> bool {
    bytes > needed + needed / 4
}

impl PartFiles {
    /// Returns the largest complete set, and how large the next set can be.
    fn next_size(&self, growth: u64) -> (Option<u64>, u64) {
        let complete = self.files.iter().filter(|(_, file)| file.is_complete);
        let largest = complete.max_by_key(|(_, file)| file.end());
        (largest.map(|(set, _)| *set), largest.map_or(0, |(_, file)| file.end()) + growth)
    }

    /// Updates `has_room`: whether the next set fits on the disk. Returns how many more bytes it
    /// needs than there are.
    pub(crate) fn check_room(&mut self, growth: u64) -> u64 {
        let stuck_at = *self.progress.stuck_at();
        if let Some((set, at)) = stuck_at {
            self.has_room = false;
            self.delete_spare();
            let (_, needed) = self.next_size(growth);
            let missing = self.final_size(set, needed).saturating_sub(at);
            let free = self.folder.free_bytes();
            // With a quota, or on Windows, a write can fail although there seems to be space.
            return if missing <= free { missing } else { missing - free };
        }
        let mut space = self.space(growth);
        // Each batch passes here, so the system is asked only if its answer matters.
        if space.missing() > 0 {
            space.free = self.folder.free_bytes();
        }
        self.has_room = space.missing() == 0;
        space.missing()
    }

    /// Returns the space for the next set, as if the disk had no free bytes.
    pub(crate) fn space(&self, growth: u64) -> Space {
        let (largest, next_snapshot) = self.next_size(growth);
        // An incomplete set, or a spare file, already has a part of this space.
        let others = self.files.iter().filter(|(set, _)| Some(**set) != largest);
        let others = others.map(|(_, file)| file.bytes).chain(self.spare.map(|(_, bytes)| bytes));
        Space { free: 0, snapshot_room: others.max().unwrap_or(0), next_snapshot }
    }

    /// Returns how large the file of a set will be. `guess` comes from the last set, so it is far
    /// too high after deletions. Only the process knows of these.
    fn final_size(&self, set: u64, guess: u64) -> u64 {
        let Some(file) = self.files.get(&set) else { return 0 };
        let (least, headers) = (file.end() + END_BYTES, (file.ends.len() * HEADER_BYTES) as u64);
        let expected = self.expected.filter(|it| it.0 == set);
        let expected = expected.map(|(_, bytes)| bytes.saturating_add(headers));
        let guess = (guess >= least).then_some(guess);
        expected.into_iter().chain(guess).min().map_or(least, |bytes| bytes.max(least))
    }

    /// Notes that all sets are complete, and cuts the files that are much larger than their frames.
    pub(crate) fn complete_all(&mut self) {
        for file in self.files.values_mut() {
            file.is_complete = true;
        }
        self.cut_complete(is_wasteful);
    }

    /// Cuts the spare file if it is much larger than the next set can be. Returns whether it was.
    pub(crate) fn follow_smaller_state(&mut self, growth: u64) -> bool {
        self.cut_spare(growth, is_wasteful)
    }

    /// Gives back all space that neither a complete set nor the next one needs.
    pub(crate) fn cut_unused(&mut self, growth: u64) {
        self.cut_complete(|bytes, needed| bytes > needed);
        self.cut_spare(growth, |bytes, needed| bytes > needed);
    }

    /// Gives back the space that was kept for the next set.
    pub(crate) fn delete_spare(&mut self) {
        if let Some((set, _)) = self.spare.take() {
            self.send(Job::Delete { set });
        }
    }

    /// Overwrites the space that no set uses with zeros.
    pub(crate) fn erase(&self) {
        for (&set, file) in &self.files {
            self.send(Job::Erase(set, file.end()));
        }
        if let Some((set, _)) = self.spare {
            self.send(Job::Erase(set, 0));
        }
    }

    fn cut_complete(&mut self, is_too_large: fn(u64, u64) -> bool) {
        for (&set, file) in self.files.iter_mut().filter(|(_, file)| file.is_complete) {
            let bytes = file.end() + END_BYTES;
            if is_too_large(file.bytes, bytes) {
                file.bytes = bytes;
                let _ = self.jobs.send(Job::Shrink { set, bytes });
            }
        }
    }

    fn cut_spare(&mut self, growth: u64, is_too_large: fn(u64, u64) -> bool) -> bool {
        let bytes = self.next_size(growth).1 + END_BYTES;
        let Some((set, _)) = self.spare.filter(|it| is_too_large(it.1, bytes)) else {
            return false;
        };
        self.spare = Some((set, bytes));
        self.send(Job::Shrink { set, bytes });
        true
    }
}
