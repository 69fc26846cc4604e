//! Leader election (lab 2A; sections 5.2 and 5.4.1), and two additions for real networks.
//!
//! # Pre-vote (section 9.6 of the dissertation)
//!
//! Without pre-votes, a server that is cut off would start one election after the other. When it
//! returned with its later term, it would depose the leader. With
//! [`Config::pre_vote`](crate::Config::pre_vote), a server first becomes a *pre-candidate* and asks
//! the others whether they would vote for it. It starts an election only if a majority agrees. A
//! server agrees if the pre-candidate's log is up-to-date and the server itself has no leader: the
//! connection to the leader broke, or the leader has been silent for the shortest election timeout.
//! The question doesn't change the state of the server that is asked: [`Node::on_pre_vote`] takes
//! `&self`.
//!
//! So an unnecessary pre-vote does no harm. If the connection to the leader breaks, a follower
//! becomes a pre-candidate within [`LOST_LEADER_DELAY`] instead of waiting for the election
//! timeout.
//!
//! # Check quorum (section 6.2 of the dissertation)
//!
//! With [`Config::check_quorum`](crate::Config::check_quorum), a leader steps down if no majority
//! has replied to it for the longest election timeout. Otherwise it would stay the leader without
//! being able to commit anything. Followers that hear it, but can't reply, would refuse every
//! pre-vote.

use crate::message::{Message, PreVote, PreVoteReply, RequestVote, RequestVoteReply};
use crate::node::{Cx, Node};
use labrpc::{Instant, NodeId};
use serde::{Deserialize, Serialize};
use std::ops::Range;
use std::time::Duration;

/// How long a follower waits for a sign of life after the connection to its leader broke. If the
/// leader is dead, all followers notice it at about the same time. The delay is random, so that one
/// of them usually wins the election before the next one asks.
const LOST_LEADER_DELAY: Range<Duration> = Duration::ZERO..Duration::from_millis(60);

/// The state of a server that asks whether it would win an election.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct PreCandidate {
    /// Whether each peer would vote for this server, by slot.
    agreed: Vec<bool>,
}

impl PreCandidate {
    /// Asks all other servers.
    pub(crate) fn new(node: &mut Node, cx: &mut Cx<'_>) -> Self {
        for slot in 0..node.peers.len() {
            request_pre_vote(node, cx, slot);
        }
        Self { agreed: vec![false; node.peers.len()] }
    }

    /// Records that a peer agrees. The reply must be of the current term.
    pub(crate) fn on_agreement(&mut self, slot: usize) {
        self.agreed[slot] = true;
    }

    /// Returns whether a majority of all servers, including this one, agrees.
    pub(crate) fn has_majority(&self, node: &Node) -> bool {
        node.is_majority(|slot| self.agreed[slot])
    }

    /// Repeats the question to all peers that have not agreed. They may have lost the leader by
    /// now.
    pub(crate) fn on_wakeup(&self, node: &mut Node, cx: &mut Cx<'_>) {
        for slot in 0..node.peers.len() {
            if node.timers.resend[slot] <= cx.now {
                if self.agreed[slot] {
                    node.timers.resend[slot] = node.timers.election;
                } else {
                    request_pre_vote(node, cx, slot);
                }
            }
        }
    }
}

fn request_pre_vote(node: &mut Node, cx: &mut Cx<'_>, slot: usize) {
    let request = PreVote { term: node.term(), last: node.log.last() };
    ask_voter(node, cx, slot, Message::PreVote(request));
}

/// The state of a candidate in its current election.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct Candidate {
    /// Whether each peer granted its vote, by slot; `None` until it replies. The candidate's own
    /// vote is in `votedFor`.
    votes: Vec<Option<bool>>,
}

impl Candidate {
    /// Starts an election: "send `RequestVote` RPCs to all other servers" (figure 2).
    pub(crate) fn new(node: &mut Node, cx: &mut Cx<'_>) -> Self {
        for slot in 0..node.peers.len() {
            request_vote(node, cx, slot);
        }
        Self { votes: vec![None; node.peers.len()] }
    }

    /// Records a peer's reply to the request for its vote. The reply must be of the current term.
    pub(crate) fn on_vote_reply(&mut self, slot: usize, granted: bool) {
        self.votes[slot] = Some(granted);
    }

    /// Returns whether a majority of all servers voted for this candidate, which has also voted for
    /// itself.
    pub(crate) fn has_won(&self, node: &Node) -> bool {
        node.is_majority(|slot| self.votes[slot] == Some(true))
    }

    /// Repeats the request to each peer that has not replied: "Servers retry RPCs if they do not
    /// receive a response in a timely manner" (section 5.1). A peer that has refused its vote isn't
    /// asked again in this term.
    pub(crate) fn on_wakeup(&self, node: &mut Node, cx: &mut Cx<'_>) {
        for slot in 0..node.peers.len() {
            if node.timers.resend[slot] <= cx.now {
                if self.votes[slot].is_some() {
                    node.timers.resend[slot] = node.timers.election;
                } else {
                    request_vote(node, cx, slot);
                }
            }
        }
    }
}

fn request_vote(node: &mut Node, cx: &mut Cx<'_>, slot: usize) {
    let request = RequestVote { term: node.term(), last: node.log.last() };
    ask_voter(node, cx, slot, Message::RequestVote(request));
}

fn ask_voter(node: &mut Node, cx: &mut Cx<'_>, slot: usize, request: Message) {
    if node.configurations.votes(slot) {
        cx.send(node.peers[slot], request);
    }
    node.timers.resend[slot] = cx.now + node.config.heartbeat;
}

impl Node {
    /// Handles a `RequestVote` RPC (figure 2, receiver implementation).
    pub(crate) fn on_request_vote(&mut self, cx: &mut Cx<'_>, from: NodeId, request: &RequestVote) {
        let free = self.hard_state.voted_for.is_none_or(|voted_for| voted_for == from);
        // Section 5.4.1: a candidate that lacks a committed entry can't win, because at least one
        // server in every majority has that entry and denies its vote.
        let up_to_date = request.last >= self.log.last();
        let granted = request.term == self.term() && free && up_to_date && self.may_vote();
        if granted && self.hard_state.voted_for.is_none() {
            self.set_term_and_vote(cx, request.term, Some(from));
            cx.note("voted", format_args!("for {from} in {}", request.term));
            // Only a newly granted vote resets the timer. Otherwise an outdated candidate, or one
            // that repeats its request, could keep this server from starting an election.
            self.await_leader(cx);
        }
        if request.term == self.term() && !granted {
            let why = match (up_to_date, self.may_vote()) {
                (false, _) => "vote denied, log behind",
                (true, false) => "vote denied, disk was lost",
                (true, true) => "vote denied, already voted",
            };
            cx.note(why, format_args!("{from}, last entry {}", request.last));
        }
        let reply = RequestVoteReply { term: self.term(), granted };
        cx.send(from, Message::RequestVoteReply(reply));
    }

    /// Says whether this server would vote for `from` in the term after `request.term`.
    pub(crate) fn on_pre_vote(&self, cx: &mut Cx<'_>, from: NodeId, request: &PreVote) {
        let up_to_date = request.last >= self.log.last();
        let granted = request.term >= self.term()
            && up_to_date
            && !self.has_leader(cx.now)
            && self.may_vote();
        if !granted {
            let why = if up_to_date { "pre-vote denied" } else { "pre-vote denied, log behind" };
            cx.note(why, format_args!("{from} in {}, last entry {}", request.term, request.last));
        }
        let reply = PreVoteReply { term: self.term().max(request.term), granted };
        cx.send(from, Message::PreVoteReply(reply));
    }

    /// Returns whether this server leads, or has heard from a leader recently. A server that has
    /// just started, or has just voted for a candidate, also counts as having a leader.
    fn has_leader(&self, now: Instant) -> bool {
        let silence = now.since(self.timers.awaits_since);
        let is_silent = self.leader_lost || silence >= self.config.election_timeout.start;
        self.leader == Some(self.me) || !is_silent
    }

    /// Prepares for an early pre-vote because the connection to the leader broke. The next message
    /// from the leader cancels it.
    pub(crate) fn on_leader_lost(&mut self, cx: &mut Cx<'_>) {
        self.leader_lost = true;
        let at = cx.now + cx.rng.duration(&LOST_LEADER_DELAY);
        self.timers.election = self.timers.election.min(at);
    }

    /// Returns whether a majority has replied to this leader within the longest election timeout.
    pub(crate) fn has_quorum(&self, now: Instant) -> bool {
        let limit = self.config.election_timeout.end;
        self.is_majority(|slot| now.since(self.timers.replied[slot]) < limit)
    }
}
