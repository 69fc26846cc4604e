//! Chooses a leader's next step in a membership change.
//!
//! All that is left to do is in the membership, so the next leader goes on where this one stops.
//! Raft keeps the log safe. These rules keep the cluster able to serve:
//!
//! - The first change waits until a majority, and each voter that answers, has sent a report. A
//!   program that knows no changes would refuse that entry and all later ones, but keep the leader
//!   in office.
//! - A learner votes only when it has its state and room, and reaches all voters that keep up.
//!   Otherwise a firewall would show only when the leader dies.
//! - A replacement promotes first. If too few voters keep up for that, it removes first.
//! - No change ends a majority that has room, or that is ready for the log's level.
//! - A service with fixed addresses only replaces servers at these.

use super::{Changes, Report, Transfer};
use crate::change::{AddedServer, ChangeRequest, RefusalReason, WaitReason, is_same_address};
use crate::voters::Voters;
use labrpc::{Instant, NodeId, Persister};
use raft::beyond::Member;
use raft::{Change, Members, Term};
use std::time::Duration;

/// After a transfer that has failed, the leader serves for this many election timeouts.
const TRANSFER_PAUSE: u32 = 4;

/// What a leader does next.
pub(crate) enum Step {
    /// Asks Raft to change the membership.
    Change(Change),
    /// Begins to let another server lead.
    Transfer(Transfer),
    /// Does nothing now.
    Wait(WaitReason),
}

/// What a leader does about a request.
pub(crate) enum Decision {
    /// Answers that the request is done, for this server.
    Done(NodeId),
    Refuse(RefusalReason),
    Take(Step),
}

/// What a leader knows at the moment in which it chooses a [`Step`].
pub(crate) struct Planner<'a> {
    pub me: NodeId,
    pub now: Instant,
    pub term: Term,
    /// The shortest election timeout.
    pub election_timeout: Duration,
    /// The latest membership. Before the first change, it has the servers with which the cluster
    /// began.
    pub list: &'a Members,
    /// The latest committed membership, if a change is committed.
    pub committed: Option<Members>,
    pub changes: &'a Changes,
    pub voters: Voters<'a>,
    pub disk: &'a dyn Persister,
    /// Whether the service's state is behind the committed log, or incomplete.
    pub is_loading: bool,
    /// See [`Hosted::fixed_addresses`](crate::Hosted::fixed_addresses).
    pub fixed_addresses: Option<&'a [String]>,
    /// Returns whether a server is ready for the level of the log.
    pub is_ready: &'a dyn Fn(NodeId) -> bool,
    /// Returns the servers that keep up with the log. It is a function because Raft begins to
    /// measure that at the first call.
    pub keeping_up: &'a mut dyn FnMut() -> Vec<NodeId>,
}

/// The members that have the address of a new server.
struct Occupants {
    /// The last of them that was added.
    latest: Option<NodeId>,
    voter: Option<NodeId>,
    /// The voter that a learner at this address should have replaced.
    replaced_by_learner: Option<NodeId>,
}

/// Returns the members that were added, each with its note.
pub(crate) fn added_servers(list: &Members) -> impl Iterator<Item = (&Member, AddedServer)> {
    list.servers.iter().filter_map(|member| Some((member, AddedServer::of(member)?)))
}

// ---- the requests of operators --------------------------------------------------------------

impl Planner<'_> {
    pub(crate) fn on_request(&mut self, token: u64, request: ChangeRequest) -> Decision {
        match request {
            ChangeRequest::Add { address, replaces, founder } => {
                self.on_add(AddedServer { address, replaces, token }, founder)
            }
            ChangeRequest::Remove(id) => self.on_remove(id),
            ChangeRequest::Lead(id) => self.on_lead(id),
            ChangeRequest::StepDown(id) if id == self.me => Decision::Take(self.transfer(None)),
            ChangeRequest::StepDown(id) => Decision::Done(id),
        }
    }

    fn on_add(&mut self, mut new: AddedServer, founder: Option<NodeId>) -> Decision {
        let earlier_copy = added_servers(self.list).find(|(_, added)| added.token == new.token);
        if let Some((member, _)) = earlier_copy {
            // If the entry is overwritten, the next addition gets the same id. Two data directories
            // would have that id then, so the operator learns it only after the commit.
            if self.committed.as_ref().is_some_and(|list| list.get(member.id).is_some()) {
                return Decision::Done(member.id);
            }
            return Decision::Take(Step::Wait(WaitReason::Uncommitted));
        }
        if let Some(old) = new.replaces
            && !self.list.is_voter(old)
        {
            return self.not_a_voter(old);
        }

        // The new server takes over the place at its address: that of a voter, or the place for
        // which a learner was meant.
        let occupants = self.occupants(&new.address, founder);
        new.replaces = new.replaces.or(occupants.voter).or(occupants.replaced_by_learner);
        if let Some(server) = occupants.voter
            && new.replaces != Some(server)
        {
            return Decision::Refuse(RefusalReason::AddressOfVoter {
                address: new.address,
                server,
            });
        }
        if !self.keeps_addresses(&new, &occupants) {
            return Decision::Refuse(RefusalReason::FixedAddresses);
        }
        if let Some(server) = occupants.latest
            && (server == self.me || self.voters.is_heard(server))
        {
            let reason = WaitReason::AddressInUse { server, address: new.address };
            return Decision::Take(Step::Wait(reason));
        }

        let change = Change::AddLearner { note: labgob::encode(&new).into() };
        if self.list.after(&change).is_err() {
            return Decision::Refuse(RefusalReason::TooManyServers);
        }
        Decision::Take(self.change(change))
    }

    /// `founder` is the server with which the cluster began at this address. It may be gone.
    fn occupants(&self, address: &str, founder: Option<NodeId>) -> Occupants {
        let if_voter = |id: Option<NodeId>| id.filter(|id| self.list.is_voter(*id));
        let founder = if_voter(founder);
        let mut found = Occupants { latest: founder, voter: founder, replaced_by_learner: None };
        for (member, added) in added_servers(self.list) {
            if !is_same_address(&added.address, address) {
                continue;
            }
            found.latest = Some(member.id);
            if member.is_voter {
                found.voter = Some(member.id);
            } else {
                found.replaced_by_learner = if_voter(added.replaces);
            }
        }
        found
    }

    fn on_remove(&mut self, id: NodeId) -> Decision {
        if self.committed.as_ref().is_some_and(|list| list.has_removed(id)) {
            return Decision::Done(id);
        }
        if self.list.has_removed(id) {
            return Decision::Take(Step::Wait(WaitReason::Uncommitted));
        }
        let Some(member) = self.list.get(id) else { return self.not_a_voter(id) };
        if self.is_at_fixed_address(member) {
            return Decision::Refuse(RefusalReason::FixedAddresses);
        }
        if id == self.me && self.voters.others.is_empty() {
            return Decision::Refuse(RefusalReason::LastVoter(id));
        }
        Decision::Take(self.remove(id))
    }

    fn on_lead(&self, id: NodeId) -> Decision {
        let Some(member) = self.list.get(id) else { return self.not_a_voter(id) };
        if id == self.me {
            return Decision::Done(id);
        }
        if !member.is_voter {
            return Decision::Take(Step::Wait(WaitReason::StillLearner(id)));
        }
        Decision::Take(self.transfer(Some(id)))
    }

    fn not_a_voter(&self, server: NodeId) -> Decision {
        let voters = self.list.servers.iter().filter(|member| member.is_voter);
        let voters = voters.map(|member| member.id).collect();
        Decision::Refuse(RefusalReason::NotAVoter { server, voters })
    }
}

// ---- servers that were added ----------------------------------------------------------------

impl Planner<'_> {
    /// Returns the next step for an added server, or `None` if it has taken its place.
    pub(crate) fn on_added(&mut self, member: &Member, added: &AddedServer) -> Option<Step> {
        let old = added.replaces.filter(|old| self.list.is_voter(*old));
        if !member.is_voter {
            return Some(self.promote(member.id, added, old));
        }
        if let Some(old) = old {
            return Some(self.remove_replaced(member.id, added, old));
        }
        let is_committed = self.committed.as_ref().is_some_and(|list| {
            list.is_voter(member.id) && added.replaces.is_none_or(|old| list.has_removed(old))
        });
        if is_committed { None } else { Some(Step::Wait(WaitReason::Uncommitted)) }
    }

    /// Returns the next step for a learner. `old` is the voter that it has yet to replace.
    fn promote(&mut self, learner: NodeId, added: &AddedServer, old: Option<NodeId>) -> Step {
        if self.is_superseded(learner, added) {
            return self.remove(learner);
        }
        if !self.may_use(&added.address) {
            return Step::Wait(WaitReason::FixedAddresses);
        }
        if let Err(reason) = self.check_learner(learner) {
            return Step::Wait(reason);
        }
        // With one of three voters dead, four voters would need the new one for each majority.
        // Without the dead voter, the other two are a majority of three.
        let promotion = Change::Promote(learner);
        if let Some(old) = old
            && self.check_majority(&promotion).is_err()
        {
            return self.remove(old);
        }
        self.change(promotion)
    }

    /// Returns the next step for a new voter, which should replace `old`.
    fn remove_replaced(&mut self, new: NodeId, added: &AddedServer, old: NodeId) -> Step {
        if !self.may_use(&added.address) {
            return Step::Wait(WaitReason::FixedAddresses);
        }
        // The new voter may have failed since its promotion. A leader has no report of itself.
        if new != self.me
            && let Err(reason) = self.fit_report(new)
        {
            return Step::Wait(reason);
        }
        self.remove(old)
    }

    /// Returns whether a later server was added for a learner's address, or for its place.
    fn is_superseded(&self, learner: NodeId, added: &AddedServer) -> bool {
        added_servers(self.list).any(|(member, later)| {
            let has_same_place = added.replaces.is_some() && later.replaces == added.replaces;
            let has_same_address = is_same_address(&later.address, &added.address);
            member.id > learner && (has_same_address || has_same_place)
        })
    }
}

// ---- steps ----------------------------------------------------------------------------------

impl Planner<'_> {
    /// Returns the next step of a removal. A leader doesn't remove itself: its successor does.
    fn remove(&mut self, id: NodeId) -> Step {
        if id != self.me {
            return self.change(Change::Remove(id));
        }
        match self.check_majority(&Change::Remove(id)) {
            Ok(()) => self.transfer(None),
            Err(reason) => Step::Wait(reason),
        }
    }

    /// Returns the change as a step, if it is safe now.
    fn change(&mut self, change: Change) -> Step {
        let has_reported = |id| self.changes.report(id, self.now).is_some();
        let is_first_change = self.changes.list().is_none();
        if is_first_change && !self.voters.are_enough(has_reported) {
            return Step::Wait(WaitReason::SilentVoters(self.voters.failing(has_reported)));
        }
        let changes_voters = match change {
            Change::Promote(_) => true,
            Change::Remove(id) => self.list.is_voter(id),
            _ => false,
        };
        if changes_voters && let Err(reason) = self.check_majority(&change) {
            return Step::Wait(reason);
        }
        // Only the present state says which addresses are fixed.
        if self.is_loading || self.changes.is_transferring(Some(self.term), self.now) {
            return Step::Wait(WaitReason::LeaderBusy);
        }
        Step::Change(change)
    }

    /// Returns a transfer of leadership to the `wanted` voter, or to any, if one can lead now.
    fn transfer(&self, wanted: Option<NodeId>) -> Step {
        if let Some(last) = self.changes.last_transfer(Some(self.term))
            && self.now < last.until + TRANSFER_PAUSE * self.election_timeout
        {
            return Step::Wait(WaitReason::TransferPending(last.to));
        }
        let mut reason = WaitReason::NoOtherVoter;
        // The latest servers are the least likely to be replaced next.
        for &to in self.voters.others.iter().rev() {
            if wanted.is_some_and(|wanted| wanted != to) {
                continue;
            }
            match self.fit_report(to) {
                Ok(Report { lacks: 0, .. }) => {
                    let until = self.now + self.election_timeout;
                    return Step::Transfer(Transfer { to, term: self.term, until });
                }
                Ok(&Report { lacks, .. }) => {
                    reason = WaitReason::SuccessorBehind { server: to, lacks };
                }
                Err(unfit) => reason = unfit,
            }
        }
        Step::Wait(reason)
    }
}

// ---- checks ---------------------------------------------------------------------------------

impl Planner<'_> {
    /// Returns the report of another server, if that server could serve clients.
    fn fit_report(&self, server: NodeId) -> Result<&Report, WaitReason> {
        let Some(report) = self.changes.report(server, self.now) else {
            return Err(WaitReason::Unreachable(server));
        };
        if !(self.is_ready)(server) {
            return Err(WaitReason::Outdated(server));
        }
        if !report.has_room {
            return Err(WaitReason::DiskFull(server));
        }
        if !report.has_state {
            return Err(WaitReason::Loading { server, lacks: report.lacks });
        }
        Ok(report)
    }

    /// Checks that a learner is fit, keeps up, and reaches the voters that keep up.
    fn check_learner(&mut self, server: NodeId) -> Result<(), WaitReason> {
        let keeping_up = (self.keeping_up)();
        let report = self.fit_report(server)?;
        if !keeping_up.contains(&server) {
            return Err(WaitReason::CatchingUp { server, lacks: report.lacks });
        }
        for other in keeping_up {
            let is_other_voter = other != self.me && self.list.is_voter(other);
            if is_other_voter && !report.hears.contains(&other) {
                return Err(WaitReason::CannotReach { server, other });
            }
        }
        Ok(())
    }

    /// Checks that the cluster could serve after a change of its voters, even if a new voter died.
    fn check_majority(&mut self, change: &Change) -> Result<(), WaitReason> {
        let next = self.list.after(change)?;
        let keeping_up = (self.keeping_up)();
        let report = |id| self.changes.report(id, self.now);

        let is_up = |id| {
            if id == self.me {
                return true;
            }
            keeping_up.contains(&id) && report(id).is_some() && (self.is_ready)(id)
        };
        // A single voter is no majority of two. It must be able to get a second one nevertheless.
        let is_alone = self.voters.others.is_empty();
        if !is_alone && !next.is_majority(&|id| self.list.is_voter(id) && is_up(id)) {
            return Err(WaitReason::TooFewUp(self.voters.failing(is_up)));
        }

        let has_room = |id| {
            if id == self.me {
                return self.disk.has_room();
            }
            report(id).is_some_and(|report| report.has_room)
        };
        // If a majority is full already, only a change can bring in servers with room.
        if self.list.is_majority(&has_room) && !next.is_majority(&has_room) {
            return Err(WaitReason::TooFewWithRoom);
        }
        Ok(())
    }

    /// Returns whether the service allows a server at this address.
    fn may_use(&self, address: &str) -> bool {
        match self.fixed_addresses {
            None | Some([]) => true,
            Some(fixed) => fixed.iter().any(|allowed| is_same_address(allowed, address)),
        }
    }

    /// Returns whether the service's fixed addresses, if it has any, allow an addition.
    fn keeps_addresses(&self, new: &AddedServer, occupants: &Occupants) -> bool {
        let Some(fixed) = self.fixed_addresses else { return true };
        if new.replaces != occupants.voter {
            return false;
        }
        // A group that has left, or was restored, has no addresses in its plan. It keeps those of
        // its servers.
        if fixed.is_empty() { occupants.latest.is_some() } else { self.may_use(&new.address) }
    }

    /// Returns whether a member is a voter that other clusters expect at its address.
    fn is_at_fixed_address(&self, member: &Member) -> bool {
        if !member.is_voter || self.fixed_addresses.is_none() {
            return false;
        }
        AddedServer::of(member).is_none_or(|added| self.may_use(&added.address))
    }
}
