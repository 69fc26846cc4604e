//! Monitors the servers of one replicated log.

use super::crash_of_all::CrashOfAll;
use super::view::require_view;
use super::{ApplyRecord, Replica, check_view};
use crate::monitor::{
    self, CheckedSteps, CommittedLog, Durability, Monitor, PersistentState, SnapshotsAgree, Step,
    VoteWrite,
};
use crate::node::Node;
use crate::property::{NoProgress, Rule, Skipped, Unsafe};
use crate::{Outcome, ensure};
use labrpc::{Disk, Fingerprint, NodeId, Persister, Rng, World};
use raft::{Index, LogId, Status, View};

/// The value of `one_in` in [`CheckedSteps::Sampled`].
const DURABILITY_CHECKED_ONE_IN: u32 = 64;

/// The Raft state may be at most this many times as large as its limit, as in the labs.
pub const SLACK: usize = 8;

/// The size of a key/value store's log entry in the labs' encoding, in bytes. A server may keep
/// only as many log entries as would fit into the maximum size if each had this many bytes.
const LAB_ENTRY_BYTES: usize = 80;

/// Checks every step of the servers of one replicated log, and records what they have applied.
pub struct ClusterMonitor {
    name: String,
    servers: Vec<Server>,
    /// The number of snapshots that services have loaded from their own disks, and the number that
    /// they have received from leaders.
    snapshots: (u64, u64),
    committed: CommittedLog,
    /// `None` if monitors are off: see [`new`](Self::new).
    monitors: Option<Vec<Box<dyn Monitor>>>,
    durability: Durability,
    unsaved_state: UnsavedState,
    snapshots_agree: SnapshotsAgree,
    /// The labs' `maxraftstate`, in bytes.
    max_raft_state: Option<usize>,
    /// Fails if a server has hidden its Raft's state. `None` if servers may do that.
    views: Option<Outcome>,
    has_raft: bool,
    /// See [`with_parts`](Self::with_parts).
    has_parts: bool,
    /// A property whose violation doesn't end the run.
    pub(super) tolerated: Option<&'static str>,
}

/// What follows if a server sends a message while its memory and its disk differ.
enum UnsavedState {
    /// The run fails. The store's servers never do that.
    Fails,
    /// The cluster becomes suspect.
    IsSuspicious,
    /// Nothing, because the servers have no disks.
    IsHarmless,
    /// It goes unnoticed, until a crash does harm.
    IsUnseen,
    Suspect(CrashOfAll),
}

/// A server after its latest step.
struct Server {
    id: NodeId,
    /// The server's number of restarts, and its status. `None` before its first step.
    last: Option<(u32, Status)>,
    /// The number that the server's next [`ApplyRecord`] will have.
    next_record: u64,
    /// The last index that the server has applied since its latest start.
    applied: Index,
    /// The server's vote when its state was found on its disk. `None` if its status or its disk
    /// has changed since.
    durable: Option<DurableVote>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
struct DurableVote(Option<NodeId>);

impl Server {
    /// Boots a copy of the server, and compares their states. Does nothing if the state hasn't
    /// changed since the last check.
    fn check_durability(
        &mut self,
        world: &World<Node>,
        replica: &dyn Replica,
        has_parts: bool,
    ) -> Outcome {
        let vote = DurableVote(replica.view().and_then(View::voted_for));
        if self.durable.replace(vote) == Some(vote) {
            return Ok(());
        }
        let (rebooted, copy) = world.boot_copy(self.id);
        let rebooted = rebooted.replica().expect("a copy of a server shows its Raft too");
        let rebooted = persistent_state(rebooted, &copy, Index::BEFORE_FIRST);
        let mut first = Index::BEFORE_FIRST;
        if has_parts {
            first = rebooted.log.start.min(rebooted.last_included.index.next());
        }
        let live = persistent_state(replica, world.disk(self.id), first);
        Durability::compare(self.id, &live, &rebooted)
    }
}

impl ClusterMonitor {
    /// Creates the monitor of these servers. Without `monitors`, it checks only the commands that
    /// servers apply, and the size of their Raft state. `seed` determines which steps are checked
    /// for durability.
    pub fn new(servers: Vec<NodeId>, monitors: bool, seed: u64) -> Self {
        let steps = if monitors {
            let stream = servers.first().map_or(0, |first| first.index() as u64);
            let rng = Rng::stream(seed, [3, stream, 0]);
            CheckedSteps::Sampled { rng, one_in: DURABILITY_CHECKED_ONE_IN }
        } else {
            CheckedSteps::None
        };
        let applied = Index::BEFORE_FIRST;
        let new = |id| Server { id, last: None, next_record: 0, applied, durable: None };
        Self {
            name: "servers".to_string(),
            monitors: monitors.then(|| monitor::all(servers.len(), VoteWrite::AtOnce)),
            servers: servers.into_iter().map(new).collect(),
            snapshots: (0, 0),
            committed: CommittedLog::default(),
            durability: Durability::new(steps),
            unsaved_state: UnsavedState::Fails,
            snapshots_agree: SnapshotsAgree::default(),
            max_raft_state: None,
            views: None,
            has_raft: true,
            has_parts: false,
            tolerated: None,
        }
    }

    /// Creates the monitor of servers whose design is unknown.
    pub(super) fn of_any_design(servers: Vec<NodeId>, monitors: bool, seed: u64) -> Self {
        Self {
            monitors: monitors.then(|| monitor::all(servers.len(), VoteWrite::MayBeLate)),
            unsaved_state: UnsavedState::IsSuspicious,
            ..Self::new(servers, monitors, seed)
        }
    }

    /// Creates the monitor of a server that isn't replicated. It checks nothing, but gives the server a name.
    pub(crate) fn of_single(server: NodeId) -> Self {
        Self { has_raft: false, ..Self::new(vec![server], false, 0) }
    }

    /// Says that the servers save nothing, and never restart.
    pub(crate) fn without_disks(self) -> Self {
        Self { unsaved_state: UnsavedState::IsHarmless, ..self }
    }

    /// Says that only the servers' terms, roles and applied commands are known.
    pub(crate) fn opaque(self) -> Self {
        let monitors = self.monitors.is_some().then(monitor::of_terms);
        Self { monitors, unsaved_state: UnsavedState::IsUnseen, ..self }
    }

    /// Sets the name of the cluster. The default is `servers`.
    #[must_use]
    pub fn named(self, name: impl Into<String>) -> Self {
        Self { name: name.into(), ..self }
    }

    /// Says whether the servers save snapshots in parts. Such a server keeps entries that its
    /// snapshot covers while another one catches up, and a restart may drop these.
    #[must_use]
    pub(crate) fn with_parts(self, has_parts: bool) -> Self {
        Self { has_parts, ..self }
    }

    /// Checks after every step that the server's Raft state is no larger than [`SLACK`] times this
    /// many bytes.
    #[must_use]
    pub fn with_max_raft_state(self, max_raft_state: Option<usize>) -> Self {
        Self { max_raft_state, ..self }
    }

    /// Returns the name of the cluster.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns the number of a server in this cluster, or `None` if the node is not one of its
    /// servers.
    pub fn index_of(&self, id: NodeId) -> Option<usize> {
        self.servers.iter().position(|server| server.id == id)
    }

    /// Returns the ids of the servers.
    pub fn ids(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.servers.iter().map(|server| server.id)
    }

    /// From now on, checks durability after every step, not only after a random sample of steps.
    pub fn check_durability_every_step(&mut self) {
        if self.monitors.is_some() {
            self.durability = Durability::new(CheckedSteps::All);
        }
    }

    /// Stops checking durability.
    pub fn skip_durability_checks(&mut self) {
        self.durability = Durability::new(CheckedSteps::None);
        if let UnsavedState::Suspect(_) = self.unsaved_state {
            self.unsaved_state = UnsavedState::IsSuspicious;
        }
    }

    /// Requires from now on that servers show the state of their Rafts: see
    /// [`check_views`](Self::check_views).
    pub fn require_views(&mut self) {
        self.views = self.has_raft.then_some(Ok(()));
    }

    /// Fails if a server has hidden its Raft's state since [`require_views`](Self::require_views)
    /// was called.
    pub fn check_views(&self) -> Outcome {
        self.views.clone().unwrap_or(Ok(()))
    }

    // ---- results -----------------------------------------------------------------------------

    /// Returns the last index that a server has applied since its latest start.
    pub fn applied(&self, server: usize) -> Index {
        self.servers[server].applied
    }

    /// Returns the log of all commands that any server has applied.
    pub fn committed(&self) -> &CommittedLog {
        &self.committed
    }

    /// Returns the number of snapshots that services have loaded from their own disks, after a
    /// start.
    pub fn snapshots_restored(&self) -> u64 {
        self.snapshots.0
    }

    /// Returns the number of snapshots that services have received from a leader.
    pub fn snapshots_installed(&self) -> u64 {
        self.snapshots.1
    }

    // ---- checking ----------------------------------------------------------------------------

    /// Checks the step that a server has just made. `index` is the server's number in this cluster.
    pub fn check_step(&mut self, world: &World<Node>, id: NodeId, index: usize) -> Outcome {
        let Some(node) = world.node(id) else { return Ok(()) };
        let has_disk = !matches!(self.unsaved_state, UnsavedState::IsHarmless);
        ensure!(has_disk || world.life(id) == 0, Skipped::NoDisk, "{id} restarts");
        let disk = world.disk(id);
        if let Some(views @ Ok(())) = &mut self.views {
            *views = require_view(id, node.replica()).map_err(|failure| failure.or_at(world));
        }
        let Some(replica) = node.replica() else { return Ok(()) };
        let (life, status) = (world.life(id), replica.status());
        if let Some(error) = replica.apply_error() {
            return Err(error.clone());
        }
        let server = &mut self.servers[index];
        let before = server.last.filter(|(earlier, _)| *earlier == life);
        if before.is_none() {
            (server.applied, server.next_record) = (Index::BEFORE_FIRST, 0);
        }
        let applied = replica.apply_records().since(server.next_record);
        server.next_record = replica.apply_records().end();
        for record in applied {
            self.record(id, replica, record, before.is_none())?;
        }
        let server = &mut self.servers[index];
        if let Some(record) = applied.last() {
            server.applied = record.id.index;
        }
        server.last = Some((life, status));
        self.check_state_size(disk, id, index)?;
        self.check_unpacked_size(replica, disk, id, index)?;
        // In other steps, what a correct view shows doesn't change.
        let may_change = before.is_none_or(|(_, it)| it != status) || disk.writes().count > 0;
        if may_change
            && (self.monitors.is_some() || self.views.is_some())
            && let Some(view) = replica.view()
        {
            check_view(id, status, view, disk)?;
        }
        let Some(monitors) = &mut self.monitors else { return Ok(()) };
        let servers = &self.servers;
        let count_holders = |entry: LogId| {
            servers.iter().filter(|server| has_entry(world, server.id, entry)).count()
        };
        let step = Step {
            node: id,
            server: index,
            life,
            before: before.map(|(_, status)| status),
            status,
            view: replica.view(),
            disk,
            applied,
            committed: &self.committed,
            servers: servers.len(),
            count_holders: &count_holders,
            state: &|| node.state(),
        };
        for monitor in monitors {
            if let Err(failure) = monitor.after(&step)
                && Some(&*failure.property) != self.tolerated
            {
                return Err(failure);
            }
        }
        self.snapshots_agree.after(id, life, node)?;
        check_requests(id, replica)?;
        if may_change {
            self.servers[index].durable = None;
        }
        self.check_durability(world, index, replica)
    }

    fn check_durability(
        &mut self,
        world: &World<Node>,
        index: usize,
        replica: &dyn Replica,
    ) -> Outcome {
        if let UnsavedState::Fails | UnsavedState::IsSuspicious = self.unsaved_state {
            let server = &mut self.servers[index];
            let log = world.disk(server.id).log();
            if world.sent().is_empty() || !self.durability.is_due(log.end - log.start) {
                return Ok(());
            }
            let outcome = server.check_durability(world, replica, self.has_parts);
            if outcome.is_ok() || matches!(self.unsaved_state, UnsavedState::Fails) {
                return outcome;
            }
            self.unsaved_state = UnsavedState::Suspect(CrashOfAll::new(self.ids()));
        }
        let UnsavedState::Suspect(crash) = &mut self.unsaved_state else { return Ok(()) };
        crash.after(world, index, &self.committed, self.durability.checks_all())
    }

    /// Checks the size of the Raft state on a server's disk. Only entries that the server has
    /// applied count, because a snapshot can't replace the others.
    fn check_state_size(&self, disk: &Disk, id: NodeId, index: usize) -> Outcome {
        let (total, log) = (disk.raft_state_bytes(), disk.log());
        let Some(limit) = self.max_raft_state.filter(|limit| total > *limit && !log.is_empty())
        else {
            return Ok(());
        };
        let applied = log.start..self.applied(index).get().max(log.start);
        let others: usize = (applied.end..log.end).map(|index| disk.record(index).len()).sum();
        let (bytes, entries) = (total - others, applied.end - applied.start);
        if bytes <= limit || self.tolerated == Some(Rule::StateSize.name()) {
            return Ok(());
        }
        let (max_bytes, max_entries) = (SLACK * limit, SLACK * limit / LAB_ENTRY_BYTES);
        ensure!(
            bytes <= max_bytes,
            Rule::StateSize,
            "{id}'s Raft state has {bytes} bytes, not counting entries that it hasn't applied; the \
             maximum is {max_bytes} ({SLACK} times the limit): take snapshots earlier"
        );
        ensure!(
            entries as usize <= max_entries,
            Rule::StateSize,
            "{id}'s log has {entries} entries that it has applied; the maximum is {max_entries}: \
             take snapshots earlier"
        );
        Ok(())
    }

    /// Checks the size of the applied commands in a log whose entries aren't records of the disk.
    /// Such a log can be compressed, and would then pass all other checks without being trimmed.
    fn check_unpacked_size(
        &self,
        replica: &dyn Replica,
        disk: &Disk,
        id: NodeId,
        at: usize,
    ) -> Outcome {
        if disk.writes().count == 0 {
            return Ok(());
        }
        let (Some(limit), Some(view)) = (self.max_raft_state, replica.view()) else {
            return Ok(());
        };
        let (held, records) = (view.log(), disk.log());
        let has_records =
            records.end - records.start >= held.end.get().saturating_sub(held.start.get());
        if has_records || self.tolerated == Some(Rule::StateSize.name()) {
            return Ok(());
        }
        let applied = held.start.get()..held.end.get().min(self.applied(at).next().get());
        let entries = applied.filter_map(|index| view.entry(disk, Index::new(index)));
        let bytes: usize = entries.map(|(_, command)| command.len()).sum();
        let max_bytes = SLACK * limit.max(1_000);
        ensure!(
            bytes <= max_bytes,
            Rule::StateSize,
            "{id}'s log has {bytes} bytes of commands that it has applied; the maximum is \
             {max_bytes}: take snapshots earlier, and drop the entries that they cover"
        );
        Ok(())
    }

    /// Adds an applied command or snapshot to the committed log. Fails if another command was
    /// applied at the same index before.
    fn record(
        &mut self,
        id: NodeId,
        replica: &dyn Replica,
        record: &ApplyRecord,
        at_start: bool,
    ) -> Outcome {
        let bytes = replica.apply_records().bytes(record);
        if !record.is_snapshot {
            return self.commit(id, record.id.index.get(), Some(record.id), bytes);
        }
        let count = if at_start { &mut self.snapshots.0 } else { &mut self.snapshots.1 };
        *count += 1;
        let commands = replica.commands_in(bytes).unwrap_or_default();
        (1..).zip(&commands).try_for_each(|(index, command)| self.commit(id, index, None, command))
    }

    /// Adds a command to the committed log. `entry` is `None` if the command is from a snapshot.
    fn commit(&mut self, id: NodeId, index: u64, entry: Option<LogId>, command: &[u8]) -> Outcome {
        ensure!(
            self.committed.record(index, entry, command),
            Unsafe::StateMachineSafety,
            "{id} {} the command {} at index {index}, but {} was applied there before",
            if entry.is_some() { "applied" } else { "applied a snapshot with" },
            command.escape_ascii(),
            self.committed.command(index).unwrap_or_default().escape_ascii()
        );
        Ok(())
    }
}

/// Fails if a server has refused messages, or still has reads of clients although it doesn't lead.
fn check_requests(id: NodeId, replica: &dyn Replica) -> Outcome {
    let refused = replica.refused();
    ensure!(
        refused == 0,
        Rule::NoMessageRefused,
        "{id} refused {refused} messages, commands or snapshots that no correct server sends"
    );
    let reads = replica.unfinished_reads();
    ensure!(
        replica.status().is_leader || reads == 0,
        NoProgress::UnfinishedReads,
        "{id} no longer leads, but has not refused {reads} reads"
    );
    Ok(())
}

/// Returns whether a server has an entry in its log or snapshot, and durably. Returns true if that
/// is unknown, or if the server may have had the entry on a lost disk.
pub(crate) fn has_entry(world: &World<Node>, id: NodeId, entry: LogId) -> bool {
    let replica = world.node(id).and_then(Node::replica);
    let view = replica.and_then(Replica::view).filter(|view| view.may_vote());
    let Some(view) = view else { return true };
    let disk = world.disk(id);
    let is_durable = disk.durable_end().is_none_or(|end| entry.index.get() < end);
    match view.entry(disk, entry.index) {
        Some((term, _)) => term == entry.term && is_durable,
        None => entry.index <= view.last_included().index,
    }
}

/// Leaves out the entries before `first`.
pub(super) fn persistent_state(
    replica: &dyn Replica,
    disk: &Disk,
    first: Index,
) -> PersistentState {
    let (status, view) = (replica.status(), replica.view());
    let mut entries = Fingerprint::default();
    let log = view.map_or(Index::BEFORE_FIRST..Index::BEFORE_FIRST, View::log);
    let log = log.start.max(first)..log.end;
    if let Some(view) = view {
        for index in Index::span(log.start, log.end.prev()) {
            if let Some((term, command)) = view.entry(disk as &dyn Persister, index) {
                entries.word(term.get());
                entries.bytes(command);
            }
        }
    }
    PersistentState {
        term: status.term,
        voted_for: view.and_then(View::voted_for),
        last: status.last,
        log,
        last_included: view.map_or(LogId::BEFORE_FIRST, View::last_included),
        entries: entries.value(),
    }
}
