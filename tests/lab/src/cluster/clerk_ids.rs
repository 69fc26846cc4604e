//! The node IDs of clerks.
//!
//! A solution may rely on a node ID meaning one clerk, for example with replies that carry only the
//! number of the operation. So no ID is used twice, not even after a restart. Otherwise:
//!
//! 1. The clerk n4 sends its first operation to the leader, and its process is killed.
//! 2. The process restarts. A new clerk n4 sends its own first operation.
//! 3. The leader replies to the old operation, and the new clerk takes that for its result.

use super::layout::Layout;
use labrpc::NodeId;
use std::fs::File;
use std::io::Write;
use std::path::Path;

/// Hands out the IDs for the clerks in one server's process.
pub(crate) struct ClerkIds {
    layout: Layout,
    server: u16,
    /// Has one byte for each ID that was handed out. A crash can't leave half of a byte.
    file: File,
    used: u64,
}

impl ClerkIds {
    /// Opens or creates the file that counts the clerks of a server.
    pub(crate) fn open(path: &Path, layout: Layout, server: u16) -> Result<Self, String> {
        let failed = |error| format!("can't use {}: {error}", path.display());
        let file = File::options().create(true).append(true).open(path).map_err(failed)?;
        let used = file.metadata().map_err(failed)?.len();
        Ok(Self { layout, server, file, used })
    }

    /// Returns an ID that no clerk of this cluster has had.
    pub(crate) fn take(&mut self) -> Result<NodeId, String> {
        let number = (self.used + 1) * u64::from(self.layout.servers()) + u64::from(self.server);
        let Ok(number) = u16::try_from(number) else {
            return Err(format!(
                "this server has created {} clerks, and has no node ID for another one. Use the \
                 port of another server, or stop the cluster and delete its data directory",
                self.used
            ));
        };
        let failed = |error| format!("can't save the ID of a new clerk: {error}. Check the disk");
        self.file.write_all(b".").map_err(failed)?;
        self.used += 1;
        self.file.sync_data().map_err(failed)?;
        Ok(NodeId::new(number))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn no_id_is_used_twice_after_restarts() {
        check_ids(Layout::Single);
        check_ids(Layout::Sharded);
    }

    fn check_ids(layout: Layout) {
        let folder = tempfile::tempdir().unwrap();
        let mut seen: BTreeSet<NodeId> = (0..layout.servers()).map(NodeId::new).collect();
        for _restart in 0..3 {
            for server in 0..layout.servers() {
                let path = folder.path().join(server.to_string());
                let mut ids = ClerkIds::open(&path, layout, server).unwrap();
                for id in [ids.take().unwrap(), ids.take().unwrap()] {
                    assert!(seen.insert(id), "{id}");
                    assert_eq!(layout.host_of(id), NodeId::new(server));
                }
            }
        }
    }

    #[test]
    fn ids_do_not_wrap_around() {
        let file = tempfile::NamedTempFile::new().unwrap();
        file.as_file().set_len(21_843).unwrap();
        let mut ids = ClerkIds::open(file.path(), Layout::Single, 2).unwrap();
        assert_eq!(ids.take(), Ok(NodeId::new(65_534)));
        assert!(ids.take().unwrap_err().contains("has created 21844 clerks"));
    }
}
