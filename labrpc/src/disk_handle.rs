//! A disk that a library can own.

// The functions are inline, so that only programs that use them compile them.

use crate::persister::{Disk, Persister};
use std::fmt;
use std::ops::Range;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// A node's disk for a library that owns its storage, and so can't borrow
/// [`Context::disk`](crate::Context::disk).
///
/// Open it when the node boots, give the library a clone, and [`flush`](Self::flush) it at the end
/// of each step. That makes the writes one by one, so a crash can still come between any two.
/// A crash loses all that isn't flushed. The handle has a copy of the data in memory, so it doesn't
/// see later writes that go to the disk directly. Ask the disk itself what is durable, and whether
/// it has room.
///
/// ```
/// use labrpc::{CrashPoint, DiskHandle, Network, Persister, World};
/// let mut world = World::new(1, Network::reliable());
/// let node = world.add(|_| ());
/// world.crash(node, CrashPoint::AfterWrites(1));
/// world.poke(node, |(), cx| {
///     let disk = DiskHandle::open(cx.disk);
///     let storage = disk.clone(); // for the library
///     storage.append(1, b"survives");
///     storage.append(2, b"does not");
///     assert_eq!(disk.log(), 1..3);
///     disk.flush(cx.disk);
/// });
/// assert_eq!(world.disk(node).log(), 1..2);
/// ```
#[derive(Clone)]
pub struct DiskHandle(Arc<Mutex<Cache>>);

struct Cache {
    disk: Disk,
    unflushed: Vec<Write>,
}

enum Write {
    State(Vec<u8>),
    Snapshot(Vec<u8>),
    Append(u64, Vec<u8>),
    Truncate(u64),
    Trim(u64),
}

impl Write {
    #[inline]
    fn apply(&self, disk: &mut dyn Persister) {
        match self {
            Self::State(bytes) => disk.save_state(bytes),
            Self::Snapshot(bytes) => disk.save_snapshot(bytes),
            Self::Append(index, record) => disk.append(*index, record),
            Self::Truncate(from) => disk.truncate(*from),
            Self::Trim(below) => disk.trim(*below),
        }
    }
}

impl DiskHandle {
    /// Reads the state, the snapshot and the log of a disk.
    #[inline]
    pub fn open(source: &dyn Persister) -> Self {
        let mut disk = Disk::default();
        disk.save_state(source.state());
        disk.save_snapshot(source.snapshot());
        // An empty log has a start too.
        disk.append(source.log().start, &[]);
        disk.truncate(source.log().start);
        for index in source.log() {
            disk.append(index, source.record(index));
        }
        Self(Arc::new(Mutex::new(Cache { disk, unflushed: Vec::new() })))
    }

    /// Passes the writes of all clones on to the node's disk, in their order.
    #[inline]
    pub fn flush(&self, disk: &mut dyn Persister) {
        let mut cache = self.cache();
        cache.disk.begin_step();
        for write in cache.unflushed.drain(..) {
            write.apply(disk);
        }
    }

    /// See [`Persister::state`].
    #[inline]
    pub fn state(&self) -> Vec<u8> {
        self.cache().disk.state().to_vec()
    }

    /// See [`Persister::save_state`].
    #[inline]
    pub fn save_state(&self, bytes: &[u8]) {
        self.write(Write::State(bytes.to_vec()));
    }

    /// See [`Persister::snapshot`].
    #[inline]
    pub fn snapshot(&self) -> Vec<u8> {
        self.cache().disk.snapshot().to_vec()
    }

    /// See [`Persister::save_snapshot`].
    #[inline]
    pub fn save_snapshot(&self, bytes: &[u8]) {
        self.write(Write::Snapshot(bytes.to_vec()));
    }

    /// See [`Persister::log`].
    #[inline]
    pub fn log(&self) -> Range<u64> {
        self.cache().disk.log()
    }

    /// See [`Persister::record`].
    #[inline]
    pub fn record(&self, index: u64) -> Vec<u8> {
        self.cache().disk.record(index).to_vec()
    }

    /// See [`Persister::append`].
    #[inline]
    pub fn append(&self, index: u64, record: &[u8]) {
        self.write(Write::Append(index, record.to_vec()));
    }

    /// See [`Persister::truncate`].
    #[inline]
    pub fn truncate(&self, from: u64) {
        self.write(Write::Truncate(from));
    }

    /// See [`Persister::trim`].
    #[inline]
    pub fn trim(&self, below: u64) {
        self.write(Write::Trim(below));
    }

    #[inline]
    fn write(&self, write: Write) {
        let mut cache = self.cache();
        write.apply(&mut cache.disk);
        cache.unflushed.push(write);
    }

    #[inline]
    fn cache(&self) -> MutexGuard<'_, Cache> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl fmt::Debug for DiskHandle {
    #[inline]
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("DiskHandle").field("log", &self.log()).finish_non_exhaustive()
    }
}
