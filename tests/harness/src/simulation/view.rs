//! Checks that the state which a server shows of its Raft is plausible.
//!
//! Monitors rely on what a Raft shows. If a server showed an empty log, they would miss its errors.
//! If it showed a wrong one, they would report errors that it doesn't have.

use super::replica::Replica;
use crate::property::Rule;
use crate::{Outcome, ensure, fail};
use labrpc::{Disk, NodeId, Persister};
use raft::{Status, View};

/// Fails if a server hides the state of its Raft.
pub(crate) fn require_view(id: NodeId, replica: Option<&dyn Replica>) -> Outcome {
    let missing = match replica {
        None => "`LabServer::replica`",
        Some(replica) if replica.view().is_none() => "`Consensus::view`",
        Some(_) => return Ok(()),
    };
    fail!(
        Rule::View,
        "{id}'s {missing} returned `None`, but grading needs it to check the server's log"
    )
}

/// Compares the state that a server shows with its status and its disk.
pub(crate) fn check_view(id: NodeId, status: Status, view: &dyn View, disk: &Disk) -> Outcome {
    let (log, last_included) = (view.log(), view.last_included());
    let last = status.last;
    ensure!(
        log.start <= log.end && log.end == last.index.next(),
        Rule::View,
        "{id}'s `View::log` is {}..{}, but the last entry in its status is {last}",
        log.start,
        log.end
    );
    ensure!(
        log.start <= last_included.index.next(),
        Rule::View,
        "{id}'s snapshot ends at {last_included} and its log starts at {}: entries are missing \
         between them",
        log.start
    );
    // A Raft may save its snapshot later, or in another place.
    ensure!(
        last_included.index <= status.commit || !disk.snapshot().is_empty(),
        Rule::View,
        "{id}'s `View::last_included` is {last_included}, but its commit index is {}, and there is \
         no snapshot on its disk",
        status.commit
    );
    if log.start < log.end {
        let term = view.entry(disk, last.index).map(|(term, _)| term);
        ensure!(
            term == Some(last.term),
            Rule::View,
            "{id}'s `View::entry` returned {} at index {}, but the last entry in its status is {last}",
            term.map_or("nothing".to_string(), |term| format!("an entry of {term}")),
            last.index
        );
    }
    ensure!(
        !status.is_leader || view.voted_for() == Some(id),
        Rule::View,
        "{id} leads {}, but its `View::voted_for` isn't {id}",
        status.term
    );
    Ok(())
}
