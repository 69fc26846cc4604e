//! What a [`Raft`] does for a real server.

use super::configurations::Lag;
use super::extensions::Extensions;
use super::members::{Change, ChangeError, Members};
use crate::message::{
    AppendEntries, AppendEntriesReply, AppendOutcome, Entries, InstallSnapshot, Message,
};
use crate::node::Cx;
use crate::raft::{Raft, Role};
use crate::storage;
use crate::types::{Index, LogId, Term};
use labgob::Bytes;
use labrpc::{Instant, NodeId, Persister};

impl AppendEntries {
    /// Returns an append that only keeps the followers of this term's leader from starting an
    /// election. It has no entries, matches every log, and commits nothing.
    ///
    /// The leader could have sent it while its log was empty, and the network may delay a message
    /// for any time. So a leader can send it between two steps, while it does long work.
    pub fn keep_alive(term: Term) -> Self {
        Self {
            term,
            prev: LogId::default(),
            entries: Entries::default(),
            commit: Index::default(),
            round: 0,
        }
    }
}

impl Raft {
    /// Returns the snapshot in a message, if there is one, and the term of the message.
    ///
    /// Some services keep their state elsewhere, and a snapshot only names it. Such a service can
    /// drop the message until it has fetched the state, as if the network had lost the message. It
    /// can also replace the state, or the snapshot by an earlier one that has the same
    /// [`members`](Self::members).
    pub fn snapshot_in(message: &mut Message) -> Option<(Term, &mut LogId, &mut Bytes)> {
        match message {
            Message::InstallSnapshot(InstallSnapshot { term, last, state, .. }) => {
                Some((*term, last, state))
            }
            _ => None,
        }
    }

    /// Returns the [leader](crate::Consensus::leader), unless this server believes that it is gone.
    pub fn live_leader(&self) -> Option<NodeId> {
        let node = &self.node;
        node.leader.filter(|leader| *leader == node.me || !node.leader_lost)
    }

    /// Marks all followers as [keeping up](Extensions::keeping_up), for a test without a clock.
    pub fn assume_all_keep_up(&mut self, now: Instant) {
        self.node.timers.lags = vec![Lag::caught_up(now); self.node.peers.len()];
    }
}

impl Extensions for Raft {
    #[inline]
    fn open(message: &mut Message) -> Option<&mut Message> {
        Some(message)
    }

    fn snapshot_keeping(&mut self, cx: &mut Cx<'_>, up_to: Index, state: &[u8], keep_from: Index) {
        self.node.take_snapshot(cx, up_to, state, keep_from);
        self.check();
    }

    fn trim_tail(&mut self, cx: &mut Cx<'_>, keep_from: Option<Index>) {
        let last = self.node.log.last_included();
        match keep_from {
            Some(keep_from) => self.node.trim_log(cx, last, keep_from),
            None => storage::trim(cx.disk, &mut self.node.log, last, last.index.next()),
        }
        self.check();
    }

    fn announce_commit(&mut self, cx: &mut Cx<'_>) {
        if let Role::Leader(leader) = &self.role {
            leader.announce_commit(&mut self.node, cx);
        }
    }

    fn drop_tail(&mut self, cx: &mut Cx<'_>) {
        let last = self.node.log.last_included();
        if !matches!(&self.role, Role::Leader(leader) if leader.has_follower_before(last.index)) {
            storage::trim(cx.disk, &mut self.node.log, last, last.index.next());
            self.check();
        }
    }

    fn steps_during_sync(&self) -> bool {
        true
    }

    /// Lets an acknowledgement of durable entries leave. A read round asks about such entries, so
    /// reads wait for no disk. The term must be durable too:
    ///
    /// 1. A follower acknowledges entry 7 of term 1 to the leader of term 3.
    /// 2. It crashes and is in term 1 again, so the leader of term 2 can replace that entry.
    /// 3. The leader of term 3 never probes below `matchIndex`, so it can't repair this log.
    ///
    /// A follower never acknowledges less in order to reply at once. If its disk hangs, it must
    /// fall silent, or a leader that can't commit would keep its quorum.
    fn may_leave(&self, message: &Message, disk: &dyn Persister) -> bool {
        let Message::AppendEntriesReply(AppendEntriesReply { outcome, .. }) = message else {
            return false;
        };
        let AppendOutcome::Matched(index) = outcome else { return false };
        disk.is_state_durable() && disk.durable_end().is_some_and(|end| index.get() < end)
    }

    fn on_synced(&mut self, cx: &mut Cx<'_>) {
        if let Role::Leader(leader) = &mut self.role {
            leader.maybe_commit(&mut self.node, cx);
            self.check();
        }
    }

    fn step_down(&mut self, cx: &mut Cx<'_>) {
        if matches!(self.role, Role::Leader(_)) && self.node.quorum() > 1 {
            cx.note("stepped down", format_args!("as requested, in {}", self.node.term()));
            self.become_follower(cx, self.node.term());
            self.check();
        }
    }

    fn members(&self, at: Index) -> Option<&Members> {
        Raft::members(self, at)
    }

    fn change(
        &mut self,
        cx: &mut Cx<'_>,
        version: u64,
        change: &Change,
        command: &[u8],
    ) -> Result<LogId, ChangeError> {
        Raft::change(self, cx, version, change, command)
    }

    fn keeping_up(&mut self, now: Instant) -> Vec<NodeId> {
        self.node.keeping_up(now)
    }

    fn stand(&mut self, cx: &mut Cx<'_>) {
        self.timeout_now(cx);
        self.check();
    }

    fn turn_off_removal_notices(&mut self) {
        self.node.uses_notices = false;
    }
}
