//! Checks the rules for a list of servers that changes. It reads the lists from the disks, so it doesn't rely on those in Raft's memory.

use crate::node::Node;
use crate::simulation::{EventCounts, has_entry};
use crate::{Outcome, ensure};
use labrpc::{Disk, NodeId, Persister, World};
use litemap::LiteMap;
use raft::beyond::Extensions;
use raft::{Consensus, Index, LogId, Members, Status, Term, View};
use std::cmp::Ordering;

/// The property that [`ListMonitor`] checks in place of the cluster's monitor, which counts all machines.
pub(crate) const ON_MAJORITY: &str = "committed on a majority";

/// A list, and the index from which it counts.
type Listed = (Index, Members);

pub(crate) struct ListMonitor {
    /// The committed lists, beginning with that of the first servers.
    committed: Vec<Listed>,
    commit: Index,
    /// Each server's number of restarts and its status, after its last step.
    before: LiteMap<NodeId, (u32, Status)>,
    /// The candidate for which each server has voted in each term.
    votes: LiteMap<(Term, NodeId), NodeId>,
    /// Each server's latest list.
    latest: LiteMap<NodeId, Members>,
    /// The latest entry that each server has ever had. The monitor can't see the log of a server that is down.
    reached: LiteMap<NodeId, LogId>,
    pub events: EventCounts,
}

impl ListMonitor {
    pub(crate) fn new(founders: &[NodeId]) -> Self {
        let committed = vec![(Index::BEFORE_FIRST, Members::first(founders))];
        let (commit, before, votes, latest, reached, events) = Default::default();
        Self { committed, commit, before, votes, latest, reached, events }
    }

    /// Returns the latest committed list.
    pub(crate) fn committed(&self) -> &Members {
        &self.committed.last().expect("there are first servers").1
    }

    pub(crate) fn count(&mut self, event: &'static str) {
        *self.events.entry(event).or_default() += 1;
    }

    pub(crate) fn after_step(&mut self, world: &World<Node>, id: NodeId) -> Outcome {
        let Some(replica) = world.node(id).and_then(Node::any_store_replica) else { return Ok(()) };
        let raft = replica.raft();
        let (status, view) = (raft.status(), raft.view().expect("the reference has a view"));
        if let Some(candidate) = view.voted_for() {
            self.votes.insert((status.term, id), candidate);
        }
        let now = (world.life(id), status);
        let before = self.before.insert(id, now);
        if before == Some(now) {
            return Ok(());
        }
        let lists = self.lists_of(view, world.disk(id));
        let (latest, used) = (&lists[lists.len() - 1].1, raft.members(status.last.index));
        ensure!(
            used == Some(latest).filter(|it| it.version > 0),
            "the latest list counts",
            "{id} uses {}, but the list as of its entry {} is {}",
            used.map_or("the first list".into(), show),
            status.last,
            show(latest)
        );
        if self.latest.insert(id, latest.clone()).is_some_and(|it| it.version > latest.version) {
            self.count("dropped a list");
        }
        let reached = self.reached.entry(id).or_insert(status.last);
        *reached = status.last.max(*reached);
        let id_at = |index| {
            view.entry(world.disk(id), index)
                .map_or(view.last_included(), |it| LogId { term: it.0, index })
        };
        // The list as of the commit index, and the later ones.
        let open = &lists[lists.partition_point(|it| it.0 <= status.commit) - 1..];
        if status.commit > self.commit {
            self.check_commit(world, id, id_at(status.commit), &open[0].1)?;
        }
        if status.is_leader {
            if before.is_none_or(|(_, it)| !it.is_leader) {
                // A single voter can win and change the list before one sync.
                let earlier = lists.iter().rfind(|it| id_at(it.0).term < status.term);
                self.check_election(id, status.term, &earlier.unwrap_or(&lists[0]).1)?;
            }
            check_leader(id, status, open, &id_at)?;
        }
        self.commit_up_to(status.commit, lists)
    }

    /// Returns the list of a server's snapshot, and those in its log.
    fn lists_of(&self, view: &dyn View, disk: &Disk) -> Vec<Listed> {
        let covered = view.last_included().index;
        let first = self.committed.iter().rfind(|it| it.0 <= covered).cloned();
        let later = Index::span(covered.next(), view.log().end.prev())
            .filter_map(|index| Some((index, list_in(disk.record(index.get()))?)));
        first.into_iter().chain(later).collect()
    }

    fn check_election(&self, id: NodeId, term: Term, list: &Members) -> Outcome {
        ensure!(
            list.is_majority(&|voter| self.votes.get(&(term, voter)) == Some(&id)),
            "elected by a majority",
            "{id} leads {term} without the votes of a majority of {}",
            show(list)
        );
        Ok(())
    }

    /// Checks that an entry is on a majority of its own list, or of a later one: a leader uses its latest.
    fn check_commit(
        &self,
        world: &World<Node>,
        id: NodeId,
        entry: LogId,
        own: &Members,
    ) -> Outcome {
        let has_it =
            |server| self.reached.get(&server) >= Some(&entry) && has_entry(world, server, entry);
        let later = self.latest.values().filter(|it| it.version > own.version);
        ensure!(
            later.chain([own]).any(|it| it.is_majority(&has_it)),
            ON_MAJORITY,
            "{id} committed entry {entry}, but no majority of {} has it",
            show(own)
        );
        Ok(())
    }

    fn commit_up_to(&mut self, commit: Index, lists: Vec<Listed>) -> Outcome {
        let known = self.commit;
        self.commit = commit.max(known);
        for (index, list) in lists.into_iter().filter(|it| known < it.0 && it.0 <= commit) {
            let was_removed = |id| {
                self.committed().get(id).is_none()
                    && self.committed.iter().any(|it| it.1.get(id).is_some())
            };
            ensure!(
                !list.servers.iter().any(|it| was_removed(it.id)),
                "new numbers",
                "{} has the number of a removed server",
                show(&list)
            );
            let voters = |list: &Members| list.servers.iter().filter(|it| it.is_voter).count();
            match voters(&list).cmp(&voters(self.committed())) {
                Ordering::Greater => self.count("promoted a learner"),
                Ordering::Less => self.count("removed a voter"),
                Ordering::Equal => {}
            }
            self.committed.push((index, list));
        }
        Ok(())
    }
}

fn check_leader(
    id: NodeId,
    status: Status,
    open: &[Listed],
    id_at: &dyn Fn(Index) -> LogId,
) -> Outcome {
    let ((changed_at, latest), commit) = (&open[open.len() - 1], id_at(status.commit));
    ensure!(latest.is_voter(id), "only voters lead", "{id} leads {}", show(latest));
    ensure!(
        id_at(*changed_at).term < status.term || open.len() <= 2 && commit.term == status.term,
        "one change at a time",
        "{id} has appended {} in {}, but has committed only {commit}",
        show(latest),
        status.term
    );
    Ok(())
}

/// Reads the list in a record of the log: see `raft/src/encodings.rs`.
fn list_in(record: &[u8]) -> Option<Members> {
    let ((_length, list), _) =
        labgob::decode_prefix::<(u64, Members)>(record.strip_prefix(&[255])?).ok()?;
    Some(list)
}

/// Formats a list, with its learners in parentheses.
fn show(list: &Members) -> String {
    let name = |it: &raft::beyond::Member| {
        if it.is_voter { it.id.to_string() } else { format!("({})", it.id) }
    };
    format!("[{}]", list.servers.iter().map(name).collect::<Vec<_>>().join(" "))
}
