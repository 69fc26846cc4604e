//! Changes a report, which the simulator writes for solutions in Rust, into what a student of Go
//! can read and golab can know.

use crate::stacks::EXITS;
use harness::run::Report;
use harness::simulation::state_history::{Role, State, StateChange};
use labrpc::{Event, Record};
use raft::{Index, LogId, Term};
use std::collections::BTreeSet;

/// The note of a step in which a timer has fired without an effect. No user sees it.
pub(crate) const IDLE: &str = "idle";

/// The note with a server's new term, and whether it leads. No user sees it.
pub(crate) const STATUS: &str = "status";

/// The note of a parked goroutine, such as `for 12.3 ms at raft/apply.go:75: (*Raft).applier`.
pub(crate) const PARKED: &str = "parked";

/// The note at the end of a park, such as `at raft/apply.go:75: (*Raft).applier`.
pub(crate) const GOES_ON: &str = "goes on";

/// The note of what `go/added/clues.go` has seen, such as `save at raft/raft.go:139: persist`. No
/// user sees it.
pub(crate) const CLUE: &str = "clue";

/// Returns the name and the detail of the note for a line that a process has printed.
pub(crate) fn note_of(line: &str) -> (&'static str, &str) {
    if let Some(detail) = line.strip_prefix("golab: parked ") {
        (PARKED, detail)
    } else if let Some(detail) = line.strip_prefix("golab: goes on ") {
        (GOES_ON, detail)
    } else if let Some(detail) = line.strip_prefix("golab: clue ") {
        (CLUE, detail)
    } else if let Some(detail) = line.strip_prefix(EXITS) {
        ("exits at", detail)
    } else {
        ("printed", line)
    }
}

pub(crate) fn is_of_scheduler(line: &str) -> bool {
    note_of(line).0 != "printed"
}

/// Returns the detail of a note with this name.
pub(crate) fn detail_of<'a>(record: &'a Record, name: &str) -> Option<&'a str> {
    match &record.event {
        Event::Note { what, detail } if what == name => Some(detail),
        _ => None,
    }
}

pub(crate) fn adapt(report: &mut Report) {
    if let Some(states) = &mut report.states {
        states.is_opaque = true;
        // Only the servers of the Raft lab have recorded their states.
        if states.changes.is_empty() {
            states.changes = report.trace.iter().filter_map(state_in).collect();
        }
        for StateChange { state, .. } in &mut states.changes {
            state.last.index = state.applied;
        }
        for call in &mut states.calls {
            call.what = in_go(&call.what);
        }
    }
    let mut failed_event = 0;
    if let Err(failure) = &mut report.outcome {
        failure.facts = in_go(&failure.facts).replace("(commit index ", "(last applied ");
        failed_event = failure.event;
    }
    drop_empty_records(&mut report.trace, failed_event);
    for record in &mut report.trace {
        match &mut record.event {
            Event::Note { what, detail } if what == "request" => *detail = in_go(detail),
            Event::Link { now, .. } if now == "clogged" => *now = "holds messages back".into(),
            Event::Link { now, .. } => *now = now.replace("unclogged", "delivers again"),
            Event::Tune { now } => reword_drift(now, report.states.is_some()),
            _ => {}
        }
    }
}

/// Returns the state in a [`STATUS`] note.
fn state_in(record: &Record) -> Option<StateChange> {
    let (term, is_leader) = detail_of(record, STATUS)?.split_once(' ')?;
    let state = State {
        role: if is_leader == "true" { Role::Leader } else { Role::Follower },
        term: Term::new(term.parse().ok()?),
        vote: None,
        leader: None,
        commit: Index::BEFORE_FIRST,
        applied: Index::BEFORE_FIRST,
        covered: LogId::BEFORE_FIRST,
        last: LogId::BEFORE_FIRST,
    };
    Some(StateChange { event: record.number, node: record.node?, state, log: None })
}

/// Drops the internal notes, each `wake` without an effect, and each `poke` that a note explains.
/// The event of the failure stays, because the timeline opens there.
fn drop_empty_records(trace: &mut Vec<Record>, failed_event: u64) {
    let mut idle = BTreeSet::new();
    trace.retain(|record| {
        let is_idle = detail_of(record, IDLE).is_some();
        if is_idle {
            idle.insert(record.number);
        }
        !is_idle && detail_of(record, STATUS).is_none() && detail_of(record, CLUE).is_none()
    });
    let is_note = |it: &&Record| matches!(it.event, Event::Note { .. });
    let noted: BTreeSet<u64> = trace.iter().filter(is_note).map(|it| it.number).collect();
    trace.retain(|Record { event, number, .. }| match event {
        Event::Wake => !idle.contains(number) || *number == failed_event,
        Event::Poke => !noted.contains(number),
        _ => true,
    });
}

/// Rewords a setting such as `clock drifts by -999999 ppm`.
fn reword_drift(setting: &mut String, is_for_timeline: bool) {
    let ppm = setting.strip_prefix("clock drifts by ").and_then(|it| it.strip_suffix(" ppm"));
    let Some(ppm) = ppm.and_then(|it| it.parse::<i32>().ok()) else { return };
    *setting = match ppm {
        // The timeline knows the end of this fault by its words.
        0 if is_for_timeline => return,
        0 => "clock runs normally".to_string(),
        ..=-999_999 => "clock stands still".to_string(),
        _ => format!("clock runs {} times as fast", f64::from(1_000_000 + ppm) / 1e6),
    };
}

/// Rewrites Rust's notation for the shard controller's operations and configurations.
fn in_go(text: &str) -> String {
    let mut text = text.replace("Query { num: None }", "Query(-1)");
    let forms = [("Query { num: Some(#", ") }", "Query(", ")"), ("Some(", ")", "", "")];
    for (open, close, new_open, new_close) in forms {
        while let Some((before, rest)) = text.split_once(open)
            && let Some((inside, after)) = rest.split_once(close)
        {
            text = format!("{before}{new_open}{inside}{new_close}{after}");
        }
    }
    for word in ["to", "from", "has"] {
        text = text.replace(&format!(" {word} None"), &format!(" {word} none"));
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn options_are_written_as_in_go() {
        let text =
            "Query { num: None }, Query { num: Some(#1001) }: s1 moved from Some(g2) to None";
        assert_eq!(in_go(text), "Query(-1), Query(1001): s1 moved from g2 to none");
    }
}
