//! The type [`Raft`]: a whole server. It passes each message to its handler, and changes the
//! server's term and role.
//!
//! [`Candidate`] and [`Leader`] never change the role; they only report what happened. So the
//! transitions of figure 4 are all in this file, and so is the rule that a server adopts any later
//! term.

mod interface;

use crate::beyond::rejoin::Rejoining;
use crate::election::{Candidate, PreCandidate};
use crate::message::Message;
use crate::node::{Cx, Node};
use crate::replication::Leader;
use crate::types::{NotLeader, Term};
use crate::validation::InvalidMessage;
use labrpc::{Kind, NodeId, Wire};
use serde::{Deserialize, Serialize};

/// A Raft server: the reference implementation of [`Consensus`](crate::Consensus).
///
/// ```
/// use labrpc::{ManualDriver, NodeId};
/// use raft::{Applied, Config, Consensus, LogId, Raft};
///
/// // A cluster of one server: when its election timer fires, it elects itself.
/// let me = NodeId::new(0);
/// let mut driver = ManualDriver::new(me);
/// let mut raft = Raft::boot(&mut driver.cx(), &[me], Config::default());
/// driver.now = raft.next_wakeup().unwrap();
/// raft.on_wakeup(&mut driver.cx());
/// assert_eq!(raft.propose(&mut driver.cx(), b"x = 1"), Ok(LogId::new(1, 1)));
/// assert_eq!(
///     raft.next_applied(&driver.disk),
///     Some(Applied::Command { id: LogId::new(1, 1), command: b"x = 1" }),
/// );
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Raft {
    pub(crate) node: Node,
    pub(crate) role: Role,
}

/// The three states of figure 4, and two others: pre-candidates exist only with `Config::pre_vote`,
/// and a server is `Rejoining` after it has lost its disk.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) enum Role {
    Follower,
    PreCandidate(PreCandidate),
    Candidate(Candidate),
    Leader(Leader),
    Rejoining(Rejoining),
}

impl Raft {
    // ---- the transitions of figure 4 ---------------------------------------------------------

    /// "Discovers current leader or new term" (figure 4). Adopts `term` if it is later. A leader
    /// can also step down within its term.
    pub(crate) fn become_follower(&mut self, cx: &mut Cx<'_>, term: Term) {
        let node = &mut self.node;
        if term > node.term() {
            node.set_term_and_vote(cx, term, None);
            node.leader = None;
        }
        match &mut self.role {
            Role::Follower => return,
            Role::PreCandidate(_) | Role::Candidate(_) | Role::Rejoining(_) => {}
            Role::Leader(leader) => {
                let last = node.log.last();
                if last.index > node.commit_index {
                    cx.note("deposed with uncommitted entries", format_args!("up to {last}"));
                }
                node.leader = None;
                // A leader doesn't use its election timer, which may have expired long ago.
                node.await_leader(cx);
                leader.reads.fail_all(node);
            }
        }
        self.role = Role::Follower;
        cx.note("became follower", format_args!("{term}"));
    }

    /// "Times out, starts election" or "times out, new election" (figure 4). With
    /// `Config::pre_vote`, first asks whether the others would vote for this server.
    fn on_election_timeout(&mut self, cx: &mut Cx<'_>) {
        let node = &mut self.node;
        if matches!(self.role, Role::Candidate(_)) {
            cx.note("election timed out", format_args!("no majority in {}", node.term()));
        }
        node.ask_about_removal(cx);
        if !node.may_vote() {
            return node.reset_election_timer(cx);
        }
        if !node.is_voter() {
            node.leader_lost = true;
            return node.reset_election_timer(cx);
        }
        if !node.config.pre_vote {
            return self.become_candidate(cx);
        }
        node.leader_lost = true;
        node.reset_election_timer(cx);
        cx.note("became pre-candidate", format_args!("{}", node.term()));
        let pre_candidate = PreCandidate::new(node, cx);
        let has_majority = pre_candidate.has_majority(node);
        self.role = Role::PreCandidate(pre_candidate);
        if has_majority {
            self.become_candidate(cx);
        }
    }

    pub(crate) fn become_candidate(&mut self, cx: &mut Cx<'_>) {
        let node = &mut self.node;
        let term = node.term().next();
        node.set_term_and_vote(cx, term, Some(node.me));
        node.leader = None;
        node.reset_election_timer(cx);
        cx.note("became candidate", format_args!("{term}, last entry {}", node.log.last()));
        let candidate = Candidate::new(node, cx);
        // In a cluster of one server, the candidate's own vote is a majority.
        let has_won = candidate.has_won(node);
        self.role = Role::Candidate(candidate);
        if has_won {
            self.become_leader(cx);
        }
    }

    /// "Receives votes from majority of servers" (figure 4).
    fn become_leader(&mut self, cx: &mut Cx<'_>) {
        let node = &mut self.node;
        assert!(matches!(self.role, Role::Candidate(_)), "{} was not a candidate", node.me);
        node.leader = Some(node.me);
        cx.note("became leader", format_args!("{}, last entry {}", node.term(), node.log.last()));
        self.role = Role::Leader(Leader::new(node, cx));
    }

    // ---- messages ----------------------------------------------------------------------------

    fn handle(
        &mut self,
        cx: &mut Cx<'_>,
        from: NodeId,
        message: Message,
    ) -> Result<(), InvalidMessage> {
        // In the labs, this only validates the message, and finds its sender among the peers.
        let Some(slot) = self.admit(cx, from, &message)? else { return Ok(()) };
        let term = message.term();
        // "If RPC request or response contains term T > currentTerm: set currentTerm = T, convert
        // to follower" (figure 2, rules for all servers). A pre-vote must not change the term.
        if term > self.node.term() && !matches!(message, Message::PreVote(_)) {
            self.become_follower(cx, term);
        }
        let is_current = term == self.node.term();
        if term < self.node.term() {
            cx.note(name_of_stale(&message), format_args!("{from} was in {term}"));
        }
        if is_current && message.kind() == Kind::Reply {
            self.node.timers.replied[slot] = cx.now;
        }
        match message {
            Message::RequestVote(request) => self.node.on_request_vote(cx, from, &request),
            Message::RequestVoteReply(reply) => {
                // A vote counts only in the term in which it was granted.
                if let (true, Role::Candidate(candidate)) = (is_current, &mut self.role) {
                    candidate.on_vote_reply(slot, reply.granted);
                    if candidate.has_won(&self.node) {
                        self.become_leader(cx);
                    }
                }
            }
            Message::AppendEntries(request) => {
                if is_current {
                    self.recognise_leader(cx, from)?;
                }
                self.node.on_append_entries(cx, from, &request)?;
            }
            Message::AppendEntriesReply(reply) => {
                if let (true, Role::Leader(leader)) = (is_current, &mut self.role) {
                    leader.on_append_reply(&mut self.node, cx, slot, &reply)?;
                }
            }
            Message::InstallSnapshot(request) => {
                if is_current {
                    self.recognise_leader(cx, from)?;
                }
                self.node.on_install_snapshot(cx, from, &request)?;
            }
            Message::InstallSnapshotReply(reply) => {
                if let (true, Role::Leader(leader), Some(matched)) =
                    (is_current, &mut self.role, reply.matched)
                {
                    leader.on_matched(&mut self.node, cx, slot, matched)?;
                }
            }
            Message::PreVote(request) => self.node.on_pre_vote(cx, from, &request),
            Message::PreVoteReply(reply) if is_current && reply.granted => {
                self.on_pre_vote_granted(cx, slot);
            }
            Message::PreVoteReply(_) => {}
            Message::CanLead { .. } | Message::ReadyToLead { .. } | Message::TimeoutNow { .. } => {
                if is_current {
                    self.on_transfer_message(cx, from, slot, &message);
                }
            }
            Message::Rejoin(_) | Message::RejoinReply(_) | Message::Removed { .. } => {
                unreachable!("`admit` has handled {message:?}")
            }
        }
        Ok(())
    }

    fn on_pre_vote_granted(&mut self, cx: &mut Cx<'_>, slot: usize) {
        if let Role::PreCandidate(pre_candidate) = &mut self.role {
            pre_candidate.on_agreement(slot);
            if pre_candidate.has_majority(&self.node) {
                self.become_candidate(cx);
            }
        }
    }

    /// Follows the leader of the current term: "If `AppendEntries` RPC received from new leader:
    /// convert to follower" (figure 2). Any message from the leader resets the election timer.
    fn recognise_leader(&mut self, cx: &mut Cx<'_>, leader: NodeId) -> Result<(), InvalidMessage> {
        if matches!(self.role, Role::Leader(_)) || self.node.leader.is_some_and(|l| l != leader) {
            return Err(InvalidMessage::SecondLeader);
        }
        if matches!(self.role, Role::Candidate(_)) {
            cx.note("lost the election", format_args!("to {leader}"));
        }
        self.become_follower(cx, self.node.term());
        self.node.leader = Some(leader);
        self.node.await_leader(cx);
        Ok(())
    }

    /// Returns the error for a request that only the leader can handle.
    pub(crate) fn not_leader(&self) -> NotLeader {
        NotLeader { leader: if self.node.leader_lost { None } else { self.node.leader } }
    }

    /// Asserts the invariants that hold between two steps.
    pub(crate) fn check(&self) {
        let Node { me, log, commit_index, last_applied, leader, hard_state, .. } = &self.node;
        log.check();
        let (last, covered) = (log.last(), log.last_included());
        assert!(*commit_index <= last.index, "{me}: commitIndex {commit_index} > log {last}");
        assert!(covered.index <= *commit_index, "{me}: snapshot {covered} > {commit_index}");
        assert!(last_applied <= commit_index, "{me}: lastApplied {last_applied} > {commit_index}");
        assert!(last.term <= hard_state.term, "{me}: last entry {last} in {}", hard_state.term);
        match &self.role {
            Role::Follower | Role::PreCandidate(_) | Role::Rejoining(_) => {
                assert!(*leader != Some(*me), "{me} follows itself");
            }
            Role::Candidate(_) => {
                assert!(hard_state.voted_for == Some(*me), "candidate {me} has no own vote");
            }
            Role::Leader(leader) => {
                assert!(hard_state.voted_for == Some(*me), "leader {me} has no own vote");
                leader.check(&self.node);
            }
        }
    }
}

/// Returns the title of the trace note about a message of an earlier term.
fn name_of_stale(message: &Message) -> &'static str {
    match message {
        Message::RequestVote(_) => "stale vote request",
        Message::RequestVoteReply(_) => "stale vote",
        Message::AppendEntries(_) => "stale append",
        Message::AppendEntriesReply(_) => "stale append reply",
        Message::InstallSnapshot(_) => "stale snapshot",
        Message::InstallSnapshotReply(_) => "stale snapshot reply",
        Message::PreVote(_) => "stale pre-vote request",
        Message::PreVoteReply(_) => "stale pre-vote",
        _ => "stale message",
    }
}
