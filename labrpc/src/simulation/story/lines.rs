//! Turns a trace into lines, and links each message to the step that has sent it.

use super::effects::Effects;
use super::wording::{self, DEVIATION, THIS_STEP, UNSENT};
use crate::{Event, Loss, NodeId, Record, SimTime, Trace};
use std::collections::BTreeMap;
use std::time::Duration;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Role {
    Deviation,
    /// The step in which a deviation takes effect: a restart, or the arrival of a late message.
    Aftermath,
    /// The end of another deviation.
    Recovery,
    Loss,
    /// A step without any input: a wake-up, or the end of a sync.
    Tick,
    Step,
}

pub(crate) struct Line {
    pub event: u64,
    pub at: SimTime,
    pub node: Option<NodeId>,
    pub role: Role,
    /// The line that has sent its message.
    pub sender: Option<usize>,
    pub head: String,
    pub notes: String,
    pub writes: String,
    pub sends: String,
    /// The names of its message and its step in a case.
    pub points: String,
}

impl Line {
    /// Returns whether the step has changed something that a story can see.
    #[inline]
    pub(crate) fn is_change(&self) -> bool {
        !self.notes.is_empty() || !self.writes.is_empty()
    }

    #[inline]
    pub(crate) fn is_silent(&self) -> bool {
        !self.is_change() && self.sends.is_empty()
    }
}

/// Returns the lines of a run. Idle ticks get none, unless the run ends with one.
#[inline]
pub(crate) fn of(trace: &Trace, effects: &Effects, usual_delay: Duration) -> Vec<Line> {
    let mut lines: Vec<Line> = Vec::new();
    let mut senders = BTreeMap::new();
    let mut deviations = Vec::new();
    for record in trace.records() {
        if let Some(last) = lines.last_mut()
            && add_note(last, record)
        {
            continue;
        }
        let Some(mut line) = begin_line(record) else { continue };
        // A tick only seems idle if a crash has undone its writes or its sends.
        let is_torn = line.role == Role::Deviation
            && [THIS_STEP, UNSENT].iter().any(|it| line.head.contains(it));
        lines.pop_if(|it| it.role == Role::Tick && it.is_silent() && !is_torn);
        if let Event::Deliver { from, sent, message } | Event::Drop { from, sent, message, .. } =
            &record.event
            && let Some(to) = record.node
        {
            line.sender = senders.get(&(Some(*from), to, *sent, message)).copied();
            if line.role == Role::Step && record.at.since(*sent) > usual_delay {
                line.head = format!("{}, sent at {}", line.head, wording::millis(sent.as_nanos()));
                let subject = wording::message(message, *from, to);
                if deviations.iter().any(|it: &String| it.contains(&subject)) {
                    line.role = Role::Aftermath;
                }
            }
        }
        if let (Event::Drop { why: Loss::Random, .. }, Some(last)) =
            (&record.event, lines.last_mut())
            && (last.role, last.at) == (Role::Deviation, record.at)
        {
            last.sender = line.sender;
            continue;
        }
        if line.role == Role::Deviation {
            deviations.push(line.head.clone());
        } else if let Some(step) = effects.of_step(record.number) {
            line.writes.clone_from(&step.writes);
            line.points.clone_from(&step.points);
            if !step.sends.is_empty() {
                line.sends = format!("sends {}", wording::list_sends(&step.sends));
            }
            for (to, message) in &step.sends {
                senders.insert((record.node, *to, record.at, message), lines.len());
            }
        }
        lines.push(line);
    }
    lines
}

/// Returns whether the record is a note of this step.
#[inline]
fn add_note(step: &mut Line, record: &Record) -> bool {
    let Event::Note { what, detail } = &record.event else { return false };
    if what == DEVIATION || step.event != record.number {
        return false;
    }
    if !step.notes.is_empty() {
        step.notes += "; ";
    }
    step.notes += format!("{what} {detail}").trim_end();
    true
}

/// Returns `None` for the settings of the setup, and for the events that a deviation's note tells.
#[inline]
fn begin_line(record: &Record) -> Option<Line> {
    let node = record.node.map_or_default(|it| it.to_string());
    let (role, head) = match &record.event {
        Event::Note { what, detail } if what == DEVIATION => (Role::Deviation, detail.clone()),
        Event::Note { .. } => (Role::Step, format!("{node} starts")),
        Event::Boot { life: 1.. } => (Role::Aftermath, format!("{node} restarts")),
        Event::Deliver { from, message, .. } => {
            (Role::Step, format!("{node} gets {message} from {from}"))
        }
        Event::Drop { from, why, message, .. } => {
            (Role::Loss, format!("{node} misses {message} from {from}: {why}"))
        }
        Event::Wake => (Role::Tick, format!("{node} wakes up")),
        Event::Poke => (Role::Step, format!("{node} is called")),
        Event::Synced => (Role::Tick, format!("{node} has synced its writes")),
        Event::Lost { peer } => {
            (Role::Step, format!("{node} learns that its connection to {peer} broke"))
        }
        Event::Rejoin => (Role::Recovery, format!("{node} can be reached again")),
        Event::Resume => (Role::Recovery, format!("{node} resumes")),
        Event::Heal => (Role::Recovery, "the network heals".into()),
        _ => return None,
    };
    let mut line = Line {
        event: record.number,
        at: record.at,
        node: record.node,
        role,
        sender: None,
        head,
        notes: String::new(),
        writes: String::new(),
        sends: String::new(),
        points: String::new(),
    };
    add_note(&mut line, record);
    Some(line)
}
