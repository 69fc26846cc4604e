//! Tells what has led to the failure of a script: the faults, and the operations and messages that
//! concern its key or shard. It knows messages only by their `Debug` text.

use crate::Failure;
use crate::failure::without_long_runs;
use crate::property::FailureKind;
use crate::run::{Report, Testbed};
use crate::simulation::state_history::ClientCall;
use labrpc::{Event, NodeId, Record, SimTime};
use std::fmt::Write;
use std::time::Duration;

/// How many lines of each [`Topic`] a story has at most. These are the last ones.
const MAX_LINES: [usize; 4] = [10, 6, 6, 16];

/// Longer lines are cut.
const MAX_CHARS: usize = 160;

/// A request that has taken this long is told, whichever client has sent it.
const LATE: Duration = Duration::from_millis(500);

#[derive(Clone, Copy, PartialEq, Eq)]
enum Topic {
    Fault,
    Operation,
    ClientMessage,
    ServerMessage,
}

struct Line {
    topic: Topic,
    at: SimTime,
    text: String,
    /// What a repetition has in common with this line.
    gist: String,
    repetitions: usize,
}

pub(crate) struct Story {
    /// The names and the servers of the clusters.
    clusters: Vec<(String, Vec<NodeId>)>,
    calls: Vec<ClientCall>,
    /// The operation with the wrong reply, or else the one that has waited longest.
    subject: Option<ClientCall>,
    key: Option<String>,
    shard: Option<String>,
    /// Later events can't be a cause.
    end: SimTime,
}

impl Story {
    pub(crate) fn of(testbed: &impl Testbed, failure: &Failure) -> Self {
        let (calls, world) = (testbed.client_calls(), testbed.simulation().world());
        let is_unsafe = failure.kind() == FailureKind::Unsafe;
        let end = if is_unsafe { SimTime::from_nanos(failure.nanos) } else { world.now() };
        let subject = if is_unsafe {
            calls.iter().find(|it| it.ended == Some(end))
        } else {
            calls.iter().find(|it| it.ended.is_none() && world.node(it.node).is_some())
        };
        let clusters = testbed.simulation().clusters().iter();
        let clusters = clusters.map(|it| (it.name().to_string(), it.ids().collect())).collect();
        let subject = subject.cloned();
        // An operation of the master, such as `Join { groups: … }`, has no key.
        let key = subject.as_ref().and_then(|it| it.what.split_once(": "));
        let key = key.map(|(key, _)| key.to_string()).filter(|key| !key.contains(" { "));
        let mut story = Self { clusters, calls, subject, key: None, shard: None, end };
        if let Some(key) = key {
            story.set_key(testbed, key);
        }
        story
    }

    pub(crate) fn set_key(&mut self, testbed: &impl Testbed, key: String) {
        self.shard = testbed.shard_of(&key);
        self.key = Some(key);
    }

    /// Adds the story to the facts of a failure.
    #[inline]
    pub(crate) fn add_to(&self, report: &mut Report) {
        let Err(failure) = &mut report.outcome else { return };
        let trace = &report.trace[..report.trace.partition_point(|it| it.at <= self.end)];
        let mut lines = self.tell(trace);
        lines.extend(self.operations());
        if self.calls.is_empty() || lines.is_empty() {
            return;
        }
        lines.sort_by_key(|line| line.at);
        let (all, mut room) = (lines.len(), MAX_LINES);
        lines.reverse();
        lines.retain(|line| {
            let has_room = room[line.topic as usize] > 0;
            room[line.topic as usize] -= usize::from(has_room);
            has_room
        });
        let mut text = format!("\nWhat happened ({}):", self.introduction(all - lines.len()));
        for (number, line) in (1..).zip(lines.iter().rev()) {
            let mut detail = without_long_runs(&line.text);
            if let Some((end, _)) = detail.char_indices().nth(MAX_CHARS) {
                detail.replace_range(end.., " ...");
            }
            let seconds = line.at.since(SimTime::ZERO).as_secs_f64();
            let _ = write!(text, "\n{number:3}. {seconds:6.3} s  {detail}");
            if line.repetitions > 0 {
                let _ = write!(text, " ({} times)", line.repetitions + 1);
            }
        }
        failure.facts += &text;
        failure.facts += "\nThe check fails";
    }

    #[inline]
    fn introduction(&self, left_out: usize) -> String {
        let mut parts: Vec<String> = Vec::new();
        match (&self.key, &self.shard) {
            (Some(key), Some(shard)) => parts.push(format!("to {key:?} in {shard}")),
            (Some(key), None) => parts.push(format!("to {key:?}")),
            _ => {}
        }
        parts.extend(self.clusters.iter().map(|(name, ids)| format!("{name}: {}", names(ids))));
        if left_out > 0 {
            parts.push(format!("{left_out} earlier lines are left out"));
        }
        parts.join("; ")
    }

    #[inline]
    fn operations(&self) -> Vec<Line> {
        let prefix = self.key.as_ref().map(|key| format!("{key}: "));
        let mut lines = Vec::new();
        for ClientCall { node, began, ended, what, .. } in &self.calls {
            let Some(what) = prefix.as_ref().and_then(|it| what.strip_prefix(it)) else { continue };
            let (at, text) = match ended.filter(|ended| *ended <= self.end) {
                Some(at) => (at, format!("client {node} has its reply: {what}")),
                None if *began <= self.end => (*began, format!("client {node} calls {what}")),
                None => continue,
            };
            lines.push(Line {
                topic: Topic::Operation,
                at,
                text,
                gist: String::new(),
                repetitions: 0,
            });
        }
        lines
    }

    /// Returns the lines for faults and messages.
    #[inline]
    fn tell(&self, trace: &[Record]) -> Vec<Line> {
        let mut lines: Vec<Line> = Vec::new();
        // After a fault, a message that comes again gets a new line.
        let mut after_fault = 0;
        for records in trace.chunk_by(|a, b| a.at == b.at) {
            let at = records[0].at;
            let mut told = Vec::new();
            for record in records {
                if let Some(what) = fault(record) {
                    if !told.contains(&what) {
                        let text = tell_fault(&what, records);
                        let gist = String::new();
                        lines.push(Line { topic: Topic::Fault, at, text, gist, repetitions: 0 });
                        after_fault = lines.len();
                        told.push(what);
                    }
                } else if let Some(line) = self.tell_message(record) {
                    let mut recent = lines[after_fault..].iter_mut().rev().take(20);
                    match recent.find(|it| it.gist == line.gist) {
                        Some(earlier) => earlier.repetitions += 1,
                        None => lines.push(line),
                    }
                }
            }
        }
        lines
    }

    #[inline]
    fn tell_message(&self, record: &Record) -> Option<Line> {
        let (verb, from, sent, message) = match &record.event {
            Event::Deliver { from, sent, message } => ("gets", *from, *sent, message),
            Event::Drop { from, sent, message, .. } => ("misses", *from, *sent, message),
            _ => return None,
        };
        let to = record.node?;
        let party =
            |node| self.clusters.iter().find(|(_, ids)| ids.contains(&node)).map(|it| &*it.0);
        let (sender, receiver) = (party(from), party(to));
        // Groups and clerks ask the master all the time.
        let is_master = |party: Option<&str>| party.is_some_and(|it| it.starts_with("master"));
        if sender == receiver || self.key.is_some() && (is_master(sender) || is_master(receiver)) {
            return None;
        }
        let has_key = self.key.as_ref().is_some_and(|key| message.contains(&format!("{key:?}")));
        let topic = if sender.is_some() && receiver.is_some() {
            let mut shards =
                message.split(|it: char| !it.is_alphanumeric()).filter(|it| is_shard(it));
            let is_of_any_shard = shards.clone().next().is_none() || self.shard.is_none();
            let is_of_shard = shards.any(|it| Some(it) == self.shard.as_deref());
            (has_key || is_of_any_shard || is_of_shard).then_some(Topic::ServerMessage)?
        } else {
            let is_of_subject = |it: &ClientCall| [from, to].contains(&it.node) && sent >= it.began;
            let is_late = has_key && verb == "gets" && record.at.since(sent) >= LATE;
            (is_late || self.subject.as_ref().is_some_and(is_of_subject))
                .then_some(Topic::ClientMessage)?
        };
        let name = |node, party: Option<&str>| match party {
            Some(party) if self.clusters.len() > 1 => format!("{node} of {party}"),
            Some(_) => format!("{node}"),
            None => format!("client {node}"),
        };
        let text = format!("{} {verb} from {}: {message}", name(to, receiver), name(from, sender));
        let gist = format!("{receiver:?} {verb} {sender:?} {message}");
        Some(Line { topic, at: record.at, text, gist, repetitions: 0 })
    }
}

/// Returns whether a word is the name of a shard, such as `s8`.
fn is_shard(word: &str) -> bool {
    word.strip_prefix('s').is_some_and(|number| number.parse::<u16>().is_ok())
}

/// Names the fault or the repair in a record, without its nodes.
#[inline]
fn fault(record: &Record) -> Option<String> {
    Some(match &record.event {
        Event::Crash { .. } | Event::DiskLost => "crash".into(),
        Event::Boot { life: 1.. } => "restart".into(),
        Event::Pause => "pause".into(),
        Event::Resume => "end of the pause".into(),
        Event::Isolate => "isolation".into(),
        Event::Rejoin => "end of the isolation".into(),
        Event::Heal => "end of the partition".into(),
        Event::Partition { groups } => format!("partition: {groups}"),
        Event::Network { .. } => "change of the network's delays or losses".into(),
        Event::Link { now, .. } => now.clone(),
        _ => return None,
    })
}

/// Tells one fault at all nodes or links that have it in these records.
#[inline]
fn tell_fault(what: &str, records: &[Record]) -> String {
    let (mut nodes, mut links) = (Vec::new(), Vec::new());
    for record in records.iter().filter(|it| fault(it).as_deref() == Some(what)) {
        nodes.extend(record.node);
        if let (Some(from), Event::Link { to, .. }) = (record.node, &record.event) {
            links.push((from, *to));
        }
    }
    if links.is_empty() {
        return if nodes.is_empty() { what.into() } else { format!("{what} of {}", names(&nodes)) };
    }
    // The senders whose links have the same ends.
    let mut bundles: Vec<(Vec<NodeId>, String)> = Vec::new();
    for node in nodes {
        let ends: Vec<NodeId> = links.iter().filter(|it| it.0 == node).map(|it| it.1).collect();
        let ends = names(&ends);
        match bundles.iter_mut().find(|it| it.1 == ends) {
            Some((senders, _)) => senders.push(node),
            None => bundles.push((vec![node], ends)),
        }
    }
    let bundles: Vec<String> = bundles
        .iter()
        .map(|(senders, ends)| format!("from {} to {ends}", names(senders)))
        .collect();
    format!("{what}: links {}", bundles.join("; "))
}

/// Lists nodes, as in `n0, n2` or `n3-n8`.
#[inline]
pub fn names(nodes: &[NodeId]) -> String {
    let mut nodes = nodes.to_vec();
    nodes.sort_unstable();
    nodes.dedup();
    let is_range = nodes.windows(2).all(|pair| pair[0].index() + 1 == pair[1].index());
    match nodes[..] {
        [first, _, .., last] if is_range => format!("{first}-{last}"),
        _ => nodes.iter().map(ToString::to_string).collect::<Vec<_>>().join(", "),
    }
}
