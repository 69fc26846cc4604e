//! A run as JSON for the page. `page/data.js` and `page/servers.js` read these fields.

use crate::faults::{FaultPeriod, FaultTracker};
use crate::messages::{Kinds, NameTable, duplicated_messages};
use crate::page::{Call, Failure, Lane, Mark, Page, Role, ServerState};
use labrpc::{Event, NodeId, Record, SimTime};
use serde::{Serialize, Serializer};

/// A run. Times are in nanoseconds. Each text is stored once, in a table such as `texts`.
/// Everywhere else, a number gives its position in the table.
#[derive(Serialize)]
pub(crate) struct Data<'a> {
    title: &'a str,
    about: &'a str,
    /// A string, because JavaScript's numbers are exact only up to 53 bits.
    seed: Option<String>,
    fingerprint: String,
    command: &'a Option<String>,
    failure: &'a Option<Failure>,
    end: u64,
    /// A message that took longer than this is drawn as late.
    late: u64,
    clusters: Vec<ClusterData<'a>>,
    /// The names of all nodes.
    nodes: Vec<&'a str>,
    /// The kinds of messages, with the number of messages of each kind.
    kinds: Vec<(String, u64)>,
    losses: Vec<String>,
    events: Vec<String>,
    texts: Vec<String>,
    records: Records,
    faults: Vec<FaultPeriod>,
    states: &'a [ServerState],
    commands: &'a [String],
    opaque: bool,
    calls: &'a [Call<'a>],
    marks: &'a [Mark],
    hidden_notes: &'a [&'a str],
}

#[derive(Serialize)]
struct ClusterData<'a> {
    name: &'a str,
    nodes: Vec<usize>,
}

/// The trace, with a column for each field. -1 stands for a missing value.
#[derive(Default, Serialize)]
struct Records {
    number: Vec<u64>,
    at: Vec<u64>,
    node: Vec<i64>,
    /// The event's name, as a position in `Data::events`.
    event: Vec<usize>,
    text: Vec<usize>,
    /// The sender of a message. This column and those below have values only for messages.
    from: Vec<i64>,
    sent: Vec<i64>,
    /// The number of the event whose step sent the message, if that is known.
    origin: Vec<i64>,
    kind: Vec<i64>,
    /// Why the message was lost.
    loss: Vec<i64>,
    duplicated: Vec<u8>,
}

impl<'a> Data<'a> {
    pub(crate) fn of(page: &'a Page<'a>, marks: &'a [Mark]) -> Self {
        let mut tables = Tables::default();
        let records = tables.records(page);
        let end = (page.duration.as_nanos() as u64).max(1); // The page divides by it.
        Self {
            title: &page.title,
            about: &page.about,
            seed: page.seed.map(|seed| seed.to_string()),
            fingerprint: format!("{:016x}", page.fingerprint),
            command: &page.command,
            failure: &page.failure,
            end,
            late: page.late.as_nanos() as u64,
            clusters: clusters(&page.lanes),
            nodes: page.lanes.iter().map(name).collect(),
            kinds: tables.kinds.names,
            losses: tables.losses.into_names(),
            events: tables.events.into_names(),
            texts: tables.texts.into_names(),
            records,
            faults: FaultTracker::periods(&page.trace, &page.lanes, end),
            states: &page.states,
            commands: page.commands,
            opaque: page.is_opaque,
            calls: &page.calls,
            marks,
            hidden_notes: &page.hidden_notes,
        }
    }
}

fn name(lane: &Lane) -> &str {
    if lane.cluster.is_none() && lane.name.is_empty() { "client" } else { &lane.name }
}

/// Returns the clusters, in the order of their first nodes.
fn clusters(lanes: &[Lane]) -> Vec<ClusterData<'_>> {
    let mut clusters: Vec<ClusterData<'_>> = Vec::new();
    for (node, lane) in lanes.iter().enumerate() {
        let Some(name) = &lane.cluster else { continue };
        match clusters.iter_mut().find(|cluster| cluster.name == name) {
            Some(cluster) => cluster.nodes.push(node),
            None => clusters.push(ClusterData { name, nodes: vec![node] }),
        }
    }
    clusters
}

#[derive(Default)]
struct Tables {
    events: NameTable,
    texts: NameTable,
    kinds: NameTable,
    losses: NameTable,
}

impl Tables {
    fn records(&mut self, page: &Page<'_>) -> Records {
        let all_kinds = Kinds::of(&page.trace);
        let duplicates = duplicated_messages(&page.trace);
        let mut out = Records::default();
        for (position, record) in page.trace.iter().enumerate() {
            out.number.push(record.number);
            out.at.push(record.at.as_nanos());
            out.node.push(of_node(record.node));
            let (event, text) = name_and_text(&record.event);
            out.event.push(self.events.number(event));
            out.text.push(self.texts.number(&text));
            let mut duplicated = false;
            let (mut from, mut sent, mut kind) = (None, None, None);
            if let Some((sender, time, message)) = message_of(record)
                && let Some(to) = record.node
            {
                let kind_name = match page.kinds.get(&position) {
                    Some(name) => (*name).to_string(),
                    None => all_kinds.name(message),
                };
                duplicated = duplicates.contains(&(sender, to, time, message));
                (from, sent) = (Some(sender), Some(time.as_nanos()));
                kind = Some(self.kinds.number(&kind_name) as u64);
            }
            let loss = match &record.event {
                Event::Drop { why, .. } => Some(self.losses.number(&why.to_string()) as u64),
                _ => None,
            };
            out.from.push(of_node(from));
            out.sent.push(or_none(sent));
            out.origin.push(or_none(page.origins.get(&position).copied()));
            out.kind.push(or_none(kind));
            out.loss.push(or_none(loss));
            out.duplicated.push(u8::from(duplicated));
        }
        out
    }
}

/// Returns the sender, the send time and the text of a message that arrived or was lost.
fn message_of(record: &Record) -> Option<(NodeId, SimTime, &str)> {
    match &record.event {
        Event::Deliver { from, sent, message } | Event::Drop { from, sent, message, .. } => {
            Some((*from, *sent, message))
        }
        _ => None,
    }
}

/// Returns -1 for `None`.
fn or_none(number: Option<u64>) -> i64 {
    number.map_or(-1, u64::cast_signed)
}

fn of_node(id: Option<NodeId>) -> i64 {
    or_none(id.map(|id| id.index() as u64))
}

/// Returns the event's name and its details.
fn name_and_text(event: &Event) -> (&'static str, String) {
    match event {
        Event::Boot { life } => ("boot", format!("life {life}")),
        Event::Deliver { message, .. } => ("deliver", message.clone()),
        Event::Drop { message, .. } => ("drop", message.clone()),
        Event::Copy { from, message } => ("copy", format!("from {from}: {message}")),
        Event::Wake => ("wake", String::new()),
        Event::Poke => ("poke", String::new()),
        Event::Synced => ("synced", String::new()),
        Event::Lost { peer } => ("connection lost", format!("to {peer}")),
        Event::Note { what, detail } => ("note", format!("{what}: {detail}")),
        Event::Crash { point } => ("crash", point.clone()),
        Event::DiskLost => ("disk lost", "it needs a new one".to_string()),
        Event::Link { to, now } => ("link", format!("to {to}: {now}")),
        Event::Isolate => ("isolate", String::new()),
        Event::Rejoin => ("rejoin", String::new()),
        Event::Partition { groups } => ("partition", groups.clone()),
        Event::Heal => ("heal", String::new()),
        Event::Pause => ("pause", String::new()),
        Event::Resume => ("resume", String::new()),
        Event::Tune { now } => ("tune", now.clone()),
        Event::Network { now } => ("network", now.clone()),
    }
}

/// Writes a list instead of an object, because pages can have many states. The log's entries become
/// one flat list.
impl Serialize for ServerState {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let role = match self.role {
            Role::Follower => 0,
            Role::Candidate => 1,
            Role::Leader => 2,
        };
        let fields = (
            self.node,
            role,
            self.term,
            of_node(self.vote),
            of_node(self.leader),
            self.commit,
            self.applied,
            self.snapshot.0,
            self.snapshot.1,
            self.last,
        );
        let log = self.log.as_ref().map(|log| {
            let flat = log.entries.iter().flat_map(|&(term, command)| [term, command as u64]);
            (log.from, flat.collect::<Vec<u64>>())
        });
        (self.event, fields, log).serialize(serializer)
    }
}
