//! Chooses the server to which the requests for a group go: its leader, unless only others can be
//! reached.

use crate::group::{Group, GroupId};
use labrpc::Instant;
use litemap::LiteMap;
use std::time::Duration;

/// For how long a link counts as busy after its last progress.
const BUSY_TIME: Duration = Duration::from_secs(1);

/// For how long a group counts as busy after it has said so. Every second survey may go to its
/// leader, which can't reply.
const WORK_TIME: Duration = Duration::from_millis(2_500);

#[derive(Default)]
pub(super) struct Contacts {
    groups: LiteMap<GroupId, Contact>,
    links: LiteMap<String, Link>,
    /// Groups that may be down, since this was last emptied.
    pub suspects: Vec<GroupId>,
    /// Groups with a server that has come back, since this was last emptied.
    pub returned: Vec<GroupId>,
}

#[derive(Default)]
struct Contact {
    /// The place of the chosen server among the group's servers, modulo their number.
    server: usize,
    /// Whether the last request for a survey has no reply yet.
    is_asked: bool,
    /// When the group last said that it does long work.
    busy_at: Option<Instant>,
}

/// The way to a server.
#[derive(Default)]
struct Link {
    /// What has gone wrong since its last reply.
    trouble: Option<Trouble>,
    progress_at: Option<Instant>,
    /// Since when it has made progress without a pause, and without a further reply.
    transfer_began: Option<Instant>,
    /// When its group first served a read during this trouble.
    bypassed_at: Option<Instant>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Trouble {
    /// A reply hasn't come in time.
    Late,
    /// The connection broke, or could not be made.
    Lost,
}

impl Contacts {
    /// Returns the server to ask.
    pub(crate) fn server<'a>(&self, group: &'a Group) -> Option<&'a String> {
        let place = self.groups.get(&group.id).map_or(0, |it| it.server);
        group.servers.get(place.checked_rem(group.servers.len())?)
    }

    /// Returns the server to ask for a survey. That is the next one if the last request has no
    /// reply.
    pub(crate) fn server_for_survey<'a>(
        &mut self,
        now: Instant,
        group: &'a Group,
    ) -> Option<&'a String> {
        let is_asked = self.groups.get(&group.id).is_some_and(|it| it.is_asked);
        if is_asked && !self.server(group).is_some_and(|it| self.is_busy(now, it)) {
            self.turn_to_next(group);
        }
        self.groups.entry(group.id).or_default().is_asked = true;
        self.server(group)
    }

    /// Iterates over the servers of a group that haven't replied since their last trouble.
    pub(crate) fn troubled<'a>(&self, group: &'a Group) -> impl Iterator<Item = &'a String> {
        group.servers.iter().filter(|it| self.has_trouble(it))
    }

    fn has_trouble(&self, address: &str) -> bool {
        self.links.get(address).is_some_and(|it| it.trouble.is_some())
    }

    /// Returns whether the link to a server has made progress lately.
    pub(crate) fn is_busy(&self, now: Instant, address: &str) -> bool {
        self.links.get(address).and_then(|it| it.progress_at).is_some_and(|at| now < at + BUSY_TIME)
    }

    pub(crate) fn on_progress(&mut self, now: Instant, address: &str) {
        let was_busy = self.is_busy(now, address);
        let link = self.link(address);
        link.progress_at = Some(now);
        if !was_busy || link.transfer_began.is_none() {
            link.transfer_began = Some(now);
        }
    }

    /// Returns whether one long message has occupied the link to a server for a while.
    pub(crate) fn is_occupied(&self, now: Instant, address: &str) -> bool {
        let began = self.links.get(address).and_then(|it| it.transfer_began);
        self.is_busy(now, address) && began.is_some_and(|at| now >= at + BUSY_TIME)
    }

    pub(crate) fn on_long_work(&mut self, now: Instant, group: GroupId) {
        self.groups.entry(group).or_default().busy_at = Some(now);
    }

    /// Iterates over the groups that do long work.
    pub(crate) fn busy_groups(&self, now: Instant) -> impl Iterator<Item = GroupId> {
        let is_busy =
            move |contact: &Contact| contact.busy_at.is_some_and(|at| now < at + WORK_TIME);
        self.groups.iter().filter(move |(_, contact)| is_busy(contact)).map(|(id, _)| *id)
    }

    /// Notes that the leader of a group has served a read, so that it could have replied.
    pub(crate) fn on_served(&mut self, now: Instant, group: &Group) {
        for address in &group.servers {
            if self.has_trouble(address) {
                self.link(address).bypassed_at.get_or_insert(now);
            }
        }
    }

    /// Returns whether long work can't be the reason for the silence of a server.
    pub(crate) fn is_bypassed(&self, now: Instant, address: &str) -> bool {
        self.links
            .get(address)
            .and_then(|it| it.bypassed_at)
            .is_some_and(|at| now >= at + BUSY_TIME)
    }

    /// Turns away from a server of a group, until it replies again.
    pub(crate) fn on_trouble(&mut self, group: &Group, address: &str, trouble: Trouble) {
        let link = self.link(address);
        (link.trouble, link.progress_at) = (link.trouble.max(Some(trouble)), None);
        self.avoid(group, address);
    }

    /// Learns from a reply. `leader` is the place of the leader, or `None` if the server is of no
    /// use now.
    pub(crate) fn on_reply(&mut self, group: &Group, from: &str, leader: Option<u16>) {
        if let Some(link) = self.links.get_mut(from) {
            link.bypassed_at = None;
            link.transfer_began = None;
            if link.trouble.take() == Some(Trouble::Lost) {
                self.returned.push(group.id);
            }
        }
        self.groups.entry(group.id).or_default().is_asked = false;
        let Some(leader) = leader.map(usize::from) else { return self.avoid(group, from) };
        if !group.servers.get(leader).is_some_and(|it| self.has_trouble(it)) {
            self.groups.entry(group.id).or_default().server = leader;
        }
    }

    fn avoid(&mut self, group: &Group, address: &str) {
        if self.server(group).is_some_and(|server| server == address) {
            self.turn_to_next(group);
        }
    }

    fn turn_to_next(&mut self, group: &Group) {
        let contact = self.groups.entry(group.id).or_default();
        (contact.server, contact.is_asked) = (contact.server + 1, false);
        if !self.suspects.contains(&group.id) {
            self.suspects.push(group.id);
        }
    }

    fn link(&mut self, address: &str) -> &mut Link {
        if !self.links.contains_key(address) {
            self.links.insert(address.into(), Link::default());
        }
        self.links.get_mut(address).expect("it is there")
    }
}
