//! "Log matching: if two logs contain an entry with the same index and term, then the logs are
//! identical in all entries up through the given index" (figure 3, section 5.3).
//!
//! This holds if any two entries with the same index and term have equal commands, and if the
//! entries just before the two have equal terms. So the monitor keeps one table of the entries of
//! all servers, and compares each entry with this table when a server writes it.

use super::by_index::ByIndex;
use super::{Digest, Monitor, Step, digest};
use crate::{Outcome, ensure, fail};
use labrpc::NodeId;
use litemap::LiteMap;
use raft::{Index, LogId, Term};

#[derive(Clone, Copy)]
struct Entry {
    term: Term,
    digest: Digest,
    /// The term of the entry before this one. `None` until a server with both entries is seen.
    previous: Option<Term>,
    /// The first server that had the entry.
    server: NodeId,
}

#[derive(Default)]
pub struct LogMatching {
    /// The first entry seen at each index.
    first: ByIndex<Entry>,
    /// The few entries that have the same index as one in `first`, but another term.
    others: LiteMap<LogId, Entry>,
}

impl LogMatching {
    /// Returns the known entry with this index and term. If there is none, adds `new` and returns
    /// it.
    fn known(&mut self, id: LogId, new: Entry) -> &mut Entry {
        let first = self.first.place(id.index.get()).get_or_insert(new);
        if first.term == id.term { first } else { self.others.entry(id).or_insert(new) }
    }
}

impl Monitor for LogMatching {
    fn after(&mut self, step: &Step<'_>) -> Outcome {
        let Some(view) = step.view else { return Ok(()) };
        let Some(from) = step.log_changed_from() else { return Ok(()) };
        let held = view.log();
        let start = held.start.max(Index::new(from));
        let last_included = view.last_included();
        let mut previous = if start > held.start {
            view.entry(step.disk, start.prev()).map(|(term, _)| term)
        } else {
            (last_included.index.next() == start).then_some(last_included.term)
        };
        let server = step.node;
        for index in Index::span(start, held.end.prev()) {
            let Some((term, command)) = view.entry(step.disk, index) else {
                fail!(
                    "log matching",
                    "{server} says that its log has entries {}..{}, but entry {index} is missing",
                    held.start,
                    held.end
                );
            };
            let id = LogId { term, index };
            let digest = digest(command);
            let known = self.known(id, Entry { term, digest, previous, server });
            ensure!(
                known.digest == digest,
                "log matching",
                "{} and {server} have different commands in entry {id}",
                known.server
            );
            if let Some(term) = previous {
                let other = *known.previous.get_or_insert(term);
                ensure!(
                    other == term,
                    "log matching",
                    "{} and {server} both have entry {id}, but the entry before it is of {other} \
                     at {} and of {term} at {server}",
                    known.server,
                    known.server
                );
            }
            previous = Some(term);
        }
        Ok(())
    }
}
