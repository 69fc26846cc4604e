//! The rules for leaders in figure 2.

use super::{Body, Cx, Design, Entry, Mistake, PaperRaft, Role};
use labgob::Bytes;
use labrpc::NodeId;
use raft::{Freedom, Index, LogId, Term};

/// What a leader knows about a follower.
#[derive(Clone, Copy, Default)]
pub(super) struct Progress {
    next: Index,
    matched: Index,
    /// Whether entries or a snapshot are on their way. The next heartbeat repeats them.
    is_waiting: bool,
}

impl PaperRaft {
    pub fn matched(&self, follower: NodeId) -> Index {
        let position = self.others.iter().position(|it| *it == follower);
        position.and_then(|it| self.progress.get(it)).map_or(Index::BEFORE_FIRST, |it| it.matched)
    }

    pub(super) fn become_leader(&mut self, cx: &mut Cx<'_>) {
        self.role = Role::Leader;
        if !self.makes(Mistake::KeepsMatchIndex) {
            self.progress.clear();
        }
        self.progress.resize(self.others.len(), Progress::default());
        let next = self.last().index.next();
        for progress in &mut self.progress {
            progress.next = next;
        }
        let is_wanted = self.design != Design::NoOpIfNeeded || self.commit < self.last().index;
        if self.uses(Freedom::NoOp) && is_wanted {
            self.push(cx, Entry { term: self.term, command: Bytes::default() });
            self.maybe_commit();
        }
        self.send_heartbeats(cx);
    }

    pub(super) fn send_heartbeats(&mut self, cx: &mut Cx<'_>) {
        self.heartbeat_at = cx.now + self.config.heartbeat;
        for follower in 0..self.others.len() {
            self.replicate(cx, follower);
        }
    }

    pub(super) fn send_new_entries(&mut self, cx: &mut Cx<'_>) {
        for follower in 0..self.others.len() {
            let progress = self.progress[follower];
            if !progress.is_waiting && progress.next <= self.last().index {
                self.replicate(cx, follower);
            }
        }
    }

    fn replicate(&mut self, cx: &mut Cx<'_>, follower: usize) {
        let next = self.progress[follower].next;
        self.progress[follower].is_waiting = next <= self.last().index;
        let body = if next <= self.base.index {
            Body::Snapshot { last: self.base, state: self.state.clone() }
        } else {
            let term = self.term_at(next.prev()).expect("nextIndex is within the log");
            let most = if self.design == Design::OneEntry { 1 } else { usize::MAX };
            let entries = self.log[self.position(next)..].iter().take(most).cloned().collect();
            Body::Append { prev: LogId { term, index: next.prev() }, entries, commit: self.commit }
        };
        self.send(cx, self.others[follower], body);
    }

    /// Handles the reply to an append or to a snapshot. `term` is the term of the reply.
    pub(super) fn on_reply(&mut self, cx: &mut Cx<'_>, from: NodeId, term: Term, reply: &Body) {
        if self.role != Role::Leader {
            return;
        }
        let follower = self.others.iter().position(|it| *it == from).expect("it is a peer");
        let Progress { next, matched, .. } = self.progress[follower];
        let (next_now, matched_now) = match *reply {
            Body::Appended { asked_in, matched: index }
                if asked_in == self.term || self.makes(Mistake::CountsAppendOfEarlierTerm) =>
            {
                (next.max(index.next()), matched.max(index))
            }
            Body::SnapshotReply { asked_in, last } if asked_in == self.term => {
                let is_wrong = self.makes(Mistake::SnapshotReplyAcknowledgesWholeLog);
                let index = if is_wrong { self.last().index } else { last };
                (next.max(last.next()), matched.max(index))
            }
            Body::Refused { asked_in, try_next } if asked_in == self.term => {
                let is_wrong = self.makes(Mistake::RefusalRaisesMatchIndex);
                let index = if is_wrong { try_next.prev() } else { matched };
                (next.min(try_next).max(matched.next()), matched.max(index))
            }
            Body::Refused { try_next, .. }
                if term == self.term && self.makes(Mistake::UsesHintOfEarlierTerm) =>
            {
                (try_next.max(matched.next()), matched)
            }
            _ => return,
        };
        let progress = &mut self.progress[follower];
        progress.is_waiting &= next_now == next;
        (progress.next, progress.matched) = (next_now, matched_now);
        self.maybe_commit();
        self.send_new_entries(cx);
    }

    pub(super) fn maybe_commit(&mut self) {
        let last = self.last().index;
        let candidates = self.progress.iter().map(|it| it.matched.min(last)).chain([last]);
        for index in candidates {
            let copies = self.progress.iter().filter(|it| it.matched >= index).count();
            let is_own = self.term_at(index) == Some(self.term);
            let counts = is_own || self.makes(Mistake::CommitsEntryOfEarlierTerm);
            if index > self.commit && counts && self.is_majority(copies) {
                self.commit = index;
            }
        }
    }
}
