//! Checks what a crash of all servers would leave: see [`Durability`](crate::monitor::Durability).

use super::Replica;
use super::cluster_monitor::persistent_state;
use crate::monitor::{CommittedLog, Digest, PersistentState, digest};
use crate::node::Node;
use crate::property::Unsafe;
use crate::{Failure, Outcome};
use labrpc::{ManualDriver, NodeId, Persister, Process, World};
use raft::{Index, LogId, Term};

/// Booting a server with this many bytes of Raft state takes about as long as a step.
const BYTES_PER_STEP: usize = 128;

/// A server that wakes up every few milliseconds has campaigned twice after this many wake-ups.
const MAX_WAKEUPS: usize = 500;

/// What a server would have after a crash.
struct Rebooted {
    id: NodeId,
    /// The server's number of restarts, and whether it was up. A crash in a step changes both its
    /// disk and one of these.
    life: (u32, bool),
    state: PersistentState,
    /// The entries after the snapshot. `None` if the Raft doesn't show its log and its vote.
    entries: Option<Vec<(Term, Digest)>>,
    /// False if the server knows that it may have forgotten something.
    may_vote: bool,
}

impl Rebooted {
    fn of(world: &World<Node>, id: NodeId) -> Self {
        let (copy, disk) = world.boot_copy(id);
        let replica = copy.replica().expect("a copy of a server shows its Raft too");
        let state = persistent_state(replica, &disk, Index::BEFORE_FIRST);
        let entries = replica.view().map(|view| {
            let indexes = Index::span(state.last_included.index.next(), state.last.index);
            let entries = indexes.map_while(|index| view.entry(&disk, index));
            entries.map(|(term, command)| (term, digest(command))).collect()
        });
        let may_vote = replica.view().is_none_or(raft::View::may_vote);
        Self { id, life: life_of(world, id), state, entries, may_vote }
    }

    /// Returns whether the server would keep the applied entries up to `last`.
    fn keeps(&self, last: LogId, applied: &CommittedLog) -> bool {
        let state = &self.state;
        if !self.may_vote || last.index <= state.last_included.index {
            return true;
        }
        if state.term < last.term || state.last.term < last.term || state.last.index < last.index {
            return false;
        }
        let indexes = Index::span(state.last_included.index.next(), last.index);
        indexes.zip(self.entries.iter().flatten()).all(|(index, (term, digest))| {
            let Some(entry) = applied.get(index.get()) else { return true };
            entry.digest == *digest && entry.id.is_none_or(|id| id.term == *term)
        })
    }

    /// Returns whether the server could vote for this candidate in this term. One that has voted
    /// for itself can't campaign in that term again.
    fn may_vote_for(&self, candidate: NodeId, term: Term) -> bool {
        let is_for_it = |vote| vote == candidate && vote != self.id;
        let is_free = self.entries.is_some() && self.state.voted_for.is_none_or(is_for_it);
        self.may_vote && (self.state.term < term || self.state.term == term && is_free)
    }
}

fn life_of(world: &World<Node>, id: NodeId) -> (u32, bool) {
    (world.life(id), world.node(id).is_some())
}

/// Returns whether a copy of a server leaves out terms when it campaigns alone. Each term may then
/// belong to one server, which never has a rival in it.
fn skips_terms(world: &World<Node>, id: NodeId) -> bool {
    let term = |node: &Node| node.replica().map_or(0, |it| it.status().term.get());
    let (mut copy, disk) = world.boot_copy(id);
    let mut driver = ManualDriver { now: world.clock(id), disk, ..ManualDriver::new(id) };
    let first = term(&copy);
    for _ in 0..MAX_WAKEUPS {
        let before = term(&copy);
        let Some(wakeup) = copy.next_wakeup() else { break };
        driver.now = driver.now.max(wakeup);
        copy.on_wakeup(&mut driver.cx());
        if term(&copy).saturating_sub(first) > 1 {
            return term(&copy).saturating_sub(before) > 1;
        }
    }
    false
}

/// Checks a cluster in which a server has sent a message while its memory and its disk differed.
pub(super) struct CrashOfAll {
    /// Each server, and what it would have after a crash, unless it has written since.
    servers: Vec<(NodeId, Option<Rebooted>)>,
    unchecked_steps: usize,
}

impl CrashOfAll {
    pub(crate) fn new(servers: impl Iterator<Item = NodeId>) -> Self {
        Self { servers: servers.map(|id| (id, None)).collect(), unchecked_steps: usize::MAX }
    }

    /// Checks the cluster after a step of the server with the number `server`. Unless `always`,
    /// leaves out more steps the longer the log is.
    pub(crate) fn after(
        &mut self,
        world: &World<Node>,
        server: usize,
        applied: &CommittedLog,
        always: bool,
    ) -> Outcome {
        let (id, rebooted) = &mut self.servers[server];
        let (id, disk) = (*id, world.disk(*id));
        if disk.writes().count > 0 {
            *rebooted = None;
        }
        self.unchecked_steps = self.unchecked_steps.saturating_add(1);
        if !always && self.unchecked_steps <= disk.raft_state_bytes() / BYTES_PER_STEP {
            return Ok(());
        }
        self.unchecked_steps = 0;
        for (id, rebooted) in &mut self.servers {
            rebooted.take_if(|it| it.life != life_of(world, *id));
            if rebooted.is_none() && !world.is_disk_lost(*id) {
                *rebooted = Some(Rebooted::of(world, *id));
            }
        }
        self.check_votes(world, id)?;
        self.check_entries(world, applied)
    }

    fn check_votes(&self, world: &World<Node>, leader: NodeId) -> Outcome {
        let status = world.node(leader).and_then(Node::replica).map(Replica::status);
        let Some(term) = status.filter(|it| it.is_leader).map(|it| it.term) else { return Ok(()) };
        for &(rival, _) in self.servers.iter().filter(|(id, _)| *id != leader) {
            let harm = || format!("a second leader of {term}, which {leader} leads");
            let outcome = self.forbid_majority(world, &|it| it.may_vote_for(rival, term), &harm);
            if outcome.is_err() && !skips_terms(world, rival) {
                return outcome;
            }
        }
        Ok(())
    }

    fn check_entries(&self, world: &World<Node>, applied: &CommittedLog) -> Outcome {
        let Some(last) = applied.get(applied.highest()).and_then(|it| it.id) else { return Ok(()) };
        let harm = || format!("a leader without entry {last}, which has been applied");
        self.forbid_majority(world, &|it| !it.keeps(last, applied), &harm)
    }

    /// Fails if the servers that would join in the `harm` are a majority.
    fn forbid_majority(
        &self,
        world: &World<Node>,
        would_join: &dyn Fn(&Rebooted) -> bool,
        harm: &dyn Fn() -> String,
    ) -> Outcome {
        let booted = self.servers.iter().filter_map(|(id, it)| Some((*id, it.as_ref()?)));
        let majority: Vec<_> = booted.filter(|(_, it)| would_join(it)).collect();
        if 2 * majority.len() <= self.servers.len() {
            return Ok(());
        }
        let names: Vec<String> = majority.iter().map(|(id, _)| id.to_string()).collect();
        let mut facts = format!("after a crash, {} could elect {}", names.join(", "), harm());
        for (id, rebooted) in majority {
            let Some(replica) = world.node(id).and_then(Node::replica) else { continue };
            let live = persistent_state(replica, world.disk(id), Index::BEFORE_FIRST);
            if live != rebooted.state {
                facts = format!(
                    "{facts}\n{id} hasn't saved its state, or `boot` doesn't restore it: a crash \
                     would change {}",
                    live.differences(&rebooted.state)
                );
            }
        }
        Err(Failure::new(Unsafe::PersistBeforeSending, facts))
    }
}
