//! What the clients of a server can expect from its store, for monitoring.

use super::encodings::SECOND_OPINION;
use super::failure_detector::FailureDetector;
use super::view::View;
use super::{Ask, Request};
use kvraft_store::group::GroupId;
use labrpc::Instant;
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

/// What the clients of a server can expect from its store.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Condition {
    /// The cluster knows no groups, but servers of a store take it for one of theirs. It has
    /// probably lost its data.
    pub is_taken_for_group: bool,
    /// The groups whose commands fail at once.
    pub silent: Vec<GroupId>,
    /// Another server of this group reaches a silent group.
    pub is_cut_off: bool,
    /// How many slots this server doesn't know to be where the plan wants them.
    pub misrouted_slots: usize,
}

/// What a server has heard about itself. Its [`Condition`] is computed from that.
#[derive(Default)]
pub(super) struct Health {
    /// When others first and last took this cluster for a group.
    addressed: Option<(Instant, Instant)>,
    /// When to ask for the next second opinion.
    ask_at: Option<Instant>,
    /// How many were asked for.
    asked: usize,
    /// When another server last said that it reaches a silent group.
    reached_at: Option<Instant>,
}

impl Health {
    pub fn on_addressed(&mut self, now: Instant) {
        let lasting = self.addressed.filter(|(_, last)| now < *last + ADDRESSED_LIFETIME);
        self.addressed = Some((lasting.map_or(now, |(first, _)| first), now));
    }

    pub fn on_reached(&mut self, now: Instant) {
        self.reached_at = Some(now);
    }

    /// Returns a question to one of the `others` in this group, if one is due.
    pub fn ask<'a>(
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

    pub fn condition(&self, now: Instant, view: &View, detector: &FailureDetector) -> Condition {
        let is_lasting = |(first, last): (Instant, Instant)| {
            last.since(first) >= MIN_ADDRESSED && now < last + ADDRESSED_LIFETIME
        };
        let is_reached = self.reached_at.is_some_and(|at| now < at + OPINION_LIFETIME);
        Condition {
            is_taken_for_group: view.plan.is_none() && self.addressed.is_some_and(is_lasting),
            silent: detector.groups().collect(),
            is_cut_off: is_reached && unheard(view, detector).is_some(),
            misrouted_slots: view.misrouted_slots(),
        }
    }
}

/// Returns a silent group of which no server replies. If one does, the trouble is in that group.
fn unheard(view: &View, detector: &FailureDetector) -> Option<GroupId> {
    detector.groups().find(|id| {
        let group = view.plan.as_ref().and_then(|plan| plan.group(*id));
        group.is_some_and(|it| !it.servers.is_empty() && view.contacts.troubled(it).eq(&it.servers))
    })
}
