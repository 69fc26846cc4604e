//! Real servers in this process.

use crate::flags::Flags;
use replicated::{Builder, Machine, Pending, Replica};
use std::path::PathBuf;
use std::time::{Duration, Instant};
use support::ports::free_port;

/// Only a test that fails waits for this long.
pub const LONG: Duration = Duration::from_secs(120);

pub struct Cluster {
    folder: tempfile::TempDir,
    pub peers: Vec<String>,
}

impl Cluster {
    pub fn new(servers: usize) -> Self {
        let peers = (free_port()..).take(servers).map(|port| format!("127.0.0.1:{port}")).collect();
        Self { folder: tempfile::tempdir().unwrap(), peers }
    }

    pub fn path(&self, id: usize) -> PathBuf {
        self.folder.path().join(id.to_string())
    }

    pub fn builder<M: Machine>(&self, id: usize) -> Builder<M> {
        Replica::builder(id, &self.peers).data(self.path(id)).timeout(LONG).log_limit(64 << 10)
    }

    pub fn start(&self, id: usize) -> Replica<Flags> {
        self.builder(id).start(Flags::default()).unwrap()
    }
}

#[track_caller]
pub fn get<T>(mut pending: Pending<T>) -> T {
    pending.wait_timeout(LONG).expect("a result in time").unwrap()
}

#[track_caller]
pub fn until<T>(mut attempt: impl FnMut() -> Option<T>) -> T {
    let began = Instant::now();
    loop {
        if let Some(result) = attempt() {
            return result;
        }
        assert!(began.elapsed() < LONG, "no progress");
        std::thread::sleep(Duration::from_millis(10));
    }
}

/// Waits until a snapshot has all operations that are answered.
pub fn wait_for_snapshot<M: Machine>(server: &Replica<M>) {
    get(server.read(|_| ()));
    // Each later leader adds an entry that changes nothing, and causes no snapshot.
    let (applied, began) = (server.status().applied, Instant::now());
    let enough = || {
        applied.saturating_sub(if began.elapsed() < LONG / 4 { 0 } else { server.status().term })
    };
    until(|| {
        let metrics = server.metrics();
        let index = metrics.lines().find_map(|it| it.strip_prefix("kvraft_snapshot_index "))?;
        (index.parse::<u64>().unwrap() >= enough()).then_some(())
    });
}
