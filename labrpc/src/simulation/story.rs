//! Tells a trace as a numbered story.

// The functions are inline, so that only programs that use a `Simulation` compile them.

use super::case::{Action, Choice, Point};
use crate::{Event, Loss, Record, Trace};
use std::fmt::Write;

/// What the note of a deviation says in a trace.
pub(super) const DEVIATION: &str = "simulated fault";

/// A longer story keeps only its end, and the lines around its deviations.
const MAX_LINES: usize = 60;
const LAST_LINES: usize = 25;
const CONTEXT: usize = 5;

/// The longest line of a shortened story, in characters.
const MAX_WIDTH: usize = 240;

/// Says what a deviation does. `object` is its message, the groups of a partition, or the
/// [`moment`] of a crash.
#[inline]
pub(super) fn describe(Choice { point, action, lasts }: Choice, object: &str) -> String {
    let subject = match point {
        Point::Message { from, to, .. } => format!("{object} from {from} to {to}"),
        Point::Step { node, .. } => node.to_string(),
    };
    match action {
        Action::Lose => format!("{subject} is lost"),
        Action::Delay => format!("{subject} is delayed by {lasts:?}"),
        Action::Repeat => format!("{subject} will arrive again after {lasts:?}"),
        Action::Pause => format!("{subject} pauses for {lasts:?}"),
        Action::Isolate => format!("{subject} is cut off for {lasts:?}"),
        Action::Crash => format!("{subject} crashes{object}"),
        Action::TornWrite(_) => format!("{subject} crashes in this step, {object}"),
        Action::Partition(_) => format!("the network splits into {object} for {lasts:?}"),
    }
}

/// Says when a crash has interrupted a step with this many writes.
#[inline]
pub(super) fn moment(torn_write: Choice, writes: u32) -> String {
    match torn_write.action {
        Action::TornWrite(0) => "before it syncs its writes".into(),
        Action::TornWrite(kept) if kept < writes => format!("after {kept} of {writes} writes"),
        _ => "after it writes, but before it sends".into(),
    }
}

struct Line<'a> {
    record: &'a Record,
    text: String,
    is_deviation: bool,
}

pub(super) struct Story<'a>(Vec<Line<'a>>);

impl<'a> Story<'a> {
    #[inline]
    pub fn of(trace: &'a Trace) -> Self {
        let mut lines: Vec<Line<'_>> = Vec::new();
        for record in trace.records() {
            let last = lines.last_mut();
            let text = match (&record.event, last) {
                (Event::Note { what, detail }, _) if what == DEVIATION => {
                    lines.push(Line { record, text: detail.clone(), is_deviation: true });
                    continue;
                }
                (Event::Note { what, detail }, Some(step))
                    if step.record.number == record.number =>
                {
                    let _ = write!(step.text, "; {}", format!("{what} {detail}").trim_end());
                    continue;
                }
                (Event::Drop { why: Loss::Random, .. }, Some(last)) if last.is_deviation => {
                    continue;
                }
                _ => tell(record),
            };
            if let Some(text) = text {
                lines.push(Line { record, text, is_deviation: false });
            }
        }
        Self(lines)
    }

    #[inline]
    pub fn len(&self) -> usize {
        self.0.len()
    }

    #[inline]
    pub fn text(&self, is_whole: bool) -> String {
        let lines = &self.0;
        let max_width = if is_whole { usize::MAX } else { MAX_WIDTH };
        let (mut text, mut skipped) = (String::new(), 0);
        for (at, line) in lines.iter().enumerate() {
            let near = &lines[at.saturating_sub(CONTEXT)..lines.len().min(at + CONTEXT + 1)];
            let matters = at + LAST_LINES >= lines.len() || near.iter().any(|it| it.is_deviation);
            if !is_whole && lines.len() > MAX_LINES && !matters {
                skipped += 1;
                continue;
            }
            if skipped > 0 {
                let _ = writeln!(text, "     ({skipped} more, which the replay shows)");
                skipped = 0;
            }
            let millis = line.record.at.as_nanos() as f64 / 1e6;
            let mark = if line.is_deviation { '!' } else { ' ' };
            let _ = write!(text, "{:>3}. {millis:>7.1}ms {mark} ", at + 1);
            push_line(&mut text, &line.text, max_width);
        }
        text
    }
}

/// Escapes control characters, and leaves out the middle of a line that is too long.
#[inline]
fn push_line(text: &mut String, line: &str, max_width: usize) {
    let middle = max_width / 2..line.chars().count().saturating_sub(max_width / 2);
    for (at, letter) in line.chars().enumerate() {
        if middle.contains(&at) {
            if at == middle.start {
                text.push('…');
            }
        } else if letter.is_control() {
            let _ = write!(text, "{}", letter.escape_default());
        } else {
            text.push(letter);
        }
    }
    text.push('\n');
}

/// Returns `None` for the settings of the setup, and for the events that a deviation's note tells.
#[inline]
fn tell(record: &Record) -> Option<String> {
    let node = record.node.map(|it| it.to_string()).unwrap_or_default();
    Some(match &record.event {
        Event::Boot { life: 1.. } => format!("{node} restarts"),
        Event::Deliver { from, message, .. } => format!("{node} gets {message} from {from}"),
        Event::Drop { from, why, message, .. } => {
            format!("{node} misses {message} from {from}: {why}")
        }
        Event::Wake => format!("{node} wakes up"),
        Event::Poke => format!("{node} is called"),
        Event::Synced => format!("{node} has synced its writes"),
        Event::Lost { peer } => format!("{node} learns that its connection to {peer} broke"),
        Event::Note { what, detail } => format!("{node} starts; {what} {detail}"),
        Event::Rejoin => format!("{node} can be reached again"),
        Event::Resume => format!("{node} resumes"),
        Event::Heal => "the network heals".into(),
        _ => return None,
    })
}
