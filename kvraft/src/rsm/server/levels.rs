//! Programs of different versions in one cluster.
//!
//! A later version of a service has operations that earlier ones don't understand. They have a higher *level*
//! ([`Service::needs`]). An earlier program would skip them:
//!
//! 1. Servers 1 and 2 run the new program, and 3 the old one. Leader 1 appends a new kind of write. It is committed and
//!    answered.
//! 2. Server 3 skips the entry, and leads later. The answered write has vanished. The next snapshot of 3 makes that
//!    permanent for the others.
//!
//! So the leader doesn't propose such an operation before a majority is *ready*, and each server that has answered it lately.
//! A dead machine can't say what it knows, and must not stop the others. A server is ready if its program has the level, and if its
//! disk is [marked](labrpc::Persister::raise_level). An earlier program then refuses the disk, and can't come back later.
//! The leader marks its own disk last. Once it has proposed such an operation, it sends entries and snapshots only to servers that are
//! ready.
//!
//! An answer counts only in the term of its question:
//!
//! 1. Server 3 says that its disk is marked, and loses the disk.
//! 2. It [comes back](raft::prepare_to_rejoin) with the old program, and takes entries only in a later term.
//! 3. The leader of that term still has the answer, and sends a new kind of write.
//!
//! Servers ask each other only when a client uses something new. Until then, a cluster sends and stores what it did before.
//!
//! | what | how it shows its level |
//! |---|---|
//! | an entry in the log, and a state | they begin with a [`Mark`] and the level |
//! | a server | by a [`Notice`]; earlier versions ignore it |

use super::{Cx, Message, Server};
use crate::rsm::mark::Mark;
use crate::rsm::{PartMessage, Service};
use labrpc::times;
use labrpc::{Instant, NodeId, Persister};
use raft::{Consensus, Index, Term};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::time::Duration;

/// A server that answers this many messages of Raft without becoming ready [needs an update](Server::outdated).
const MAX_UNREADY: u32 = 20;

/// The pause between two questions to the same servers.
const ASK_INTERVAL: Duration = Duration::from_millis(10);

/// What a server says of itself.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Notice {
    /// The level of its program.
    program: u16,
    /// The level with which its disk is marked.
    disk: u16,
    /// The other server should answer, and first mark its disk with this level.
    asks: Option<u16>,
    /// The term of the server that asks, or has asked.
    term: Term,
}

/// What a server knows of levels.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Levels {
    /// The level with which the disk is marked.
    disk: u16,
    /// The highest level that this server has applied, loaded or proposed.
    used: u16,
    /// What the others have answered since this server was last connected with them.
    others: BTreeMap<NodeId, Notice>,
    /// How many messages of Raft each server has answered while it wasn't ready.
    unready: BTreeMap<NodeId, u32>,
    #[serde(with = "times")]
    asked_at: Option<Instant>,
    /// The log of a new leader may have operations of any level up to this index.
    unknown_up_to: Index,
}

impl Levels {
    /// Returns whether this server has asked no other, and nothing is marked.
    pub fn is_default(&self) -> bool {
        self.disk == 0 && self.used == 0 && self.others.is_empty() && self.asked_at.is_none()
    }

    /// Returns the highest level that this server has applied, loaded or proposed.
    pub fn used(&self) -> u16 {
        self.used
    }

    /// Returns the level with which the disk is marked.
    pub fn disk(&self) -> u16 {
        self.disk
    }

    pub fn on_lost(&mut self, peer: NodeId) {
        self.others.remove(&peer);
        self.unready.remove(&peer);
    }
}

impl<S: Service, R: Consensus> Server<S, R> {
    /// Reads the level of the disk. Stops if this program is too old for it.
    pub(super) fn check_disk_level(&mut self, cx: &mut Cx<'_, S, R>) {
        self.levels.disk = cx.disk.level();
        self.understands(cx, self.levels.disk, "the disk");
    }

    /// Notes the level of an entry or a state. Returns false if the server has stopped, as it doesn't understand it.
    pub(super) fn use_level(&mut self, cx: &mut Cx<'_, S, R>, level: u16, what: &str) -> bool {
        let is_known = self.understands(cx, level, what);
        if is_known && level > self.levels.used {
            self.levels.used = level;
            self.raise_level(cx, level);
        }
        is_known
    }

    /// Stops if this program is too old for a level: to skip what it doesn't understand would lose data unnoticed.
    fn understands(&mut self, cx: &mut Cx<'_, S, R>, level: u16, what: &str) -> bool {
        let known = self.service.level();
        if level > known {
            let reason = format!(
                "{what} has level {level}, and this program understands only levels up to {known}: start the later \
                 version that wrote it"
            );
            cx.note("refused", format_args!("{reason}"));
            self.stop(reason);
        }
        level <= known
    }

    /// Returns whether an operation of this level can be put into the log now. If not, prepares the servers for it.
    pub(super) fn may_propose(&mut self, cx: &mut Cx<'_, S, R>, level: u16) -> bool {
        if level <= self.levels.used {
            return true;
        }
        if self.leading_term.is_none() || level > self.service.level() {
            return false;
        }
        if !self.are_enough(cx.now, |server| self.knows(server, level)) {
            self.ask(cx, 0, level);
            return false;
        }
        if !self.are_enough(cx.now, |server| self.is_ready(server, level)) {
            self.ask(cx, level, level);
            return false;
        }
        self.raise_level(cx, level);
        if self.levels.disk >= level {
            cx.note("begins to use level", format_args!("{level}"));
            self.levels.used = level;
        }
        self.levels.disk >= level
    }

    /// Returns whether a majority passes a test, and each server that may be alive.
    pub(super) fn are_enough(&self, now: Instant, test: impl Fn(NodeId) -> bool) -> bool {
        let others = || self.room.others().iter().copied();
        2 * others().filter(|it| test(*it)).count() >= others().len()
            && others().all(|it| test(it) || self.room.is_silent(it, self.leading_since, now))
    }

    /// Returns whether another server has answered that its program has a level.
    fn knows(&self, server: NodeId, level: u16) -> bool {
        self.levels.others.get(&server).is_some_and(|it| it.program >= level)
    }

    /// Returns whether another server may get entries and states of a level.
    pub(super) fn is_ready(&self, server: NodeId, level: u16) -> bool {
        let is_marked = |it: &Notice| it.disk >= level && it.term == self.raft.status().term;
        level == 0 || self.levels.others.get(&server).is_some_and(is_marked)
    }

    fn raise_level(&mut self, cx: &mut Cx<'_, S, R>, level: u16) {
        if level > self.levels.disk {
            cx.disk.raise_level(level);
            self.levels.disk = cx.disk.level();
        }
    }

    /// Asks all servers that aren't known to have these levels, and lets them mark their disks.
    fn ask(&mut self, cx: &mut Cx<'_, S, R>, disk: u16, program: u16) {
        if self.levels.asked_at.is_some_and(|at| cx.now < at + ASK_INTERVAL) {
            return;
        }
        self.levels.asked_at = Some(cx.now);
        for &server in self.room.others() {
            if !self.knows(server, program) || !self.is_ready(server, disk) {
                self.send_notice(cx, server, Some(disk), self.raft.status().term);
            }
        }
    }

    fn send_notice(&self, cx: &mut Cx<'_, S, R>, to: NodeId, asks: Option<u16>, term: Term) {
        let notice = Notice { program: self.service.level(), disk: self.levels.disk, asks, term };
        let is_leaders_question = asks.is_some() && self.leading_term.is_some();
        cx.send(to, Message::Part(PartMessage::from_notice(&notice, is_leaders_question)));
    }

    pub(super) fn on_notice(&mut self, cx: &mut Cx<'_, S, R>, from: NodeId, notice: Notice) {
        if self.may_be_server(from) {
            if let Some(level) = notice.asks {
                if level <= self.service.level() {
                    self.raise_level(cx, level);
                } else if self.is_embedded && notice.disk >= level {
                    // This server would get no more entries, and its program would never learn that.
                    self.understands(cx, level, "the leader's log, which");
                }
                self.send_notice(cx, from, None, notice.term);
            } else {
                self.levels.others.insert(from, notice);
            }
        }
    }

    /// Returns whether a server's program understands operations of this level. Otherwise asks it.
    pub(in crate::rsm) fn is_understood(
        &mut self,
        cx: &mut Cx<'_, S, R>,
        by: NodeId,
        level: u16,
    ) -> bool {
        let is_understood = level == 0 || by == cx.me || self.knows(by, level);
        if !is_understood {
            self.ask(cx, 0, level);
        }
        is_understood
    }

    /// Looks whether a new leader's log may have a higher level than it has applied. `first` is its own first entry. The mark
    /// of its disk doesn't tell:
    ///
    /// 1. An operation times out when only this disk is marked for it.
    /// 2. The others go back to the earlier program, and this server is elected.
    /// 3. It would hold back all entries, and never commit one.
    pub(super) fn check_log_level(&mut self, disk: &dyn Persister, first: Index) {
        let may_be_higher = |index| {
            let entry = self.raft.view().and_then(|raft| raft.entry(disk, Index::new(index)));
            entry.is_none_or(|(_, command)| Mark::ENTRY.split(command).0 > self.levels.used)
        };
        let mut unapplied = self.applied.get() + 1..first.get();
        let is_unknown = self.levels.disk > self.levels.used && unapplied.any(may_be_higher);
        self.levels.unknown_up_to = if is_unknown { first } else { Index::BEFORE_FIRST };
    }

    /// Returns the level that another server must be ready for, before it gets entries or a snapshot.
    pub(super) fn sent_level(&self) -> u16 {
        let Levels { disk, used, unknown_up_to, .. } = self.levels;
        if self.applied < unknown_up_to { disk.max(used) } else { used }
    }

    /// Returns whether another server may get this server's entries and state. If not, lets it prepare for that.
    pub(super) fn may_send_data(&self, cx: &mut Cx<'_, S, R>, to: NodeId) -> bool {
        let level = self.sent_level();
        let is_ready = self.is_ready(to, level);
        if !is_ready {
            self.send_notice(cx, to, Some(level), self.raft.status().term);
        }
        is_ready
    }

    /// Sends the messages of Raft. If this server has led in this step, it asks servers that aren't ready, and holds back their entries
    /// and snapshots. Raft repeats these only half a second later. But a new leader first sends an append without entries,
    /// so it has the answers in time.
    pub(super) fn send_all(&mut self, cx: &mut Cx<'_, S, R>, has_led: bool) {
        let mut outbox = std::mem::take(&mut self.outbox);
        for (to, message) in outbox.drain(..) {
            if has_led && !self.may_send_data(cx, to) && R::may_have_entries(&message) {
                cx.note("holds back entries", format_args!("{to} isn't ready for their level"));
            } else {
                cx.send(to, Message::Raft(message));
            }
        }
        self.outbox = outbox;
    }

    /// Notes that another server has answered a message of Raft.
    pub(super) fn on_raft_reply(&mut self, from: NodeId, now: Instant) {
        self.room.on_reply(from, now);
        if self.leading_term.is_none() || self.is_ready(from, self.sent_level()) {
            self.levels.unready.remove(&from);
        } else {
            let replies = self.levels.unready.entry(from).or_default();
            *replies = replies.saturating_add(1);
        }
    }

    /// Returns a running server that gets no entries from this leader, because its program lacks a [level](Service::level)
    /// or it can't mark its disk.
    pub fn outdated(&self) -> Option<NodeId> {
        let found = self.levels.unready.iter().find(|(_, replies)| **replies >= MAX_UNREADY);
        self.leading_term.and(found).map(|(server, _)| *server)
    }
}
