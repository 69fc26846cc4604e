//! What the driver of a server can ask it.

use super::Server;
use super::parts::LOG_PER_STATE;
use crate::change::WaitReason;
use crate::executions::Execution;
use crate::{Hosted, Once};
use labrpc::{Instant, NodeId, Persister};
use raft::beyond::Extensions;
use raft::{Index, Members};

/// On a server with few writes, the size limit of the log is divided by this.
const SHORTER_WHEN_QUIET: usize = 16;

impl<S: Hosted, R: Extensions> Server<S, R> {
    /// Returns the latest membership, or `None` if it has never changed.
    pub fn members(&self) -> Option<&Members> {
        self.changes.list()
    }

    /// Returns the latest membership that is known to be committed.
    pub fn committed_members(&self) -> Option<&Members> {
        self.changes.list()?;
        self.raft.members(self.raft.status().commit)
    }

    /// Returns why an added server hasn't taken its place yet, if this server leads.
    pub fn wait_reason(&self, server: NodeId) -> Option<&WaitReason> {
        self.leading_term?;
        self.changes.wait_reason(server)
    }

    /// Returns the voters that haven't answered for some seconds, if this server leads.
    pub fn silent_voters(&self, now: Instant) -> Vec<NodeId> {
        if self.leading_term.is_none() {
            return Vec::new();
        }
        let voters = self.room.voters(self.leading_since, now);
        voters.failing(|id| !voters.is_silent(id))
    }

    /// Returns all voters except this server.
    pub fn other_voters(&self) -> &[NodeId] {
        self.room.others()
    }

    /// Returns whether this server leads, and a majority passes a test, as does each voter that may
    /// be alive.
    pub fn has_enough_voters(&self, now: Instant, test: impl Fn(NodeId) -> bool) -> bool {
        self.leading_term.is_some() && self.room.voters(self.leading_since, now).are_enough(test)
    }

    /// Returns when the latest [save](Server::save) began.
    pub fn save_began(&self) -> Option<Instant> {
        self.parts.save_began
    }

    /// Returns the size above which a log is worth [shortening](crate::Gateway::shorten_log)
    /// while there are few writes.
    pub fn quiet_log_limit(&self) -> usize {
        let state = self.parts.current.map_or(0, |manifest| manifest.bytes as usize);
        let limit = self.config.max_raft_state.unwrap_or(usize::MAX);
        (limit / SHORTER_WHEN_QUIET).max(state / LOG_PER_STATE)
    }

    /// Returns whether to [save](Server::save) the state now, because it has lost a quarter of its
    /// size, and a quarter of the log's limit. Deletions are short, so the snapshot and the log
    /// would keep their space for long.
    ///
    /// The driver asks this after its steps. If the server saved by itself, recordings of earlier
    /// versions wouldn't replay.
    pub fn has_shrunk(&self, now: Instant, disk: &dyn Persister) -> bool {
        let Some(size) = self.service.state_bytes() else { return false };
        let Some(limit) = self.config.max_raft_state else { return false };
        let largest = self.parts.largest_state;
        if size >= largest {
            return false;
        }
        let worth_saving = self.parts.in_turn(largest.max(limit) / LOG_PER_STATE);
        largest - size > worth_saving && self.can_save(now, disk)
    }

    /// Returns whether to [save](Server::save) the state now, because a fetch has ended a save, and
    /// the server has then caught up without the fetched snapshot. The driver asks this too.
    #[inline]
    pub fn owes_save(&self, now: Instant, disk: &dyn Persister) -> bool {
        self.parts.up_to < self.parts.save_owed_at
            && self.parts.save_owed_at <= self.applied
            && self.can_save(now, disk)
    }

    /// Returns how many committed entries the server can apply now.
    #[inline]
    pub fn backlog(&self) -> u64 {
        if self.is_loading() || self.has_stopped() {
            return 0;
        }
        let applied = self.applied.max(self.entries.last_piece);
        self.raft.status().commit.get().saturating_sub(applied.get())
    }

    /// Returns all other servers, including learners.
    pub fn other_servers(&self, me: NodeId) -> Vec<NodeId> {
        match self.members() {
            Some(members) => {
                members.servers.iter().map(|it| it.id).filter(|it| *it != me).collect()
            }
            None => self.room.others().to_vec(),
        }
    }

    /// Returns whether this server or another one does long work, so that requests may wait long.
    #[inline]
    pub fn is_cluster_busy(&self, now: Instant) -> bool {
        self.busy.is_recent(now)
    }

    /// Panics if an invariant of the requests, the levels or the members is violated. Simulations
    /// call this between steps.
    pub fn check_invariants(&self, disk: &dyn Persister) {
        if self.has_stopped() {
            return;
        }
        self.requests.check(self.leading_term, self.applied, self.must_hold());
        self.levels.check(self.service.level(), disk);
        self.changes.check(self.raft.members(Index::new(u64::MAX)));
        if self.applied == self.raft.status().last.index {
            assert_eq!(self.unapplied.bytes, 0, "the whole log is applied");
        }
    }

    /// Returns whether [`next_execution`](Server::next_execution) has something to run.
    #[inline]
    pub fn has_execution(&self) -> bool {
        self.has_requests_to_run() && !self.roll_call.holds_requests()
    }
}

impl<S: Hosted, R: Extensions> Server<Once<S>, R> {
    /// Returns the operations that can run now. Their results must reach
    /// [`finish_execution`](crate::Gateway::finish_execution) before the next message or
    /// wake-up.
    pub fn next_execution(
        &self,
        now: Instant,
        disk: &dyn Persister,
    ) -> Option<Execution<'_, S::Op>> {
        if !self.has_execution() {
            return None;
        }
        Some(Execution {
            stamp: self.present_stamp(now)?,
            reads: self.requests.ready_reads(self.applied).map(|read| &read.op).collect(),
            writes: self.writes_to_run(),
            has_room: self.has_room(now, disk),
            max_command: self.max_command(now),
            disk_level: self.levels.disk(),
            common_level: self.common_level(now),
        })
    }
}
