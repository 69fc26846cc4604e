//! The "receiver implementations" of figures 2 and 13.

use super::{Body, Cx, Design, Entry, Message, Mistake, PaperRaft, Role};
use labgob::Bytes;
use labrpc::NodeId;
use raft::{Index, LogId, Term};

impl PaperRaft {
    pub(super) fn is_up_to_date(&self, last: LogId) -> bool {
        let mut own = self.last();
        if self.log.is_empty() && self.makes(Mistake::VoteForgetsTermOfSnapshot) {
            own.term = Term::default();
        }
        if self.makes(Mistake::VotesForLongerLogOfEarlierTerm) {
            return last.term > own.term || last.index >= own.index;
        }
        last >= own
    }

    pub(super) fn on_request_vote(
        &mut self,
        cx: &mut Cx<'_>,
        from: NodeId,
        term: Term,
        last: LogId,
    ) {
        let is_up_to_date = self.is_up_to_date(last);
        let is_current = term == self.term || self.makes(Mistake::VotesInEarlierTerm);
        let granted = is_current && is_up_to_date && self.voted_for.is_none_or(|it| it == from);
        if granted {
            self.voted_for = Some(from);
            self.reset_election_timer(cx);
            if self.design == Design::SavesVoteLate {
                self.unsent.push((from, Message { term, body: Body::Vote { granted } }));
                return;
            }
            self.save_term_and_vote(cx);
        }
        self.send(cx, from, Body::Vote { granted });
    }

    fn follow(&mut self, cx: &mut Cx<'_>) {
        let yields =
            self.role == Role::Candidate && self.design == Design::YieldingCandidateForgetsVote;
        if yields || self.makes(Mistake::FollowerForgetsVoteWhenItHearsLeader) {
            self.voted_for = None;
            self.save_term_and_vote(cx);
        }
        if !(self.role == Role::Candidate && self.makes(Mistake::CandidateIgnoresLeader)) {
            self.role = Role::Follower;
        }
        self.pre_voters = None;
        self.heard_leader_at = Some(cx.now);
        self.reset_election_timer(cx);
    }

    pub(super) fn on_append(
        &mut self,
        cx: &mut Cx<'_>,
        term: Term,
        mut prev: LogId,
        entries: Vec<Entry>,
        commit: Index,
    ) -> Body {
        if term < self.term {
            return Body::Refused { asked_in: term, try_next: self.last().index.next() };
        }
        let old_timer = self.election_at;
        self.follow(cx);
        let is_misplaced = if prev.index == Index::BEFORE_FIRST {
            self.makes(Mistake::PutsEntryOneAfterSnapshot)
        } else {
            self.makes(Mistake::PutsCoveredEntriesAfterSnapshot)
        };
        if prev.index < self.base.index && is_misplaced {
            prev = self.base;
        }
        if prev.index >= self.base.index && self.term_at(prev.index) != Some(prev.term) {
            let try_next = self.start_of_conflict(prev.index);
            if try_next <= self.last().index && self.makes(Mistake::RefusalDropsWholeTerm) {
                self.truncate(cx, try_next);
            }
            if prev.index <= self.last().index && self.design == Design::DropsConflictsInMemory {
                self.log.truncate(self.position(prev.index));
            }
            if self.makes(Mistake::RefusedAppendKeepsTimer) {
                self.election_at = old_timer;
            }
            return Body::Refused { asked_in: term, try_next };
        }
        let (mut index, has_entries) = (prev.index, !entries.is_empty());
        for entry in entries {
            index = index.next();
            if index <= self.base.index || self.term_at(index) == Some(entry.term) {
                continue;
            }
            if index <= self.last().index {
                self.truncate(cx, index);
            }
            self.push(cx, entry);
        }
        let truncates = !has_entries && self.makes(Mistake::HeartbeatTruncates);
        if truncates && self.commit <= index && index < self.last().index {
            self.truncate(cx, index.next());
        }
        let last = self.last().index;
        let verified = if self.makes(Mistake::CommitsUnverifiedEntries) { last } else { index };
        self.commit = self.commit.max(commit.min(verified));
        let matched = if self.makes(Mistake::AcknowledgesWholeLog) { last } else { index };
        Body::Appended { asked_in: term, matched }
    }

    /// Returns the first index with the same term as this one, or the index after the log.
    fn start_of_conflict(&self, mut index: Index) -> Index {
        let Some(term) = self.term_at(index) else { return self.last().index.next() };
        let skips_term = self.design != Design::BacksUpByOne;
        while skips_term && index.prev() > self.commit && self.term_at(index.prev()) == Some(term) {
            index = index.prev();
        }
        index
    }

    pub(super) fn on_snapshot(&mut self, cx: &mut Cx<'_>, term: Term, last: LogId, state: Bytes) {
        if term < self.term && self.makes(Mistake::SnapshotOfEarlierTermResetsTimer) {
            self.reset_election_timer(cx);
        }
        if term < self.term && !self.makes(Mistake::FollowsSnapshotOfEarlierTerm) {
            return;
        }
        let old_timer = self.election_at;
        self.follow(cx);
        if self.makes(Mistake::SnapshotKeepsTimer) {
            self.election_at = old_timer;
        }
        let rolls_back = self.makes(Mistake::InstallsSnapshotBeforeCommit);
        if last.index <= self.base.index || last.index <= self.commit && !rolls_back {
            return;
        }
        let keeps_entries = match self.term_at(last.index) {
            Some(term) if term == last.term => !self.makes(Mistake::SnapshotDropsMatchingEntries),
            Some(_) => self.makes(Mistake::SnapshotKeepsConflictingEntries),
            None => false,
        };
        self.save_snapshot(cx, last, state, keeps_entries);
        self.commit = self.commit.max(last.index);
        if rolls_back {
            self.applied = Index::BEFORE_FIRST;
        }
    }
}
