//! What every server does for a list of servers that changes. `leader` has the leader's part.
//!
//! Only a [`Gateway`](crate::rsm::Gateway) takes part. Until an operator sends a [`ChangeRequest`], servers send and store nothing for it.

mod leader;
mod transfer;

use super::{Cx, Manifest, Server};
use crate::rsm::change::{ChangeOutcome, ChangeRequest, WaitReason};
use crate::rsm::{Message, PartMessage, Service};
use labrpc::{Instant, NodeId, times};
use raft::{Consensus, Index, LogId, Members, Term};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::time::Duration;

/// How long a [`Report`] counts.
const REPORT_LIFETIME: Duration = Duration::from_secs(1);

/// The messages about the list. New variants go to the end.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum Control {
    /// Asks for a report. The receiver asks the servers in `pass_to` for theirs.
    Probe {
        commit: Index,
        pass_to: Vec<NodeId>,
    },
    Report(Report),
    /// The leader of this term proposes nothing after this entry, so that the receiver can win.
    HandOver(Term, LogId),
    /// A [`PartMessage::Offer`] with the list of that snapshot.
    Offer(LogId, Manifest, Members),
    /// The number is a random token.
    Request(u64, ChangeRequest),
    Outcome(u64, ChangeOutcome),
}

/// What a server says of itself. A program without lists says nothing.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Report {
    /// How many committed entries its log lacks.
    lacks: u64,
    has_state: bool,
    has_room: bool,
    /// The servers that have answered it lately.
    hears: Vec<NodeId>,
}

/// What a server knows of changes.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Changes {
    /// Whether this server isn't one of the first. Then it has its id here.
    pub added_as: Option<NodeId>,
    /// Raft's latest list, and the other servers before the first one.
    list: Option<Members>,
    founders: Vec<NodeId>,
    /// The list of the snapshot that was fetched last.
    pub fetched_list: Option<Members>,
    reports: BTreeMap<NodeId, Report>,
    #[serde(with = "times")]
    pub reported_at: BTreeMap<NodeId, Instant>,
    hand_over: Option<transfer::HandOver>,
    /// When a leader next looks at the list.
    #[serde(with = "times")]
    next_at: Option<Instant>,
    /// Why each new server hasn't taken its place yet.
    wait_reasons: BTreeMap<NodeId, WaitReason>,
}

impl Changes {
    pub fn new(me: NodeId, servers: &[NodeId]) -> Self {
        Self { added_as: servers.is_empty().then_some(me), ..Self::default() }
    }

    fn report(&self, of: NodeId, now: Instant) -> Option<&Report> {
        self.reported_at
            .get(&of)
            .filter(|at| now.since(**at) < REPORT_LIFETIME)
            .and_then(|_| self.reports.get(&of))
    }
}

impl<S: Service, R: Consensus> Server<S, R> {
    /// Returns the latest list of servers, or `None` if it has never changed.
    #[doc(hidden)]
    pub fn members(&self) -> Option<&Members> {
        self.changes.list.as_ref()
    }

    /// Returns the latest list that is known to be committed.
    #[doc(hidden)]
    pub fn committed_members(&self) -> Option<&Members> {
        self.members().and_then(|_| self.raft.members(self.raft.status().commit))
    }

    /// Returns why a new server hasn't taken its place yet, if this one leads.
    #[doc(hidden)]
    pub fn wait_reason(&self, server: NodeId) -> Option<&WaitReason> {
        self.leading_term.and(self.changes.wait_reasons.get(&server))
    }

    // TEMPORARY
    #[doc(hidden)]
    pub fn obstacle(&self, server: NodeId) -> Option<String> {
        self.wait_reason(server).map(WaitReason::encode)
    }

    /// Lets only the present voters count for full disks and levels.
    pub(super) fn follow_list(&mut self, me: NodeId, now: Instant) {
        let (list, changes) = (self.raft.members(Index::new(u64::MAX)), &mut self.changes);
        if list == changes.list.as_ref() {
            return;
        }
        if changes.list.is_none() {
            changes.founders = self.room.others().to_vec();
        }
        self.room.set_others(match list {
            Some(list) => list
                .servers
                .iter()
                .filter(|it| it.is_voter && it.id != me)
                .map(|it| it.id)
                .collect(),
            None => changes.founders.clone(),
        });
        (changes.list, changes.next_at) = (list.cloned(), Some(now));
    }

    /// Returns whether a node may be another server. One that was down doesn't know the present ones.
    pub(super) fn may_be_server(&self, node: NodeId) -> bool {
        self.config.raft.pre_vote && self.config.raft.check_quorum
            || self.room.others().contains(&node)
    }

    /// Handles a message. Returns the outcome in it, with its token.
    pub(in crate::rsm) fn on_control(
        &mut self,
        cx: &mut Cx<'_, S, R>,
        from: NodeId,
        message: Control,
    ) -> Option<(u64, ChangeOutcome)> {
        match message {
            _ if self.has_stopped() => {}
            Control::Probe { commit, pass_to } => {
                for to in pass_to.into_iter().take(Members::MAX_SERVERS) {
                    Self::tell(cx, to, &Control::Probe { commit, pass_to: Vec::new() });
                }
                Self::tell(cx, from, &Control::Report(self.own_report(cx, commit)));
            }
            Control::Report(report) => {
                self.changes.reports.insert(from, report);
                self.changes.reported_at.insert(from, cx.now);
            }
            Control::HandOver(term, last) => self.on_hand_over(cx, term, last),
            Control::Offer(last, manifest, list) => {
                self.on_offer(cx, from, last, manifest, Some(list));
            }
            Control::Request(token, request) if self.leading_term.is_some() => {
                let outcome = self.on_change_request(cx, token, &request);
                Self::tell(cx, from, &Control::Outcome(token, outcome));
            }
            Control::Request(..) => {}
            Control::Outcome(token, outcome) => return Some((token, outcome)),
        }
        None
    }

    fn own_report(&self, cx: &Cx<'_, S, R>, commit: Index) -> Report {
        let answers = |it: &NodeId| self.changes.report(*it, cx.now).is_some();
        Report {
            lacks: commit.get().saturating_sub(self.raft.status().last.index.get()),
            has_state: self.has_state()
                && self.may_vote()
                && !self.is_loading()
                && self.apply_at.is_none(),
            has_room: cx.disk.has_room(),
            hears: self.changes.reports.keys().copied().filter(answers).collect(),
        }
    }

    pub(in crate::rsm) fn tell(cx: &mut Cx<'_, S, R>, to: NodeId, message: &Control) {
        cx.send(to, Message::Part(PartMessage::from_control(message)));
    }
}
