//! The messages of [membership changes](crate::members), and how a server takes the steps that
//! the [`Planner`] chooses.

use super::{CommandRef, Cx, Manifest, Server};
use crate::change::{ChangeOutcome, ChangeRequest, WaitReason};
use crate::members::{Decision, Planner, Report, Step, added_servers};
use crate::{Hosted, Message, PartMessage};
use labrpc::{Context, Instant, NodeId};
use raft::beyond::Extensions;
use raft::{Index, LogId, Members, Term};
use serde::{Deserialize, Serialize};

/// A message about the membership. Later messages use the envelope of [`crate::encodings`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum Control {
    /// Asks for a report. The receiver asks the servers in `pass_to` for theirs, so that its next
    /// report says which of them it reaches.
    Probe {
        commit: Index,
        pass_to: Vec<NodeId>,
    },
    Report(Report),
    /// The leader of this term proposes nothing after this entry, so that the receiver can win.
    Transfer(Term, LogId),
    /// A [`PartMessage::Offer`] with the membership of that snapshot.
    Offer(LogId, Manifest, Members),
    /// An operator's request, with its random token.
    Request(u64, ChangeRequest),
    /// The answer to the request with this token.
    Outcome(u64, ChangeOutcome),
}

impl Control {
    pub(crate) fn send<M, O, T>(&self, cx: &mut Context<'_, Message<M, O, T>>, to: NodeId) {
        cx.send(to, Message::Part(PartMessage::from_control(self)));
    }
}

impl<S: Hosted, R: Extensions> Server<S, R> {
    // ---- every server ------------------------------------------------------------------------

    /// Lets only the present voters count for full disks and levels.
    pub(super) fn follow_list(&mut self, me: NodeId, now: Instant) {
        let latest = self.raft.members(Index::new(u64::MAX));
        if latest != self.changes.list() {
            let others = self.changes.set_list(latest, self.room.others(), me, now);
            self.room.set_others(others);
        }
    }

    /// Returns whether a node may be another server. If the membership can change, any node may be:
    /// a server that was down doesn't know the present members.
    pub(super) fn may_be_server(&self, node: NodeId) -> bool {
        let can_change = self.config.raft.pre_vote && self.config.raft.check_quorum;
        can_change || self.room.others().contains(&node)
    }

    /// Handles a message. If it is an outcome, returns that with its token, for the gateway.
    pub(crate) fn on_control(
        &mut self,
        cx: &mut Cx<'_, S, R>,
        from: NodeId,
        message: Control,
    ) -> Option<(u64, ChangeOutcome)> {
        match message {
            _ if self.has_stopped() => {}
            Control::Probe { commit, pass_to } => {
                for to in pass_to.into_iter().take(Members::MAX_SERVERS) {
                    Control::Probe { commit, pass_to: Vec::new() }.send(cx, to);
                }
                let mut report = self.own_report(cx, commit);
                if self.host.is_paced() {
                    report.has_state &= self.changes.applies_in_time(self.applied, commit, cx.now);
                }
                Control::Report(report).send(cx, from);
            }
            Control::Report(report) => self.changes.on_report(from, report, cx.now),
            Control::Transfer(term, last) => self.on_transfer(cx, term, last),
            Control::Offer(last, manifest, list) => {
                self.on_offer(cx, from, last, manifest, Some(list));
            }
            Control::Request(token, request) => self.on_change_request(cx, from, token, request),
            Control::Outcome(token, outcome) => return Some((token, outcome)),
        }
        None
    }

    fn own_report(&self, cx: &Cx<'_, S, R>, commit: Index) -> Report {
        Report {
            lacks: commit.get().saturating_sub(self.raft.status().last.index.get()),
            has_state: self.has_state() && self.may_vote() && !self.is_loading_or_applying(),
            has_room: cx.disk.has_room(),
            hears: self.changes.reporting(cx.now),
        }
    }

    fn is_loading_or_applying(&self) -> bool {
        self.is_loading() || self.apply_at.is_some()
    }

    /// Stands for election, if this server has the leader's whole log and could serve.
    fn on_transfer(&mut self, cx: &mut Cx<'_, S, R>, term: Term, last: LogId) {
        let status = self.raft.status();
        let has_log = status.term == term && status.last == last;
        let report = self.own_report(cx, last.index);
        // The leader may go by a report from before a restart.
        let has_applied = !self.host.is_paced() || self.changes.has_been_fit();
        if has_log && has_applied && report.has_state && report.has_room {
            self.raft.stand(&mut cx.nested(&mut self.outbox));
            self.after_raft(cx);
        }
    }

    // ---- the leader --------------------------------------------------------------------------

    /// Returns whether this leader lets another server take over, and so proposes nothing.
    pub(super) fn is_transferring(&self, now: Instant) -> bool {
        self.changes.is_transferring(self.leading_term, now)
    }

    /// Takes the next step of a request, and answers. A server that doesn't lead stays silent.
    fn on_change_request(
        &mut self,
        cx: &mut Cx<'_, S, R>,
        from: NodeId,
        token: u64,
        request: ChangeRequest,
    ) {
        let Some(term) = self.leading_term else { return };
        let list = self.latest_list(cx.me);
        // The reports are there when the operator repeats the request.
        self.probe(cx, &list);
        let decision = self.plan(cx, term, &list, |planner| planner.on_request(token, request));
        let outcome = match decision {
            Decision::Done(id) => ChangeOutcome::Done(id),
            Decision::Refuse(reason) => ChangeOutcome::Refused(reason),
            Decision::Take(step) => ChangeOutcome::Waits(self.take_step(cx, &list, step)),
        };
        Control::Outcome(token, outcome).send(cx, from);
    }

    /// Returns when to call [`advance_changes`](Self::advance_changes).
    pub(crate) fn next_change_step(&self) -> Option<Instant> {
        self.leading_term?;
        self.changes.next_step_at()
    }

    /// Goes on with a transfer of leadership, or takes the next step for each added server.
    pub(crate) fn advance_changes(&mut self, cx: &mut Cx<'_, S, R>) {
        let Some(term) = self.leading_term else { return };
        if let Some(transfer) = self.changes.continue_transfer(Some(term), cx.now) {
            Control::Transfer(term, self.raft.status().last).send(cx, transfer.to);
            return;
        }
        // After one change, `list` is out of date. Raft then refuses further changes for it.
        let list = self.latest_list(cx.me);
        self.changes.begin_steps(cx.now);
        for (member, added) in added_servers(&list) {
            let step = self.plan(cx, term, &list, |planner| planner.on_added(member, &added));
            if let Some(step) = step {
                let reason = self.take_step(cx, &list, step);
                self.changes.set_wait_reason(member.id, reason);
            }
        }
        let has_work_left = self.changes.end_steps();
        if has_work_left {
            self.probe(cx, &list);
        }
    }

    /// Returns the latest membership. Before the first change, it has the servers with which the
    /// cluster began.
    fn latest_list(&self, me: NodeId) -> Members {
        match self.changes.list() {
            Some(list) => list.clone(),
            None => Members::first(&[self.room.others(), &[me]].concat()),
        }
    }

    /// Asks all other members for reports, and lets the learners probe the voters.
    fn probe(&self, cx: &mut Cx<'_, S, R>, list: &Members) {
        let commit = self.raft.status().commit;
        for member in &list.servers {
            if member.id == cx.me {
                continue;
            }
            let pass_to = if member.is_voter { Vec::new() } else { self.room.others().to_vec() };
            Control::Probe { commit, pass_to }.send(cx, member.id);
        }
    }

    /// Lends `decide` a planner that has what this leader knows now.
    fn plan<T>(
        &mut self,
        cx: &Cx<'_, S, R>,
        term: Term,
        list: &Members,
        decide: impl FnOnce(&mut Planner<'_>) -> T,
    ) -> T {
        let local = self.local();
        decide(&mut Planner {
            me: cx.me,
            now: cx.now,
            term,
            election_timeout: self.config.raft.election_timeout.start,
            list,
            committed: self.committed_members().cloned(),
            changes: &self.changes,
            voters: self.room.voters(self.leading_since, cx.now),
            disk: &*cx.disk,
            is_loading: self.is_loading_or_applying(),
            fixed_addresses: self.service.fixed_addresses(),
            is_ready: &|server| self.levels.may_get_data(local, server),
            keeping_up: &mut || self.raft.keeping_up(cx.now),
        })
    }

    /// Takes a step that was planned for `list`. Returns what the leader waits for after it.
    fn take_step(&mut self, cx: &mut Cx<'_, S, R>, list: &Members, step: Step) -> WaitReason {
        match step {
            Step::Wait(reason) => reason,
            Step::Transfer(transfer) => {
                cx.note("hands over", format_args!("to {}", transfer.to));
                self.changes.begin_transfer(transfer, cx.now);
                WaitReason::TransferBegun(transfer.to)
            }
            Step::Change(change) => {
                // The entry also needs a command, and the service skips this one.
                let no_op = labgob::encode(&CommandRef::<S::Op>::NoOp);
                let raft_cx = &mut cx.nested(&mut self.outbox);
                let result = self.raft.change(raft_cx, list.version, &change, &no_op);
                self.after_raft(cx);
                match result {
                    Ok(_) => WaitReason::Uncommitted,
                    Err(error) => error.into(),
                }
            }
        }
    }
}
