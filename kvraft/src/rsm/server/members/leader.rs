//! How a leader changes the list. All that is left to do is in the list, so the next leader goes on.
//!
//! Raft keeps the log safe. These rules keep the cluster able to serve:
//!
//! - The first list waits until a majority, and each voter that answers, has sent a report. Programs without lists would refuse it
//!   and all later entries, but keep the leader in office.
//! - A learner votes only when it has its state and room, and reaches all voters that keep up. Otherwise a firewall would show only
//!   when the leader dies.
//! - A replacement promotes first. If too few voters keep up for that, it removes first.
//! - No change ends a majority that has room, or that is ready for the log's level.
//! - A service with [fixed addresses](Service::fixed_addresses) only replaces servers at these.

use super::{Control, Cx, Report, Server};
use crate::rsm::Service;
use crate::rsm::change::{
    AddedServer, ChangeOutcome, ChangeRequest, RefusalReason, WaitReason, is_same_address,
};
use crate::rsm::message::CommandRef;
use labrpc::{Instant, NodeId};
use raft::{Change, Consensus, Member, Members};
use std::time::Duration;

/// How often a leader looks at a list that has work left.
const INTERVAL: Duration = Duration::from_millis(100);

impl<S: Service, R: Consensus> Server<S, R> {
    /// Returns when to call [`advance_changes`](Self::advance_changes).
    pub(in crate::rsm) fn next_change_step(&self) -> Option<Instant> {
        self.changes.next_at.filter(|_| self.leading_term.is_some())
    }

    /// Takes the next step for each new server.
    pub(in crate::rsm) fn advance_changes(&mut self, cx: &mut Cx<'_, S, R>) {
        if self.continue_hand_over(cx) {
            return;
        }
        let list = self.list(cx.me);
        self.changes.next_at = Some(cx.now + INTERVAL);
        self.changes.wait_reasons.clear();
        for (member, note) in added_servers(&list) {
            if let Some(why) = self.settle(cx, &list, member, &note) {
                self.changes.wait_reasons.insert(member.id, why);
            }
        }
        if self.changes.wait_reasons.is_empty() {
            self.changes.next_at = None;
        } else {
            self.probe(cx, &list);
        }
    }

    /// Takes the next step of a request.
    pub(super) fn on_change_request(
        &mut self,
        cx: &mut Cx<'_, S, R>,
        token: u64,
        request: &ChangeRequest,
    ) -> ChangeOutcome {
        let list = self.list(cx.me);
        self.probe(cx, &list);
        ChangeOutcome::Waits(match *request {
            ChangeRequest::Add { ref address, replaces, founder } => {
                let note = AddedServer { address: address.clone(), replaces, token };
                return self.add(cx, &list, note, founder).unwrap_or_else(ChangeOutcome::Refused);
            }
            ChangeRequest::Remove(id)
                if self.committed_members().is_some_and(|it| it.has_removed(id)) =>
            {
                return ChangeOutcome::Done(id);
            }
            ChangeRequest::Remove(id) if list.has_removed(id) => WaitReason::Uncommitted,
            ChangeRequest::Remove(id) | ChangeRequest::Lead(id) if list.get(id).is_none() => {
                return ChangeOutcome::Refused(no_voter(&list, id));
            }
            ChangeRequest::Remove(id) if list.get(id).is_some_and(|it| self.is_fixed(it)) => {
                return ChangeOutcome::Refused(RefusalReason::FixedAddresses);
            }
            ChangeRequest::Remove(id) if id == cx.me && self.room.others().is_empty() => {
                return ChangeOutcome::Refused(RefusalReason::LastVoter(id));
            }
            ChangeRequest::Remove(id) => self.remove(cx, &list, id),
            ChangeRequest::Lead(id) if id == cx.me => return ChangeOutcome::Done(id),
            ChangeRequest::Lead(id) if list.is_voter(id) => self.hand_over(cx, Some(id)),
            ChangeRequest::Lead(id) => WaitReason::StillLearner(id),
            ChangeRequest::StepDown(id) if id == cx.me => self.hand_over(cx, None),
            ChangeRequest::StepDown(id) => return ChangeOutcome::Done(id),
        })
    }

    fn list(&self, me: NodeId) -> Members {
        self.members()
            .cloned()
            .unwrap_or_else(|| Members::first(&[self.room.others(), &[me]].concat()))
    }

    fn probe(&self, cx: &mut Cx<'_, S, R>, list: &Members) {
        let (me, commit) = (cx.me, self.raft.status().commit);
        for member in list.servers.iter().filter(|it| it.id != me) {
            let pass_to = if member.is_voter { Vec::new() } else { self.room.others().to_vec() };
            Self::tell(cx, member.id, &Control::Probe { commit, pass_to });
        }
    }

    /// Adds a learner, or returns why it is refused.
    fn add(
        &mut self,
        cx: &mut Cx<'_, S, R>,
        list: &Members,
        mut note: AddedServer,
        founder: Option<NodeId>,
    ) -> Result<ChangeOutcome, RefusalReason> {
        if let Some((own, _)) = added_servers(list).find(|it| it.1.token == note.token) {
            // The id of an entry that is overwritten is given again, so two folders would have it.
            let is_committed = self.committed_members().is_some_and(|it| it.get(own.id).is_some());
            return Ok(if is_committed {
                ChangeOutcome::Done(own.id)
            } else {
                ChangeOutcome::Waits(WaitReason::Uncommitted)
            });
        }
        if let Some(id) = note.replaces.filter(|it| !list.is_voter(*it)) {
            return Err(no_voter(list, id));
        }
        let address = &note.address;
        let (mut there, mut voter_there) = (founder.filter(|it| list.is_voter(*it)), founder);
        let mut inherited = None;
        for (other, its) in added_servers(list).filter(|it| is_same_address(&it.1.address, address))
        {
            there = Some(other.id);
            if other.is_voter {
                voter_there = there;
            } else {
                inherited = its.replaces;
            }
        }
        let voter_there = voter_there.filter(|it| list.is_voter(*it));
        note.replaces = note.replaces.or(voter_there).or(inherited.filter(|it| list.is_voter(*it)));
        if let Some(id) = voter_there.filter(|it| note.replaces != Some(*it)) {
            return Err(RefusalReason::AddressOfVoter { address: address.clone(), server: id });
        }
        // A group that has left, or was restored, has no addresses in its plan. It keeps those of its servers.
        let moves =
            |fixed: &[String]| note.replaces != voter_there || fixed.is_empty() && there.is_none();
        if !self.may_use(address) || self.service.fixed_addresses().is_some_and(moves) {
            return Err(RefusalReason::FixedAddresses);
        }
        if let Some(id) = there
            .filter(|it| *it == cx.me || self.room.voters(self.leading_since, cx.now).is_heard(*it))
        {
            return Ok(ChangeOutcome::Waits(WaitReason::AddressInUse {
                server: id,
                address: address.clone(),
            }));
        }
        let change = Change::AddLearner { note: labgob::encode(&note).into() };
        list.after(&change).map_err(|_| RefusalReason::TooManyServers)?;
        Ok(ChangeOutcome::Waits(self.change(cx, list, &change)))
    }

    fn is_fixed(&self, member: &Member) -> bool {
        member.is_voter
            && self.service.fixed_addresses().is_some()
            && AddedServer::of(member).is_none_or(|it| self.may_use(&it.address))
    }

    fn may_use(&self, address: &str) -> bool {
        self.service
            .fixed_addresses()
            .is_none_or(|all| all.is_empty() || all.iter().any(|it| is_same_address(it, address)))
    }

    /// Takes the next step for a server that was added. Returns what it waits for, unless it has taken its place.
    fn settle(
        &mut self,
        cx: &mut Cx<'_, S, R>,
        list: &Members,
        member: &Member,
        note: &AddedServer,
    ) -> Option<WaitReason> {
        let (id, old) = (member.id, note.replaces.filter(|it| list.is_voter(*it)));
        if member.is_voter {
            let Some(old) = old else {
                let is_done = |it: &Members| {
                    it.is_voter(id) && note.replaces.is_none_or(|old| it.has_removed(old))
                };
                return (!self.committed_members().is_some_and(is_done))
                    .then_some(WaitReason::Uncommitted);
            };
            if !self.may_use(&note.address) {
                return Some(WaitReason::FixedAddresses);
            }
            let unfit = self.fit_report(cx, id).err().filter(|_| id != cx.me);
            return Some(unfit.unwrap_or_else(|| self.remove(cx, list, old)));
        }
        let takes_its_place = |it: &AddedServer| {
            is_same_address(&it.address, &note.address)
                || it.replaces.is_some() && it.replaces == note.replaces
        };
        if added_servers(list).any(|(later, its)| later.id > id && takes_its_place(&its)) {
            return Some(self.remove(cx, list, id));
        }
        if !self.may_use(&note.address) {
            return Some(WaitReason::FixedAddresses);
        }
        if let Err(why) = self.check_learner(cx, list, id) {
            return Some(why);
        }
        let promotion = Change::Promote(id);
        Some(match old {
            Some(old) if self.check_majority(cx, list, &promotion).is_err() => {
                self.remove(cx, list, old)
            }
            _ => self.change(cx, list, &promotion),
        })
    }

    /// Returns the report of another server, if that could serve.
    pub(super) fn fit_report(&self, cx: &Cx<'_, S, R>, id: NodeId) -> Result<&Report, WaitReason> {
        match self.changes.report(id, cx.now) {
            None => Err(WaitReason::Unreachable(id)),
            Some(_) if !self.levels.may_get_data(self.local(), id) => Err(WaitReason::Outdated(id)),
            Some(Report { has_room: false, .. }) => Err(WaitReason::DiskFull(id)),
            Some(Report { has_state: false, lacks, .. }) => {
                Err(WaitReason::Loading { server: id, lacks: *lacks })
            }
            Some(report) => Ok(report),
        }
    }

    fn check_learner(
        &mut self,
        cx: &Cx<'_, S, R>,
        list: &Members,
        id: NodeId,
    ) -> Result<(), WaitReason> {
        let keeping_up = self.raft.keeping_up(cx.now);
        let Report { lacks, hears, .. } = self.fit_report(cx, id)?;
        if !keeping_up.contains(&id) {
            return Err(WaitReason::CatchingUp { server: id, lacks: *lacks });
        }
        match keeping_up
            .iter()
            .find(|it| **it != cx.me && list.is_voter(**it) && !hears.contains(it))
        {
            Some(other) => Err(WaitReason::CannotReach { server: id, other: *other }),
            None => Ok(()),
        }
    }

    /// Checks that the cluster could serve after a change of its voters, also if the new one died.
    fn check_majority(
        &mut self,
        cx: &Cx<'_, S, R>,
        list: &Members,
        change: &Change,
    ) -> Result<(), WaitReason> {
        let (next, keeping_up) = (list.after(change)?, self.raft.keeping_up(cx.now));
        let report = |id| self.changes.report(id, cx.now);
        let is_up = |id| {
            id == cx.me
                || keeping_up.contains(&id)
                    && report(id).is_some()
                    && self.levels.may_get_data(self.local(), id)
        };
        let has_room = |id| {
            if id == cx.me { cx.disk.has_room() } else { report(id).is_some_and(|it| it.has_room) }
        };
        if !self.room.others().is_empty() && !next.is_majority(&|id| list.is_voter(id) && is_up(id))
        {
            let missing = self.room.others().iter().copied().filter(|it| !is_up(*it));
            return Err(WaitReason::TooFewUp(missing.collect()));
        }
        if list.is_majority(&has_room) && !next.is_majority(&has_room) {
            return Err(WaitReason::TooFewWithRoom);
        }
        Ok(())
    }

    /// Removes a server if that is possible. Returns what this leader waits for.
    fn remove(&mut self, cx: &mut Cx<'_, S, R>, list: &Members, id: NodeId) -> WaitReason {
        if id != cx.me {
            return self.change(cx, list, &Change::Remove(id));
        }
        self.check_majority(cx, list, &Change::Remove(id))
            .err()
            .unwrap_or_else(|| self.hand_over(cx, None))
    }

    /// Makes a change if that is possible. Returns what this leader waits for.
    fn change(&mut self, cx: &mut Cx<'_, S, R>, list: &Members, change: &Change) -> WaitReason {
        let has_lists = |id| self.changes.report(id, cx.now).is_some();
        if self.members().is_none()
            && !self.room.voters(self.leading_since, cx.now).are_enough(has_lists)
        {
            let silent = self.room.voters(self.leading_since, cx.now).failing(has_lists);
            return WaitReason::SilentVoters(silent);
        }
        let is_of_voter = matches!(*change, Change::Promote(_))
            || matches!(*change, Change::Remove(id) if list.is_voter(id));
        if is_of_voter && let Err(why) = self.check_majority(cx, list, change) {
            return why;
        }
        // The state says which addresses are fixed.
        if self.hands_over(cx.now) || self.is_loading() || self.apply_at.is_some() {
            return WaitReason::LeaderBusy;
        }
        let no_op = labgob::encode(&CommandRef::<S::Op>::NoOp);
        let result =
            self.raft.change(&mut cx.nested(&mut self.outbox), list.version, change, &no_op);
        self.after_raft(cx);
        match result {
            Ok(_) => WaitReason::Uncommitted,
            Err(why) => why.into(),
        }
    }
}

fn added_servers(list: &Members) -> impl Iterator<Item = (&Member, AddedServer)> {
    list.servers.iter().filter_map(|it| Some((it, AddedServer::of(it)?)))
}

fn no_voter(list: &Members, id: NodeId) -> RefusalReason {
    let voters = list.servers.iter().filter(|it| it.is_voter).map(|it| it.id);
    RefusalReason::NotAVoter { server: id, voters: voters.collect() }
}
