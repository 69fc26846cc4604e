//! Writes a run as one HTML page, with the package [`::viewer`]. Adds to the trace what only
//! the harness knows: roles, terms and logs of the servers, operations of clients, and the failure.

// All functions are inline. So their callers compile them, which is faster without optimisation.

use crate::client_history::{cite_conflicting, cite_stuck};
use crate::property::{FailureKind, Unsafe};
use crate::run::Report;
use crate::shard_cluster::STUCK_NOTE;
use crate::simulation::state_history::{self, ClientCall, StateChange, StateHistory};
use labrpc::{Event, NodeId, Record, SimTime};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use viewer::{Call, Failure, Lane, LogChange, Mark, Page, Role, ServerState};

/// On the labs' unreliable network, messages arrive within 34 ms, except for reordered replies.
const LATE: Duration = Duration::from_millis(34);

/// These notes aren't drawn: there are too many of them, or other marks show the same fact.
const HIDDEN_NOTES: [&str; 5] =
    ["committed", "proposed", "accepted command", "rejected command", "request"];

/// Returns the HTML page of a run.
///
/// Messages and faults come from the report's [trace](Report::trace), the servers' roles and logs
/// from its [recorded states](Report::states). `command` is the command that replays the run; the
/// page shows it. The page marks the operations that the failure cites.
///
/// ```
/// # use harness::run::Report;
/// # fn example(report: &Report) {
/// let page = harness::viewer::html(report, "lab replay initial_election_2a --seed 1");
/// assert!(page.starts_with("<!doctype html>"));
/// # }
/// ```
#[inline]
pub fn html(report: &Report, command: &str) -> String {
    let none = StateHistory::default();
    let states = report.states.as_ref().unwrap_or(&none);
    let page = Page {
        title: report.scenario.name.to_string(),
        about: report.scenario.about.to_string(),
        seed: Some(report.seed),
        fingerprint: report.fingerprint,
        command: Some(command.to_string()),
        duration: report.simulated,
        ..page(&report.trace, states, report.outcome.as_ref().err())
    };
    match &report.outcome {
        Ok(()) => page.html(),
        Err(failure) => page.html_with_marks(&marks(failure, &states.calls)),
    }
}

/// Returns the operations that a failure cites, in its order. So the text and the page agree, also
/// if a script has added to the text.
#[inline]
fn marks(failure: &crate::Failure, calls: &[ClientCall]) -> Vec<Mark> {
    let citation = |it: &ClientCall| cite_conflicting(it.node, it.began, it.ended);
    let citations: Vec<String> = calls.iter().map(citation).collect();
    let (mut marks, mut stuck) = (Vec::new(), Vec::new());
    for (start, _) in failure.facts.match_indices("client n") {
        let text = &failure.facts[start..];
        let is_stuck = |it: &ClientCall| {
            it.ended.is_none() && text.starts_with(&cite_stuck(it.node, it.began))
        };
        if let Some(call) = citations.iter().position(|it| text.starts_with(it)) {
            marks.push(if marks.is_empty() {
                Mark::WrongReply(call)
            } else {
                Mark::Conflict(call)
            });
        } else if let Some(call) = calls.iter().position(is_stuck) {
            stuck.push(Mark::Stuck(call));
        }
    }
    // These checks cite nothing, but fail as soon as the reply arrives.
    let of_one_reply = [Unsafe::Get, Unsafe::Reply, Unsafe::OwnResult, Unsafe::Configurations];
    if marks.is_empty() && of_one_reply.iter().any(|it| it.name() == failure.property) {
        let now = Some(SimTime::from_nanos(failure.nanos));
        marks.extend(calls.iter().position(|it| it.ended == now).map(Mark::WrongReply));
    }
    marks.append(&mut stuck);
    marks
}

/// Returns the page of a run, without what only the caller knows, such as its title.
#[inline]
pub(crate) fn page<'a>(
    trace: &'a [Record],
    states: &'a StateHistory,
    failure: Option<&crate::Failure>,
) -> Page<'a> {
    let calls = states.calls.iter().map(|call| Call {
        node: call.node,
        from: call.began,
        to: call.ended,
        text: &call.what,
        is_read: call.is_read,
    });
    Page {
        late: LATE,
        lanes: lanes(trace, states),
        trace: trace.iter().collect(),
        kinds: kinds(trace),
        origins: origins(trace, states),
        hidden_notes: HIDDEN_NOTES.to_vec(),
        failure: failure.map(|failure| Failure {
            property: headline(failure, trace),
            facts: failure.facts.clone(),
            event: failure.event,
            at: SimTime::from_nanos(failure.nanos),
        }),
        calls: calls.collect(),
        states: states.changes.iter().map(server_state).collect(),
        commands: &states.commands,
        is_opaque: states.is_opaque,
        ..Page::default()
    }
}

/// Says what went wrong. The name of a property says what should have held.
#[inline]
fn headline(failure: &crate::Failure, trace: &[Record]) -> String {
    let property = failure.property.as_str();
    // A script sees that a value is wrong, but the checker knows why.
    if failure.kind() == FailureKind::Unsafe
        && let Some((_, verdict)) = failure.facts.split_once("not linearizable (")
        && let Some((reason, _)) = verdict.split_once(')')
    {
        return format!("not linearizable: {reason}");
    }
    let is_stuck =
        |it: &Record| matches!(&it.event, Event::Note { what, .. } if what == STUCK_NOTE);
    let text = match property {
        _ if trace.iter().any(is_stuck) => "a move is stuck",
        "no shard is lost" => "a shard was deleted too early",
        "one group per shard" => "two groups serve one shard",
        "serves only its own shards" => "a group serves another's shard",
        "deletes moved shards" => "a group keeps a shard too long",
        "configurations one by one" => "a group skipped a configuration",
        "configurations agree" => "configurations differ",
        "replicas agree" => "replicas differ",
        "election safety" => "two leaders in one term",
        "linearizability" => "not linearizable",
        "exactly once" => "a write was lost or done twice",
        "get" => "a read got a wrong value",
        "progress" => "no progress",
        "time limit" | "step limit" => "the run took too long",
        "panic" | crate::NOT_WRITTEN | crate::ENDLESS | crate::NOT_DETERMINISTIC => property,
        _ => return format!("failed check: {property}"),
    };
    text.to_string()
}

/// Returns the lanes of all nodes in the trace.
#[inline]
fn lanes(trace: &[Record], states: &StateHistory) -> Vec<Lane> {
    let nodes_of = |record: &Record| match record.event {
        Event::Deliver { from, .. } | Event::Drop { from, .. } => record.node.max(Some(from)),
        _ => record.node,
    };
    let count = trace.iter().filter_map(nodes_of).max().map_or(0, |last| last.index() + 1);
    let mut lanes = vec![Lane { name: String::new(), cluster: None }; count];
    for cluster in &states.clusters {
        for (position, server) in cluster.servers.iter().enumerate() {
            let name = match states.clusters.len() {
                1 => format!("server {position}"),
                _ => cluster.name.clone(),
            };
            if let Some(lane) = lanes.get_mut(server.index()) {
                *lane = Lane { name, cluster: Some(cluster.name.clone()) };
            }
        }
    }
    lanes
}

/// Names the kinds of messages between Rafts, and tells heartbeats from other messages. A server
/// replies to a heartbeat at the moment when it arrives.
#[inline]
fn kinds(trace: &[Record]) -> BTreeMap<usize, &str> {
    let mut kinds = BTreeMap::new();
    let mut heartbeat_replies: BTreeSet<(Option<NodeId>, Option<NodeId>, _)> = BTreeSet::new();
    for (position, record) in trace.iter().enumerate() {
        let (Event::Deliver { from, sent, message } | Event::Drop { from, sent, message, .. }) =
            &record.event
        else {
            continue;
        };
        if message.contains("AppendEntries {") && message.contains("entries: []") {
            kinds.insert(position, "heartbeat");
            heartbeat_replies.insert((record.node, Some(*from), record.at));
        } else if heartbeat_replies.contains(&(Some(*from), record.node, *sent)) {
            kinds.insert(position, "heartbeat reply");
        } else if let Some(inner) = message.strip_prefix("Raft(") {
            let name = inner.split(|c: char| !c.is_alphanumeric()).next();
            kinds.insert(position, name.unwrap_or(inner));
        }
    }
    kinds
}

/// Returns the event that sent each message. Assumes that equal messages of the same moment arrive
/// in the order in which they were sent.
#[inline]
fn origins(trace: &[Record], states: &StateHistory) -> BTreeMap<usize, u64> {
    let mut steps: BTreeMap<_, Vec<u64>> = BTreeMap::new();
    for it in &states.sent {
        steps.entry((it.from, Some(it.to), it.at, &it.text)).or_default().push(it.event);
    }
    let mut origins = BTreeMap::new();
    for (position, record) in trace.iter().enumerate() {
        let (Event::Deliver { from, sent, message } | Event::Drop { from, sent, message, .. }) =
            &record.event
        else {
            continue;
        };
        let Some(events) = steps.get_mut(&(*from, record.node, *sent, message)) else { continue };
        // A message that is lost at once overtakes those of earlier steps.
        let is_lost_at_once = matches!(record.event, Event::Drop { .. }) && *sent == record.at;
        let latest = events.iter().rposition(|event| *event < record.number).unwrap_or(0);
        let which = if is_lost_at_once { latest } else { 0 };
        origins.insert(position, events[which]);
        // The last one stays for a duplicate.
        if events.len() > 1 {
            events.remove(which);
        }
    }
    origins
}

#[inline]
fn server_state(change: &StateChange) -> ServerState {
    let state = &change.state;
    ServerState {
        event: change.event,
        node: change.node,
        role: match state.role {
            state_history::Role::Follower => Role::Follower,
            state_history::Role::Candidate => Role::Candidate,
            state_history::Role::Leader => Role::Leader,
        },
        term: state.term.get(),
        vote: state.vote,
        leader: state.leader,
        commit: state.commit.get(),
        applied: state.applied.get(),
        snapshot: (state.covered.index.get(), state.covered.term.get()),
        last: state.last.index.get(),
        log: change.log.as_ref().map(|log| LogChange {
            from: log.from.get(),
            entries: log.entries.iter().map(|(term, command)| (term.get(), *command)).collect(),
        }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn heartbeats_are_told_from_other_messages() {
        let (a, b) = (NodeId::new(0), NodeId::new(1));
        let at = SimTime::from_nanos;
        let deliver = |from: NodeId, to: NodeId, sent, arrives, message: &str| Record {
            number: arrives,
            at: at(arrives),
            node: Some(to),
            event: Event::Deliver { from, sent: at(sent), message: message.to_string() },
        };
        let trace = [
            deliver(a, b, 1, 5, "AppendEntries { term: t1, entries: [], commit: 0 }"),
            deliver(b, a, 5, 9, "AppendEntriesReply { term: t1 }"),
            deliver(a, b, 9, 12, "Raft(AppendEntries { term: t1, entries: [t1 \"x\"] })"),
            deliver(b, a, 12, 15, "Raft(AppendEntriesReply { term: t1 })"),
            deliver(b, a, 12, 16, "Client(Request(Request { seq: 1 }))"),
        ];
        let kinds: Vec<_> = kinds(&trace).into_iter().collect();
        let expected = ["heartbeat", "heartbeat reply", "AppendEntries", "AppendEntriesReply"];
        assert_eq!(kinds, expected.into_iter().enumerate().collect::<Vec<_>>());
    }
}
