//! A Raft as students write it: figures 2 and 13, sentence by sentence. It can make one
//! [`Mistake`], or follow another correct [`Design`].
//!
//! The reference is a poor model of a submission. For example, its leaders probe before they send
//! entries, so no append with entries ever has a later term than its receiver.

mod disk;
mod follower;
mod leader;
pub mod variants;

pub use variants::{Design, Mistake, catalogue};

use crate::situations::recorder;
use labgob::Bytes;
use labrpc::{Context, Instant, Kind, NodeId, Persister, Wire};
use leader::Progress;
use raft::{Applied, Config, Consensus, Freedom, Index, LogId, NotLeader, Status, Term, View};
use serde::{Deserialize, Serialize};
use std::ops::Range;
use std::time::Duration;

const POLL_INTERVAL: Duration = Duration::from_millis(10);

type Cx<'a> = Context<'a, Message>;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Entry {
    pub term: Term,
    command: Bytes,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Message {
    pub term: Term,
    pub body: Body,
}

/// `asked_in` is the term of the request that a reply answers.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Body {
    RequestVote { last: LogId },
    Vote { granted: bool },
    RequestPreVote { last: LogId },
    PreVote { asked_in: Term, granted: bool },
    Append { prev: LogId, entries: Vec<Entry>, commit: Index },
    Appended { asked_in: Term, matched: Index },
    Refused { asked_in: Term, try_next: Index },
    Snapshot { last: LogId, state: Bytes },
    SnapshotReply { asked_in: Term, last: Index },
}

impl Wire for Message {
    fn kind(&self) -> Kind {
        match self.body {
            Body::RequestPreVote { .. }
            | Body::RequestVote { .. }
            | Body::Append { .. }
            | Body::Snapshot { .. } => Kind::Request,
            _ => Kind::Reply,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Role {
    Follower,
    Candidate,
    Leader,
}

#[derive(Clone)]
pub struct PaperRaft {
    pub me: NodeId,
    others: Vec<NodeId>,
    config: Config,
    design: Design,
    freedoms: &'static [Freedom],
    mistake: Option<Mistake>,
    pub term: Term,
    pub voted_for: Option<NodeId>,
    /// The last entry of the snapshot.
    pub base: LogId,
    state: Bytes,
    /// The entries after the snapshot.
    log: Vec<Entry>,
    pub commit: Index,
    applied: Index,
    pub role: Role,
    /// The other servers that have voted for this one in its latest election.
    pub voters: Vec<NodeId>,
    /// The servers that have granted a pre-vote, while this one asks for them.
    pre_voters: Option<Vec<NodeId>>,
    /// What this server knew about `others` when it last led.
    progress: Vec<Progress>,
    election_at: Instant,
    heartbeat_at: Instant,
    heard_leader_at: Option<Instant>,
    /// The next wake-up of [`Design::Polling`], and the replies that wait for it or for a write.
    poll_at: Instant,
    unsent: Vec<(NodeId, Message)>,
}

impl PaperRaft {
    fn makes(&self, mistake: Mistake) -> bool {
        self.mistake == Some(mistake)
    }

    fn uses(&self, freedom: Freedom) -> bool {
        self.freedoms.contains(&freedom)
    }

    pub fn last(&self) -> LogId {
        let term = self.log.last().map_or(self.base.term, |entry| entry.term);
        LogId { term, index: Index::new(self.base.index.get() + self.log.len() as u64) }
    }

    /// Returns the position in `log` of an index after the snapshot.
    fn position(&self, index: Index) -> usize {
        (index.get() - self.base.index.get() - 1) as usize
    }

    fn entry_at(&self, index: Index) -> Option<&Entry> {
        if index > self.base.index { self.log.get(self.position(index)) } else { None }
    }

    pub fn term_at(&self, index: Index) -> Option<Term> {
        if index == self.base.index {
            return Some(self.base.term);
        }
        self.entry_at(index).map(|entry| entry.term)
    }

    pub fn is_majority(&self, others: usize) -> bool {
        2 * (others + 1) > self.others.len() + 1
    }

    fn send(&self, cx: &mut Cx<'_>, to: NodeId, body: Body) {
        cx.send(to, Message { term: self.term, body });
    }

    // ---- elections ---------------------------------------------------------------------------

    fn reset_election_timer(&mut self, cx: &mut Cx<'_>) {
        self.election_at = cx.now + cx.rng.duration(&self.config.election_timeout);
    }

    fn adopt_term(&mut self, cx: &mut Cx<'_>, message: &Message) {
        if self.role == Role::Leader {
            self.reset_election_timer(cx);
        }
        (self.term, self.voted_for, self.role) = (message.term, None, Role::Follower);
        self.pre_voters = None;
        let is_snapshot = matches!(message.body, Body::Snapshot { .. });
        let forgets = is_snapshot && self.makes(Mistake::TermOfSnapshotIsNotSaved);
        if !forgets && self.design != Design::SavesTermLate {
            self.save_term_and_vote(cx);
        }
    }

    fn on_election_timeout(&mut self, cx: &mut Cx<'_>) {
        // This Raft lacks check quorum, which the scenarios for real networks demand with pre-vote.
        if !self.uses(Freedom::PreVote) || self.config.check_quorum || self.others.is_empty() {
            return self.become_candidate(cx);
        }
        (self.role, self.pre_voters) = (Role::Follower, Some(Vec::new()));
        self.reset_election_timer(cx);
        for &other in &self.others {
            self.send(cx, other, Body::RequestPreVote { last: self.last() });
        }
    }

    fn on_pre_vote(&mut self, cx: &mut Cx<'_>, from: NodeId) {
        let Some(mut voters) = self.pre_voters.take() else { return };
        if !voters.contains(&from) {
            voters.push(from);
        }
        if self.is_majority(voters.len()) {
            self.become_candidate(cx);
        } else {
            self.pre_voters = Some(voters);
        }
    }

    fn become_candidate(&mut self, cx: &mut Cx<'_>) {
        (self.term, self.voted_for, self.role) = (self.term.next(), Some(self.me), Role::Candidate);
        if self.design == Design::OwnsTerms {
            let servers = self.others.len() as u64 + 1;
            while self.term.get() % servers != self.me.index() as u64 {
                self.term = self.term.next();
            }
        }
        self.save_term_and_vote(cx);
        self.voters.clear();
        self.reset_election_timer(cx);
        self.request_votes(cx);
        if self.is_majority(0) && !self.makes(Mistake::CountsVotesOnlyInReplies) {
            self.become_leader(cx);
        }
    }

    fn request_votes(&mut self, cx: &mut Cx<'_>) {
        self.heartbeat_at = cx.now + self.config.heartbeat;
        if self.uses(Freedom::RequestsVotesOnce) {
            self.heartbeat_at = self.election_at;
        }
        for &other in self.others.iter().filter(|other| !self.voters.contains(other)) {
            self.send(cx, other, Body::RequestVote { last: self.last() });
        }
    }

    fn on_vote(&mut self, cx: &mut Cx<'_>, from: NodeId, term: Term) {
        let is_current = term == self.term || self.makes(Mistake::CountsVoteOfEarlierTerm);
        let is_new = !self.voters.contains(&from) || self.makes(Mistake::CountsVoteTwice);
        if self.role == Role::Candidate && is_current && is_new {
            self.voters.push(from);
            if self.is_majority(self.voters.len()) {
                self.become_leader(cx);
            }
        }
    }

    fn has_leader(&self, now: Instant) -> bool {
        let is_recent = |heard| now.since(heard) < self.config.election_timeout.start;
        self.role == Role::Leader || self.heard_leader_at.is_some_and(is_recent)
    }

    /// Returns whether the server handles a message as if the network had lost it.
    fn ignores(&self, now: Instant, message: &Message) -> bool {
        let is_later = message.term > self.term;
        match message.body {
            Body::RequestVote { .. } if self.design == Design::IgnoresVoteRequests => {
                self.has_leader(now)
            }
            Body::Vote { .. } => is_later && self.makes(Mistake::IgnoresTermOfVote),
            Body::SnapshotReply { .. } => {
                is_later && self.makes(Mistake::IgnoresTermOfSnapshotReply)
            }
            Body::RequestVote { .. } | Body::Append { .. } | Body::Snapshot { .. } => {
                message.term < self.term && self.uses(Freedom::DropsStaleRequests)
            }
            _ => false,
        }
    }
}

impl Consensus for PaperRaft {
    type Message = Message;

    fn freedoms() -> &'static [Freedom] {
        variants::DECLARED.get()
    }

    fn boot(cx: &mut Cx<'_>, peers: &[NodeId], config: Config) -> Self {
        recorder::on_boot(cx);
        let (design, mistake) = variants::CHOSEN.get();
        if design == Design::HasNoDisk {
            cx.disk.save_state(&[]);
            cx.disk.truncate(cx.disk.log().start);
        }
        let (term, mut voted_for) = labgob::decode(cx.disk.state()).unwrap_or_default();
        if design == Design::AbstainsAfterRestart && term > Term::default() {
            voted_for = Some(cx.me);
        }
        let (base, state): (LogId, Bytes) = labgob::decode(cx.disk.snapshot()).unwrap_or_default();
        let mut raft = Self {
            me: cx.me,
            others: peers.iter().copied().filter(|peer| *peer != cx.me).collect(),
            config,
            design,
            freedoms: variants::USED.get(),
            mistake,
            term,
            voted_for,
            base,
            state,
            log: Vec::new(),
            commit: if design == Design::BootsWithoutCommit {
                Index::BEFORE_FIRST
            } else {
                base.index
            },
            applied: Index::BEFORE_FIRST,
            role: Role::Follower,
            voters: Vec::new(),
            pre_voters: None,
            progress: Vec::new(),
            election_at: cx.now,
            heartbeat_at: cx.now,
            heard_leader_at: None,
            poll_at: cx.now,
            unsent: Vec::new(),
        };
        raft.load_log(cx.disk);
        raft.reset_election_timer(cx);
        raft
    }

    fn on_message(&mut self, cx: &mut Cx<'_>, from: NodeId, message: Message) {
        recorder::on_message(self, from, &message);
        if self.unsent.is_empty() {
            self.poll_at = cx.now + POLL_INTERVAL;
        }
        if message.term > self.term {
            self.unsent.clear();
        }
        if self.ignores(cx.now, &message) {
            return;
        }
        if message.term > self.term {
            self.adopt_term(cx, &message);
        }
        let Message { term, body } = message;
        let is_of_leader = term == self.term && matches!(body, Body::Append { .. });
        if is_of_leader && self.design == Design::VoteNamesLeader && self.voted_for != Some(from) {
            self.voted_for = Some(from);
            self.save_term_and_vote(cx);
        }
        match body {
            Body::RequestVote { last } => self.on_request_vote(cx, from, term, last),
            Body::Vote { granted: true } => self.on_vote(cx, from, term),
            Body::RequestPreVote { last } => {
                let granted = self.is_up_to_date(last) && !self.has_leader(cx.now);
                self.send(cx, from, Body::PreVote { asked_in: term, granted });
            }
            Body::PreVote { asked_in, granted: true } if asked_in == self.term => {
                self.on_pre_vote(cx, from);
            }
            Body::Vote { granted: false } | Body::PreVote { .. } => {}
            Body::Append { prev, entries, commit } => {
                let reply = self.on_append(cx, term, prev, entries, commit);
                if self.design == Design::Polling {
                    self.unsent.push((from, Message { term: self.term, body: reply }));
                } else {
                    self.send(cx, from, reply);
                }
            }
            Body::Snapshot { last, state } => {
                self.on_snapshot(cx, term, last, state);
                self.send(cx, from, Body::SnapshotReply { asked_in: term, last: last.index });
            }
            reply => self.on_reply(cx, from, term, &reply),
        }
    }

    fn on_wakeup(&mut self, cx: &mut Cx<'_>) {
        recorder::on_call(self, "a timer fires");
        self.poll_at = cx.now + POLL_INTERVAL;
        if !self.unsent.is_empty() {
            if self.design == Design::SavesVoteLate {
                self.save_term_and_vote(cx);
            }
            for (to, message) in self.unsent.drain(..) {
                cx.send(to, message);
            }
            return;
        }
        let is_heartbeat = cx.now >= self.heartbeat_at;
        match self.role {
            Role::Leader if is_heartbeat => self.send_heartbeats(cx),
            Role::Leader => {}
            _ if cx.now >= self.election_at => self.on_election_timeout(cx),
            Role::Candidate if is_heartbeat => self.request_votes(cx),
            _ => {}
        }
    }

    fn next_wakeup(&self) -> Option<Instant> {
        Some(match self.role {
            _ if self.design == Design::Polling || !self.unsent.is_empty() => self.poll_at,
            Role::Follower => self.election_at,
            Role::Candidate => self.election_at.min(self.heartbeat_at),
            Role::Leader => self.heartbeat_at,
        })
    }

    fn propose(&mut self, cx: &mut Cx<'_>, command: &[u8]) -> Result<LogId, NotLeader> {
        recorder::on_call(self, "a command is proposed");
        if self.role != Role::Leader {
            return Err(NotLeader { leader: None });
        }
        self.push(cx, Entry { term: self.term, command: command.into() });
        if !self.makes(Mistake::CommitsOnlyInReplies) {
            self.maybe_commit();
        }
        self.send_new_entries(cx);
        Ok(self.last())
    }

    fn next_applied<'a>(&'a mut self, _: &'a dyn Persister) -> Option<Applied<'a>> {
        if self.applied < self.base.index {
            self.applied = self.base.index;
            return Some(Applied::Snapshot { last: self.base, state: &self.state });
        }
        while self.design == Design::HidesNoOps
            && self.applied < self.commit
            && self.entry_at(self.applied.next())?.command.is_empty()
        {
            self.applied = self.applied.next();
        }
        if self.applied >= self.commit {
            return None;
        }
        self.applied = self.applied.next();
        let entry = self.entry_at(self.applied).expect("committed entries are in the log");
        let id = LogId { term: entry.term, index: self.applied };
        Some(Applied::Command { id, command: &entry.command })
    }

    fn snapshot(&mut self, cx: &mut Cx<'_>, up_to: Index, state: &[u8]) {
        recorder::on_own_snapshot(self, up_to);
        let mut term = self.term_at(up_to).expect("applied entries are in the log");
        if self.makes(Mistake::SnapshotGetsCurrentTerm) {
            term = self.term;
        }
        self.save_snapshot(cx, LogId { term, index: up_to }, state.into(), true);
    }

    fn status(&self) -> Status {
        let is_leader = self.role == Role::Leader;
        Status { term: self.term, is_leader, last: self.last(), commit: self.commit, refused: 0 }
    }

    fn view(&self) -> Option<&dyn View> {
        (self.design != Design::HasNoView).then_some(self)
    }
}

impl View for PaperRaft {
    fn voted_for(&self) -> Option<NodeId> {
        self.voted_for
    }

    fn log(&self) -> Range<Index> {
        self.base.index.next()..self.last().index.next()
    }

    fn last_included(&self) -> LogId {
        self.base
    }

    fn entry<'a>(&'a self, _: &'a dyn Persister, index: Index) -> Option<(Term, &'a [u8])> {
        self.entry_at(index).map(|entry| (entry.term, &*entry.command))
    }
}
