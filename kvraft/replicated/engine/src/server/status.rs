//! What a server shows of its state.

use super::Server;
use crate::Hosted;
use labrpc::NodeId;
use raft::beyond::Extensions;
use raft::{Index, Term};

impl<S: Hosted, R: Extensions> Server<S, R> {
    /// Returns the service in its present state.
    pub fn service(&self) -> &S {
        &self.service
    }

    pub(crate) fn service_mut(&mut self) -> &mut S {
        &mut self.service
    }

    /// Returns whether the service has another state than after the entry
    /// [`applied`](Server::applied): while the server loads a snapshot [in
    /// parts](crate::Config::part_bytes), and for a moment after a snapshot of another server
    /// has replaced a damaged one.
    pub fn is_loading(&self) -> bool {
        self.parts.is_loading() || self.parts.replaced.is_some()
    }

    /// Returns whether a snapshot is being saved.
    pub fn is_saving(&self) -> bool {
        self.parts.is_saving()
    }

    /// Returns false while this server waits for the state of another one, because it has lost its
    /// disk or its first snapshot, or has just been added.
    pub fn has_state(&self) -> bool {
        if let Some(me) = self.changes.added_as() {
            return self.applied != Index::BEFORE_FIRST
                && self.raft.members(self.applied).is_some_and(|it| it.highest >= me);
        }
        self.applied != Index::BEFORE_FIRST || self.may_vote() && !self.has_lost_state()
    }

    /// Returns false while this server, which has [lost its disk](raft::prepare_to_rejoin), can't
    /// vote yet.
    pub fn may_vote(&self) -> bool {
        self.raft.view().is_none_or(raft::View::may_vote)
    }

    /// Returns the [level](Hosted::level) that programs need for the disk of this server. It is
    /// above 0 before the first operation of that level is in the log.
    pub fn disk_level(&self) -> u16 {
        self.levels.disk()
    }

    /// Returns the Raft below the service.
    pub fn raft(&self) -> &R {
        &self.raft
    }

    /// Returns the index of the last committed entry that was applied to the service.
    pub fn applied(&self) -> Index {
        match self.parts.replaced {
            // The state may be newer than what Raft knows to be committed.
            Some(_) => self.applied.min(self.raft.status().commit),
            None => self.applied,
        }
    }

    /// Returns the term in which this server believes it leads, or `None` if it is not the leader.
    pub fn leading_term(&self) -> Option<Term> {
        self.leading_term
    }

    /// Returns the leader if this server knows it. `me` is the id of this server.
    pub fn leader(&self, me: NodeId) -> Option<NodeId> {
        if self.leading_term.is_some() { Some(me) } else { self.raft.leader() }
    }

    /// Returns the number of clients that wait for a reply.
    pub fn waiting(&self) -> usize {
        self.requests.count_at_raft()
    }

    /// Returns how many messages, commands and snapshots were refused because no correct server or
    /// clerk can have produced them, here and in the Raft below.
    pub fn refused(&self) -> u64 {
        self.refused + self.raft.status().refused
    }

    /// Returns whether the server has stopped because it received an invalid snapshot. It then
    /// ignores all messages and sends none, as if it had crashed.
    pub fn has_stopped(&self) -> bool {
        self.stop_reason.is_some()
    }

    /// Returns why the service couldn't load its latest snapshot. The server has kept the log
    /// instead: see [`Hosted::checks_encoding`].
    pub fn snapshot_error(&self) -> Option<&str> {
        self.trial.error.as_deref()
    }

    /// Returns a message that says why the server [has stopped](Server::has_stopped).
    pub fn stop_reason(&self) -> Option<&str> {
        self.stop_reason.as_deref()
    }
}
