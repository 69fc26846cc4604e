//! Records the steps of a scenario, and tells its shortened failure.

use super::frame::{Failure, Frame, Plan};
use super::player::{Settings, Shared};
use super::shorten::{Shortened, shorten};
use crate::cli::text::{clip, count};
use harness::ENDLESS;
use harness::internal::{Action, Listener, ManualCluster};
use harness::raft_cluster::RaftImpl;
use labrpc::Trace;
use serde::{Deserialize, Serialize};
use std::fmt::Write;
use std::rc::Rc;
use std::sync::Arc;

/// Messages are cut after this many characters.
const LINE: usize = 200;

/// A run of a scenario, for the terminal and for the page.
#[derive(Serialize, Deserialize)]
pub(crate) struct Story {
    pub text: String,
    pub plan: Plan,
    /// The failure of a run that isn't shortened.
    pub failure: Option<Failure>,
}

struct Recorder(Arc<Shared<Vec<Action>>>);

impl Listener for Recorder {
    fn on_action(&self, action: Action, is_nested: bool) {
        if !is_nested {
            self.0.lock().push(action);
        }
    }
}

impl Story {
    /// Runs a scenario that chooses each step.
    pub(crate) fn of(raft: RaftImpl, name: &str, seed: u64) -> Self {
        let mut all = scenarios::suites::lab2x().into_iter();
        let entry = all.find(|it| it.scenario.name == name).expect("the name is checked");
        let settings = Settings { raft, servers: entry.scenario.servers, seed };
        let (steps, outcome) = settings.run(Trace::off(), move |lab, steps| {
            ManualCluster::listen(&lab, Rc::new(Recorder(steps)));
            lab.run(entry.script)
        });
        let why = match &outcome {
            Ok(()) => "it passes".into(),
            Err(failure) if failure.property == ENDLESS => "it ends in an endless loop".into(),
            Err(failure) => match shorten(settings, &steps, failure) {
                Some(short) => {
                    let plan = Plan::new(settings.servers, seed, &short.steps);
                    return Self { text: tell(settings, short), plan, failure: None };
                }
                None => format!("its steps alone don't repeat the failure ({failure})"),
            },
        };
        let text = format!("The run isn't shortened, because {why}. `play` shows all of it.\n");
        Self {
            text,
            plan: Plan::new(settings.servers, seed, &steps),
            failure: Failure::of(outcome),
        }
    }
}

fn tell(settings: Settings, short: Shortened) -> String {
    let claim = if short.is_minimal {
        "It needs each of them"
    } else {
        "The search has reached its limit, so some may be needless"
    };
    let (length, original) = (count(short.steps.len(), "step"), short.original_length);
    let mut text = format!("The same failure in {length} (the run has {original}). {claim}:\n");
    let frame = Frame::of(settings, short.steps);
    for (at, step) in frame.steps.iter().enumerate() {
        let _ = writeln!(text, "{:>4}. {}", at + 1, step.sentence);
        if let Some(number) = step.message {
            let _ = writeln!(text, "        {}", clip(&frame.messages[number].text, LINE));
        }
        for effect in &step.effects {
            let _ = writeln!(text, "        -> {effect}");
        }
    }
    if let Some(failure) = frame.failure {
        let _ = writeln!(text, "  reason:    {}: {}", failure.property, failure.facts);
    }
    text
}
