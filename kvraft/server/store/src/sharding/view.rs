//! What a server has heard of all groups. Any of it may be outdated: the groups check each request.

use super::contacts::{Contacts, Trouble};
use super::encodings::SURVEY;
use super::message::{Answer, Ask, Name, Reply, Request, Survey};
use crate::group::{Group, GroupId, Membership, Plan, Route, Standing};
use crate::handover::Phase;
use kvraft_engine::SessionId;
use kvraft_engine::slots::{BySlot, Slot};
use labrpc::Instant;
use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;
use std::time::Duration;

/// A server keeps the addresses of this many groups that have left.
const MAX_DEPARTED: usize = 16;

/// How often a server asks each other group for a survey.
const ASK_INTERVAL: Duration = Duration::from_secs(1);

/// The same while something waits for news.
const SHORT_INTERVAL: Duration = Duration::from_millis(100);

/// How far a session can be ahead of all counts of writes that a server has heard of. Groups raise
/// their counts to it. At the highest number, a slot could no longer tell which sessions are older
/// than its arrival.
pub(super) const MAX_LEAD: u64 = 1 << 32;

#[derive(Default)]
pub(super) struct View {
    /// The latest plan of any group.
    pub plan: Option<Plan>,
    /// The highest count of writes of any group. It never falls: a session must not seem older than
    /// it is.
    pub writes: u64,
    /// The highest known number of each slot, with its owner.
    routes: BySlot<(u64, GroupId)>,
    /// What each group has said last. This includes the group of this server.
    pub groups: BTreeMap<GroupId, Membership>,
    /// The groups that plans have dropped, the latest first. Only they can end the RPCs that were
    /// under way to them.
    departed: Vec<Group>,
    pub contacts: Contacts,
    asked_at: Option<Instant>,
    /// Whether something waits for news.
    pub is_urgent: bool,
    /// False if it is time to look at this server's own replica again. Until then, refusals tell of
    /// its changes.
    is_own_known: bool,
}

/// Returns whether each group that should have slots has this plan, and serves them. No slot moves
/// from then on, until the plan changes.
pub fn is_fulfilled(plan: &Plan, groups: &BTreeMap<GroupId, Membership>) -> bool {
    is_fulfilled_by(plan, &|id| groups.get(&id))
}

/// Does what [`is_fulfilled`] does. `groups` returns what a group has said.
pub(super) fn is_fulfilled_by<'a>(
    plan: &Plan,
    groups: &dyn Fn(GroupId) -> Option<&'a Membership>,
) -> bool {
    plan.wishes.runs().all(|(slots, id)| {
        groups(*id).is_some_and(|group| {
            group.plan().version == plan.version
                && group.slots().within(slots).all(|(_, it)| it.is(Phase::Serving))
        })
    })
}

impl View {
    /// Looks at the replica of this server.
    pub(crate) fn on_step(&mut self, own: &Membership, writes: u64) {
        self.writes = self.writes.max(writes);
        let is_new =
            self.groups.get(&own.me()).is_none_or(|it| it.plan().version != own.plan().version);
        if is_new || !self.is_own_known {
            self.is_urgent |= is_new;
            self.is_own_known = true;
            self.learn(own.clone());
        }
    }

    pub(crate) fn on_survey(&mut self, survey: Survey) {
        if let Some(group) = survey.membership {
            self.learn(group);
        }
    }

    fn learn(&mut self, group: Membership) {
        if self.plan.as_ref().is_some_and(|plan| plan.store != group.plan().store) {
            return;
        }
        for (slots, it) in group.slots().runs() {
            self.learn_route(slots, it.route(group.me()));
        }
        if self.plan.as_ref().is_none_or(|plan| plan.version < group.plan().version) {
            let next = group.plan();
            match self.plan.replace(next.clone()) {
                Some(last) if last.era() == next.era() => {
                    for group in last.living().filter(|it| next.group(it.id).is_none()) {
                        self.departed.insert(0, group.clone());
                    }
                    self.departed.truncate(MAX_DEPARTED);
                }
                _ => self.departed.clear(),
            }
            self.is_urgent = true;
        }
        self.groups.insert(group.me(), group);
    }

    pub(crate) fn learn_route(&mut self, slots: Range<Slot>, route: (u64, GroupId)) {
        self.routes.update(slots, |known| (route > *known).then_some(route));
    }

    /// Returns the number of a slot and its owner. Returns `None` if this server can't send
    /// anything there: the group is gone, or its count of writes isn't known yet.
    pub(crate) fn route(&self, slot: Slot) -> Option<(u64, GroupId)> {
        let (number, owner) = *self.routes.get(slot);
        let is_living = self.plan.as_ref()?.group(owner).is_some();
        (is_living && self.groups.contains_key(&owner)).then_some((number, owner))
    }

    /// Iterates over the runs of slots whose owner is known, with their numbers and owners.
    pub(crate) fn known_routes(&self) -> impl Iterator<Item = (Range<Slot>, &(u64, GroupId))> {
        self.routes.runs().filter(|(_, (_, owner))| *owner != GroupId::default())
    }

    /// Returns whether a session exceeds [`MAX_LEAD`].
    pub(crate) fn is_far_ahead(&self, session: SessionId) -> bool {
        session.since > self.writes.saturating_add(MAX_LEAD)
    }

    /// Returns whether a slot is known to be served where its route leads.
    pub(crate) fn has_arrived(&self, slot: Slot) -> bool {
        let (number, owner) = *self.routes.get(slot);
        let here = self.groups.get(&owner).map(|group| *group.slots().get(slot));
        here.is_some_and(|it| it.is(Phase::Serving) && it.place.number == number)
    }

    /// Returns whether a slot can't be served without a group: that has it, or is still sending it.
    pub(crate) fn depends_on(&self, slot: Slot, group: GroupId) -> bool {
        let (number, owner) = *self.routes.get(slot);
        let at = |id| self.groups.get(&id).map(|group| *group.slots().get(slot));
        let is_awaited = at(owner).is_some_and(|it| it.is(Phase::Awaited) && it.group == group);
        let has_given = at(group).is_some_and(|it| {
            it.is(Phase::Leaving) && it.place.number == number
                || it.is(Phase::Serving) && Some(it.place.number) == number.checked_sub(1)
        });
        owner == group || !self.has_arrived(slot) && (is_awaited || has_given)
    }

    /// Returns whether a slot depends on a group that does long work.
    pub(crate) fn is_delayed(&self, now: Instant, slot: Slot) -> bool {
        self.contacts.busy_groups(now).any(|group| self.depends_on(slot, group))
    }

    /// Returns whether the replies about a slot wait behind a long message.
    pub(crate) fn is_behind_transfer(&self, now: Instant, slot: Slot) -> bool {
        let (_, owner) = *self.routes.get(slot);
        let Some(group) = self.plan.as_ref().and_then(|it| it.group(owner)) else { return false };
        group.servers.iter().any(|address| self.contacts.is_occupied(now, address))
    }

    /// Notes that the group of the server at an address does long work.
    pub(crate) fn on_long_work(&mut self, now: Instant, address: &str) {
        if let Some(group) = group_at(self.plan.as_ref(), &self.departed, address) {
            self.contacts.on_long_work(now, group.id);
        }
    }

    /// See [`Contacts::on_served`].
    pub(crate) fn on_served(&mut self, now: Instant, group: GroupId) {
        if let Some(group) = self.plan.as_ref().and_then(|plan| plan.group(group)) {
            self.contacts.on_served(now, group);
        }
    }

    /// Returns whether a slot has moved since a route was made.
    pub(crate) fn has_moved(&self, route: &Route) -> bool {
        route.slots.iter().any(|(slot, number)| self.route(*slot).is_none_or(|it| it.0 > *number))
    }

    /// Returns how many slots this server doesn't know to be where the plan wants them.
    pub(crate) fn misrouted_slots(&self) -> usize {
        let wishes = self.plan.iter().flat_map(|plan| plan.wishes.runs());
        let wrong = wishes.flat_map(|(slots, target)| {
            self.routes.within(slots).filter(move |(_, (_, owner))| owner != target)
        });
        wrong.map(|(run, _)| run.len()).sum()
    }

    /// Returns whether all groups of a plan know one of them. Only then it may get slots:
    ///
    /// 1. B is down while C joins, and A gives slots to C.
    /// 2. A is lost. B is back, and gives A up while C is down.
    /// 3. B has never heard of C. It takes the slots of C for those of A, and serves them without
    ///    their keys.
    pub(crate) fn is_known_to_all(&self, plan: &Plan, id: GroupId) -> bool {
        // A group that joins again keeps its id, but not its number.
        let number = |plan: &Plan| plan.group(id).map(|it| it.number);
        let informed =
            |other| self.groups.get(&other).filter(|it| number(it.plan()) == number(plan));
        // A group with slots has passed this check, so it needn't wait for groups that are down.
        informed(id).is_some_and(|it| it.slots().runs().any(|(_, it)| it.is(Phase::Serving)))
            || plan.living().all(|other| other.id == id || informed(other.id).is_some())
    }

    /// Returns the server to ask for a group, and the group's name.
    pub(crate) fn server(&self, group: GroupId) -> Option<(&String, Name)> {
        let plan = self.plan.as_ref()?;
        let found = plan.living().chain(&self.departed).find(|it| it.id == group)?;
        Some((self.contacts.server(found)?, (plan.store, group)))
    }

    /// Returns whether a person has given up this group.
    pub(crate) fn is_lost(&self, group: GroupId) -> bool {
        let mut groups = self.plan.iter().flat_map(|plan| &plan.groups);
        groups.any(|it| it.id == group && it.standing == Standing::Lost)
    }

    /// Turns away from the server at an address.
    pub(crate) fn avoid(&mut self, address: &str, trouble: Trouble) {
        if let Some(group) = group_at(self.plan.as_ref(), &self.departed, address) {
            self.contacts.on_trouble(group, address, trouble);
            // If that group is down, no refusal tells of the slots that have just come from it.
            self.is_own_known = false;
        }
    }

    /// Learns what each reply tells. Returns false if it comes from an unknown or a lost group.
    pub(crate) fn on_reply(&mut self, from: &str, reply: &Reply) -> bool {
        let Some(group) = group_at(self.plan.as_ref(), &self.departed, from) else { return false };
        let is_foreign = reply.answer.is_from_foreign_server();
        let is_of_use = !is_foreign && !matches!(reply.answer, Answer::None(_));
        self.contacts.on_reply(group, from, reply.leader.filter(|_| is_of_use));
        if !is_foreign {
            self.writes = self.writes.max(reply.writes);
        }
        true
    }

    /// Asks the other groups for surveys, if it is time for that.
    pub(crate) fn ask(
        &mut self,
        now: Instant,
        me: GroupId,
        requests: &mut VecDeque<(String, Request)>,
    ) {
        if self.next_wakeup().is_none_or(|at| now < at) {
            return;
        }
        (self.asked_at, self.is_urgent, self.is_own_known) = (Some(now), false, false);
        let Some(plan) = &self.plan else { return };
        self.groups.retain(|id, _| *id == me || plan.group(*id).is_some());
        for group in plan.living().filter(|group| group.id != me) {
            let chosen = self.contacts.server_for_survey(now, group);
            // A reply shows that the way to a server works again.
            let troubled = self.contacts.troubled(group).filter(|it| Some(*it) != chosen);
            for address in chosen.into_iter().chain(troubled) {
                let request =
                    Request { id: SURVEY, to: Some((plan.store, group.id)), ask: Ask::Survey };
                requests.push_back((address.clone(), request));
            }
        }
    }

    pub(crate) fn next_wakeup(&self) -> Option<Instant> {
        let interval = if self.is_urgent { SHORT_INTERVAL } else { ASK_INTERVAL };
        self.plan.as_ref().map(|_| self.asked_at.map_or(Instant::ZERO, |at| at + interval))
    }
}

/// Returns the group of the server at an address.
fn group_at<'a>(plan: Option<&'a Plan>, departed: &'a [Group], address: &str) -> Option<&'a Group> {
    plan?.living().chain(departed).find(|group| group.servers.iter().any(|it| it == address))
}
