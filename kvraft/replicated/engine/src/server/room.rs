//! How a cluster handles full disks: see [`Persister::has_room`]. The setting
//! [`Config::shares_room`](crate::Config::shares_room) turns this on.
//!
//! - A server without room tells all others once a second, and once more when it has room again. A
//!   server that [can't vote yet](Server::may_vote) also says that it has no room. Silent servers
//!   count as full.
//! - While a majority has no room, the leader refuses writes that need space
//!   ([`Hosted::without_room`]). Everything else goes on, and uses the disks' reserve.
//! - If only a minority has no room, writes go on. A leader of that minority makes way for a server
//!   with room: it declines new requests, and finishes those that Raft has. Then it sends no
//!   heartbeats, until another server leads.
//! - A server without room stands for election [`ELECTION_DELAY`] after its timer fires, unless
//!   another wins. It doesn't wait if a majority has said that it has no room.

use super::capacity::Capacities;
use super::{Cx, Server};
use crate::voters::{Voters, is_recent};
use crate::{Hosted, Message};
use labrpc::times;
use labrpc::{Instant, NodeId, Persister};
use litemap::LiteMap;
use raft::beyond::Extensions;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// How often a server says that it has no room.
const NOTICE_INTERVAL: Duration = Duration::from_secs(1);

/// How long a new leader without room waits for the notices of others, before it makes way.
const GRACE: Duration = Duration::from_secs(2);

/// How much later than others a server without room stands for election.
const ELECTION_DELAY: Duration = Duration::from_secs(3);

/// What a server knows of full disks.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Room {
    /// All voters but this one.
    others: Vec<NodeId>,
    /// When each of the others last said that it has no room.
    #[serde(with = "crate::peer_maps::times")]
    notices: LiteMap<NodeId, Instant>,
    /// When each of the others last answered a message of Raft.
    #[serde(with = "crate::peer_maps::times")]
    heard: LiteMap<NodeId, Instant>,
    /// When this server next says that it has no room. Zero while it has room.
    #[serde(with = "times")]
    next_notice: Instant,
    /// When the election timer fired, if this server delays its candidacy.
    #[serde(with = "times")]
    due_since: Option<Instant>,
    transfers_leadership: bool,
    #[serde(skip)]
    pub capacities: Capacities,
}

impl Room {
    pub(crate) fn new(me: NodeId, servers: &[NodeId]) -> Self {
        Self {
            others: servers.iter().copied().filter(|&server| server != me).collect(),
            notices: LiteMap::new(),
            heard: LiteMap::new(),
            next_notice: Instant::ZERO,
            due_since: None,
            transfers_leadership: false,
            capacities: Capacities::default(),
        }
    }

    /// Returns whether this server leads, but waits for a server with room to take over.
    pub(crate) fn transfers_leadership(&self) -> bool {
        self.transfers_leadership
    }

    /// Returns whether this server had no room in its last step.
    pub(crate) fn is_disk_full(&self) -> bool {
        self.next_notice > Instant::ZERO
    }

    pub(crate) fn others(&self) -> &[NodeId] {
        &self.others
    }

    pub(crate) fn set_others(&mut self, voters: Vec<NodeId>) {
        self.others = voters;
    }

    /// Returns whether a majority of the servers has room.
    pub(crate) fn majority_has_room(&self, now: Instant, disk: &dyn Persister) -> bool {
        self.majority_can_store(now, disk.has_room(), |_| true)
    }

    /// Returns whether a majority has room, if only the others that keep up count.
    pub(crate) fn majority_can_store(
        &self,
        now: Instant,
        has_own_room: bool,
        keeps_up: impl Fn(NodeId) -> bool,
    ) -> bool {
        let is_full = |server: &&NodeId| {
            is_recent(self.notices.get(server), now)
                || !is_recent(self.heard.get(server), now)
                || !keeps_up(**server)
        };
        let full = self.others.iter().filter(is_full).count() + usize::from(!has_own_room);
        2 * full <= self.others.len()
    }

    /// Returns the other voters, as a server sees them that has led since `leading_since`.
    pub(crate) fn voters(&self, leading_since: Instant, now: Instant) -> Voters<'_> {
        Voters { others: &self.others, heard: &self.heard, leading_since, now }
    }

    /// Notes that another server has answered. One that only sends requests may hear nothing, and
    /// can't store anything.
    pub(crate) fn on_reply(&mut self, from: NodeId, now: Instant) {
        self.heard.insert(from, now);
    }

    /// Makes the time between two moments not count towards the silence of the others.
    pub(crate) fn skip_time(&mut self, from: Instant, to: Instant) {
        for (_, at) in self.heard.iter_mut().chain(self.notices.iter_mut()) {
            *at = to.min(*at + to.since(from));
        }
    }

    fn on_notice(&mut self, from: NodeId, has_room: bool, now: Instant) {
        if has_room {
            self.notices.remove(&from);
        } else if self.others.contains(&from) {
            self.notices.insert(from, now);
        }
    }

    /// Returns whether this full server and those that say that they are full form a majority.
    fn is_in_full_majority(&self, now: Instant) -> bool {
        let full = self.others.iter().filter(|it| is_recent(self.notices.get(it), now)).count();
        2 * full >= self.others.len()
    }
}

impl<S: Hosted, R: Extensions> Server<S, R> {
    /// Returns whether there is room for writes, as far as this leader knows.
    pub(super) fn has_room(&self, now: Instant, disk: &dyn Persister) -> bool {
        self.disks_have_room(now, disk) && !self.is_behind(disk)
    }

    pub(super) fn disks_have_room(&self, now: Instant, disk: &dyn Persister) -> bool {
        if self.config.shares_room {
            self.room.majority_has_room(now, disk)
        } else {
            disk.has_room()
        }
    }

    /// Tells the others if the disk is full, and decides whether this leader makes way.
    pub(super) fn check_room(&mut self, cx: &mut Cx<'_, S, R>) {
        let has_room = !self.config.shares_room || cx.disk.has_room() && self.may_vote();
        let is_due = if has_room {
            self.room.next_notice > Instant::ZERO
        } else {
            cx.now >= self.room.next_notice
        };
        if is_due {
            self.room.next_notice = if has_room { Instant::ZERO } else { cx.now + NOTICE_INTERVAL };
            for &other in &self.room.others {
                cx.send(other, Message::HasRoom(has_room));
            }
        }
        if has_room {
            (self.room.transfers_leadership, self.room.due_since) = (false, None);
            return;
        }
        // The next leader would get the same large command, and fill its own disk first, too.
        let has_large = self.requests.has_proposal() || self.applied < self.unapplied.last_large;
        let transfers_leadership = self.leading_term.is_some()
            && !has_large
            && cx.now >= self.leading_since + GRACE
            && self.room.majority_has_room(cx.now, &*cx.disk);
        if transfers_leadership && !self.room.transfers_leadership {
            cx.note("makes way", format_args!("the disk is full, but others have room"));
            self.decline_kept(cx);
        }
        self.room.transfers_leadership = transfers_leadership;
    }

    /// Takes another server's notice. If all disks fill up together, the first server that notices
    /// it must not keep waiting for the others to lead.
    pub(super) fn on_room_notice(&mut self, cx: &mut Cx<'_, S, R>, from: NodeId, has_room: bool) {
        self.room.on_notice(from, has_room, cx.now);
        if self.room.is_in_full_majority(cx.now) {
            (self.room.transfers_leadership, self.room.due_since) = (false, None);
        }
    }

    /// Returns whether this leader lets the others time out. Without heartbeats and retries, the
    /// requests that Raft has would end in doubt.
    #[inline]
    fn awaits_successor(&self) -> bool {
        self.room.transfers_leadership && self.requests.count_at_raft() == 0
    }

    /// Returns when to wake the server for Raft's timers.
    #[inline]
    pub(super) fn next_raft_wakeup(&self) -> Option<Instant> {
        if self.awaits_successor() {
            return Some(self.room.next_notice);
        }
        let at = self.raft.next_wakeup()?;
        Some(self.room.due_since.map_or(at, |since| at.max(since + ELECTION_DELAY)))
    }

    /// Returns whether Raft may act on its timers now.
    pub(super) fn may_wake_raft(&mut self, cx: &Cx<'_, S, R>) -> bool {
        if self.awaits_successor() {
            return false;
        }
        let goes_first =
            !self.config.shares_room || cx.disk.has_room() || self.room.is_in_full_majority(cx.now);
        if goes_first
            || self.leading_term.is_some()
            || self.raft.next_wakeup().is_none_or(|at| at > cx.now)
        {
            self.room.due_since = None;
            return true;
        }
        let since = *self.room.due_since.get_or_insert(cx.now);
        cx.now >= since + ELECTION_DELAY
    }
}
