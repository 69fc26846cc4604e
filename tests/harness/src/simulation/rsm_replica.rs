//! Shows the server of any replicated service to the monitors.

use super::{ApplyRecords, RecordingRaft, Replica};
use kvraft::rsm::{Server, Service};
use raft::{Consensus, Status, View};

impl<S: Service, R: Consensus> Replica for Server<S, RecordingRaft<R>> {
    fn status(&self) -> Status {
        Consensus::status(self.raft())
    }

    fn view(&self) -> Option<&dyn View> {
        Consensus::view(self.raft())
    }

    fn apply_records(&self) -> &ApplyRecords {
        self.raft().apply_records()
    }

    fn refused(&self) -> u64 {
        self.refused()
    }

    fn unfinished_reads(&self) -> u64 {
        self.raft().unfinished_reads()
    }
}
