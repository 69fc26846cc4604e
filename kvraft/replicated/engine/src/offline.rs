//! Reads the state from the disk of a stopped server, as when its cluster has lost its majority.

use super::long_entries::EntryReader;
use super::mark::Mark;
use super::message::Command;
use super::server::{Joiner, Pieces};
use super::{Hosted, Manifest, Once, Request, level_of_state};
use labrpc::{Context, Instant, NodeId, Notes, Persister, Rng};
use raft::{Applied, Consensus, Index, LogId, Raft, Term};
use std::io;

const PART_BYTES: usize = 256 << 10;

/// The disk of a stopped [`Gateway`](super::Gateway).
pub struct OfflineReplica<D> {
    /// Its Raft, as after a start.
    pub raft: Raft,
    disk: D,
}

/// The state after the whole log of an [`OfflineReplica`].
pub struct OfflineState<S: Hosted> {
    state: Once<S>,
    /// The level that a program needs for the state.
    level: u16,
    /// The entries that can't be decoded. Servers skip them, too.
    pub skipped: Vec<Index>,
}

impl<D: Persister> OfflineReplica<D> {
    /// Reads the log. Writes to the disk, which must be a copy.
    pub fn new(me: NodeId, mut disk: D) -> Self {
        raise_term(&mut disk);
        let (mut rng, mut outbox, mut notes) = (Rng::new(0), Vec::new(), Notes::off());
        let cx = &mut Context::new(me, Instant::ZERO, &mut rng, &mut disk, &mut outbox, &mut notes);
        let config = raft::Config { pre_vote: true, check_quorum: true, ..raft::Config::default() };
        Self { raft: Raft::boot(cx, &[], config), disk }
    }

    /// Returns the last entry of the log, or else of the snapshot.
    pub fn last(&self) -> LogId {
        self.raft.status().last
    }

    /// Returns the last entry of the snapshot and its manifest, or `None` without a snapshot.
    pub fn snapshot(&self) -> Result<Option<(LogId, Manifest)>, String> {
        // Raft returns a snapshot only once.
        let mut raft = self.raft.clone();
        let Some(Applied::Snapshot { last, state }) = raft.next_applied(&self.disk) else {
            return Ok(None);
        };
        let manifest = labgob::decode(state).map_err(|why| format!("its snapshot: {why}"))?;
        Ok(Some((last, manifest)))
    }

    /// Returns the state after the whole log, because the disk doesn't say what is committed.
    /// `service` must be in its initial state. `is_embedded` says whether the servers
    /// [stop](super::Gateway::embed) at an entry that they can't decode.
    pub fn state<S: Hosted>(
        &self,
        service: S,
        is_embedded: bool,
    ) -> Result<OfflineState<S>, String> {
        let mut loaded = OfflineState { state: Once::new(service), level: 0, skipped: Vec::new() };
        // The file with the disk's level can be damaged, so snapshot and entries count too.
        loaded.use_level(self.disk.level())?;
        let (snapshot, mut applied) = (self.snapshot()?, Index::BEFORE_FIRST);
        if let Some((last, manifest)) = snapshot {
            let first = self.disk.part(manifest.set, 0).unwrap_or_default();
            loaded.use_level(level_of_state(&first))?;
            Joiner::load_all(&mut loaded.state, &self.disk, manifest)?;
            applied = last.index;
        }
        let mut entries = EntryReader::default();
        let mut operations = 0;
        while applied < self.last().index {
            applied = applied.next();
            let entry = Consensus::view(&self.raft).and_then(|it| it.entry(&self.disk, applied));
            let (_, command) = entry.ok_or_else(|| format!("entry {applied} is missing"))?;
            let (level, command) = entries.read(command);
            loaded.use_level(level)?;
            let Some((command, _)) = command else { continue };
            match command {
                Ok(Command::NoOp | Command::Piece(_)) => {}
                Ok(Command::Client(Request { op, .. }) | Command::Internal(op)) => {
                    loaded.state.on_entry(applied);
                    loaded.state.apply(&op);
                    operations += 1;
                }
                Err(why) if is_embedded => {
                    return Err(format!("entry {applied} is of another service: {why}"));
                }
                Err(_) => loaded.skipped.push(applied),
            }
            if let Some(why) = loaded.state.fault() {
                return Err(format!("entry {applied}: {why}"));
            }
        }
        // Otherwise the log of another service would become an empty backup.
        if snapshot.is_none() && loaded.skipped.len() > operations {
            return Err(format!("entry {} is of another service", loaded.skipped[0]));
        }
        Ok(loaded)
    }
}

/// Puts the highest term into Raft's state. Raft refuses entries from after its term, and a damaged
/// disk can have a snapshot that is later than its last readable state.
fn raise_term(disk: &mut dyn Persister) {
    let mut state = labgob::encode(&Term::new(u64::MAX));
    match labgob::decode_prefix::<Term>(disk.state()) {
        Ok((_, rest)) => state.extend_from_slice(rest),
        Err(_) => labgob::encode_into(&None::<NodeId>, &mut state),
    }
    disk.save_state(&state);
}

impl<S: Hosted> OfflineState<S> {
    /// Takes a copy of a running service that knows its level, after this
    /// many [writes](Once::writes).
    pub fn of_copy(service: S, writes: u64) -> Self {
        Self { state: Once::after_writes(service, writes), level: 0, skipped: Vec::new() }
    }

    /// Loads the parts of a saved state. `service` must be in its initial state.
    pub fn of_parts(service: S, parts: impl IntoIterator<Item = Vec<u8>>) -> Result<Self, String> {
        let mut loaded = Self { state: Once::new(service), level: 0, skipped: Vec::new() };
        let (mut joiner, mut count) = (Joiner::default(), 0);
        for part in parts {
            let level = joiner.load(&mut loaded.state, &part, count == 0);
            loaded.use_level(level.map_err(|error| format!("part {count}: {error}"))?)?;
            count += 1;
        }
        if count == 0 || !joiner.is_complete() || loaded.state.fault().is_some() {
            return Err("the end of the state is missing".into());
        }
        Ok(loaded)
    }

    /// Returns the first part of a saved state, after `edit` has replaced the service's share with
    /// one that needs `level`. Returns `None` if `pieces` aren't the whole first part yet.
    pub fn edit_first_part(
        pieces: &[Vec<u8>],
        level: u16,
        edit: fn(&[u8]) -> Result<Vec<u8>, labgob::Error>,
    ) -> Result<Option<Vec<u8>>, labgob::Error> {
        let mut joiner = Joiner::default();
        let Some((part, _)) = pieces.iter().find_map(|it| joiner.join(it, true)) else {
            return Ok(None);
        };
        let (old_level, part) = Mark::STATE.split(&part);
        let (sessions, service) = Once::<S>::split_first_part(part)?;
        let mut mark = Vec::new();
        Mark::STATE.write(old_level.max(level), &mut mark);
        Ok(Some([&mark[..], sessions, &edit(service)?].concat()))
    }

    /// Returns the first saved part without the sessions, whose results can have deleted data.
    /// Returns `None` if it doesn't begin with the whole sessions.
    pub fn first_part_for_backup(saved: &[u8]) -> Option<Vec<u8>> {
        Pieces::edit_start(saved, |part| {
            let (_, state) = Mark::STATE.split(part);
            let mark = &part[..part.len() - state.len()];
            Some([mark, &Once::<S>::drop_sessions_in(state).ok()?].concat())
        })
    }

    /// Notes that the state needs this level. Fails if the service doesn't know it.
    pub fn use_level(&mut self, level: u16) -> Result<(), String> {
        if level > self.state.level() {
            return Err(format!("it has level {level}, and needs a later version of the program"));
        }
        self.level = self.level.max(level);
        Ok(())
    }

    /// Returns the service.
    pub fn service(&self) -> &S {
        self.state.service()
    }

    /// Returns the service, to change it before it is saved.
    pub fn service_mut(&mut self) -> &mut S {
        self.state.service_mut()
    }

    /// Passes the parts that a server would save for this state to `write`, without the sessions.
    ///
    /// # Errors
    /// If `write` fails, or if the state can't be saved.
    pub fn save(self, mut write: impl FnMut(&[u8]) -> io::Result<()>) -> io::Result<()> {
        let Self { mut state, level, .. } = self;
        state.drop_sessions();
        let (mut first, mut pieces) = (Vec::new(), Pieces::default());
        Mark::STATE.write(state.state_level().map_or(level, |level| *level), &mut first);
        first.append(&mut state.first_part());
        let mut next = Some(pieces.cut(first, PART_BYTES));
        while let Some(part) = next {
            if let Some(why) = state.save_error() {
                return Err(io::Error::other(format!("the state can't be saved: {why}")));
            }
            write(&part)?;
            next = pieces.next(PART_BYTES).or_else(|| state.next_part(PART_BYTES));
        }
        Ok(())
    }
}
