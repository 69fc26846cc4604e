//! Describes a run for the page: its steps, its messages, and the servers at its end.

use super::player::{Player, Settings, Shared};
use super::step;
use crate::cli::text::clip;
use harness::Outcome;
use harness::internal::Action;
use harness::node::Node;
use harness::panics::{PANIC, catch_panic};
use harness::raft_cluster::RaftImpl;
use harness::script::ServerId;
use labrpc::{Event, Kind, NodeId, Trace};
use raft::{Index, View};
use serde::{Deserialize, Serialize};

const MAX_SERVERS: usize = 7;

/// The most characters of a message or a note, and of a server's `Debug` text.
const MAX_MESSAGE: usize = 2_000;
const MAX_DEBUG: usize = 100_000;

/// The most notes of a step.
const MAX_NOTES: usize = 20;

/// A run, as the address of the page has it. The numbers of JavaScript are too short for a seed.
#[derive(PartialEq, Serialize, Deserialize)]
pub(crate) struct Plan {
    servers: String,
    seed: String,
    steps: Vec<String>,
}

impl Plan {
    pub(crate) fn new(servers: usize, seed: u64, steps: &[Action]) -> Self {
        let steps = steps.iter().map(step::word).collect();
        Self { servers: servers.to_string(), seed: seed.to_string(), steps }
    }

    fn parse(&self, raft: RaftImpl) -> Result<(Settings, Vec<Action>), String> {
        let Ok(servers @ 1..=MAX_SERVERS) = self.servers.parse() else {
            return Err(format!(
                "a cluster has 1 to {MAX_SERVERS} servers, not `{}`",
                self.servers
            ));
        };
        let seed =
            self.seed.parse().map_err(|_| format!("the seed `{}` isn't a number", self.seed))?;
        let steps: Result<_, _> = self.steps.iter().map(|it| step::parse(it, servers)).collect();
        Ok((Settings { raft, servers, seed }, steps?))
    }

    pub(crate) fn play(&self, raft: RaftImpl) -> Frame {
        match self.parse(raft) {
            Ok((settings, steps)) => Frame::of(settings, steps),
            Err(why) => {
                let refusal = format!("The address is wrong: {why}. Correct it, or start over.");
                Frame { refusal: Some(refusal), ..Frame::default() }
            }
        }
    }
}

#[derive(Default, Serialize)]
pub(crate) struct Frame {
    /// The steps that were begun.
    pub steps: Vec<Step>,
    pub messages: Vec<Message>,
    /// The servers after the last step that returned.
    servers: Vec<Server>,
    /// The servers before the last step.
    before: Vec<Server>,
    pub failure: Option<Failure>,
    /// Why the next step wasn't begun.
    refusal: Option<String>,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Failure {
    pub property: String,
    pub facts: String,
}

impl Failure {
    pub(crate) fn of(outcome: Outcome) -> Option<Self> {
        outcome.err().map(|it| Self { property: it.property, facts: it.facts })
    }
}

#[derive(Default, Serialize)]
pub(crate) struct Step {
    pub sentence: String,
    pub message: Option<usize>,
    /// What has changed, with a sentence for each server.
    pub effects: Vec<String>,
    notes: Vec<String>,
}

#[derive(Serialize)]
pub(crate) struct Message {
    to: usize,
    name: String,
    pub text: String,
    term: u64,
    state: Delivery,
}

#[derive(PartialEq, Serialize)]
#[serde(rename_all = "lowercase")]
enum Delivery {
    Waiting,
    Delivered,
    Dropped,
}

#[derive(Clone, Default, Serialize)]
struct Server {
    role: &'static str,
    life: u32,
    term: u64,
    vote: Option<usize>,
    last: String,
    commit: u64,
    snapshot: u64,
    /// The index, term and command of each entry. `None` without a `view`.
    entries: Option<Vec<(u64, u64, String)>>,
    /// The milliseconds until the next timer fires.
    timer: Option<u128>,
    debug: Option<String>,
}

impl Frame {
    pub(crate) fn of(settings: Settings, steps: Vec<Action>) -> Self {
        let frame = Self::ending_at(steps.len(), settings, steps.clone());
        let has_ended_early = (1..steps.len()).contains(&frame.steps.len());
        if has_ended_early { Self::ending_at(frame.steps.len(), settings, steps) } else { frame }
    }

    /// Formats logs and `Debug` texts only at the start, and before and after step number `last`.
    fn ending_at(last: usize, settings: Settings, steps: Vec<Action>) -> Self {
        let (frame, outcome) = settings.run(Trace::last(1_000), move |lab, frame| {
            play(&mut Player::new(lab), &steps, last, &frame)
        });
        Self { failure: Failure::of(outcome), ..frame }
    }

    fn begin(&mut self, step: &Action) {
        let message = step::message(step);
        let sentence = match message.map(|number| &self.messages[number]) {
            Some(it) if it.state == Delivery::Delivered => {
                step::sentence(step, it.to, &format!("{} again", it.name))
            }
            Some(it) => step::sentence(step, it.to, &it.name),
            None => step::sentence(step, 0, ""),
        };
        if let Action::Drop(number) = step {
            self.messages[*number].state = Delivery::Dropped;
        }
        self.steps.push(Step { sentence, message, ..Step::default() });
        self.before.clone_from(&self.servers);
    }
}

fn play(player: &mut Player, steps: &[Action], last: usize, frame: &Shared<Frame>) -> Outcome {
    let booted = servers(player, true);
    frame.lock().servers = booted;
    player.lab.simulation().outcome()?;
    for (at, step) in steps.iter().enumerate() {
        if let Err(why) = player.check(step) {
            let (number, word) = (at + 1, step::word(step));
            let refusal = format!("Step {number} ({word}) is impossible: {why}. Make another one.");
            frame.lock().refusal = Some(refusal);
            break;
        }
        frame.lock().begin(step);
        let earlier = player.lab.cluster().world().events();
        let outcome = player.step(step);
        frame.lock().steps[at].notes = notes(player, earlier);
        // A panic leaves its server in the middle of a step.
        if outcome.as_ref().is_err_and(|it| [PANIC, harness::NOT_WRITTEN].contains(&&*it.property))
        {
            return outcome;
        }
        let described = catch_panic(|| {
            describe_result(player, at, at + 2 >= last, frame);
            Ok(())
        });
        outcome.and(described)?;
    }
    Ok(())
}

fn describe_result(player: &Player, at: usize, is_shown: bool, frame: &Shared<Frame>) {
    let known = frame.lock().messages.len();
    for sent in player.sent_since(known) {
        let contents = player.lab.cluster().world().read_held(&sent.message);
        let text = contents.map_or("(can't be decoded)".into(), |it| format!("{it:?}"));
        let kind = if sent.message.kind() == Kind::Request { "request" } else { "reply" };
        frame.lock().messages.push(Message {
            to: sent.to(),
            name: format!("n{}'s {kind} of step {}", sent.from(), at + 1),
            text: clip(&text, MAX_MESSAGE),
            term: sent.sender.term.get(),
            state: Delivery::Waiting,
        });
    }
    let after = servers(player, is_shown);
    let frame = &mut *frame.lock();
    for number in player.take_parts().iter().filter_map(step::message) {
        frame.messages[number].state = Delivery::Delivered;
    }
    for (id, (old, new)) in frame.before.iter().zip(&after).enumerate() {
        let changes = new.changes_since(old);
        if !changes.is_empty() {
            frame.steps[at].effects.push(format!("n{id}: {}", changes.join(", ")));
        }
    }
    frame.servers = after;
}

/// Returns what servers have written with `cx.note` after an event.
fn notes(player: &Player, after: u64) -> Vec<String> {
    let (cluster, mut notes) = (player.lab.cluster(), Vec::new());
    for record in cluster.world().trace().records().rev().take_while(|it| it.number > after) {
        if let (Some(node), Event::Note { what, detail }) = (record.node, &record.event) {
            notes.push(clip(&format!("{node} ** {what}: {detail}"), MAX_MESSAGE));
        }
    }
    notes.truncate(MAX_NOTES);
    notes.reverse();
    notes
}

fn servers(player: &Player, is_shown: bool) -> Vec<Server> {
    (0..player.lab.servers()).map(|id| Server::of(player, id, is_shown)).collect()
}

impl Server {
    fn of(player: &Player, id: usize, is_shown: bool) -> Self {
        let timer = player.time_to_timer(id).map(|it| it.as_micros().div_ceil(1_000));
        let cluster = player.lab.cluster();
        let world = cluster.world();
        let Some(replica) = world.node(id.node()).and_then(Node::replica) else {
            return Self { role: "down", entries: Some(Vec::new()), ..Self::default() };
        };
        let (status, view) = (replica.status(), replica.view());
        let entries = |view: &dyn View| {
            let entry = |index: Index| {
                let (term, command) = view.entry(world.disk(id.node()), index)?;
                Some((index.get(), term.get(), format!("\"{}\"", command.escape_ascii())))
            };
            let first = view.last_included().index.next();
            Index::span(first, status.last.index).map_while(entry).collect()
        };
        Self {
            // `Status` doesn't tell a candidate from a follower.
            role: if status.is_leader { "leader" } else { "not leader" },
            life: world.life(id.node()),
            term: status.term.get(),
            vote: view.and_then(View::voted_for).map(NodeId::index),
            last: status.last.to_string(),
            commit: status.commit.get(),
            snapshot: view.map_or(0, |it| it.last_included().index.get()),
            entries: if is_shown { view.map(entries) } else { None },
            timer,
            debug: if is_shown {
                replica.debug_text().map(|it| clip(&it, MAX_DEBUG))
            } else {
                None
            },
        }
    }

    fn changes_since(&self, old: &Self) -> Vec<String> {
        if self.role == "down" {
            return Vec::new();
        }
        let vote = self.vote.map_or("no vote".into(), |it| format!("vote for n{it}"));
        let has_new_vote =
            if self.term == old.term { self.vote != old.vote } else { self.vote.is_some() };
        let changes = [
            (self.life != old.life, "restarted".into()),
            (self.role != old.role, self.role.into()),
            (self.term != old.term, format!("term {}", self.term)),
            (has_new_vote, vote),
            (self.last != old.last, format!("last entry {}", self.last)),
            (self.commit != old.commit, format!("commit index {}", self.commit)),
            (self.snapshot != old.snapshot, format!("snapshot up to {}", self.snapshot)),
        ];
        changes.into_iter().filter(|(is_new, _)| *is_new).map(|(_, text)| text).collect()
    }
}
