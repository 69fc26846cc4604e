//! The words of a story.

use crate::simulation::case::{Action, Choice, Direction, Point, Window};
use crate::time::nanos;
use crate::{Event, NodeId, Record};
use std::time::Duration;

/// What the note of a deviation says in a trace.
pub(crate) const DEVIATION: &str = "simulated fault";

/// How the note of a crash within a step refers to the line before it.
pub(crate) const THIS_STEP: &str = "this step";

/// How the note of a crash between two sends names the messages that haven't left.
pub(crate) const UNSENT: &str = "before it has sent";

/// Says what a deviation does. `object` is its message, its other nodes, or the moment of a crash.
/// `lasted` is the real length of a window, or of a node's or a link's fault, which can end early.
#[inline]
pub(in crate::simulation) fn describe(choice: Choice, object: &str, lasted: Duration) -> String {
    let Choice { point, action, lasts, takes_over } = choice;
    if takes_over {
        return describe(Choice::new(point, action, lasts), object, lasted)
            + "; earlier faults end now";
    }
    let lasted = if lasted == lasts { format!("{lasts:?}") } else { millis(nanos(lasted)) };
    let subject = match point {
        Point::Message { from, to, .. } => message(object, from, to),
        Point::Step { node, .. } | Point::Clock(node) => node.to_string(),
    };
    match action {
        Action::Lose => format!("{subject} is lost"),
        Action::Delay => format!("{subject} is delayed by {lasts:?}"),
        Action::Repeat => format!("{subject} will arrive again after {lasts:?}"),
        Action::DelayToRestart(lag) => {
            format!("{subject} is delayed until {}, at most by {lasts:?}", after_restart(lag))
        }
        Action::RepeatAtRestart(lag) => {
            format!("{subject} will arrive again {}, or after {lasts:?}", after_restart(lag))
        }
        Action::Window(window @ Window { side, fate, .. }) => {
            let Point::Message { from, to, .. } = point else { return subject };
            let rest = format!("{} {} for {lasted}", side.word(), side.node(from, to));
            let delay = window.first_delay(lasts);
            let first = describe(Choice::new(point, fate.action(), delay), object, delay);
            let verb = if fate.action() == Action::Repeat { "will" } else { "are" };
            let order = if fate.is_at_once() { ", which arrive together with it" } else { "" };
            format!("{first}, and so {verb} all messages {rest}{order}")
        }
        Action::Pause => format!("{subject} pauses for {lasted}"),
        Action::Stall => {
            format!("{subject} pauses for {lasted}, and then gets messages before its timer fires")
        }
        Action::Isolate => format!("{subject} is cut off for {lasted}"),
        Action::Crash | Action::TornSend(_) | Action::Outage(_) => {
            format!("{subject} crashes{object}")
        }
        Action::LoseDisk => format!("{subject} crashes, and loses its disk"),
        Action::TornWrite(_) => format!("{subject} crashes in {object}"),
        Action::Partition(_) => format!("the network splits into {object} for {lasted}"),
        Action::Cut(Direction::Outgoing, _) => {
            format!("{subject} can't send to {object} for {lasted}, but still receives")
        }
        Action::Cut(Direction::Incoming, _) => {
            format!("{subject} can't receive from {object} for {lasted}, but still sends")
        }
        Action::Cut(Direction::Both, _) => {
            format!("the link between {subject} and {object} is cut for {lasted}")
        }
        Action::Disconnect(_) => format!("the connection between {subject} and {object} breaks"),
        Action::SlowSync => format!("for {lasted}, the syncs of {subject} take {lasts:?} longer"),
        Action::Drift(ppm) => {
            let percent = f64::from(ppm).abs() / 1e4;
            let speed = if ppm < 0 { "slow" } else { "fast" };
            format!("the clock of {subject} drifts: it runs {percent}% {speed}")
        }
    }
}

#[inline]
fn after_restart(lag: Duration) -> String {
    let when = if lag.is_zero() { "just".into() } else { format!("{lag:?}") };
    format!("{when} after its receiver restarts")
}

#[inline]
pub(crate) fn message(text: &str, from: NodeId, to: NodeId) -> String {
    format!("{text} from {from} to {to}")
}

/// Says when a crash has interrupted a step with this many writes.
#[inline]
pub(in crate::simulation) fn moment(torn_write: Choice, writes: u32) -> String {
    match torn_write.action {
        Action::TornWrite(0) => "before it syncs its writes".into(),
        Action::TornWrite(kept) if kept < writes => format!("after {kept} of {writes} writes"),
        _ => "after it writes, but before it sends".into(),
    }
}

/// Describes an event of the setup, if it is a fault.
#[inline]
pub(crate) fn setting(record: &Record) -> Option<String> {
    let node = record.node.map_or_default(|it| format!("at {it}, "));
    Some(match &record.event {
        Event::Tune { now } => format!("{node}{now}"),
        Event::Network { now } => format!("{node}network {now}"),
        Event::Link { to, now } => format!("{node}the link to {to} is {now}"),
        Event::DiskLost => format!("{node}the disk is lost"),
        Event::Partition { groups } => format!("the network splits into {groups}"),
        Event::Isolate => format!("{} is cut off", record.node?),
        Event::Pause => format!("{} pauses", record.node?),
        Event::Crash { .. } => format!("{} crashes", record.node?),
        _ => return None,
    })
}

#[inline]
pub(crate) fn millis(nanos: u64) -> String {
    format!("{:.1}ms", nanos as f64 / 1e6)
}

#[inline]
pub(crate) fn list(nodes: &[NodeId]) -> String {
    nodes.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
}

/// Lists messages with their receivers. A broadcast is named once.
#[inline]
pub(crate) fn list_sends(sends: &[(NodeId, String)]) -> String {
    let mut parts = Vec::new();
    for same in sends.chunk_by(|a, b| a.1 == b.1) {
        let receivers: Vec<_> = same.iter().map(|it| it.0).collect();
        parts.push(format!("{} to {}", same[0].1, list(&receivers)));
    }
    parts.join(" and ")
}
