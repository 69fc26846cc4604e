//! What fits on a disk. Simulations use the same rules.

/// The space of a server's disk, in bytes.
#[derive(Clone, Copy, Debug, Default)]
pub struct Space {
    /// What no file has.
    pub free: u64,
    /// What the files of snapshots have beside the last snapshot.
    pub snapshot_room: u64,
    /// How large the next snapshot can be: as the last one and the log together.
    pub next_snapshot: u64,
}

impl Space {
    /// Returns how much the next snapshot lacks. Unless that is nothing, the disk is nearly full.
    pub fn missing(self) -> u64 {
        self.next_snapshot.saturating_sub(self.free.saturating_add(self.snapshot_room))
    }

    /// Returns the length of the longest command that fits into the log and into the next snapshot.
    /// The files of the log have `log_room` unused bytes beside their reserve.
    pub fn max_command(self, log_room: u64) -> u64 {
        let unused = self.free.saturating_add(self.snapshot_room).saturating_add(log_room);
        unused.saturating_sub(self.next_snapshot) / 2
    }
}
