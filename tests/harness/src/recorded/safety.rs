//! Checks the safety properties of Raft in a recorded run, with the [monitors](crate::monitor) of
//! simulated ones.
//!
//! Servers are replayed one after the other, but monitors need the steps of all servers in the order of
//! the time line. So an [`Observer`] keeps what monitors need of each step, with hashes instead of
//! commands.
//!
//! What isn't known is never a violation:
//!
//! - A crash can undo steps that were not synced, so these are left out.
//! - The log may begin late. What a server did before the recording counts as correct.
//! - Servers without a recording may have any entry. So every entry counts as present on all
//!   servers.

use super::Replica;
use super::timeline::Timeline;
use crate::monitor::{self, CommittedLog, Digest, Monitor, Step, digest};
use crate::simulation::ApplyRecords;
use crate::{Failure, Outcome, ensure};
use kvraft_engine::Hosted;
use labrpc::{Disk, Instant, NodeId, Persister, Wire};
use raft::{Consensus, Index, LogId, Status, Term, View};
use serde::{Deserialize, Serialize};
use std::ops::Range;

/// The state of a service is compared at the multiples of this index, or of a larger power of two if
/// encoding the state takes long.
const COMPARED_ONE_IN: usize = 16;

/// How many bytes of the state are encoded for each entry, on average.
const BYTES_PER_ENTRY: usize = 1 << 10;

/// The state of a Raft after a step.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct State {
    term: Term,
    is_leader: bool,
    voted_for: Option<NodeId>,
    commit: Index,
    applied: Index,
    log: Range<Index>,
    last: LogId,
    last_included: LogId,
}

impl State {
    fn status(&self) -> Status {
        let &Self { term, is_leader, last, commit, .. } = self;
        Status { term, is_leader, last, commit, refused: 0 }
    }
}

/// The disk has a hash in place of each command.
impl View for State {
    fn voted_for(&self) -> Option<NodeId> {
        self.voted_for
    }

    fn log(&self) -> Range<Index> {
        self.log.clone()
    }

    fn last_included(&self) -> LogId {
        self.last_included
    }

    fn entry<'a>(&'a self, disk: &'a dyn Persister, index: Index) -> Option<(Term, &'a [u8])> {
        let record = self.log.contains(&index).then(|| disk.record(index.get()))?;
        labgob::decode_prefix(record).ok()
    }
}

/// A step that changed the state of a Raft.
#[derive(Serialize, Deserialize)]
struct Change {
    /// The number of the step in its recording.
    step: usize,
    nanos: u64,
    state: State,
    /// The first index that was written, and the term and the hash of each entry from there on.
    log: Option<(Index, Vec<(Term, Digest)>)>,
    /// A hash of the service.
    service: Option<Digest>,
}

/// Keeps what monitors need of the steps in a recording.
#[derive(Default)]
pub(crate) struct Observer {
    changes: Vec<u8>,
    last: Option<State>,
    /// How many steps a crash can't have undone.
    pub confirmed: usize,
    /// The size of the service when it was encoded last.
    service_bytes: usize,
}

impl Observer {
    /// Call this after each step. `step` is its number.
    pub(crate) fn add<S: Hosted>(
        &mut self,
        step: usize,
        at: Instant,
        server: &Replica<S>,
        disk: &Disk,
    ) {
        let server = server.server();
        let raft = server.raft().view().expect("the reference Raft shows its state");
        let status = server.raft().status();
        let state = State {
            term: status.term,
            is_leader: status.is_leader,
            voted_for: raft.voted_for(),
            commit: status.commit,
            applied: server.applied(),
            log: raft.log(),
            last: status.last,
            last_included: raft.last_included(),
        };
        let from = match self.last {
            Some(_) => disk.writes().log_from.map(|from| state.log.start.max(Index::new(from))),
            None => Some(state.log.start),
        };
        if from.is_none() && self.last.as_ref() == Some(&state) {
            return;
        }
        let log = from.map(|from| {
            let entries = Index::span(from, state.log.end.prev());
            let entries = entries.filter_map(|index| raft.entry(disk, index));
            (from, entries.map(|(term, command)| (term, digest(command))).collect())
        });
        let has_applied = self.last.as_ref().is_none_or(|last| last.applied < state.applied);
        let bytes = server.saved_state().map_or(0, |(manifest, _)| manifest.bytes as usize);
        let bytes = bytes.max(self.service_bytes);
        let one_in = (bytes / BYTES_PER_ENTRY).next_power_of_two().max(COMPARED_ONE_IN) as u64;
        let is_compared =
            has_applied && !server.is_loading() && state.applied.get().is_multiple_of(one_in);
        let service = is_compared.then(|| {
            let service = server.service().agreed_state();
            self.service_bytes = service.len();
            digest(&service)
        });
        let change = Change { step, nanos: at.as_nanos(), state: state.clone(), log, service };
        labgob::encode_into(&change, &mut self.changes);
        self.last = Some(state);
    }

    fn changes(&self) -> impl Iterator<Item = Change> + '_ {
        let mut rest = self.changes.as_slice();
        let changes = std::iter::from_fn(move || {
            let (change, after): (Change, _) = labgob::decode_prefix(rest).ok()?;
            rest = after;
            Some(change)
        });
        changes.take_while(|change| change.step < self.confirmed)
    }
}

/// A server on the time line.
#[derive(Default)]
struct Server {
    disk: Disk,
    last: Option<State>,
    /// The number of its recordings so far.
    recordings: u32,
    applied: ApplyRecords,
}

struct Monitors {
    all: Vec<Box<dyn Monitor>>,
    committed: CommittedLog,
    servers: usize,
}

/// Returns the first violation of a safety property, with the server and the time.
pub(crate) fn first_violation<M: Wire>(
    timeline: &Timeline<M>,
    servers: usize,
) -> Option<(NodeId, Failure)> {
    let mut monitors = Monitors {
        all: monitor::all(servers, monitor::VoteWrite::AtOnce),
        committed: CommittedLog::default(),
        servers,
    };
    let changes = |server: usize| {
        let changes =
            timeline.observers(NodeId::new(server as u16)).flat_map(|(zero, observer)| {
                observer.changes().map(move |change| (zero.wrapping_add(change.nanos), change))
            });
        (Server::default(), changes.peekable())
    };
    let mut servers: Vec<_> = (0..servers).map(changes).collect();
    loop {
        let next = servers.iter_mut().enumerate();
        let next = next.filter_map(|(number, (_, changes))| Some((changes.peek()?.0, number)));
        let (_, number) = next.min()?;
        let (server, changes) = &mut servers[number];
        let (nanos, change) = changes.next()?;
        let node = NodeId::new(number as u16);
        if let Err(failure) = server.take(node, change, &mut monitors) {
            return Some((node, Failure { nanos, ..failure }));
        }
    }
}

impl Server {
    fn take(&mut self, node: NodeId, change: Change, monitors: &mut Monitors) -> Outcome {
        let Change { step, state, log, service, .. } = change;
        if step == 0 {
            *self = Self { recordings: self.recordings + 1, ..Self::default() };
        }
        self.write(log);
        self.apply(&state);
        self.disk.trim(state.log.start.get());
        let applied = self.applied.since(0);
        for record in applied.iter().filter(|record| !record.is_snapshot) {
            let index = record.id.index.get();
            monitors.committed.record(index, Some(record.id), self.applied.bytes(record));
            let first = monitors.committed.get(index).and_then(|first| first.id);
            ensure!(
                first.is_none_or(|first| first == record.id),
                "state machine safety",
                "{node} applied entry {}, but entry {} was applied at this index before",
                record.id,
                first.unwrap_or_default()
            );
        }
        let step = Step {
            node,
            server: node.index(),
            life: self.recordings,
            before: self.last.as_ref().map(State::status),
            status: state.status(),
            view: Some(&state),
            disk: &self.disk,
            applied,
            committed: &monitors.committed,
            servers: monitors.servers,
            count_holders: &|_| monitors.servers,
            state: &|| service.map(|hash| hash.to_le_bytes().to_vec()),
        };
        monitors.all.iter_mut().try_for_each(|monitor| monitor.after(&step))?;
        self.last = Some(state);
        Ok(())
    }

    /// Writes new entries to the disk.
    fn write(&mut self, log: Option<(Index, Vec<(Term, Digest)>)>) {
        self.disk.begin_step();
        let Some((from, entries)) = log else { return };
        if from.get() > self.disk.log().end {
            self.disk.trim(from.get());
        }
        self.disk.truncate(from.get());
        for (index, (term, command)) in (from.get()..).zip(entries) {
            let mut record = labgob::encode(&term);
            record.extend_from_slice(&command.to_le_bytes());
            self.disk.append(index, &record);
        }
    }

    /// Lists the entries that the service applied, before the log is trimmed.
    fn apply(&mut self, state: &State) {
        self.applied = ApplyRecords::default();
        let next = self.last.as_ref().map_or(Index::BEFORE_FIRST, |last| last.applied).next();
        // The log may still have different entries at indexes that a leader's snapshot covers.
        let known = next.max(state.last_included.index.next());
        let known = known.max(Index::new(self.disk.log().start));
        if known > next && state.applied >= next {
            let last = LogId { index: state.applied.min(known.prev()), ..LogId::default() };
            self.applied.push(last, true, &[]);
        }
        for index in Index::span(known, state.applied) {
            let (term, command) = labgob::decode_prefix(self.disk.record(index.get()))
                .expect("the record has a term");
            self.applied.push(LogId { term, index }, false, command);
        }
    }
}
