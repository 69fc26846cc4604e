//! Reads the state from the disk of a stopped server, as when its cluster has lost its majority.

use super::mark::Mark;
use super::message::Command;
use super::server::{Joiner, Pieces};
use super::{Once, Request, Service};
use labrpc::{Context, Instant, NodeId, Notes, Persister, Rng};
use raft::{Applied, Consensus, Index, Raft};

const PART_BYTES: usize = 256 << 10;

/// The disk of a stopped [`Gateway`](super::Gateway).
pub struct OfflineReplica<D> {
    /// Its Raft, as after a start.
    pub raft: Raft,
    disk: D,
}

impl<D: Persister> OfflineReplica<D> {
    /// Reads the log.
    pub fn new(me: NodeId, mut disk: D) -> Self {
        let (mut rng, mut outbox, mut notes) = (Rng::new(0), Vec::new(), Notes::off());
        let cx = &mut Context::new(me, Instant::ZERO, &mut rng, &mut disk, &mut outbox, &mut notes);
        let config = raft::Config { pre_vote: true, check_quorum: true, ..raft::Config::default() };
        Self { raft: Raft::boot(cx, &[], config), disk }
    }

    /// Returns the state after the whole log, because the disk doesn't say what is committed.
    /// `service` must be in its initial state.
    pub fn state<S: Service>(&mut self, service: S) -> Result<Once<S>, String> {
        let (mut state, mut applied) = (Once::new(service), Index::BEFORE_FIRST);
        if self.disk.level() > state.level() {
            return Err(format!(
                "it has level {}, and needs a later version of the program",
                self.disk.level()
            ));
        }
        if let Some(Applied::Snapshot { last, state: manifest }) =
            self.raft.next_applied(&self.disk)
        {
            let manifest =
                labgob::decode(manifest).map_err(|why| format!("its snapshot: {why}"))?;
            Joiner::load_all(&mut state, &self.disk, manifest)?;
            applied = last.index;
        }
        while applied < self.raft.status().last.index {
            applied = applied.next();
            let entry = Consensus::view(&self.raft).and_then(|it| it.entry(&self.disk, applied));
            let (_, command) = entry.ok_or_else(|| format!("entry {applied} is missing"))?;
            let command = labgob::decode(Mark::ENTRY.split(command).1)
                .map_err(|why| format!("entry {applied} is of another service: {why}"))?;
            if let Command::Client(Request { op, .. }) | Command::Internal(op) = command {
                state.on_entry(applied);
                state.apply(&op);
            }
            if let Some(why) = state.fault() {
                return Err(format!("entry {applied}: {why}"));
            }
        }
        Ok(state)
    }

    /// Returns the parts that a server would save for this [state](Self::state).
    pub fn parts<S: Service>(
        &self,
        mut state: Once<S>,
    ) -> impl Iterator<Item = Vec<u8>> + use<S, D> {
        let (mut first, mut pieces) = (Vec::new(), Pieces::default());
        Mark::STATE.write(self.disk.level(), &mut first);
        first.append(&mut state.first_part());
        let first = pieces.cut(first, PART_BYTES);
        let next = move || pieces.next(PART_BYTES).or_else(|| state.next_part(PART_BYTES));
        [first].into_iter().chain(std::iter::from_fn(next))
    }
}
