//! The steps of a run, and the numbered lines that tell them.

use super::step::Numbered;
use harness::internal::{add_note, names};
use harness::node::{AnyMessage, Node};
use harness::property::{FailureKind, Unsafe};
use harness::run::Report;
use harness::{Failure, NOT_WRITTEN};
use labrpc::{Event, NodeId, Record, SimTime, World};
use std::cell::RefCell;
use std::fmt::Write;

/// Longer lines are cut.
const MAX_CHARS: usize = 200;

#[derive(Default)]
pub(crate) struct Story {
    /// Describes the cluster.
    setup: RefCell<String>,
    steps: RefCell<Vec<Numbered>>,
    lines: RefCell<Vec<Line>>,
}

struct Line {
    event: u64,
    at: SimTime,
    text: String,
    /// Follows the text. It is formatted only if the run fails.
    message: Option<AnyMessage>,
}

impl Story {
    pub(crate) fn new(max_raft_state: Option<usize>) -> Self {
        let setup = match max_raft_state {
            Some(bytes) => format!("max_raft_state: {bytes}"),
            None => "no snapshots".to_string(),
        };
        Self { setup: setup.into(), ..Self::default() }
    }

    pub(crate) fn introduce(&self, role: &str, nodes: &[NodeId]) {
        let _ = write!(self.setup.borrow_mut(), "; {role}: {}", names(nodes));
    }

    pub(crate) fn record(&self, step: &Numbered) {
        self.steps.borrow_mut().push(step.clone());
    }

    pub(crate) fn steps(&self) -> Vec<Numbered> {
        self.steps.borrow().clone()
    }

    /// Adds a line, and returns its position.
    pub(crate) fn tell(&self, world: &World<Node>, text: String) -> usize {
        let mut lines = self.lines.borrow_mut();
        lines.push(Line { event: world.events(), at: world.now(), text, message: None });
        lines.len() - 1
    }

    /// Adds a line that ends with a message.
    pub(crate) fn tell_message(&self, world: &World<Node>, text: String, message: AnyMessage) {
        let line = self.tell(world, text);
        self.lines.borrow_mut()[line].message = Some(message);
    }

    /// Tells how something that a node began in a line has ended: in that line if it is the last.
    pub(crate) fn tell_end(&self, world: &World<Node>, line: usize, node: NodeId, end: &str) {
        if line + 1 == self.lines.borrow().len() {
            let _ = write!(self.lines.borrow_mut()[line].text, ", and {end}");
        } else {
            self.tell(world, format!("{node} {end} (see line {})", line + 1));
        }
    }

    /// Adds the lines to the failure and the trace of a run.
    pub(crate) fn add_to(&self, report: &mut Report) {
        let Err(failure) = &mut report.outcome else { return };
        if failure.property == NOT_WRITTEN {
            return;
        }
        let mut text = format!("\nWhat happened ({}):", self.setup.borrow());
        // A history is checked at the end, long after the wrong reply. But a lost shard has the
        // time at which its move got stuck, and the fault that deletes it may come later.
        let is_wrong_reply = failure.kind() == FailureKind::Unsafe
            && failure.property != Unsafe::NoShardIsLost.name();
        for (position, line) in self.lines.borrow().iter().enumerate() {
            if is_wrong_reply && line.at.as_nanos() > failure.nanos {
                break;
            }
            let whole = match &line.message {
                Some(message) => format!("{}: {message:?}", line.text),
                None => line.text.clone(),
            };
            // A failure abbreviates the padding of values.
            let mut detail = Failure::new(&*failure.property, whole).facts;
            if let Some((end, _)) = detail.char_indices().nth(MAX_CHARS) {
                detail.replace_range(end.., " ...");
            }
            let seconds = line.at.since(SimTime::ZERO).as_secs_f64();
            let _ = write!(text, "\n{:3}. {seconds:6.3} s  {detail}", position + 1);
            let event = Event::Note { what: "adversary".into(), detail };
            let note = Record { number: line.event, at: line.at, node: None, event };
            add_note(&mut report.trace, note);
        }
        failure.facts += &text;
        failure.facts += "\nThe check fails";
    }
}
