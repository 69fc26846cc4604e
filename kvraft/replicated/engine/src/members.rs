//! What a server knows of membership changes.
//!
//! Only a [`Gateway`](super::Gateway) takes part in them. Until an operator requests a change,
//! servers send and store nothing for it.
//!
//! 1. A gateway passes the operator's [request](super::change::ChangeRequest) to the leader.
//! 2. The leader probes the other servers, and each answers with a [`Report`].
//! 3. From the reports, the [`Planner`] chooses one [`Step`]: a change of Raft's membership, a
//!    transfer of leadership, or a reason to wait. The server takes that step.
//! 4. The operator repeats the request until it is done. An addition is done when the new server is
//!    a learner. From then on, each leader takes the steps by itself: it promotes the learner, and
//!    removes the voter that the learner replaces.

mod planner;

pub(crate) use planner::{Decision, Planner, Step, added_servers};

use super::change::WaitReason;
use labrpc::{Instant, NodeId, times};
use litemap::LiteMap;
use raft::{Index, Members, Term};
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// How long a [`Report`] counts.
const REPORT_LIFETIME: Duration = Duration::from_secs(1);

/// How often a leader looks at added servers that haven't taken their places.
const STEP_INTERVAL: Duration = Duration::from_millis(100);

/// The pause between two messages of a [`Transfer`].
const TRANSFER_INTERVAL: Duration = Duration::from_millis(5);

/// A server with a longer backlog doesn't count as having applied its log.
const MAX_BACKLOG: Duration = Duration::from_millis(500);

/// The commit index of an earlier probe, and its arrival.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Probed {
    commit: Index,
    #[serde(with = "times")]
    at: Instant,
    /// When the server has last [applied in time](Changes::applies_in_time).
    #[serde(with = "times")]
    was_fit_at: Option<Instant>,
}

/// A server's answer to a probe. A program that knows no membership changes sends none.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Report {
    /// How many committed entries its log lacks.
    pub lacks: u64,
    /// Whether it has loaded its state, has applied its log, and may vote.
    pub has_state: bool,
    pub has_room: bool,
    /// The servers that have answered its own probes lately.
    pub hears: Vec<NodeId>,
}

/// A leader's attempt to let another server lead (the dissertation, section 3.10).
///
/// Meanwhile the leader proposes nothing, and tells clients to retry. The receiver stands for
/// election as soon as it has the leader's last entry. A late message does no harm: at worst, it
/// causes one election.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Transfer {
    pub to: NodeId,
    /// The leader's term. In other terms, the transfer means nothing.
    pub term: Term,
    /// When the leader gives up, and serves again.
    #[serde(with = "times")]
    pub until: Instant,
}

/// A server's copy of the membership, the reports of the others, and a leader's timers.
///
/// # Invariants
///
/// - After each step of Raft, `list` is Raft's latest membership, committed or not.
/// - A report counts only while `reported_at` has a recent time for its server.
/// - Nothing here is needed after a crash: the membership in the log says what is left to do.
/// - In a cluster that has never had a request, all fields have their defaults, so recordings can
///   leave them out.
///
/// Recordings contain it without the names of the fields, so these keep their types and order.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Changes {
    /// This server's id, if it isn't one of those with which the cluster began.
    added_as: Option<NodeId>,
    /// Raft's latest membership, or `None` if that has never changed.
    list: Option<Members>,
    /// The other voters before the first change. A new leader can overwrite that change.
    founders: Vec<NodeId>,
    /// The membership of the snapshot that was fetched last.
    fetched_list: Option<Members>,
    #[serde(with = "crate::peer_maps")]
    reports: LiteMap<NodeId, Report>,
    #[serde(with = "crate::peer_maps::times")]
    reported_at: LiteMap<NodeId, Instant>,
    /// The latest transfer, which may be over.
    transfer: Option<Transfer>,
    /// When a leader takes its next step.
    #[serde(with = "times")]
    next_at: Option<Instant>,
    /// Why each added server hasn't taken its place yet.
    #[serde(with = "crate::peer_maps")]
    wait_reasons: LiteMap<NodeId, WaitReason>,
    /// Recordings have it apart.
    #[serde(skip)]
    pub probed: Option<Probed>,
}

impl Changes {
    /// `servers` are those with which the cluster began. A server that was added knows none.
    pub(crate) fn new(me: NodeId, servers: &[NodeId]) -> Self {
        Self { added_as: servers.is_empty().then_some(me), ..Self::default() }
    }

    /// Panics if an invariant is violated. `latest` is Raft's latest membership.
    pub(crate) fn check(&self, latest: Option<&Members>) {
        assert_eq!(self.list(), latest, "the server doesn't follow Raft's membership");
        for server in self.reported_at.keys() {
            assert!(self.reports.contains_key(server), "the report of {server} is missing");
        }
    }

    // ---- the membership ----------------------------------------------------------------------

    /// Returns this server's id, if it isn't one of those with which the cluster began.
    #[inline]
    pub(crate) fn added_as(&self) -> Option<NodeId> {
        self.added_as
    }

    /// Returns the latest membership, or `None` if it has never changed.
    #[inline]
    pub(crate) fn list(&self) -> Option<&Members> {
        self.list.as_ref()
    }

    /// Stores a membership that differs from the last one, and lets a leader look at it `now`.
    /// `others` are the other voters so far. Returns the other voters from now on.
    pub(crate) fn set_list(
        &mut self,
        list: Option<&Members>,
        others: &[NodeId],
        me: NodeId,
        now: Instant,
    ) -> Vec<NodeId> {
        if self.list.is_none() {
            self.founders = others.to_vec();
        }
        self.list = list.cloned();
        self.next_at = Some(now);
        let Some(list) = list else { return self.founders.clone() };
        let voters = list.servers.iter().filter(|member| member.is_voter);
        voters.map(|member| member.id).filter(|id| *id != me).collect()
    }

    /// Returns the membership of the snapshot that was fetched last.
    pub(crate) fn fetched_list(&self) -> Option<Members> {
        self.fetched_list.clone()
    }

    /// Notes that the server begins to fetch a snapshot with this membership.
    pub(crate) fn on_fetch(&mut self, list: Option<Members>) {
        self.fetched_list = list;
    }

    // ---- reports -----------------------------------------------------------------------------

    pub(crate) fn on_report(&mut self, from: NodeId, report: Report, now: Instant) {
        self.reports.insert(from, report);
        self.reported_at.insert(from, now);
    }

    /// Stops believing a server's report, because the server may have crashed.
    pub(crate) fn on_lost(&mut self, peer: NodeId) {
        self.reported_at.remove(&peer);
    }

    /// Returns a server's report, if that still counts.
    pub(crate) fn report(&self, of: NodeId, now: Instant) -> Option<&Report> {
        let at = *self.reported_at.get(&of)?;
        if now.since(at) < REPORT_LIFETIME { self.reports.get(&of) } else { None }
    }

    /// Returns the servers whose reports still count.
    pub(crate) fn reporting(&self, now: Instant) -> Vec<NodeId> {
        self.reports.keys().copied().filter(|id| self.report(*id, now).is_some()).collect()
    }

    // ---- the leader's steps ------------------------------------------------------------------

    /// Returns when a leader takes its next step.
    #[inline]
    pub(crate) fn next_step_at(&self) -> Option<Instant> {
        self.next_at
    }

    /// Begins a step for each added server. Call [`end_steps`](Self::end_steps) after the last.
    pub(crate) fn begin_steps(&mut self, now: Instant) {
        // The timer is set first, because a step that changes the membership or begins a transfer
        // sets an earlier time.
        self.next_at = Some(now + STEP_INTERVAL);
        self.wait_reasons.clear();
    }

    pub(crate) fn set_wait_reason(&mut self, server: NodeId, reason: WaitReason) {
        self.wait_reasons.insert(server, reason);
    }

    /// Returns whether an added server still waits. If none does, stops the timer.
    pub(crate) fn end_steps(&mut self) -> bool {
        if self.wait_reasons.is_empty() {
            self.next_at = None;
        }
        !self.wait_reasons.is_empty()
    }

    /// Returns why an added server hadn't taken its place at the last step.
    pub(crate) fn wait_reason(&self, server: NodeId) -> Option<&WaitReason> {
        self.wait_reasons.get(&server)
    }

    /// Takes a probe. Returns whether this server has lately applied what was committed, or in a
    /// short time what was committed at an earlier probe. Under load, its backlog may never be
    /// empty.
    pub(crate) fn applies_in_time(&mut self, applied: Index, commit: Index, now: Instant) -> bool {
        let recent = self.probed.filter(|it| now <= it.at + MAX_BACKLOG);
        let is_fit = applied >= recent.map_or(commit, |it| it.commit.min(commit));
        let was_fit_at = if is_fit { Some(now) } else { self.probed.and_then(|it| it.was_fit_at) };
        if recent.is_none() || is_fit {
            self.probed = Some(Probed { commit, at: now, was_fit_at });
        }
        was_fit_at.is_some_and(|at| now <= at + MAX_BACKLOG)
    }

    /// Returns whether a report has said so since this server has started.
    pub(crate) fn has_been_fit(&self) -> bool {
        self.probed.is_some_and(|it| it.was_fit_at.is_some())
    }

    // ---- transfers of leadership -------------------------------------------------------------

    pub(crate) fn begin_transfer(&mut self, transfer: Transfer, now: Instant) {
        self.transfer = Some(transfer);
        self.next_at = Some(now);
    }

    /// Returns the latest transfer in the term in which this server leads. It may be over.
    #[inline]
    pub(crate) fn last_transfer(&self, leading_term: Option<Term>) -> Option<Transfer> {
        self.transfer.filter(|transfer| Some(transfer.term) == leading_term)
    }

    /// Returns whether a transfer is in progress.
    #[inline]
    pub(crate) fn is_transferring(&self, leading_term: Option<Term>, now: Instant) -> bool {
        self.last_transfer(leading_term).is_some_and(|transfer| now < transfer.until)
    }

    /// Returns the transfer in progress, and sets the timer for its next message.
    pub(crate) fn continue_transfer(
        &mut self,
        leading_term: Option<Term>,
        now: Instant,
    ) -> Option<Transfer> {
        if !self.is_transferring(leading_term, now) {
            return None;
        }
        self.next_at = Some(now + TRANSFER_INTERVAL);
        self.transfer
    }
}
