//! Checks an implementation of [`Persister`], by comparing it with a [`Disk`].

use crate::types::COMMAND_LIMIT;
use labrpc::{Disk, Persister, Rng};
use std::fmt;

/// How often the check ends a batch of random writes.
const BATCHES: u32 = 300;

/// How many of the last calls an error shows.
const SHOWN_CALLS: usize = 12;

/// Checks that your own [`Persister`] does what Raft needs. Call it in a test.
///
/// - `disk` must be new and empty.
/// - `sync` makes all writes durable, as your loop does before it sends messages.
/// - `restart` drops the disk without a sync, and opens its storage again. If you can, let it lose
///   unsynced data as a power cut would: only then can the check notice a missing `fsync`.
///
/// The check makes about a thousand writes, the same in each run, and reads everything back after
/// each. A restart must keep all synced writes, and may lose only the last of the others, each as a
/// whole. At the end, it writes a record of 64 MiB and a larger snapshot. It leaves out parts and
/// levels, which Raft doesn't use.
///
/// ```
/// // This disk is in memory, so it needs no sync, and a restart loses nothing.
/// raft::check_persister(raft::labrpc::Disk::default(), |_| {}, |disk| disk)?;
/// # Ok::<(), raft::beyond::PersisterError>(())
/// ```
///
/// # Panics
/// If your code panics. All calls of the check are valid.
pub fn check_persister<P: Persister>(
    mut disk: P,
    mut sync: impl FnMut(&mut P),
    mut restart: impl FnMut(P) -> P,
) -> Result<(), PersisterError> {
    let (mut model, mut rng) = (Model::default(), Rng::new(1));
    model.compare(&disk)?;
    for batch in 0..=BATCHES {
        let is_last = batch == BATCHES;
        if is_last {
            let end = model.current.log().end;
            model.write(&mut disk, Write::Append(end, bytes(&mut rng, COMMAND_LIMIT + 9)))?;
            model.write(&mut disk, Write::SaveSnapshot(bytes(&mut rng, 65 << 20)))?;
        } else {
            for _ in 0..rng.below(8) {
                model.write(&mut disk, Write::random(&mut rng, &model.current))?;
            }
        }
        if is_last || rng.chance(2, 3) {
            sync(&mut disk);
            model.on_sync(&disk)?;
        }
        if is_last || rng.chance(1, 3) {
            let claims = Claims::of(&disk);
            disk = restart(disk);
            model.on_restart(&disk, claims)?;
        }
    }
    Ok(())
}

/// How a [`Persister`] has broken its contract, with the calls that led there.
#[derive(Clone, PartialEq, Eq)]
pub struct PersisterError(String);

labrpc::display!(PersisterError, self, "{}", self.0);

impl std::error::Error for PersisterError {}

/// A call that changes a disk.
enum Write {
    SaveState(Vec<u8>),
    SaveSnapshot(Vec<u8>),
    Append(u64, Vec<u8>),
    Truncate(u64),
    Trim(u64),
}

impl Write {
    fn random(rng: &mut Rng, disk: &Disk) -> Self {
        let log = disk.log();
        let length = *rng.pick(&[0, 1, 2, 9, 9, 40, 300, 70_000]).expect("there are lengths");
        let (bytes, inside) = (bytes(rng, length), rng.between(log.start..log.end + 1));
        // Indexes get ever more digits, and at last need more than 32 bits.
        let far = log.end + rng.below(log.end.min(1 << 32) * 8);
        match rng.below(20) {
            0..3 => Self::SaveState(bytes),
            3..5 => Self::SaveSnapshot(bytes),
            5 => Self::Truncate(inside + rng.below(2)),
            6 => Self::Trim(inside.saturating_sub(rng.below(3))),
            7 if rng.chance(1, 2) => Self::Trim(far),
            8 if log.is_empty() => Self::Append(far, bytes),
            8..10 => Self::Append(inside, bytes),
            _ => Self::Append(log.end, bytes),
        }
    }

    fn apply(&self, disk: &mut dyn Persister) {
        match self {
            Self::SaveState(bytes) => disk.save_state(bytes),
            Self::SaveSnapshot(bytes) => disk.save_snapshot(bytes),
            Self::Append(index, record) => disk.append(*index, record),
            Self::Truncate(from) => disk.truncate(*from),
            Self::Trim(below) => disk.trim(*below),
        }
    }
}

impl fmt::Display for Write {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::SaveState(bytes) => write!(f, "save_state({} bytes)", bytes.len()),
            Self::SaveSnapshot(bytes) => write!(f, "save_snapshot({} bytes)", bytes.len()),
            Self::Append(index, record) => write!(f, "append({index}, {} bytes)", record.len()),
            Self::Truncate(from) => write!(f, "truncate({from})"),
            Self::Trim(below) => write!(f, "trim({below})"),
        }
    }
}

/// Returns random bytes. Long ones repeat, with a period that is no power of two.
fn bytes(rng: &mut Rng, length: usize) -> Vec<u8> {
    let period: Vec<u8> = (0..length.clamp(1, 1021)).map(|_| rng.next_u64() as u8).collect();
    let mut bytes = period.repeat(length.div_ceil(period.len()));
    bytes.truncate(length);
    bytes
}

/// What a disk says to be durable without a sync.
#[derive(Clone, Copy)]
struct Claims {
    log_end: u64,
    has_state: bool,
}

impl Claims {
    fn of(disk: &dyn Persister) -> Self {
        Self { log_end: disk.durable_end().unwrap_or(0), has_state: disk.is_state_durable() }
    }
}

/// What a correct disk would have.
#[derive(Default)]
struct Model {
    current: Disk,
    synced: Disk,
    unsynced: Vec<Write>,
    calls: Vec<String>,
}

impl Model {
    fn write(&mut self, disk: &mut dyn Persister, write: Write) -> Result<(), PersisterError> {
        write.apply(disk);
        write.apply(&mut self.current);
        self.calls.push(write.to_string());
        self.unsynced.push(write);
        self.compare(disk)
    }

    fn on_sync(&mut self, disk: &dyn Persister) -> Result<(), PersisterError> {
        self.calls.push("sync".into());
        for write in self.unsynced.drain(..) {
            write.apply(&mut self.synced);
        }
        let end = self.current.log().end;
        if let Some(durable) = disk.durable_end().filter(|durable| *durable != end) {
            return Err(self.error(&format!("durable_end() is {durable}, but must be {end}")));
        }
        self.compare(disk)
    }

    /// Finds the unsynced writes that have survived, and goes on from there.
    fn on_restart(&mut self, disk: &dyn Persister, claims: Claims) -> Result<(), PersisterError> {
        self.calls.push("restart".into());
        let mut lost = std::mem::take(&mut self.unsynced).into_iter();
        let rule = match lost.len() {
            0 => "A restart must keep all synced writes",
            _ => "A restart may lose only the last unsynced writes, each as a whole",
        };
        while let Some(problem) = difference(disk, &self.synced) {
            let Some(write) = lost.next() else {
                return Err(self.error(&format!("{problem}. {rule}")));
            };
            write.apply(&mut self.synced);
        }
        let (before, after) = (&self.current, &self.synced);
        if claims.has_state && before.state() != after.state() {
            return Err(self.error("the state is lost, although is_state_durable() was true"));
        }
        for index in before.log().take_while(|index| *index < claims.log_end) {
            if !after.log().contains(&index) || before.record(index) != after.record(index) {
                let end = claims.log_end;
                return Err(
                    self.error(&format!("record {index} is lost, below durable_end() {end}"))
                );
            }
        }
        self.current = self.synced.clone();
        Ok(())
    }

    fn compare(&self, disk: &dyn Persister) -> Result<(), PersisterError> {
        difference(disk, &self.current).map_or(Ok(()), |problem| Err(self.error(&problem)))
    }

    fn error(&self, problem: &str) -> PersisterError {
        if self.calls.is_empty() {
            return PersisterError(format!("on a new disk, {problem}"));
        }
        let last = &self.calls[self.calls.len().saturating_sub(SHOWN_CALLS)..];
        PersisterError(format!("{problem}. The last calls: {}", last.join(", ")))
    }
}

/// Describes the first thing that a disk returns wrongly.
fn difference(disk: &dyn Persister, model: &Disk) -> Option<String> {
    let wrong = |call: fmt::Arguments<'_>, found: &[u8], expected: &[u8]| {
        let show = labgob::Bytes::from;
        (found != expected)
            .then(|| format!("{call} is {:?}, but must be {:?}", show(found), show(expected)))
    };
    if disk.log() != model.log() {
        return Some(format!("log() is {:?}, but must be {:?}", disk.log(), model.log()));
    }
    let record = |at| wrong(format_args!("record({at})"), disk.record(at), model.record(at));
    let problem = wrong(format_args!("state()"), disk.state(), model.state())
        .or_else(|| wrong(format_args!("snapshot()"), disk.snapshot(), model.snapshot()))
        .or_else(|| model.log().find_map(record));
    if problem.is_some() {
        return problem;
    }
    let (found, expected) = (disk.raft_state_bytes(), model.raft_state_bytes());
    if found != expected {
        return Some(format!("raft_state_bytes() is {found}, but must be {expected}"));
    }
    if disk.has_room() && disk.space() != usize::MAX {
        return Some(format!("space() is {}, but must be usize::MAX with room", disk.space()));
    }
    None
}
