//! Programs of different versions in one cluster.
//!
//! A later version of a service has operations that earlier ones don't understand. They have a
//! higher *level* ([`Hosted::needs`](super::Hosted::needs)). An earlier program would skip them:
//!
//! 1. Servers 1 and 2 run the new program, and 3 the old one. Leader 1 appends a new kind of write.
//!    It is committed and answered.
//! 2. Server 3 skips the entry, and leads later. The answered write has vanished. The next snapshot
//!    of 3 makes that permanent for the others.
//!
//! So the leader doesn't propose such an operation before a majority is *ready*, and each server
//! that has answered it lately. A dead machine can't say what it knows, and must not stop the
//! others. A server is ready if its program has the level, and if its disk is
//! [marked](Persister::raise_level). An earlier program then refuses the disk, and can't come back
//! later. The leader marks its own disk last. Once it has proposed such an operation, it sends
//! entries and snapshots only to servers that are ready.
//!
//! An answer counts only in the term of its question:
//!
//! 1. Server 3 says that its disk is marked, and loses the disk.
//! 2. It [comes back](raft::prepare_to_rejoin) with the old program, and takes entries only in a
//!    later term.
//! 3. The leader of that term still has the answer, and sends a new kind of write.
//!
//! Servers ask each other only when a client uses something new. Until then, a cluster sends and
//! stores what it did before.
//!
//! | what | how it shows its level |
//! |---|---|
//! | an entry in the log, and a state | they begin with a [`Mark`](super::mark::Mark) |
//! | a server | by a [`Notice`]; earlier versions ignore it |

use super::voters::Voters;
use super::{Message, PartMessage};
use labrpc::{Context, Instant, NodeId, Persister, times};
use litemap::LiteMap;
use raft::{Index, Term};
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// A server that answers this many messages of Raft without becoming ready is
/// [outdated](Levels::outdated).
const MAX_UNREADY: u32 = 20;

/// The pause between two questions to the same servers.
const ASK_INTERVAL: Duration = Duration::from_millis(10);

type Cx<'a, M, O, T> = Context<'a, Message<M, O, T>>;

/// A server's question about another server's level, or its answer.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct Notice {
    /// The level of the sender's program.
    program: u16,
    /// The level with which the sender's disk is marked.
    disk: u16,
    /// In a question: the receiver should mark its disk with this level, and answer.
    asks: Option<u16>,
    /// The term of the server that asks, or has asked.
    term: Term,
}

impl Notice {
    /// Returns the level that this question asks for, if the sender's own disk has it. A leader
    /// marks its disk last, so it uses that level already.
    pub(crate) fn level_in_use(&self) -> Option<u16> {
        self.asks.filter(|level| self.disk >= *level)
    }
}

/// What [`Levels`] needs to know of its own server.
#[derive(Clone, Copy)]
pub(crate) struct Local {
    /// The level of the program.
    pub program: u16,
    pub term: Term,
    pub is_leader: bool,
    /// The last entry that the server has applied.
    pub applied: Index,
}

/// What a server knows of its own levels and those of the others.
///
/// # Invariants
///
/// - `disk` and `used` never fall, and `disk` is what the disk itself has reported.
/// - Neither is above the level of the program, unless the server has stopped.
/// - A leader raises `used` for a proposal only when enough servers are ready, and its own disk is
///   marked.
/// - `others` has only answers that came after the connection to their sender last broke.
///
/// Recordings contain it without the names of the fields, so these keep their types and order.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Levels {
    /// The level with which the disk is marked.
    disk: u16,
    /// The highest level that this server has applied, loaded or proposed.
    used: u16,
    /// The latest answer of each other server.
    #[serde(with = "crate::peer_maps")]
    others: LiteMap<NodeId, Notice>,
    /// How many messages of Raft each server has answered while it wasn't ready.
    #[serde(with = "crate::peer_maps")]
    unready: LiteMap<NodeId, u32>,
    #[serde(with = "times")]
    asked_at: Option<Instant>,
    /// The log of a new leader may have operations of any level up to this index.
    unknown_up_to: Index,
}

impl Levels {
    /// Reads the level of the disk, at a start.
    pub(crate) fn new(disk: &dyn Persister) -> Self {
        Self { disk: disk.level(), ..Self::default() }
    }

    /// Panics if the present state violates an invariant. `program` is the level of this server's
    /// program.
    pub(crate) fn check(&self, program: u16, disk: &dyn Persister) {
        assert_eq!(self.disk, disk.level(), "the disk has another mark");
        assert!(self.disk.max(self.used) <= program, "a program of level {program} has {self:?}");
        assert!(self.others.values().all(|it| it.asks.is_none()), "a question counts in {self:?}");
    }

    /// Returns whether this server has asked no other, and nothing is marked.
    pub(crate) fn is_default(&self) -> bool {
        self.disk == 0 && self.used == 0 && self.others.is_empty() && self.asked_at.is_none()
    }

    /// Returns the highest level that this server has applied, loaded or proposed.
    #[inline]
    pub(crate) fn used(&self) -> u16 {
        self.used
    }

    /// Returns the level with which the disk is marked.
    #[inline]
    pub(crate) fn disk(&self) -> u16 {
        self.disk
    }

    /// Notes that the server applies an entry or loads a state of this level.
    #[inline]
    pub(crate) fn on_use(&mut self, disk: &mut dyn Persister, level: u16) {
        if level > self.used {
            self.used = level;
            self.mark_disk(disk, level);
        }
    }

    fn mark_disk(&mut self, disk: &mut dyn Persister, level: u16) {
        if level > self.disk {
            disk.raise_level(level);
            // The mark can fail, for example on a full disk.
            self.disk = disk.level();
        }
    }

    // ---- questions and answers ---------------------------------------------------------------

    /// Returns whether another server has answered that its program has a level.
    #[inline]
    pub(crate) fn knows(&self, server: NodeId, level: u16) -> bool {
        self.others.get(&server).is_some_and(|answer| answer.program >= level)
    }

    /// Returns the level of another server's program, if that server has answered.
    pub(crate) fn program_of(&self, server: NodeId) -> Option<u16> {
        self.others.get(&server).map(|answer| answer.program)
    }

    /// Returns whether another server may get entries and states of a level, in this term.
    #[inline]
    fn is_ready(&self, server: NodeId, level: u16, term: Term) -> bool {
        let is_marked = |answer: &Notice| answer.disk >= level && answer.term == term;
        level == 0 || self.others.get(&server).is_some_and(is_marked)
    }

    /// Asks the servers whose programs aren't known to have a level. No disk is marked.
    pub(crate) fn ask_programs<M, O, T>(
        &mut self,
        cx: &mut Cx<'_, M, O, T>,
        local: Local,
        servers: &[NodeId],
        level: u16,
    ) {
        self.ask(cx, local, servers, level, 0);
    }

    /// Asks the servers that aren't known to have these levels, and lets them mark their disks.
    fn ask<M, O, T>(
        &mut self,
        cx: &mut Cx<'_, M, O, T>,
        local: Local,
        servers: &[NodeId],
        program: u16,
        disk: u16,
    ) {
        if self.asked_at.is_some_and(|at| cx.now < at + ASK_INTERVAL) {
            return;
        }
        self.asked_at = Some(cx.now);
        for &server in servers {
            if !self.knows(server, program) || !self.is_ready(server, disk, local.term) {
                self.send_question(cx, local, server, disk);
            }
        }
    }

    fn send_question<M, O, T>(
        &self,
        cx: &mut Cx<'_, M, O, T>,
        local: Local,
        to: NodeId,
        mark: u16,
    ) {
        let Local { program, term, is_leader, .. } = local;
        let question = Notice { program, disk: self.disk, asks: Some(mark), term };
        cx.send(to, Message::Part(PartMessage::from_notice(&question, is_leader)));
    }

    /// Stores an answer, or answers a question. `program` is the level of this server's program.
    pub(crate) fn on_notice<M, O, T>(
        &mut self,
        cx: &mut Cx<'_, M, O, T>,
        program: u16,
        from: NodeId,
        notice: Notice,
    ) {
        let Some(level) = notice.asks else {
            self.others.insert(from, notice);
            return;
        };
        if level <= program {
            self.mark_disk(cx.disk, level);
        }
        let answer = Notice { program, disk: self.disk, asks: None, term: notice.term };
        cx.send(from, Message::Part(PartMessage::from_notice(&answer, false)));
    }

    /// Forgets a server's answers, because it may come back with another program.
    pub(crate) fn on_lost(&mut self, peer: NodeId) {
        self.others.remove(&peer);
        self.unready.remove(&peer);
    }

    // ---- the leader --------------------------------------------------------------------------

    /// Takes the next step towards a level that isn't [used](Self::used) yet. Returns whether the
    /// leader may propose an operation of that level.
    pub(crate) fn prepare<M, O, T>(
        &mut self,
        cx: &mut Cx<'_, M, O, T>,
        local: Local,
        voters: Voters<'_>,
        level: u16,
    ) -> bool {
        if !local.is_leader || level > local.program {
            return false;
        }
        // No disk is marked before enough programs have the level. Until then, the operator can go
        // back to the earlier version.
        if !voters.are_enough(|server| self.knows(server, level)) {
            self.ask_programs(cx, local, voters.others, level);
            return false;
        }
        if !voters.are_enough(|server| self.is_ready(server, level, local.term)) {
            self.ask(cx, local, voters.others, level, level);
            return false;
        }
        self.mark_disk(cx.disk, level);
        if self.disk < level {
            return false;
        }
        cx.note("begins to use level", format_args!("{level}"));
        assert!(level > self.used, "level {level} is prepared after level {}", self.used);
        self.used = level;
        true
    }

    /// Looks whether a new leader's log may have a higher level than it has applied. `first` is its
    /// own first entry. `unapplied` has the levels of the earlier entries that aren't applied, with
    /// `None` for an entry that can't be read. The mark of the disk alone doesn't tell:
    ///
    /// 1. An operation times out when only this disk is marked for it.
    /// 2. The others go back to the earlier program, and this server is elected.
    /// 3. It would hold back all entries, and never commit one.
    pub(crate) fn on_elected(
        &mut self,
        first: Index,
        mut unapplied: impl Iterator<Item = Option<u16>>,
    ) {
        let may_be_higher = |level: Option<u16>| level.is_none_or(|level| level > self.used);
        let is_unknown = self.disk > self.used && unapplied.any(may_be_higher);
        self.unknown_up_to = if is_unknown { first } else { Index::BEFORE_FIRST };
    }

    /// Returns the level that another server must be ready for, before it gets entries or a state.
    #[inline]
    fn sent_level(&self, applied: Index) -> u16 {
        if applied < self.unknown_up_to { self.disk.max(self.used) } else { self.used }
    }

    /// Returns whether another server may get this server's entries and state.
    #[inline]
    pub(crate) fn may_get_data(&self, local: Local, server: NodeId) -> bool {
        self.is_ready(server, self.sent_level(local.applied), local.term)
    }

    /// Returns [`may_get_data`](Self::may_get_data), and asks a server that may not to get ready.
    #[inline]
    pub(crate) fn check_receiver<M, O, T>(
        &self,
        cx: &mut Cx<'_, M, O, T>,
        local: Local,
        to: NodeId,
    ) -> bool {
        let is_ready = self.may_get_data(local, to);
        if !is_ready {
            self.send_question(cx, local, to, self.sent_level(local.applied));
        }
        is_ready
    }

    /// Notes that another server has answered a message of Raft.
    #[inline]
    pub(crate) fn on_raft_reply(&mut self, local: Local, from: NodeId) {
        if local.is_leader && !self.may_get_data(local, from) {
            let replies = self.unready.entry(from).or_default();
            *replies = replies.saturating_add(1);
        } else {
            self.unready.remove(&from);
        }
    }

    /// Returns a server that keeps answering this leader, but doesn't get ready.
    pub(crate) fn outdated(&self) -> Option<NodeId> {
        let (server, _) = self.unready.iter().find(|(_, replies)| **replies >= MAX_UNREADY)?;
        Some(*server)
    }
}
