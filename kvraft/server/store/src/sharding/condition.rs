//! What the clients of a server can expect from its store, for monitoring.

use super::encodings::SECOND_OPINION;
use super::failure_detector::FailureDetector;
use super::view::View;
use super::{Ask, Request};
use crate::Store;
use crate::group::{GroupId, LEVEL, Membership};
use crate::handover::Phase;
use kvraft_engine::Gateway;
use labrpc::Instant;
use raft::beyond::Extensions;
use std::time::Duration;

/// For how long others must address a cluster without groups, before that counts. For a moment,
/// they also do that while it joins.
const MIN_ADDRESSED: Duration = Duration::from_secs(2);

/// For how long that counts after their last request. They ask the servers in turn, one each
/// second.
const ADDRESSED_LIFETIME: Duration = Duration::from_secs(10);

/// How often a server asks another one of its group whether it reaches a silent group.
const OPINION_INTERVAL: Duration = Duration::from_secs(2);

/// For how long the answer counts.
const OPINION_LIFETIME: Duration = Duration::from_secs(10);

/// The file in the data directory of a server that was [taken for a group](Invalid::TakenForGroup).
pub const TAKEN_FOR_GROUP_FILE: &str = "taken-for-group";

/// What the clients of a server can expect from its store.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Condition {
    /// The groups whose commands fail at once.
    pub silent: Vec<GroupId>,
    /// Another server of this group reaches a silent group.
    pub is_cut_off: bool,
    /// How many slots this server doesn't know to be where the plan wants them.
    pub misrouted_slots: usize,
}

/// Why the replica of a server must serve no client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Invalid {
    /// The cluster knows no groups, but a store has just taken it for one. It may be joining.
    Addressed,
    /// That has lasted, so the cluster has probably lost its data. Only a join ends this.
    TakenForGroup,
    /// The store has given this group up, and serves its slots elsewhere.
    GivenUp,
}

/// What a server has heard about itself. Its [`Condition`] is computed from that.
#[derive(Default)]
pub(super) struct Health {
    /// When others first and last took this cluster for a group.
    addressed: Option<(Instant, Instant)>,
    /// Whether that has ever lasted.
    pub is_taken_for_group: bool,
    /// When to ask for the next second opinion.
    ask_at: Option<Instant>,
    /// How many were asked for.
    asked: usize,
    /// When another server last said that it reaches a silent group.
    reached_at: Option<Instant>,
}

impl Health {
    pub(crate) fn on_addressed(&mut self, now: Instant) {
        let lasting = self.addressed.filter(|(_, last)| now < *last + ADDRESSED_LIFETIME);
        let first = lasting.map_or(now, |(first, _)| first);
        self.addressed = Some((first, now));
        self.is_taken_for_group |= now.since(first) >= MIN_ADDRESSED;
    }

    /// Returns why this server's replica is wrong. `own` is what that knows of the groups.
    #[inline]
    pub(crate) fn invalid(
        &self,
        now: Instant,
        own: Option<&Membership>,
        view: &View,
    ) -> Option<Invalid> {
        match own {
            Some(own) => is_given_up(own, view).then_some(Invalid::GivenUp),
            None if self.is_taken_for_group => Some(Invalid::TakenForGroup),
            None => {
                let (_, last) = self.addressed?;
                (now < last + ADDRESSED_LIFETIME).then_some(Invalid::Addressed)
            }
        }
    }

    pub(crate) fn on_reached(&mut self, now: Instant) {
        self.reached_at = Some(now);
    }

    /// Returns a question to one of the `others` in this group, if one is due.
    pub(crate) fn ask<'a>(
        &mut self,
        now: Instant,
        view: &View,
        detector: &FailureDetector,
        others: impl Iterator<Item = &'a String> + Clone,
    ) -> Option<(String, Request)> {
        if self.ask_at.is_some_and(|at| now < at) {
            return None;
        }
        let group = unheard(view, detector)?;
        self.ask_at = Some(now + OPINION_INTERVAL);
        self.asked += 1;
        let server = others.clone().nth(self.asked.checked_rem(others.count())?)?;
        Some((server.clone(), Request { id: SECOND_OPINION, to: None, ask: Ask::Probe(group) }))
    }

    pub(crate) fn condition(
        &self,
        now: Instant,
        view: &View,
        detector: &FailureDetector,
    ) -> Condition {
        let is_reached = self.reached_at.is_some_and(|at| now < at + OPINION_LIFETIME);
        Condition {
            silent: detector.groups().collect(),
            is_cut_off: is_reached && unheard(view, detector).is_some(),
            misrouted_slots: view.misrouted_slots(),
        }
    }
}

/// Returns whether a server without groups seems to have all that its cluster has. One that is only
/// behind has its data directory marked as soon as it has a leader, and gets further entries.
pub(super) fn lacks_group<R: Extensions>(gateway: &Gateway<Store, R>) -> bool {
    let server = gateway.server();
    let has_applied_all = server.applied() >= server.raft().status().last.index;
    let may_be_behind = server.disk_level() >= LEVEL && !has_applied_all;
    server.may_vote() && server.has_state() && gateway.leader().is_some() && !may_be_behind
}

/// Returns whether the latest plan has given up a group. Later plans drop such a group, as they do
/// one that has left. But a group that has left has no slots.
fn is_given_up(own: &Membership, view: &View) -> bool {
    let Some(plan) = view.plan.as_ref().filter(|it| it.era() > 0) else { return false };
    if plan.group(own.me()).is_some() {
        return false;
    }
    // Only the replica's own plan counts here, because a replica may lag behind its group.
    let has_slots = own.slots().runs().any(|(_, it)| it.is(Phase::Serving));
    view.is_lost(own.me()) || (has_slots && !own.is_living())
}

/// Returns a silent group of which no server replies. If one does, the trouble is in that group.
fn unheard(view: &View, detector: &FailureDetector) -> Option<GroupId> {
    detector.groups().find(|id| {
        let group = view.plan.as_ref().and_then(|plan| plan.group(*id));
        group.is_some_and(|it| !it.servers.is_empty() && view.contacts.troubled(it).eq(&it.servers))
    })
}
