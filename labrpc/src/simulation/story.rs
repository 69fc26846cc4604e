//! Tells a run as a numbered story: a counterexample for people.

mod effects;
mod lines;
mod relevance;
mod wording;

pub(super) use effects::Effects;
pub(super) use wording::{DEVIATION, THIS_STEP, UNSENT, describe, list, list_sends, moment};

use crate::{Process, SimTime, World};
use lines::{Line, Role};
use std::fmt::Write;
use std::time::Duration;

/// The longest part of a line in a summary, in characters.
const MAX_WIDTH: usize = 200;

/// What a story must explain.
#[derive(Clone, Copy)]
pub(super) enum Ending {
    /// A property has failed after this event.
    Violation { event: u64 },
    /// The run has waited in vain at its end.
    NoProgress { waited: Duration },
}

pub(super) struct Story {
    /// What holds from the start.
    preface: Vec<String>,
    lines: Vec<Line>,
    end: SimTime,
}

impl Story {
    pub(crate) fn of<P: Process>(
        world: &World<P>,
        effects: &Effects,
        has_real_clocks: bool,
    ) -> Self {
        let mut preface = Vec::new();
        let setup = world.trace().records().take_while(|it| effects.is_in_setup(it.number));
        let settings: Vec<_> = setup.filter_map(wording::setting).collect();
        if !settings.is_empty() {
            preface.push(format!("In the setup: {}.", settings.join("; ")));
        }
        if has_real_clocks {
            let clocks = effects.describe_clocks();
            preface.push(format!("Each clock begins at zero after a restart. {clocks}"));
        }
        let lines = lines::of(world.trace(), effects, world.network().delay.end);
        Self { preface, lines, end: world.now() }
    }

    #[inline]
    pub(crate) fn len(&self) -> usize {
        self.lines.len()
    }

    #[inline]
    pub(crate) fn whole(&self) -> String {
        let mut text = String::new();
        for place in 0..self.lines.len() {
            self.push_line(&mut text, place, usize::MAX);
        }
        text
    }

    /// Returns the lines that matter most for a failure with this reason.
    #[inline]
    pub(crate) fn summary(&self, ending: Ending, reason: &str, max_lines: usize) -> String {
        let mut text = String::new();
        for line in &self.preface {
            push_part(&mut text, line, 5 * MAX_WIDTH);
            text.push('\n');
        }
        let mut lines = &self.lines[..];
        let mut last_progress = None;
        let focus = match ending {
            Ending::Violation { event } => {
                let (until, later) = lines.split_at(lines.partition_point(|it| it.event <= event));
                // Without a reason, the property may have failed for another cause at first.
                if !reason.is_empty() && later.iter().all(|it| it.role != Role::Deviation) {
                    lines = until;
                }
                until.len().saturating_sub(1)
            }
            Ending::NoProgress { waited } => {
                let late = lines.partition_point(|it| self.end.since(it.at) >= waited / 2);
                last_progress = relevance::last_progress(lines, late);
                last_progress.unwrap_or(0)
            }
        };
        let shown = relevance::choose(lines, focus, reason, max_lines - self.preface.len() - 2);
        if shown.len() < self.len() {
            let (shown, all) = (shown.len(), self.len());
            let _ = writeln!(text, "Shown: {shown} of {all} lines. The command prints all.");
        }
        for place in shown {
            self.push_line(&mut text, place, MAX_WIDTH);
            if last_progress == Some(place) {
                let end = wording::millis(self.end.as_nanos());
                let _ = writeln!(
                    text,
                    "     Progress stops here. Until {end}, nodes only wait or repeat themselves."
                );
            }
        }
        text
    }

    #[inline]
    fn push_line(&self, text: &mut String, place: usize, max_width: usize) {
        let line = &self.lines[place];
        let mark = if line.role == Role::Deviation { '!' } else { ' ' };
        let _ =
            write!(text, "{:>3}. {:>9} {mark} ", place + 1, wording::millis(line.at.as_nanos()));
        push_part(text, &line.head, max_width);
        for part in [&line.notes, &line.writes, &line.sends] {
            if !part.is_empty() {
                text.push_str("; ");
                push_part(text, part, max_width);
            }
        }
        if !line.points.is_empty() {
            let _ = write!(text, " [{}]", line.points);
        }
        text.push('\n');
    }
}

/// Escapes control characters, and leaves out the middle of a part that is too long.
#[inline]
fn push_part(text: &mut String, part: &str, max_width: usize) {
    let middle = max_width / 2..part.chars().count().saturating_sub(max_width / 2);
    for (at, letter) in part.chars().enumerate() {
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
}
