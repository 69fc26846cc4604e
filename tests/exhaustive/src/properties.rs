//! The five safety properties of figure 3 of the Raft paper.

use super::server::Server;
use harness::{Outcome, ensure};
use labrpc::{NodeId, Persister};
use raft::beyond::Extensions;
use raft::{Index, LogId, Members};

/// The part of a server's state on which the properties depend. The properties are checked when this
/// part changes.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Observation {
    pub me: NodeId,
    pub term: u64,
    pub is_leader: bool,
    /// The number of messages that the server refused as invalid.
    pub refused: u64,
    /// The index of the last entry in the server's snapshot.
    pub covered: u64,
    /// The index of the first entry in the server's log.
    first: u64,
    /// The term and the command of each entry in the server's log.
    log: Vec<(u64, u8)>,
    /// Whether the server has a [`raft::View`], which shows its log.
    has_view: bool,
    /// The commands that the server's service has applied.
    pub applied: Vec<u8>,
    /// The last entry, and the latest list, if the servers have changed.
    pub listed: Option<(LogId, Members)>,
}

/// How many more events of each kind may happen; `None` for any number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Budget {
    pub elections: Option<u8>,
    pub heartbeats: Option<u8>,
    pub crashes: u8,
    pub snapshots: u8,
    pub lost_disks: u8,
    pub commands: u8,
    pub changes: u8,
}

/// The past events on which properties depend, and the number of events that may still happen.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct History {
    /// The leader of each term, from term 1; `None` if the term has had no leader.
    leaders: Vec<Option<NodeId>>,
    /// For each index from 1, the command that servers have applied there, and the lowest term in which
    /// a server had applied it.
    applied: Vec<(u8, u64)>,
    /// The number of commands proposed, with those of changes.
    pub proposed: u8,
    /// The number of events that may still happen.
    pub left: Budget,
}

impl Budget {
    /// Returns whether this budget allows everything that `other` allows.
    fn covers(self, other: Self) -> bool {
        let left = |it: Option<u8>| it.unwrap_or(u8::MAX);
        left(self.elections) >= left(other.elections)
            && left(self.heartbeats) >= left(other.heartbeats)
            && self.crashes >= other.crashes
            && self.snapshots >= other.snapshots
            && self.lost_disks >= other.lost_disks
            && self.commands >= other.commands
            && self.changes >= other.changes
    }
}

impl Observation {
    pub(crate) fn of<C: Extensions>(server: &Server<C>) -> Self {
        let (status, view) = (server.raft.status(), server.raft.view());
        let mut observation = Self {
            me: server.me,
            term: status.term.get(),
            is_leader: status.is_leader,
            refused: status.refused,
            covered: 0,
            first: 1,
            log: Vec::new(),
            has_view: view.is_some(),
            applied: server.applied.clone(),
            listed: server.raft.members(status.last.index).map(|it| (status.last, it.clone())),
        };
        if let Some(view) = view {
            let disk = &server.disk as &dyn Persister;
            let held = view.log();
            observation.covered = view.last_included().index.get();
            observation.first = held.start.get();
            observation.log = Index::span(held.start, held.end.prev())
                .map_while(|index| view.entry(disk, index))
                .map(|(term, command)| (term.get(), command.first().copied().unwrap_or(b'?')))
                .collect();
        }
        observation
    }

    fn entry(&self, index: u64) -> Option<(u64, u8)> {
        self.log.get(usize::try_from(index.checked_sub(self.first)?).ok()?).copied()
    }

    fn end(&self) -> u64 {
        self.first + self.log.len() as u64
    }

    /// Formats the log, for example as `[1@t1 a, 2@t3 b]`.
    fn log_text(&self) -> String {
        let entry = |(index, (term, command)): (u64, &(u64, u8))| {
            format!("{index}@t{term} {}", char::from(*command))
        };
        let entries: Vec<String> = (self.first..).zip(&self.log).map(entry).collect();
        format!("[{}]", entries.join(", "))
    }
}

impl History {
    /// Creates an empty history for terms up to `terms`.
    pub(crate) fn new(terms: u8, left: Budget) -> Self {
        let leaders = vec![None; terms.into()];
        Self { leaders, applied: Vec::new(), proposed: 0, left }
    }

    /// Returns whether every failure that can follow `other` can follow this history too. That is so if
    /// this history allows at least as many events as `other`, and has all its facts.
    pub(crate) fn covers(&self, other: &Self) -> bool {
        let mut leaders = self.leaders.iter().zip(&other.leaders);
        let mut applied = self.applied.iter().zip(&other.applied);
        self.proposed == other.proposed
            && self.left.covers(other.left)
            && leaders.all(|(it, other)| other.is_none() || it == other)
            && self.applied.len() >= other.applied.len()
            && applied.all(|(it, other)| it.0 == other.0 && it.1 <= other.1)
    }

    /// Returns whether a server has been a leader.
    pub(crate) fn has_led(&self, server: NodeId) -> bool {
        self.leaders.contains(&Some(server))
    }

    /// Checks all properties after a step that changed the observation of one server. `others` has the
    /// observations of the other servers.
    pub(crate) fn check<'a>(
        &mut self,
        before: &Observation,
        after: &'a Observation,
        others: impl Iterator<Item = &'a Observation> + Clone,
    ) -> Outcome {
        let (me, refused) = (after.me, after.refused);
        ensure!(refused == 0, "no message refused", "{me} has refused {refused} messages");
        self.election_safety(after)?;
        leader_append_only(before, after)?;
        self.state_machine_safety(after)?;
        for other in others.clone() {
            log_matching(after, other)?;
        }
        if after.listed != before.listed {
            some_server_can_win(&others.clone().chain([after]).collect::<Vec<_>>())?;
        }
        for leader in others.chain([after]).filter(|it| it.is_leader && it.has_view) {
            self.leader_completeness(leader)?;
        }
        Ok(())
    }

    /// "At most one leader can be elected in a given term."
    fn election_safety(&mut self, after: &Observation) -> Outcome {
        if !after.is_leader {
            return Ok(());
        }
        let Observation { me, term, .. } = *after;
        ensure!(term > 0, "election safety", "{me} is leader of term 0");
        let at = usize::try_from(term - 1).unwrap_or(usize::MAX);
        // Only a Raft that skips terms gets beyond the bound.
        let Some(known) = self.leaders.get_mut(at) else { return Ok(()) };
        let first = *known.get_or_insert(me);
        ensure!(first == me, "election safety", "{first} and {me} are both leaders of term {term}");
        Ok(())
    }

    /// "If a server has applied a log entry at a given index to its state machine, no other server will
    /// ever apply a different log entry for the same index."
    fn state_machine_safety(&mut self, after: &Observation) -> Outcome {
        for (index, &command) in (1..).zip(&after.applied) {
            ensure!(
                (b'a'..b'a' + self.proposed).contains(&command),
                "state machine safety",
                "{} applied a command that was not proposed",
                after.me
            );
            let Some((first, term)) = self.applied.get_mut(index - 1) else {
                self.applied.push((command, after.term));
                continue;
            };
            ensure!(
                *first == command,
                "state machine safety",
                "{} applied {} at index {index}, where {} was applied before",
                after.me,
                char::from(command),
                char::from(*first)
            );
            *term = after.term.min(*term);
        }
        Ok(())
    }

    /// "If a log entry is committed in a given term, then that entry will be present in the logs of the
    /// leaders for all higher-numbered terms."
    fn leader_completeness(&self, leader: &Observation) -> Outcome {
        for (index, &(command, term)) in (1..).zip(&self.applied) {
            let has_entry = index <= leader.covered
                || leader.entry(index).is_some_and(|(_, found)| found == command);
            ensure!(
                has_entry || leader.term <= term,
                "leader completeness",
                "{} leads term {} without entry {index} ({}), which was applied in term {term}; its \
                 log is {}",
                leader.me,
                leader.term,
                char::from(command),
                leader.log_text()
            );
        }
        Ok(())
    }
}

/// "A leader never overwrites or deletes entries in its log; it only appends new entries."
fn leader_append_only(before: &Observation, after: &Observation) -> Outcome {
    if !(before.is_leader && after.is_leader && before.term == after.term) {
        return Ok(());
    }
    let is_kept = (before.first.max(after.first)..before.end())
        .all(|index| before.entry(index) == after.entry(index));
    ensure!(
        is_kept,
        "leader append-only",
        "{} changed its log while it led term {}, from {} to {}",
        after.me,
        after.term,
        before.log_text(),
        after.log_text()
    );
    Ok(())
}

/// "If two logs contain an entry with the same index and term, then the logs are identical in all
/// entries up through the given index."
fn log_matching(a: &Observation, b: &Observation) -> Outcome {
    let both = a.first.max(b.first)..a.end().min(b.end());
    let term = |server: &Observation, index| server.entry(index).map(|(term, _)| term);
    let Some(agreed) = both.clone().rfind(|&index| term(a, index) == term(b, index)) else {
        return Ok(());
    };
    ensure!(
        (both.start..=agreed).all(|index| a.entry(index) == b.entry(index)),
        "log matching",
        "{} has the log {}, but {} has {}",
        a.me,
        a.log_text(),
        b.me,
        b.log_text()
    );
    Ok(())
}

/// If a majority of each server's list runs, one of these servers can win an election.
fn some_server_can_win(servers: &[&Observation]) -> Outcome {
    let listed = || servers.iter().filter_map(|it| Some((it.me, it.listed.as_ref()?)));
    for set in 0..1 << servers.len() {
        let runs = |id: NodeId| set >> id.index() & 1 == 1 && listed().any(|it| it.0 == id);
        let can_win = |(me, (last, list)): (NodeId, &(LogId, Members))| {
            let votes = |id| runs(id) && listed().any(|it| it.0 == id && it.1.0 <= *last);
            runs(me) && list.is_voter(me) && list.is_majority(&votes)
        };
        ensure!(
            listed().any(can_win)
                || listed().any(|it| !it.1.1.is_majority(&runs))
                || listed().count() == 0,
            "some server can win",
            "{:?} are a majority of each list, but none of them gets enough votes",
            listed().map(|it| it.0).filter(|it| runs(*it)).collect::<Vec<_>>()
        );
    }
    Ok(())
}
