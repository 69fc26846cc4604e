//! The disk of a recorded node, and of its replay.

use crate::{Fingerprint, Persister};
use labgob::Bytes;
use serde::{Deserialize, Serialize};
use std::borrow::Cow;
use std::cell::RefCell;
use std::collections::{BTreeSet, VecDeque};
use std::mem;
use std::ops::Range;

/// An answer of the disk to the process. The replay gives the same answer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Answer {
    /// There is no such part, or it is damaged.
    NoPart,
    /// The replay has the part on its own disk.
    SavedPart,
    /// A part that was saved before the recording.
    OldPart(Bytes),
    PartsInProgress(usize),
    /// How many bytes the log of a full disk could take.
    Space(usize),
    /// The level of a disk that old programs refuse.
    Level(u16),
}

/// The answers of a disk, and a hash of what was written to it.
#[derive(Default)]
pub(crate) struct Answers {
    /// The answers that the disk gave in the present step. In a replay, those that it has yet to
    /// give.
    given: RefCell<VecDeque<Answer>>,
    is_replay: bool,
    /// The parts that the recording has, or that were saved since its start.
    saved: BTreeSet<(u64, u32)>,
    /// The sets of parts that the process uses: those in its last call of `keep_parts`, and those
    /// that it has read since.
    pub used: RefCell<Vec<u64>>,
    pub written: Fingerprint,
}

impl Answers {
    /// Returns an empty list for a replay, which adds the recorded answers.
    pub(crate) fn for_replay() -> Self {
        Self { is_replay: true, ..Self::default() }
    }

    /// Returns the answers for the next recording, which already has these parts.
    pub(crate) fn for_next(&self, parts: BTreeSet<(u64, u32)>) -> Self {
        Self { saved: parts, used: self.used.clone(), ..Self::default() }
    }

    /// Removes and returns the answers that are left.
    pub(crate) fn take(&mut self) -> VecDeque<Answer> {
        mem::take(self.given.get_mut())
    }

    pub(crate) fn push(&mut self, answer: Answer) {
        self.given.get_mut().push_back(answer);
    }

    fn note_write(&mut self, kind: u64, number: u64, bytes: &[u8]) {
        self.written.word(kind);
        self.written.word(number);
        self.written.bytes(bytes);
    }
}

/// The disk of a process during a recorded step. It remembers the answers that a replay needs.
pub struct RecordedDisk<'a> {
    pub(super) disk: &'a mut dyn Persister,
    pub(super) answers: &'a mut Answers,
}

impl Persister for RecordedDisk<'_> {
    fn state(&self) -> &[u8] {
        self.disk.state()
    }
    fn snapshot(&self) -> &[u8] {
        self.disk.snapshot()
    }
    fn log(&self) -> Range<u64> {
        self.disk.log()
    }
    fn record(&self, index: u64) -> &[u8] {
        self.disk.record(index)
    }
    fn raft_state_bytes(&self) -> usize {
        self.disk.raft_state_bytes()
    }
    fn has_room(&self) -> bool {
        self.disk.has_room()
    }

    fn durable_end(&self) -> Option<u64> {
        self.disk.durable_end()
    }

    fn is_state_durable(&self) -> bool {
        self.disk.is_state_durable()
    }

    fn free_bytes(&self) -> u64 {
        self.disk.free_bytes()
    }

    fn max_command(&self) -> u64 {
        self.disk.max_command()
    }

    fn expect_parts(&mut self, set: u64, bytes: u64) {
        self.disk.expect_parts(set, bytes);
    }

    fn erase(&mut self) {
        self.disk.erase();
    }

    fn space(&self) -> usize {
        let mut answers = self.answers.given.borrow_mut();
        if self.answers.is_replay {
            let Some(&Answer::Space(space)) = answers.front() else { return usize::MAX };
            answers.pop_front();
            return space;
        }
        let space = self.disk.space();
        if space < usize::MAX {
            answers.push_back(Answer::Space(space));
        }
        space
    }

    fn level(&self) -> u16 {
        let mut answers = self.answers.given.borrow_mut();
        if self.answers.is_replay {
            let Some(&Answer::Level(level)) = answers.front() else { return 0 };
            answers.pop_front();
            return level;
        }
        let level = self.disk.level();
        if level > 0 {
            answers.push_back(Answer::Level(level));
        }
        level
    }

    fn raise_level(&mut self, level: u16) {
        self.answers.note_write(6, level.into(), &[]);
        self.disk.raise_level(level);
    }

    fn save_state(&mut self, bytes: &[u8]) {
        self.answers.note_write(0, 0, bytes);
        self.disk.save_state(bytes);
    }

    fn save_snapshot(&mut self, bytes: &[u8]) {
        self.answers.note_write(1, 0, bytes);
        self.disk.save_snapshot(bytes);
    }

    fn append(&mut self, index: u64, record: &[u8]) {
        self.answers.note_write(2, index, record);
        self.disk.append(index, record);
    }

    fn truncate(&mut self, from: u64) {
        self.answers.note_write(3, from, &[]);
        self.disk.truncate(from);
    }

    fn trim(&mut self, below: u64) {
        self.answers.note_write(4, below, &[]);
        self.disk.trim(below);
    }

    fn save_part(&mut self, set: u64, number: u32, part: &[u8]) {
        self.answers.note_write(5, set ^ u64::from(number), part);
        self.answers.saved.insert((set, number));
        self.disk.save_part(set, number, part);
    }

    fn keep_parts(&mut self, sets: &[u64]) {
        self.answers.saved.retain(|(set, _)| sets.contains(set));
        self.answers.used = RefCell::new(sets.to_vec());
        self.disk.keep_parts(sets);
    }

    fn part(&self, set: u64, number: u32) -> Option<Cow<'_, [u8]>> {
        let mut answers = self.answers.given.borrow_mut();
        if self.answers.is_replay {
            return match answers.pop_front() {
                Some(Answer::OldPart(part)) => Some(Cow::Owned(part.to_vec())),
                Some(Answer::SavedPart) => self.disk.part(set, number),
                _ => None,
            };
        }
        let part = self.disk.part(set, number);
        let mut used = self.answers.used.borrow_mut();
        if part.is_some() && !used.contains(&set) {
            used.push(set);
        }
        answers.push_back(match &part {
            None => Answer::NoPart,
            Some(_) if self.answers.saved.contains(&(set, number)) => Answer::SavedPart,
            Some(part) => Answer::OldPart(part[..].into()),
        });
        part
    }

    fn parts_in_progress(&self) -> usize {
        let mut answers = self.answers.given.borrow_mut();
        if self.answers.is_replay {
            // Skips answers about parts: the driver may have read parts before it called the
            // process.
            while let Some(answer) = answers.pop_front() {
                if let Answer::PartsInProgress(count) = answer {
                    return count;
                }
            }
            return 0;
        }
        let count = self.disk.parts_in_progress();
        answers.push_back(Answer::PartsInProgress(count));
        count
    }
}
