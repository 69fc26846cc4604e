//! Lets the monitors watch the engine of real servers, and its Raft.

use crate::internal::AnyStoreReplica;
use crate::node::Node;
use crate::simulation::{ApplyRecords, RecordingRaft, Replica};
use kvraft_engine::{Hosted, Once, Server};
use kvraft_store::Store;
use labrpc::{Context, Instant, NodeId, Persister};
use raft::beyond::{Extensions, Recordable};
use raft::{Consensus, Index, LogId, Raft, Status, View};
use serde::{Deserializer, Serializer};
use std::any::Any;

/// The replica in a server of this workspace's store.
pub type StoreReplica = Server<Once<Store>, RecordingRaft<Raft>>;

impl AnyStoreReplica for StoreReplica {
    fn snapshot_of_state(&self) -> Option<Index> {
        self.snapshot_of_service()
    }

    fn state(&self) -> Vec<u8> {
        let mut state = self.service().save();
        // The size isn't saved, but decides which writes are refused.
        state.extend(self.service().service().values().size().to_le_bytes());
        state
    }
}

impl Node {
    /// Returns the replica of this workspace's store, unless it loads a snapshot.
    pub(crate) fn store_replica(&self) -> Option<&StoreReplica> {
        self.any_store_replica().filter(|replica| !replica.is_loading())
    }

    /// Returns the replica of this workspace's store, which may have no state.
    pub(crate) fn any_store_replica(&self) -> Option<&StoreReplica> {
        let replica: &dyn Any = self.as_server()?.store_replica()?;
        replica.downcast_ref()
    }
}

impl<S: Hosted, R: Extensions> Replica for Server<S, RecordingRaft<R>> {
    fn status(&self) -> Status {
        Consensus::status(self.raft())
    }

    fn view(&self) -> Option<&dyn View> {
        Consensus::view(self.raft())
    }

    fn apply_records(&self) -> &ApplyRecords {
        self.raft().apply_records()
    }

    fn refused(&self) -> u64 {
        self.refused()
    }

    fn unfinished_reads(&self) -> u64 {
        // While the server loads its state, it doesn't take finished reads from its Raft.
        if self.is_loading() { 0 } else { self.raft().unfinished_reads() }
    }
}

impl<R: Extensions> Extensions for RecordingRaft<R> {
    fn open(message: &mut R::Message) -> Option<&mut raft::Message> {
        R::open(message)
    }

    fn announce_commit(&mut self, cx: &mut Context<'_, R::Message>) {
        self.raft.announce_commit(cx);
    }

    fn snapshot_keeping(
        &mut self,
        cx: &mut Context<'_, R::Message>,
        up_to: Index,
        state: &[u8],
        keep_from: Index,
    ) {
        self.raft.snapshot_keeping(cx, up_to, state, keep_from);
    }

    fn trim_tail(&mut self, cx: &mut Context<'_, R::Message>, keep_from: Option<Index>) {
        self.raft.trim_tail(cx, keep_from);
    }

    fn drop_tail(&mut self, cx: &mut Context<'_, R::Message>) {
        self.raft.drop_tail(cx);
    }

    fn steps_during_sync(&self) -> bool {
        self.raft.steps_during_sync()
    }

    fn may_leave(&self, message: &R::Message, disk: &dyn Persister) -> bool {
        self.raft.may_leave(message, disk)
    }

    fn on_synced(&mut self, cx: &mut Context<'_, R::Message>) {
        self.apply_records.clear();
        self.raft.on_synced(cx);
    }

    fn step_down(&mut self, cx: &mut Context<'_, R::Message>) {
        self.raft.step_down(cx);
    }

    fn members(&self, at: Index) -> Option<&raft::Members> {
        self.raft.members(at)
    }

    fn change(
        &mut self,
        cx: &mut Context<'_, R::Message>,
        version: u64,
        change: &raft::Change,
        command: &[u8],
    ) -> Result<LogId, raft::ChangeError> {
        self.raft.change(cx, version, change, command)
    }

    fn keeping_up(&mut self, now: Instant) -> Vec<NodeId> {
        self.raft.keeping_up(now)
    }

    fn stand(&mut self, cx: &mut Context<'_, R::Message>) {
        self.raft.stand(cx);
    }

    fn turn_off_removal_notices(&mut self) {
        self.raft.turn_off_removal_notices();
    }
}

/// It is encoded like the Raft alone, so that it can replay the recording of a real server.
impl<R: Recordable> Recordable for RecordingRaft<R> {
    fn write_memory<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        self.raft.write_memory(to)
    }

    fn read_memory<'de, D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        R::read_memory(from).map(Self::new)
    }

    fn rest_of_memory(&self) -> Vec<u8> {
        self.raft.rest_of_memory()
    }

    fn resume(&mut self, rest_of_memory: &[u8]) -> Result<(), labgob::Error> {
        self.raft.resume(rest_of_memory)
    }
}
