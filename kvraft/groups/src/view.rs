//! What a server has heard of all groups. Any of it may be outdated: the groups check each request.

use super::encodings::SURVEY;
use super::{Answer, Ask, Name, Reply, Request, Survey};
use kvraft::handover::Phase;
use kvraft::slots::{BySlot, Slot};
use kvraft::store::group::{GroupId, Membership, Plan};
use labrpc::Instant;
use litemap::LiteMap;
use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;
use std::time::Duration;

/// How often a server asks each other group for a survey.
const ASK_INTERVAL: Duration = Duration::from_secs(1);

/// The same while something waits for news.
const SHORT_INTERVAL: Duration = Duration::from_millis(100);

#[derive(Default)]
pub(super) struct View {
    /// The latest plan of any group.
    pub plan: Option<Plan>,
    /// The highest count of writes of any group. It never falls: a session must not seem older than it is.
    pub writes: u64,
    /// The highest known number of each slot, with its owner.
    routes: BySlot<(u64, GroupId)>,
    /// What each group has said last. This includes the group of this server.
    pub groups: BTreeMap<GroupId, Membership>,
    contacts: LiteMap<GroupId, Contact>,
    asked_at: Option<Instant>,
    /// Whether something waits for news.
    pub is_urgent: bool,
    /// False if it is time to look at this server's own replica again. Until then, refusals tell of its changes.
    is_own_known: bool,
}

/// The server to which the requests for a group go.
#[derive(Default)]
struct Contact {
    /// Its place among the group's servers, modulo their number.
    server: usize,
    /// Whether the last request for a survey has no reply yet.
    is_asked: bool,
}

/// Returns whether each group that should have slots has this plan, and serves them. No slot moves from then on, until the plan
/// changes.
pub fn is_fulfilled(plan: &Plan, groups: &BTreeMap<GroupId, Membership>) -> bool {
    is_fulfilled_by(plan, &|id| groups.get(&id))
}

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
    pub fn on_step(&mut self, own: &Membership, writes: u64) {
        self.writes = self.writes.max(writes);
        let is_new =
            self.groups.get(&own.me()).is_none_or(|it| it.plan().version != own.plan().version);
        if is_new || !self.is_own_known {
            self.is_urgent |= is_new;
            self.is_own_known = true;
            self.learn(own.clone());
        }
    }

    pub fn on_survey(&mut self, survey: Survey) {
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
            self.plan = Some(group.plan().clone());
            self.is_urgent = true;
        }
        self.groups.insert(group.me(), group);
    }

    pub fn learn_route(&mut self, slots: Range<Slot>, route: (u64, GroupId)) {
        self.routes.update(slots, |known| (route > *known).then_some(route));
    }

    /// Returns the number of a slot and its owner. Returns `None` if this server can't send anything there: the group is gone,
    /// or its count of writes isn't known yet.
    pub fn route(&self, slot: Slot) -> Option<(u64, GroupId)> {
        let (number, owner) = *self.routes.get(slot);
        let is_living = self.plan.as_ref()?.group(owner).is_some();
        (is_living && self.groups.contains_key(&owner)).then_some((number, owner))
    }

    /// Returns whether all groups of a plan know one of them. Only then it may get slots:
    ///
    /// 1. B is down while C joins, and A gives slots to C.
    /// 2. A is lost. B is back, and gives A up while C is down.
    /// 3. B has never heard of C. It takes the slots of C for those of A, and serves them without their keys.
    pub fn is_known_to_all(&self, plan: &Plan, id: GroupId) -> bool {
        // A group that joins again keeps its id, but not its number.
        let number = |plan: &Plan| plan.group(id).map(|it| it.number);
        let informed =
            |other| self.groups.get(&other).filter(|it| number(it.plan()) == number(plan));
        // A group with slots has passed this check, so it needn't wait for groups that are down.
        informed(id).is_some_and(|it| it.slots().runs().any(|(_, it)| it.is(Phase::Serving)))
            || plan.living().all(|other| other.id == id || informed(other.id).is_some())
    }

    /// Returns the server to ask for a group, and the group's name.
    pub fn server(&self, group: GroupId) -> Option<(&String, Name)> {
        let plan = self.plan.as_ref()?;
        let servers = &plan.group(group)?.servers;
        let place =
            self.contacts.get(&group).map_or(0, |it| it.server).checked_rem(servers.len())?;
        Some((&servers[place], (plan.store, group)))
    }

    /// Returns the group of the server at an address.
    fn group_at(&self, address: &str) -> Option<GroupId> {
        let mut groups = self.plan.as_ref()?.living();
        groups.find(|group| group.servers.iter().any(|it| it == address)).map(|group| group.id)
    }

    /// Turns to the next server of a group, if requests go to the one at this address.
    pub fn avoid(&mut self, address: &str) {
        let Some(group) = self.group_at(address) else { return };
        if self.server(group).is_some_and(|(server, _)| server == address) {
            let contact = self.contacts.entry(group).or_default();
            (contact.server, contact.is_asked) = (contact.server + 1, false);
            // If that group is down, no refusal tells of the slots that have just come from it.
            self.is_own_known = false;
        }
    }

    /// Learns what each reply tells. Returns false if it doesn't come from a group of the plan.
    pub fn on_reply(&mut self, from: &str, reply: &Reply) -> bool {
        let Some(group) = self.group_at(from) else { return false };
        let contact = self.contacts.entry(group).or_default();
        contact.is_asked = false;
        match (&reply.answer, reply.leader) {
            (Answer::OtherGroup | Answer::NoGroup | Answer::None(_), _) | (_, None) => {
                self.avoid(from);
            }
            (_, Some(leader)) => contact.server = leader.into(),
        }
        if !reply.answer.is_from_stranger() {
            self.writes = self.writes.max(reply.writes);
        }
        true
    }

    /// Asks the other groups for surveys, if it is time for that.
    pub fn ask(&mut self, now: Instant, me: GroupId, requests: &mut VecDeque<(String, Request)>) {
        if self.next_wakeup().is_none_or(|at| now < at) {
            return;
        }
        (self.asked_at, self.is_urgent, self.is_own_known) = (Some(now), false, false);
        let Some(plan) = &self.plan else { return };
        self.groups.retain(|id, _| *id == me || plan.group(*id).is_some());
        let others: Vec<_> = plan.living().map(|group| group.id).filter(|id| *id != me).collect();
        for group in others {
            let contact = self.contacts.entry(group).or_default();
            contact.server += usize::from(std::mem::replace(&mut contact.is_asked, true));
            if let Some((address, name)) = self.server(group) {
                let request = Request { id: SURVEY, to: Some(name), ask: Ask::Survey };
                requests.push_back((address.clone(), request));
            }
        }
    }

    pub fn next_wakeup(&self) -> Option<Instant> {
        let interval = if self.is_urgent { SHORT_INTERVAL } else { ASK_INTERVAL };
        self.plan.as_ref().map(|_| self.asked_at.map_or(Instant::ZERO, |at| at + interval))
    }
}
