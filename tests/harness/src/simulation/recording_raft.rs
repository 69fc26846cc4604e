//! A Raft that records the commands and snapshots that it hands to its service, for the monitors.

use super::replica::{ApplyRecords, Replica};
use labgob::Bytes;
use labrpc::{Context, Instant, NodeId, Persister};
use raft::{Applied, Config, Consensus, Index, LogId, NotLeader, ReadId, Status, Term, View};
use serde::{Deserialize, Serialize};

/// Wraps a Raft, and records the commands and snapshots that the Raft hands to its service. It
/// implements [`Consensus`], so a server can use it like any other Raft.
///
/// It is encoded like the Raft alone, so that it can replay the recording of a real server.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(transparent)]
pub struct RecordingRaft<R> {
    pub(crate) raft: R,
    #[serde(skip)]
    apply_records: ApplyRecords,
    #[serde(skip)]
    unfinished_reads: u64,
}

impl<R: Consensus> Replica for RecordingRaft<R> {
    fn status(&self) -> Status {
        self.raft.status()
    }

    fn view(&self) -> Option<&dyn View> {
        self.raft.view()
    }

    fn apply_records(&self) -> &ApplyRecords {
        &self.apply_records
    }

    fn unfinished_reads(&self) -> u64 {
        self.unfinished_reads
    }
}

impl<R: Consensus> Consensus for RecordingRaft<R> {
    type Message = R::Message;
    const SHOWS_SNAPSHOTS: bool = R::SHOWS_SNAPSHOTS;

    fn freedoms() -> &'static [raft::Freedom] {
        R::freedoms()
    }

    fn may_have_entries(message: &R::Message) -> bool {
        R::may_have_entries(message)
    }

    fn boot(cx: &mut Context<'_, R::Message>, peers: &[NodeId], config: Config) -> Self {
        let raft = R::boot(cx, peers, config);
        Self { raft, apply_records: ApplyRecords::default(), unfinished_reads: 0 }
    }

    fn on_message(&mut self, cx: &mut Context<'_, R::Message>, from: NodeId, message: R::Message) {
        self.apply_records.clear();
        self.raft.on_message(cx, from, message);
    }

    fn on_wakeup(&mut self, cx: &mut Context<'_, R::Message>) {
        self.apply_records.clear();
        self.raft.on_wakeup(cx);
    }

    fn on_lost(&mut self, cx: &mut Context<'_, R::Message>, peer: NodeId) {
        self.apply_records.clear();
        self.raft.on_lost(cx, peer);
    }

    fn next_wakeup(&self) -> Option<Instant> {
        self.raft.next_wakeup()
    }

    fn propose(
        &mut self,
        cx: &mut Context<'_, R::Message>,
        command: &[u8],
    ) -> Result<LogId, NotLeader> {
        self.raft.propose(cx, command)
    }

    fn next_applied<'a>(&'a mut self, disk: &'a dyn Persister) -> Option<Applied<'a>> {
        let applied = self.raft.next_applied(disk)?;
        match applied {
            Applied::Command { id, command } => self.apply_records.push(id, false, command),
            Applied::Snapshot { last, state } => self.apply_records.push(last, true, state),
        }
        Some(applied)
    }

    fn snapshot(&mut self, cx: &mut Context<'_, R::Message>, upto: Index, state: &[u8]) {
        self.raft.snapshot(cx, upto, state);
    }

    fn status(&self) -> Status {
        self.raft.status()
    }

    fn leader(&self) -> Option<NodeId> {
        self.raft.leader()
    }

    fn view(&self) -> Option<&dyn View> {
        self.raft.view()
    }

    fn announce_commit(&mut self, cx: &mut Context<'_, R::Message>) {
        self.raft.announce_commit(cx);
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

    fn stand(&mut self, cx: &mut Context<'_, R::Message>) {
        self.raft.stand(cx);
    }

    fn keeping_up(&mut self, now: Instant) -> Vec<NodeId> {
        self.raft.keeping_up(now)
    }

    fn replace_list(
        message: &mut R::Message,
        list: Option<&raft::Members>,
    ) -> Option<raft::Members> {
        R::replace_list(message, list)
    }

    fn commit_in(message: &R::Message) -> Option<Index> {
        R::commit_in(message)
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

    fn rest_of_memory(&self) -> Vec<u8> {
        self.raft.rest_of_memory()
    }

    fn resume(&mut self, rest_of_memory: &[u8]) -> Result<(), labgob::Error> {
        self.raft.resume(rest_of_memory)
    }

    fn snapshot_in(message: &mut R::Message) -> Option<(Term, &mut LogId, &mut Bytes)> {
        R::snapshot_in(message)
    }

    fn read(&mut self, cx: &mut Context<'_, R::Message>) -> Option<Result<ReadId, NotLeader>> {
        let read = self.raft.read(cx);
        self.unfinished_reads += u64::from(matches!(read, Some(Ok(_))));
        read
    }

    fn next_read(&mut self) -> Option<(ReadId, Result<Index, NotLeader>)> {
        let read = self.raft.next_read()?;
        self.unfinished_reads = self.unfinished_reads.saturating_sub(1);
        Some(read)
    }
}
