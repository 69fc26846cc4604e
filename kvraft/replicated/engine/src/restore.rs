//! Begins a new cluster with the saved state of another one.

use super::mark::Mark;
use super::server::{Joiner, Pieces};
use super::{Hosted, Manifest, Once};
use labrpc::Persister;
use raft::Index;

/// The size of the pieces in which a long first part is stored.
const PIECE_BYTES: usize = 256 << 10;

/// Makes a saved state the first one of a server that has never run. All servers of the new cluster
/// need the same state.
///
/// ```
/// use kvraft_engine::{Hosted, Once, Restore};
/// use kvraft_store::Store;
/// use labrpc::Disk;
/// use raft::Index;
///
/// let part = Once::new(Store::default()).first_part(); // from a server that has run
/// let mut disk = Disk::default();
/// let mut restore = Restore::new(Store::default());
/// restore.add(&mut disk, &part)?;
/// restore.finish(&mut disk, Index::new(9))?; // a server can now start with this disk
/// # Ok::<_, labgob::Error>(())
/// ```
#[derive(Debug)]
pub struct Restore<S: Hosted> {
    service: Once<S>,
    saved: Manifest,
    joiner: Joiner,
}

impl<S: Hosted> Restore<S> {
    /// Begins with a service in its initial state.
    pub fn new(service: S) -> Self {
        let saved = Manifest { set: 1, parts: 0, bytes: 0 };
        Self { service: Once::new(service), saved, joiner: Joiner::default() }
    }

    /// Stores the next part of the state. Drops the sessions of the old cluster: see
    /// [`Once::without_sessions`].
    ///
    /// # Errors
    /// If the first part can't be that of this service.
    pub fn add(&mut self, disk: &mut dyn Persister, part: &[u8]) -> Result<(), labgob::Error> {
        let Some((part, is_first)) = self.joiner.join(part, self.saved.parts == 0) else {
            return Ok(());
        };
        if !is_first {
            self.save(disk, &part);
            return Ok(());
        }
        let (level, part) = Mark::STATE.split(&part);
        let known = self.service.level();
        if level > known {
            let why = format!(
                "it needs a later version: it has level {level}, and this one understands {known}"
            );
            return Err(labgob::Error::Invalid(why));
        }
        let state = Once::<S>::without_sessions(part)?;
        self.service.load_part(&state, true)?;
        disk.raise_level(level);
        if disk.level() < level {
            return Err(labgob::Error::Invalid(format!(
                "the disk can't store that it needs level {level}"
            )));
        }
        let mut part = Vec::new();
        Mark::STATE.write(level, &mut part);
        part.extend(state);
        let mut pieces = Pieces::default();
        self.save(disk, &pieces.cut(part, PIECE_BYTES));
        while let Some(piece) = pieces.next(PIECE_BYTES) {
            self.save(disk, &piece);
        }
        Ok(())
    }

    fn save(&mut self, disk: &mut dyn Persister, part: &[u8]) {
        disk.save_part(self.saved.set, self.saved.parts, part);
        self.saved.parts += 1;
        self.saved.bytes += part.len() as u64;
    }

    /// Ends after the last part. `up_to` is the last entry that the state covers.
    ///
    /// # Errors
    /// If parts are missing.
    pub fn finish(self, disk: &mut dyn Persister, up_to: Index) -> Result<(), labgob::Error> {
        if self.saved.parts == 0 {
            return Err(labgob::Error::UnexpectedEnd);
        }
        self.saved.restore(disk, up_to);
        Ok(())
    }
}
