//! Where a server consults its [`Levels`](crate::levels), which has the rules.

use super::{Cx, Host, Message, Server};
use crate::Hosted;
use crate::levels::{Local, Notice};
use crate::mark::Mark;
use labrpc::{Instant, NodeId, Persister};
use raft::Index;
use raft::beyond::Extensions;

impl<S: Hosted, R: Extensions> Server<S, R> {
    #[inline]
    pub(super) fn local(&self) -> Local {
        Local {
            program: self.service.level(),
            term: self.raft.status().term,
            is_leader: self.leading_term.is_some(),
            applied: self.applied,
        }
    }

    /// Notes the level of an entry or a state. Returns false if the server has stopped, because it
    /// doesn't understand that level.
    pub(super) fn use_level(&mut self, cx: &mut Cx<'_, S, R>, level: u16, what: &str) -> bool {
        let is_known = self.check_level(cx, level, what);
        if is_known {
            self.levels.on_use(cx.disk, level);
        }
        is_known
    }

    /// Returns whether this program understands a level, and otherwise stops the server. Skipping
    /// what it doesn't understand would lose data unnoticed.
    pub(super) fn check_level(&mut self, cx: &mut Cx<'_, S, R>, level: u16, what: &str) -> bool {
        let known = self.service.level();
        if level > known {
            let reason = format!(
                "{what} has level {level}, and this program understands only levels up to \
                 {known}: start the later version that wrote it"
            );
            cx.note("refused", format_args!("{reason}"));
            self.stop(reason);
        }
        level <= known
    }

    /// Returns whether an operation of this level can be put into the log now. If not, prepares the
    /// servers for it.
    pub(super) fn may_propose(&mut self, cx: &mut Cx<'_, S, R>, level: u16) -> bool {
        if level <= self.levels.used() {
            return true;
        }
        let voters = self.room.voters(self.leading_since, cx.now);
        self.levels.prepare(cx, self.local(), voters, level)
    }

    pub(super) fn on_notice(&mut self, cx: &mut Cx<'_, S, R>, from: NodeId, notice: Notice) {
        if !self.may_be_server(from) {
            return;
        }
        // If its level is too low, this server gets no more entries. A program that embeds it
        // would never learn that.
        if self.host == Host::Program
            && let Some(level) = notice.level_in_use()
        {
            self.check_level(cx, level, "the leader's log, which");
        }
        self.levels.on_notice(cx, self.service.level(), from, notice);
    }

    /// Returns the highest level that no running voter is known to lack.
    pub(super) fn common_level(&self, now: Instant) -> u16 {
        if self.executions.has_level_failed(now) {
            return self.levels.used();
        }
        let voters = self.room.voters(self.leading_since, now);
        let running = voters.others.iter().filter(|server| voters.is_heard(**server));
        let known = running.filter_map(|server| self.levels.program_of(*server));
        known.fold(self.service.level(), u16::min).max(self.levels.used())
    }

    /// Returns whether a server's program understands operations of this level. Otherwise asks it.
    pub(crate) fn is_understood(&mut self, cx: &mut Cx<'_, S, R>, by: NodeId, level: u16) -> bool {
        if level == 0 || by == cx.me || self.levels.knows(by, level) {
            return true;
        }
        self.levels.ask_programs(cx, self.local(), self.room.others(), level);
        false
    }

    /// Shows a new leader's levels the entries that it hasn't applied. `first` is its first entry.
    pub(super) fn check_log_level(&mut self, disk: &dyn Persister, first: Index) {
        let unapplied = (self.applied.get() + 1..first.get()).map(|index| {
            let (_, command) = self.raft.view()?.entry(disk, Index::new(index))?;
            let (level, _) = Mark::ENTRY.split(command);
            Some(level)
        });
        self.levels.on_elected(first, unapplied);
    }

    /// Sends the messages of Raft. If this server has led in this step, it asks servers that aren't
    /// ready, and holds back their entries and snapshots. Raft repeats these only half a second
    /// later. But a new leader first sends an append without entries, so it has the answers in
    /// time.
    pub(super) fn send_all(&mut self, cx: &mut Cx<'_, S, R>, has_led: bool) {
        if self.outbox.is_empty() {
            return;
        }
        let local = self.local();
        for (to, mut message) in self.outbox.drain(..) {
            let is_unready = has_led && !self.levels.check_receiver(cx, local, to);
            if is_unready && R::open(&mut message).is_some_and(|it| has_entries(it)) {
                cx.note("holds back entries", format_args!("{to} isn't ready for their level"));
            } else {
                cx.send(to, Message::Raft(message));
            }
        }
    }

    /// Returns a running server that gets no entries from this leader, because its program lacks a
    /// [level](Hosted::level) or it can't mark its disk.
    pub fn outdated(&self) -> Option<NodeId> {
        self.leading_term?;
        self.levels.outdated()
    }
}

fn has_entries(message: &raft::Message) -> bool {
    match message {
        raft::Message::AppendEntries(append) => !append.entries.is_empty(),
        raft::Message::InstallSnapshot(_) => true,
        _ => false,
    }
}
