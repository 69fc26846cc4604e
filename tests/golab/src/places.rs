//! Finds the places in a solution's code that may explain a failure, in the trace up to it. Each
//! function returns a paragraph, if it has found some.

use crate::shown::{CLUE, GOES_ON, PARKED, STATUS, detail_of};
use harness::Failure;
use labrpc::{Event, NodeId, Record};
use std::collections::{BTreeMap, BTreeSet};

/// How many places a paragraph shows.
const MAX_PLACES: usize = 5;

/// How many of the latest parks are shown. They are only a guess.
const MAX_PARKS: usize = 3;

/// What the note of a park has if its goroutine has just unlocked, and is about to lock.
const IN_GAP: &str = "between two critical sections";

fn paragraph(title: &str, lines: impl IntoIterator<Item = String>) -> Option<String> {
    let lines: Vec<String> = lines.into_iter().take(MAX_PLACES).collect();
    if lines.is_empty() { None } else { Some(format!("{title}:\n  {}", lines.join("\n  "))) }
}

/// Returns the calls of a clue of this kind.
fn clue<'a>(record: &'a Record, kind: &str) -> Option<&'a str> {
    detail_of(record, CLUE)?.strip_prefix(kind)?.strip_prefix(" at ")
}

fn innermost(calls: &str) -> &str {
    calls.split(", from ").next().unwrap_or(calls)
}

fn is_named(node: NodeId, failure: &Failure) -> bool {
    let first_line = failure.facts.lines().next().unwrap_or_default();
    first_line.split(|it: char| !it.is_alphanumeric()).any(|it| it == node.to_string())
}

/// Returns the records of a node since its last crash.
fn latest_life(trace: &[Record], node: NodeId) -> impl Iterator<Item = &Record> {
    let own = trace.iter().rev().filter(move |it| it.node == Some(node));
    own.take_while(|it| !matches!(it.event, Event::Crash { .. }))
}

/// Says where the goroutines were started that have sent on `applyCh`, if there are several.
pub(crate) fn senders(failure: &Failure, trace: &[Record]) -> Option<String> {
    let node = trace.iter().rev().filter_map(|it| it.node).find(|it| is_named(*it, failure))?;
    let starts: Vec<&str> = latest_life(trace, node).filter_map(|it| clue(it, "sender")).collect();
    if starts.len() < 2 {
        return None;
    }
    let title = format!(
        "Several goroutines of {node} have sent on applyCh, so one can overtake another. They \
         were started at"
    );
    let distinct = BTreeSet::from_iter(starts);
    paragraph(&title, distinct.into_iter().map(str::to_string))
}

/// Lists the loops over maps, in the order in which they first ran.
pub(crate) fn loops_over_maps(trace: &[Record]) -> Option<String> {
    let (mut seen, mut lines) = (BTreeSet::new(), Vec::new());
    for calls in trace.iter().filter_map(|it| clue(it, "range")) {
        if seen.insert(innermost(calls)) {
            lines.push(calls.to_string());
        }
    }
    let title = "Each server ranges over a map in another order. Sort the keys if the result \
                 depends on the order in one of these loops";
    paragraph(title, lines)
}

/// The last save of a server before a crash.
struct LastSave<'a> {
    /// The server's term at the crash.
    term: Option<&'a str>,
    line: String,
}

fn term_in(record: &Record) -> Option<&str> {
    Some(detail_of(record, STATUS)?.split_once(' ')?.0)
}

fn saves_before_crashes(trace: &[Record]) -> Vec<LastSave<'_>> {
    let mut saves = Vec::new();
    for (at, crash) in trace.iter().enumerate() {
        let (Event::Crash { .. }, Some(node)) = (&crash.event, crash.node) else { continue };
        let life = || latest_life(&trace[..at], node);
        if let Some(calls) = life().find_map(|it| clue(it, "save")) {
            let line = format!("{node}, before event {}, at {calls}", crash.number);
            saves.push(LastSave { term: life().find_map(term_in), line });
        }
    }
    saves
}

/// Says where each server that has crashed in the latest term saved last before its crash.
pub(crate) fn unsaved_vote(trace: &[Record]) -> Option<String> {
    let last_term = trace.iter().rev().find_map(term_in)?;
    let saves = saves_before_crashes(trace).into_iter().filter(|it| it.term == Some(last_term));
    let title = "A server has crashed in this term. If it has voted twice, its vote is missing \
                 from what it saved last, or isn't read at its restart. It saved here";
    paragraph(title, saves.map(|it| it.line))
}

/// Says where the servers saved last before their crashes, the latest crash first.
pub(crate) fn unsaved_entries(trace: &[Record]) -> Option<String> {
    let title = "Servers have crashed. If one has lost entries, it changed its log after its last \
                 save, or doesn't read the log at its restart. They saved last here";
    paragraph(title, saves_before_crashes(trace).into_iter().rev().map(|it| it.line))
}

/// Finds the crashes that may have come between saving a trimmed log and saving its snapshot.
pub(crate) fn save_without_snapshot(trace: &[Record]) -> Option<String> {
    let mut lines = Vec::new();
    for (at, crash) in trace.iter().enumerate() {
        let (Event::Crash { .. }, Some(node)) = (&crash.event, crash.node) else { continue };
        // A crash that waits for a write cuts the node's latest step short.
        let is_save = |it: &&Record| clue(it, "save").or(clue(it, "trim")).is_some();
        let mut saves = latest_life(&trace[..at], node).filter(is_save).peekable();
        let Some(step) = saves.peek().map(|it| it.number) else { continue };
        for calls in saves.take_while(|it| it.number == step).filter_map(|it| clue(it, "trim")) {
            if calls.to_lowercase().contains("snapshot") {
                lines.push(format!("{node} at event {step}, at {calls}"));
            }
        }
    }
    let title = "Before a crash, a server has saved a shorter state with the same snapshot. If \
                 that was a trimmed log, save it in one call with the new snapshot";
    paragraph(title, lines)
}

/// Lists the parks between two critical sections during which their server has got another term or
/// role, the latest first.
pub(crate) fn outdated_gaps(trace: &[Record]) -> Option<String> {
    let mut statuses = BTreeMap::new();
    // The parks that haven't ended: their events, and the status at their start.
    let mut open = BTreeMap::new();
    let mut found = Vec::new();
    for record in trace {
        let Some(node) = record.node else { continue };
        if let Some(status) = detail_of(record, STATUS) {
            statuses.insert(node, status);
            // A step tells its status at its end.
            for ((parked, _), (event, before)) in &mut open {
                if *parked == node && *event == record.number {
                    *before = Some(status);
                }
            }
        } else if let Some((time, calls)) = park_in(record)
            && time.ends_with(IN_GAP)
        {
            open.insert((node, calls), (record.number, statuses.get(&node).copied()));
        } else if let Some(calls) = detail_of(record, GOES_ON).and_then(|it| it.strip_prefix("at "))
            && let Some((event, Some(before))) = open.remove(&(node, calls))
            && let Some(after) = statuses.get(&node).filter(|it| **it != before)
        {
            let (before, after) = (in_words(before), in_words(after));
            found.push((
                calls,
                format!("{node} at event {event}, {before}, then {after}, at {calls}"),
            ));
        }
    }
    let mut seen = BTreeSet::new();
    let latest = found.into_iter().rev().filter(|(calls, _)| seen.insert(*calls));
    let title = "If this is a race, a goroutine may rely on a term or a role that has changed \
                 while it was parked between two critical sections";
    paragraph(title, latest.map(|(_, line)| line))
}

/// Takes the detail of a [`STATUS`] note.
fn in_words(status: &str) -> String {
    match status.split_once(' ') {
        Some((term, "true")) => format!("leader of t{term}"),
        _ => format!("in t{}", status.trim_end_matches(" false")),
    }
}

/// Returns how long a goroutine was parked, and its calls.
fn park_in(record: &Record) -> Option<(&str, &str)> {
    detail_of(record, PARKED)?.split_once(" at ")
}

/// Lists the parks that have begun or ended last, the latest first. If the failure names nodes that
/// have parked goroutines, these are theirs.
pub(crate) fn latest_parks(failure: &Failure, trace: &[Record]) -> Option<String> {
    // Each place at which a node has parked: its latest record, and its latest park.
    let mut places = BTreeMap::new();
    for (at, record) in trace.iter().enumerate() {
        let Some(node) = record.node else { continue };
        if let Some((time, place)) = park_in(record) {
            places.insert((node, place), (at, record.number, time));
        } else if let Some(place) = detail_of(record, GOES_ON).and_then(|it| it.strip_prefix("at "))
            && let Some((latest, ..)) = places.get_mut(&(node, place))
        {
            *latest = at;
        }
    }
    if places.keys().any(|(node, _)| is_named(*node, failure)) {
        places.retain(|(node, _), _| is_named(*node, failure));
    }
    let mut parks = Vec::from_iter(places);
    parks.sort_by_key(|(_, (latest, ..))| *latest);
    let lines = parks.into_iter().rev().take(MAX_PARKS).map(|((node, place), (_, event, time))| {
        format!("{node} at event {event}, {time} at {place}")
    });
    paragraph("If this is a race, its gap may be where a goroutine was last parked", lines)
}
