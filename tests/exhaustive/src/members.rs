//! Explores every order of events while leaders add, promote and remove servers.
//!
//! The dangerous sequences are long, so the search begins with a prepared cluster: n0 leads term 1, the servers have a list, all
//! entries are committed everywhere, and no message is in flight.

mod clockless;

use crate::interner::Interner;
use crate::network::Envelope;
use crate::server::{Event, Server, Step};
use crate::system::System;
use crate::{MOST_SERVERS, Progress, Report, search};
use clap::{Args, value_parser};
use clockless::Clockless;
use harness::Outcome;
use labrpc::{Disk, NodeId, Notes};
use raft::{Change, Members};
use std::collections::VecDeque;
use std::fmt;
use std::str::FromStr;

/// Limits the events that are explored.
#[derive(Args, Clone, Debug)]
pub struct Bounds {
    /// Number of voters at the start
    #[arg(long, value_name = "N", default_value_t = 2, value_parser = value_parser!(u8).range(1..=5))]
    voters: u8,
    /// Number of learners at the start
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = value_parser!(u8).range(..=4))]
    learners: u8,
    /// Number of empty servers that can be added
    #[arg(long, value_name = "N", default_value_t = 0, value_parser = value_parser!(u8).range(..=4))]
    spare: u8,
    /// Maximum number of changes
    #[arg(long, value_name = "N", default_value_t = 2, value_parser = value_parser!(u8).range(..=8))]
    changes: u8,
    /// Only these changes, such as add,promote-3,remove-0 [default: all]
    #[arg(long, value_name = "CHANGE,…", value_delimiter = ',')]
    only: Vec<Edit>,
    /// Maximum number of elections started
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = value_parser!(u8).range(..=8))]
    elections: u8,
    /// Maximum number of commands proposed. A new leader needs one before a change
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = value_parser!(u8).range(..=8))]
    commands: u8,
    /// Maximum number of crashes, each followed by a restart
    #[arg(long, value_name = "N", default_value_t = 0)]
    crashes: u8,
    /// Maximum number of snapshots
    #[arg(long, value_name = "N", default_value_t = 0)]
    snapshots: u8,
    /// Maximum number of heartbeat timeouts of leaders
    #[arg(long, value_name = "N", default_value_t = 0)]
    heartbeats: u8,
}

impl Bounds {
    fn servers(&self) -> u8 {
        self.voters + self.learners + self.spare
    }

    /// Returns why these bounds can't be explored.
    pub fn check(&self) -> Result<(), String> {
        let (servers, all) = (self.servers(), self.all_edits());
        if usize::from(servers) > MOST_SERVERS {
            return Err(format!(
                "--voters, --learners and --spare are {servers} servers, but {MOST_SERVERS} is the most"
            ));
        }
        let unknown = self.only.iter().find(|it| !all.contains(it));
        unknown.map_or(Ok(()), |it| {
            Err(format!("--only: with these --voters, --learners and --spare, no leader {it}"))
        })
    }

    fn all_edits(&self) -> Vec<Edit> {
        let from = |first: u8| (first.into()..self.servers().into()).map(NodeId::new);
        let edits = from(self.voters).map(Edit::Promote).chain(from(0).map(Edit::Remove));
        edits.chain((self.spare > 0).then_some(Edit::Add)).collect()
    }
}

/// A [`Change`] without a note.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Edit {
    Add,
    Promote(NodeId),
    Remove(NodeId),
}

impl Edit {
    /// Returns whether this changes a list, and needs no more than these machines.
    pub(crate) fn fits(self, list: &Members, machines: u8) -> bool {
        match self {
            Self::Add => list.highest.index() + 1 < machines.into(),
            Self::Promote(id) => list.get(id).is_some_and(|it| !it.is_voter),
            Self::Remove(id) => list.get(id).is_some(),
        }
    }
}

impl From<Edit> for Change {
    fn from(edit: Edit) -> Self {
        match edit {
            Edit::Add => Self::AddLearner { note: "".into() },
            Edit::Promote(id) => Self::Promote(id),
            Edit::Remove(id) => Self::Remove(id),
        }
    }
}

impl fmt::Display for Edit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Add => write!(f, "adds a learner"),
            Self::Promote(id) => write!(f, "promotes {id}"),
            Self::Remove(id) => write!(f, "removes {id}"),
        }
    }
}

impl FromStr for Edit {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (verb, id) = text.split_once('-').unwrap_or((text, ""));
        match (verb, id.trim_start_matches('n').parse().map(NodeId::new)) {
            _ if text == "add" => Ok(Self::Add),
            ("promote", Ok(id)) => Ok(Self::Promote(id)),
            ("remove", Ok(id)) => Ok(Self::Remove(id)),
            _ => Err("use add, promote-N or remove-N"),
        }
    }
}

/// Explores all states within bounds that have passed their [check](Bounds::check), as [`crate::explore`] does.
pub fn explore(
    bounds: &Bounds,
    max_states: usize,
    on_progress: &mut dyn FnMut(Progress),
) -> Outcome<Report> {
    let &Bounds { changes, elections, commands, crashes, snapshots, heartbeats, .. } = bounds;
    let edits = if bounds.only.is_empty() { bounds.all_edits() } else { bounds.only.clone() };
    let common = crate::Bounds {
        servers: bounds.servers(),
        terms: elections + 1,
        commands,
        crashes,
        snapshots,
        elections: Some(elections),
        heartbeats: Some(heartbeats),
        symmetry: false,
        ..crate::Bounds::default()
    };
    let founders: Vec<_> = (0..bounds.voters.into()).map(NodeId::new).collect();
    let mut system =
        System::after(prepare(bounds, &founders)?, founders, common, (changes, edits))?;
    Ok(search::search(&mut system, true, max_states, on_progress))
}

/// Returns each server's last step before the search.
fn prepare(bounds: &Bounds, founders: &[NodeId]) -> Outcome<Vec<Step<Clockless>>> {
    let (notes, mut envelopes) = (&mut Notes::off(), Interner::default());
    let boot = |me| Server::boot(NodeId::new(me), founders, Disk::default(), notes);
    let mut steps = (0..bounds.servers().into()).map(boot).collect::<Outcome<Vec<_>>>()?;
    // The promotion of a voter only writes the list.
    let edits =
        [Edit::Promote(founders[0])].into_iter().chain((0..bounds.learners).map(|_| Edit::Add));
    let changes = (b'b'..).zip(edits).map(|(command, edit)| Event::Change(command, edit));
    let events = [Event::Timeout, Event::Propose(b'a')].into_iter().chain(changes);
    // The last heartbeat carries the commit index to all servers.
    for event in events.chain([Event::Timeout]) {
        let mut queue = VecDeque::from([(founders[0], event)]);
        while let Some((from, event)) = queue.pop_front() {
            let step = &mut steps[from.index()];
            *step = step.server.step(founders, &envelopes, event, notes)?;
            for (to, message) in step.sent.drain(..) {
                queue.push_back((
                    to,
                    Event::Message(envelopes.add(Envelope { from, to, message }).0),
                ));
            }
        }
    }
    Ok(steps)
}
