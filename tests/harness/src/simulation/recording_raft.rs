//! A Raft that records the commands and snapshots that it hands to its service, for the monitors.

use super::replica::{ApplyRecords, Replica};
use labrpc::{Context, Instant, NodeId, Persister};
use raft::{Applied, Config, Consensus, Index, LogId, NotLeader, ReadId, Status, View};

/// Wraps a Raft, and records the commands and snapshots that the Raft hands to its service. It
/// implements [`Consensus`], so a server can use it like any other Raft.
#[derive(Clone, Debug)]
pub struct RecordingRaft<R> {
    pub(crate) raft: R,
    pub(crate) apply_records: ApplyRecords,
    unfinished_reads: u64,
}

impl<R> RecordingRaft<R> {
    pub(crate) fn new(raft: R) -> Self {
        Self { raft, apply_records: ApplyRecords::default(), unfinished_reads: 0 }
    }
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

    fn freedoms() -> &'static [raft::Freedom] {
        R::freedoms()
    }

    fn boot(cx: &mut Context<'_, R::Message>, peers: &[NodeId], config: Config) -> Self {
        Self::new(R::boot(cx, peers, config))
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
