//! Replaces the disks of a group that is down with those of a new cluster.

use super::Cluster;
use kvraft_engine::{OfflineReplica, Restore};
use kvraft_store::Store;
use labrpc::Disk;

/// The note that counts restores.
pub(crate) const RESTORED: &str = "backup is restored";

impl Cluster<'_> {
    /// Does what `kvraft backup --folder` and `kvraft restore` do, if all servers are down.
    pub(super) fn restore(&mut self) {
        let servers = self.case.group(0);
        if servers.iter().any(|id| self.world.node(*id).is_some()) {
            return;
        }
        let replicas =
            servers.iter().map(|id| OfflineReplica::new(*id, self.world.disk(*id).clone()));
        let latest = replicas.max_by_key(OfflineReplica::last).expect("a group has servers");
        let state = latest.state(Store::large(usize::MAX), false).expect("the disk is intact");
        let (mut disk, mut restore) = (Disk::default(), Restore::new(Store::large(usize::MAX)));
        let add = |part: &[u8]| restore.add(&mut disk, part).map_err(std::io::Error::other);
        state.save(add).expect("the backup is valid");
        restore.finish(&mut disk, latest.last().index).expect("the backup is complete");
        for id in servers {
            self.world.replace_disk(id, disk.clone());
        }
        *self.wires.notes.entry(RESTORED).or_default() += 1;
    }
}
