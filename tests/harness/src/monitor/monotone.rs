//! A server keeps the promises of its term: it votes for one other server at most, and never returns
//! to a term before its vote or its last entry (figure 2).
//!
//! 1. A server votes for one candidate, and then for another in the same term.
//! 2. Each has a bare majority with that vote, so the term gets two leaders.
//!
//! A server that returns to an earlier term can do the same. It also lets a deposed leader replace
//! entries that it has acknowledged.
//!
//! These changes are harmless: a term that the server has only heard of is lost in a crash, a
//! candidate gives its own vote away before it wins, and a vote changes to the elected leader. A
//! crash may also undo a vote, because the reply may have waited for a later write. If it doesn't
//! wait, the check of [durability](super::Durability) fails.
//!
//! As a rule of the lab, the commit index never decreases until a restart.

use super::{Monitor, Step};
use crate::property::{Rule, Unsafe};
use crate::{Outcome, ensure};
use labrpc::NodeId;
use litemap::LiteMap;
use raft::{Term, View};

/// When a server writes its vote.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum VoteWrite {
    /// In the step in which it votes, like the reference.
    AtOnce,
    /// That is unknown. What the step writes may be something else, such as the term.
    MayBeLate,
}

/// A vote that has helped or may help a candidate to win.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Vote {
    term: Term,
    candidate: NodeId,
}

#[derive(Clone, Copy, Default)]
struct Votes {
    latest: Option<Vote>,
    /// Whether the latest vote has been written, though perhaps not synced.
    is_written: bool,
    /// The latest vote that a crash must not undo.
    durable: Option<Vote>,
}

pub(crate) struct Monotone {
    votes: Vec<Votes>,
    leaders: LiteMap<Term, NodeId>,
    vote_write: VoteWrite,
}

impl Monotone {
    pub(crate) fn new(servers: usize, vote_write: VoteWrite) -> Self {
        Self { votes: vec![Votes::default(); servers], leaders: LiteMap::new(), vote_write }
    }

    /// Returns the vote that a server shows, unless it can't decide an election.
    fn deciding_vote(&self, step: &Step<'_>) -> Option<Vote> {
        let term = step.status.term;
        if step.status.is_leader {
            return Some(Vote { term, candidate: step.node });
        }
        let candidate = step.view.and_then(View::voted_for)?;
        let vote = Vote { term, candidate };
        if self.votes[step.server].latest == Some(vote) {
            return Some(vote);
        }
        (candidate != step.node && self.leaders.get(&term) != Some(&candidate)).then_some(vote)
    }

    fn check_vote(&mut self, step: &Step<'_>) -> Outcome {
        let (node, term) = (step.node, step.status.term);
        let shown = self.deciding_vote(step);
        let votes = &mut self.votes[step.server];
        let earlier = votes.latest;
        if shown.is_some() && shown != earlier {
            votes.latest = shown;
            votes.is_written = step.status.is_leader || step.disk.writes().count > 0;
        }
        if votes.is_written && !step.has_unsynced_state() {
            votes.durable = votes.latest;
        }
        let Some(Vote { term: voted_in, candidate }) = earlier else { return Ok(()) };
        ensure!(
            term >= voted_in,
            Unsafe::MonotoneTerm,
            "{node} voted for {candidate} in {voted_in}, but its term went back to {term}"
        );
        if let Some(now) = shown
            && term == voted_in
        {
            ensure!(
                now.candidate == candidate,
                Unsafe::OneVotePerTerm,
                "{node} voted for {candidate} in {term}, but now its vote in that term is {}",
                now.candidate
            );
        }
        Ok(())
    }
}

impl Monitor for Monotone {
    fn after(&mut self, step: &Step<'_>) -> Outcome {
        let (node, status) = (step.node, step.status);
        if step.became_leader() {
            self.leaders.insert(status.term, node);
        }
        let votes = &mut self.votes[step.server];
        if status.term == Term::default() && step.view.is_some_and(|view| !view.may_vote()) {
            // The server has lost its disk.
            *votes = Votes::default();
        }
        if step.before.is_none() {
            // A leader has saved its own vote. And no late write turns a vote into another one.
            let shown = step.view.and_then(View::voted_for);
            let binds = |vote: &Vote| {
                let has_vote = status.term == vote.term && shown.is_some_and(|it| it != node);
                self.vote_write == VoteWrite::AtOnce || vote.candidate == node || has_vote
            };
            votes.durable = votes.durable.filter(binds);
            votes.latest = votes.durable;
        }
        self.check_vote(step)?;
        let Some(before) = step.before else { return Ok(()) };
        let (old, new) = (before.term, status.term);
        ensure!(
            new >= old.min(before.last.term),
            Unsafe::MonotoneTerm,
            "{node}'s term went from {old} back to {new}, although it has entry {}",
            before.last
        );
        let (old, new) = (before.commit, status.commit);
        ensure!(
            new >= old,
            Rule::MonotoneCommitIndex,
            "{node}'s commit index went from {old} back to {new}"
        );
        Ok(())
    }
}
