//! "Log matching: if two logs contain an entry with the same index and term, then the logs are
//! identical in all entries up through the given index" (figure 3, section 5.3).
//!
//! 1. Two logs have the same entry, but differ in its command or before it.
//! 2. One of the servers leads. Its consistency check passes at that entry, so it repairs nothing.
//! 3. Both servers apply their own commands.
//!
//! The property holds if any two entries with the same index and term have equal commands, and if the
//! entries just before the two have equal terms. So the monitor keeps one table of the entries of
//! all servers, and compares each entry with this table when a server writes it. The last entry
//! of a snapshot counts as the entry before the log, so a new snapshot is compared too.

use super::by_index::ByIndex;
use super::{Digest, Monitor, Step, digest};
use crate::property::Unsafe;
use crate::{Outcome, ensure, fail};
use labrpc::NodeId;
use litemap::LiteMap;
use raft::{Index, LogId, Term, View};

#[derive(Clone, Copy)]
struct Entry {
    term: Term,
    digest: Digest,
    /// The term of the entry before this one, and the first server that had both. `None` until such
    /// a server is seen.
    previous: Option<(Term, NodeId)>,
    /// The first server that had the entry.
    server: NodeId,
}

#[derive(Default)]
pub(crate) struct LogMatching {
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

    /// Fails if a server's log contradicts its snapshot.
    fn check_snapshot(&mut self, step: &Step<'_>, view: &dyn View) -> Outcome {
        let (server, snapshot) = (step.node, view.last_included());
        let contradicts = |entry: LogId| {
            fail!(
                Unsafe::LogMatching,
                "the snapshot of {server} ends at {snapshot}, but it keeps entry {entry} of \
                 another log. Keep entries only if the log has the snapshot's last entry, with the \
                 same term"
            )
        };
        if let Some((term, _)) = view.entry(step.disk, snapshot.index)
            && snapshot != LogId::BEFORE_FIRST
            && term != snapshot.term
        {
            return contradicts(LogId { term, index: snapshot.index });
        }
        let index = snapshot.index.next();
        let Some((term, command)) = view.entry(step.disk, index) else { return Ok(()) };
        let id = LogId { term, index };
        let known = self.known(id, Entry { term, digest: digest(command), previous: None, server });
        if term < snapshot.term || known.previous.is_some_and(|(it, _)| it != snapshot.term) {
            return contradicts(id);
        }
        Ok(())
    }
}

/// Names the server that had an entry first, in a sentence about `server`.
fn subject(first: NodeId, server: NodeId) -> String {
    if first == server { "it".to_string() } else { first.to_string() }
}

impl Monitor for LogMatching {
    fn after(&mut self, step: &Step<'_>) -> Outcome {
        let Some(view) = step.view else { return Ok(()) };
        if step.is_tentative_leader() {
            return Ok(());
        }
        let (held, last_included) = (view.log(), view.last_included());
        let from = step.log_changed_from();
        if step.disk.writes().snapshot || from.is_some_and(|it| it <= held.start.get()) {
            self.check_snapshot(step, view)?;
        }
        let Some(from) = from else { return Ok(()) };
        let start = held.start.max(Index::new(from));
        let mut previous = if start > held.start {
            view.entry(step.disk, start.prev()).map(|(term, _)| term)
        } else {
            (last_included.index.next() == start).then_some(last_included.term)
        };
        let server = step.node;
        for index in Index::span(start, held.end.prev()) {
            let Some((term, command)) = view.entry(step.disk, index) else {
                fail!(
                    Unsafe::LogMatching,
                    "{server} says that its log has entries {}..{}, but entry {index} is missing",
                    held.start,
                    held.end
                );
            };
            let id = LogId { term, index };
            let digest = digest(command);
            let known = self.known(id, Entry { term, digest, previous: None, server });
            ensure!(
                known.digest == digest,
                Unsafe::LogMatching,
                "{server} has another command in entry {id} than {} had there before",
                subject(known.server, server)
            );
            if let Some(term) = previous {
                let (other, first) = *known.previous.get_or_insert((term, server));
                ensure!(
                    other == term,
                    Unsafe::LogMatching,
                    "{server} has entry {id} after an entry of {term}, but {} had it after an \
                     entry of {other}",
                    subject(first, server)
                );
            }
            previous = Some(term);
        }
        Ok(())
    }
}
