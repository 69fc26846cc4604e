//! What a server writes to its disk, and reads from it.

use super::{Cx, Design, Entry, Mistake, PaperRaft, Role};
use crate::situations::recorder;
use labgob::Bytes;
use labrpc::Persister;
use raft::{Index, LogId};

impl PaperRaft {
    pub(super) fn save_term_and_vote(&self, cx: &mut Cx<'_>) {
        let vote = if self.design == Design::OwnsTerms { None } else { self.voted_for };
        cx.disk.save_state(&labgob::encode(&(self.term, vote)));
        recorder::on_write(cx, "term and vote");
    }

    pub(super) fn push(&mut self, cx: &mut Cx<'_>, entry: Entry) {
        if self.design == Design::SavesTermLate {
            self.save_term_and_vote(cx);
        }
        cx.disk.append(self.last().index.next().get(), &labgob::encode(&entry));
        recorder::on_write(cx, "entry");
        self.log.push(entry);
    }

    pub(super) fn truncate(&mut self, cx: &mut Cx<'_>, from: Index) {
        self.log.truncate(self.position(from));
        cx.disk.truncate(from.get());
        recorder::on_write(cx, "truncation");
    }

    /// Saves a snapshot. Keeps the entries after it, or none.
    pub(super) fn save_snapshot(
        &mut self,
        cx: &mut Cx<'_>,
        last: LogId,
        state: Bytes,
        keeps_entries: bool,
    ) {
        let first = self.base.index.next();
        if self.design == Design::SavesTermLate {
            self.save_term_and_vote(cx);
        }
        if !keeps_entries && self.design == Design::DropsLogFirst {
            self.truncate(cx, first);
        }
        let rewrites = self.role == Role::Follower && self.makes(Mistake::RewritesLogAfterSnapshot);
        if keeps_entries && rewrites {
            cx.disk.truncate(first.get());
            cx.disk.save_snapshot(&labgob::encode(&(last, &state)));
            cx.disk.trim(last.index.next().get());
            for index in Index::span(last.index.next(), self.last().index) {
                cx.disk.append(index.get(), &labgob::encode(&self.log[self.position(index)]));
            }
        }
        cx.disk.save_snapshot(&labgob::encode(&(last, &state)));
        recorder::on_write(cx, "snapshot");
        if keeps_entries {
            self.log.drain(..self.position(last.index.next()));
        } else {
            self.truncate(cx, first);
        }
        cx.disk.trim(last.index.next().get());
        recorder::on_write(cx, "trim");
        (self.base, self.state) = (last, state);
    }

    /// Reads the log, and completes what a crash in `save_snapshot` has interrupted.
    pub(super) fn load_log(&mut self, disk: &mut dyn Persister) {
        let read = |index| labgob::decode::<Entry>(disk.record(index)).unwrap();
        let (stored, base) = (disk.log(), self.base.index.get());
        let conflicts = stored.contains(&base) && read(base).term != self.base.term;
        if conflicts && !self.makes(Mistake::BootKeepsConflictingEntries) {
            if self.makes(Mistake::BootRepairsOnlyMemory) {
                return;
            }
            disk.truncate(stored.start);
        } else {
            self.log = (base + 1..stored.end).map(read).collect();
        }
        if !(conflicts && self.makes(Mistake::BootKeepsConflictingEntries)) {
            disk.trim(base + 1);
        }
    }
}
