//! What other packages of this workspace need beyond the public interface. All of it may change in
//! any version.
//!
//! | user | what it needs |
//! |---|---|
//! | `golab` | [`Foreign`], [`note_at_end`] |
//! | `lab` | [`read_printed_with`] |
//! | `scenarios` | [`add_note`], [`names`], [`run_and_examine`], [`UNDECIDED`] |
//! | `scenarios`, with the feature `lab2` | `ManualCluster` |
//! | `lab`, with the feature `play` | `ManualCluster`, and its `Listener` |

pub use crate::failure::UNDECIDED;
#[cfg(feature = "lab2")]
pub use crate::raft_cluster::manual::{Action, Listener, ManualCluster, Sent};
pub use crate::run::run_and_examine;
pub use crate::simulation::printed::read_printed_with;
pub use crate::story::names;

use crate::node::AnyMessage;
use crate::simulation::Simulation;
use labrpc::{Codec, Event, Record, Wire};
use raft::Index;
use std::any::Any;

/// A solution in another language. Its logs are opaque, and its master's changes have no replies.
/// The methods select it for a lab.
#[derive(Clone, Copy, Debug)]
pub struct Foreign {
    /// Encodes the messages of all nodes.
    pub codec: Codec<AnyMessage>,
    /// Sets up each simulation, before its first node starts.
    pub prepare: fn(&mut Simulation),
    /// Clients that work for a fixed time pause before each operation: for at most this time,
    /// multiplied by their number. An operation costs far more CPU time than in Rust.
    pub pause_ms: u64,
}

impl Foreign {
    /// Hides the type of a message.
    pub fn message(message: impl Wire + 'static) -> AnyMessage {
        AnyMessage::new(message)
    }
}

/// Adds a note after the last record, unless the trace or the detail is empty.
pub fn note_at_end(trace: &mut Vec<Record>, what: &str, detail: String) {
    if let Some(last) = trace.last()
        && !detail.is_empty()
    {
        trace.push(Record {
            event: Event::Note { what: what.into(), detail },
            node: None,
            ..*last
        });
    }
}

/// Adds a note after the records of its event, unless the trace begins later.
pub fn add_note(trace: &mut Vec<Record>, note: Record) {
    let at = trace.partition_point(|record| record.number <= note.number);
    if at > 0 {
        trace.insert(at, note);
    }
}

/// The replica in a server of this workspace's store, which labs don't compile.
pub trait AnyStoreReplica: Any {
    /// Returns the last entry of a snapshot, while the replica has the state of that snapshot.
    fn snapshot_of_state(&self) -> Option<Index>;

    /// Returns all that must be the same in replicas that have applied the same entries.
    fn state(&self) -> Vec<u8>;
}
