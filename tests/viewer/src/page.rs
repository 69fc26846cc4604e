//! The contents of a page, and its HTML.

use crate::data::Data;
use labrpc::{NodeId, Process, Record, SimTime, World, simulation};
use serde::Serialize;
use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;
use std::{fs, io};

const FRAME: &str = include_str!("page/page.html");
const STYLE: [&str; 2] = [
    // All pages of the workspace share this style.
    linearizability::PAGE_STYLE,
    include_str!("page/page.css"),
];
const SCRIPT: [&str; 10] = [
    include_str!("page/data.js"),
    include_str!("page/servers.js"),
    include_str!("page/shards.js"),
    include_str!("page/terms.js"),
    include_str!("page/picture.js"),
    include_str!("page/marks.js"),
    include_str!("page/axis.js"),
    include_str!("page/panels.js"),
    include_str!("page/search.js"),
    include_str!("page/controls.js"),
];

/// On the labs' unreliable network, messages arrive within 34 ms, except for reordered replies.
const LATE: Duration = Duration::from_millis(34);

/// A page that shows a run. [`Page::of`] fills in everything that a [`World`] knows. The other
/// fields are optional.
///
/// ```
/// use labrpc::{Network, Trace, World};
/// use viewer::{Failure, Page};
///
/// let mut world = World::new(1, Network::reliable());
/// world.set_trace(Trace::all());
/// let (server, client) = (world.add(|_| ()), world.add(|_| ()));
///
/// let mut page = Page::of(&world);
/// page.title = "My protocol".to_string();
/// page.lanes[server.index()].name = "primary".to_string();
/// page.lanes[client.index()].cluster = None; // it is a client
/// page.failure = Some(Failure {
///     property: "one primary".to_string(),
///     facts: "n0 and n2 are primary".to_string(),
///     event: world.events(), // the page opens here: at the end of the run
///     at: world.now(),
/// });
/// assert!(page.html().contains("<title>My protocol, seed 1</title>"));
/// ```
#[derive(Clone, Debug, Default)]
pub struct Page<'a> {
    /// The title.
    pub title: String,
    /// A sentence about the run.
    pub about: String,
    /// The seed of the run, or `None` if it wasn't simulated.
    pub seed: Option<u64>,
    /// The [fingerprint](World::fingerprint) of the run.
    pub fingerprint: u64,
    /// The command that repeats the run.
    pub command: Option<String>,
    /// The simulated time that the run took.
    pub duration: Duration,
    /// A message that took longer than this is drawn as late.
    pub late: Duration,
    /// The lanes of all nodes, in the order of their ids.
    pub lanes: Vec<Lane>,
    /// The trace.
    pub trace: Vec<&'a Record>,
    /// Names for the kinds of some messages, by the message's position in `trace`. The other kinds
    /// are named after the `Debug` text of the message. The page can hide all messages of a kind.
    pub kinds: BTreeMap<usize, &'a str>,
    /// The [number](Record::number) of the event whose step sent a message, by the message's
    /// position in `trace`. For other messages, the page names all steps that their sender took at
    /// that time.
    pub origins: BTreeMap<usize, u64>,
    /// Notes that aren't drawn in the timeline, for example because there are too many.
    pub hidden_notes: Vec<&'a str>,
    /// Why the run failed. The page opens at this moment.
    pub failure: Option<Failure>,
    /// The operations of clients, in the order in which they began.
    pub calls: Vec<Call<'a>>,
    /// The state of each replicated server after each change, for protocols such as Raft.
    pub states: Vec<ServerState>,
    /// The commands in the servers' logs. [`LogChange::entries`] refers to them.
    pub commands: &'a [String],
    /// Whether `states` tell only terms, leaders and applied commands. The page then shows no
    /// votes, candidates or commit indexes.
    pub is_opaque: bool,
}

/// A node's lane in the timeline.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Lane {
    /// A name, shown below the node's id. It may be empty.
    pub name: String,
    /// The name of the cluster that the node belongs to, or `None` for a client. Clients are shown
    /// last. A node counts as cut off if it has no link to the rest of its cluster, and a client if
    /// it has no link to any cluster.
    pub cluster: Option<String>,
}

/// Why a run failed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Failure {
    /// The property that was violated, in a few words.
    pub property: String,
    /// What happened.
    pub facts: String,
    /// The [number](Record::number) of the event after which the failure was found.
    pub event: u64,
    /// When the failure was found.
    pub at: SimTime,
}

/// An operation of a client.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Call<'a> {
    /// The client.
    pub node: NodeId,
    /// When the operation began.
    pub from: SimTime,
    /// When it returned, or `None` if it never did.
    pub to: Option<SimTime>,
    /// The request and the reply.
    pub text: &'a str,
    /// Whether the operation only reads.
    pub is_read: bool,
}

/// An operation that explains a failure, by its position in [`Page::calls`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(tag = "kind", content = "call")]
#[non_exhaustive]
pub enum Mark {
    /// The operation has got a wrong reply.
    WrongReply(usize),
    /// The operation conflicts with the wrong reply.
    Conflict(usize),
    /// The operation should have returned.
    Stuck(usize),
}

/// The role of a replicated server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// It follows a leader, or waits for one.
    Follower,
    /// It tries to become leader.
    Candidate,
    /// It leads its term.
    Leader,
}

/// The state of a replicated server after a step that changed it. Log indexes start at 1.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServerState {
    /// The [number](Record::number) of the event that caused the step.
    pub event: u64,
    /// The server.
    pub node: NodeId,
    /// Its role.
    pub role: Role,
    /// Its term.
    pub term: u64,
    /// Its vote in this term.
    pub vote: Option<NodeId>,
    /// The leader that it follows.
    pub leader: Option<NodeId>,
    /// The last index that it knows to be committed.
    pub commit: u64,
    /// The last index that it has applied.
    pub applied: u64,
    /// The last index and the last term in its snapshot.
    pub snapshot: (u64, u64),
    /// The last index of its log.
    pub last: u64,
    /// The change of its log, if there was one.
    pub log: Option<LogChange>,
}

/// A change of a log: the entries from an index on are replaced.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogChange {
    /// The first index that has changed.
    pub from: u64,
    /// The new entries up to the end of the log. For each entry: its term, and the position of its
    /// command in [`Page::commands`].
    pub entries: Vec<(u64, usize)>,
}

impl<'a> Page<'a> {
    /// Creates the page of a world. All nodes are in one cluster.
    ///
    /// The page shows only what is in the [trace](World::trace). If it is empty, the page says how
    /// to turn it on.
    pub fn of<P: Process>(world: &'a World<P>) -> Self {
        let lane = Lane { name: String::new(), cluster: Some("nodes".to_string()) };
        let network = world.network();
        Self {
            title: "Trace".to_string(),
            seed: Some(world.seed()),
            fingerprint: world.fingerprint(),
            duration: Duration::from_nanos(world.now().as_nanos()),
            late: LATE.max(network.delay.end + network.request_delay.end),
            lanes: vec![lane; world.ids().count()],
            trace: world.trace().records().collect(),
            ..Self::default()
        }
    }

    /// Creates the page of a [simulation](labrpc::Simulation::on_failure) that has failed. It opens
    /// at the failure.
    pub fn of_failure<P: Process>(world: &'a World<P>, failure: &simulation::Failure) -> Self {
        let (property, facts) = (failure.property.clone(), failure.reason.clone());
        let (event, at) = match world.trace().records().find(|it| it.number == failure.event) {
            Some(record) if record.number < world.events() => (record.number, record.at),
            _ => (world.events(), world.now()),
        };
        Self {
            command: failure.command.clone(),
            failure: Some(Failure { property, facts, event, at }),
            ..Self::of(world)
        }
    }

    /// Returns the page as HTML.
    pub fn html(&self) -> String {
        self.html_with_marks(&[])
    }

    /// Returns the page as HTML, with marked operations whose clients get the first lanes. The page
    /// of a failure opens at the first mark. Ignores marks of operations that don't exist.
    pub fn html_with_marks(&self, marks: &[Mark]) -> String {
        let data = serde_json::to_string(&Data::of(self, marks)).expect("the data is valid JSON");
        let seed = self.seed.map_or_default(|seed| format!(", seed {seed}"));
        let title = self.title.clone() + &seed;
        let parts = [
            ("{{title}}", title.replace('&', "&amp;").replace('<', "&lt;")),
            ("{{style}}", STYLE.concat()),
            // A `<` could end the script element.
            ("{{data}}", data.replace('<', "\\u003c")),
            ("{{script}}", SCRIPT.concat()),
        ];
        let mut page = String::with_capacity(data.len() + FRAME.len() + 200_000);
        let mut rest = FRAME;
        for (placeholder, text) in parts {
            let (before, after) =
                rest.split_once(placeholder).expect("page.html has all placeholders");
            page += before;
            page += &text;
            rest = after;
        }
        page + rest
    }

    /// Writes the page to a file.
    ///
    /// # Errors
    /// If the file can't be written.
    pub fn write_html(&self, path: impl AsRef<Path>) -> io::Result<()> {
        let path = path.as_ref();
        fs::write(path, self.html()).map_err(|error| {
            io::Error::new(error.kind(), format!("can't write {}: {error}", path.display()))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A browser would end the script or the style at the first end tag, even inside a string.
    #[test]
    fn scripts_and_styles_have_no_end_tag() {
        for part in SCRIPT {
            assert!(!part.contains("</script") && !part.contains("<!--"), "{part}");
        }
        assert!(!STYLE.concat().contains("</style"));
    }

    #[test]
    fn the_page_loads_nothing() {
        let page = [FRAME, &STYLE.concat(), &SCRIPT.concat()].concat();
        for word in ["http:", "https:", " src=", "url(", "@import", "fetch(", "XMLHttpRequest"] {
            assert!(!page.contains(word), "{word}");
        }
    }
}
