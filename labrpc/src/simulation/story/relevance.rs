//! Chooses the lines that explain a failure.
//!
//! Almost every step of a run happens before the violation, so causality alone leaves too many.
//! Each line gets a score instead. Deviations and the violation score highest, then notes and
//! writes, above all rare ones. Each line then passes a share of its score back to its causes.

use super::lines::{Line, Role};
use crate::{Fingerprint, NodeId};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

/// The score of a line that a story can't do without. The others are relative to it.
const ESSENTIAL: usize = 2_000;

/// A lower score doesn't earn a line, even if there is room for it.
const WORTHWHILE: usize = 200;

/// A step that changes nothing is routine, like a heartbeat, if a run has this many of its shape.
const ROUTINE: usize = 8;

/// Returns the places of at most `count` lines, in order. `focus` is the line to explain.
#[inline]
pub(crate) fn choose(lines: &[Line], focus: usize, reason: &str, count: usize) -> Vec<usize> {
    let mut places: Vec<_> = (0..lines.len()).collect();
    if lines.len() <= count / 2 {
        return places;
    }
    let shapes: Vec<_> =
        lines.iter().map(|it| shape(&[&it.head, &it.notes, &it.writes, &it.sends])).collect();
    let mut counts = BTreeMap::new();
    for &shape in &shapes {
        *counts.entry(shape).or_insert(0) += 1;
    }
    let mut scores = own_scores(lines, focus, &shapes, &counts);
    // Such a line is shown only as the sender of a message that matters.
    let mut is_routine = vec![false; lines.len()];
    for (place, line) in lines[..focus].iter().enumerate() {
        let is_step = matches!(line.role, Role::Step | Role::Tick | Role::Loss);
        if is_step && !line.is_change() && counts[&shapes[place]] >= ROUTINE {
            is_routine[place] = true;
            scores[place] = 0;
        }
    }
    add_mentions(lines, reason, &mut scores);
    scores[focus] = ESSENTIAL;
    pass_to_causes(lines, &is_routine, &mut scores);
    places.retain(|it| scores[*it] >= WORTHWHILE);
    places.sort_by_key(|it| Reverse((*it == focus, scores[*it], *it)));
    places.truncate(count);
    places.sort_unstable();
    places
}

/// Returns the last line with a kind of change that its node doesn't repeat from line `late` on.
#[inline]
pub(crate) fn last_progress(lines: &[Line], late: usize) -> Option<usize> {
    let change = |line: &Line| (line.node, shape(&[&line.notes, &line.writes]));
    let endless: BTreeSet<_> = lines[late..].iter().map(change).collect();
    lines.iter().rposition(|it| it.is_change() && !endless.contains(&change(it)))
}

/// Returns a hash of the distinct words in some texts, without numbers and nodes.
#[inline]
fn shape(texts: &[&str]) -> u64 {
    let distinct: BTreeSet<_> = texts.iter().flat_map(|it| words(it)).collect();
    let mut hash = Fingerprint::default();
    for word in distinct.into_iter().filter(|it| !is_value(it)) {
        hash.bytes(word.as_bytes());
    }
    hash.value()
}

#[inline]
fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|it: char| !it.is_alphanumeric() && it != '.')
        .map(|it| it.trim_matches('.'))
        .filter(|it| !it.is_empty())
}

#[inline]
fn is_value(word: &str) -> bool {
    word.bytes().any(|it| it.is_ascii_digit())
}

/// Scores each line by what it does, by how unusual that is, and by how close to a fault it is.
#[inline]
fn own_scores(
    lines: &[Line],
    focus: usize,
    shapes: &[u64],
    counts: &BTreeMap<u64, usize>,
) -> Vec<usize> {
    let is_fault =
        |line: &Line| matches!(line.role, Role::Deviation | Role::Aftermath | Role::Recovery);
    let is_landmark = |place: usize| place == focus || is_fault(&lines[place]);
    let landmarks: Vec<_> = (0..lines.len()).filter(|it| is_landmark(*it)).collect();
    // For each line: how often its node has done the same since a landmark, or until the next one.
    let mut repeats = vec![usize::MAX; lines.len()];
    let forwards: Vec<_> = (landmarks[0]..lines.len()).collect();
    let backwards: Vec<_> = (0..=focus).rev().collect();
    for order in [forwards, backwards] {
        let mut seen = BTreeMap::new();
        for place in order {
            if is_landmark(place) {
                seen.clear();
            }
            let count = seen.entry((lines[place].node, shapes[place])).or_insert(0);
            repeats[place] = repeats[place].min(*count);
            *count += 1;
        }
    }
    let mut scores = Vec::new();
    for (place, line) in lines.iter().enumerate() {
        let weight = match line.role {
            // They show what the nodes do in place of progress.
            _ if place > focus => 400,
            _ if !line.notes.is_empty() => 300,
            _ if !line.writes.is_empty() => 220,
            Role::Loss => 100,
            _ if line.is_silent() => 80,
            _ => 120,
        };
        let next = landmarks.partition_point(|it| *it < place);
        let around = landmarks[next.saturating_sub(1)..].iter().take(2);
        let distance = around.map(|it| it.abs_diff(place)).min().unwrap_or(0);
        let percent = 50
            + 600 / (3 + counts[&shapes[place]])
            + 1_000 / (10 + distance)
            + 3_000 / (30 + place.abs_diff(focus));
        // Before the first deviation, only the latest state is of interest.
        let damping = if place < landmarks[0] { 100 } else { 50 };
        scores.push(match line.role {
            Role::Deviation => ESSENTIAL,
            Role::Aftermath => ESSENTIAL * 3 / 4,
            Role::Recovery => ESSENTIAL / 4,
            _ if place > focus && repeats[place] > 1 => 0,
            _ => weight * percent / (100 + damping * repeats[place]),
        });
    }
    scores
}

/// Raises the lines that have the values in the reason of the failure. Rare values count most, and
/// so does the first line with a value, such as the step that has accepted a stuck request.
#[inline]
fn add_mentions(lines: &[Line], reason: &str, scores: &mut [usize]) {
    let values = words(reason).filter(|it| is_value(it) && NodeId::parse(it).is_none());
    let mut mentions: BTreeMap<_, Vec<usize>> = values.map(|it| (it, Vec::new())).collect();
    let mut firsts = BTreeMap::new();
    for (place, line) in lines.iter().enumerate() {
        let is_step = line.role == Role::Step;
        for word in words(&line.head) {
            if is_step && mentions.get(word).is_some_and(Vec::is_empty) {
                firsts.entry(word).or_insert(place);
            }
        }
        for word in words(&line.notes).chain(words(&line.writes)) {
            if let Some(places) = mentions.get_mut(word).filter(|it| it.last() != Some(&place)) {
                places.push(place);
            }
        }
    }
    // A reason that lists a whole state points at nothing.
    let bonus = 8 * ESSENTIAL / mentions.len().max(4);
    for places in mentions.values() {
        for &place in places {
            let raised = scores[place] + bonus / (4 + places.len());
            scores[place] = raised.min(ESSENTIAL - 1);
        }
    }
    let first_notes = mentions.values().filter_map(|it| it.first());
    for &place in firsts.values().chain(first_notes) {
        scores[place] = scores[place].max(bonus / 5);
    }
}

/// Follows messages and writes backwards.
#[inline]
fn pass_to_causes(lines: &[Line], is_routine: &[bool], scores: &mut [usize]) {
    /// The scores that the earlier steps of a node get from its later ones.
    #[derive(Default)]
    struct Shares {
        step: usize,
        change: usize,
        write: usize,
    }
    let mut nodes: BTreeMap<_, Shares> = BTreeMap::new();
    for (place, line) in lines.iter().enumerate().rev() {
        let shares = nodes.entry(line.node).or_default();
        let mut score = scores[place];
        if matches!(line.role, Role::Step | Role::Tick | Role::Aftermath) {
            let share = std::mem::take(&mut shares.step);
            if !is_routine[place] {
                score = score.max(share);
            }
        }
        if line.is_change() {
            score = score.max(std::mem::take(&mut shares.change));
        }
        if !line.writes.is_empty() {
            score = score.max(std::mem::take(&mut shares.write));
        }
        scores[place] = score;
        if line.role != Role::Loss {
            // Silent steps before a change have often collected its votes.
            let percent = if line.is_silent() && line.role == Role::Step { 70 } else { 50 };
            shares.step = shares.step.max(score * percent / 100);
            shares.change = shares.change.max(score * 55 / 100);
            shares.write = shares.write.max(score * 45 / 100);
        }
        if let Some(sender) = line.sender {
            scores[sender] = scores[sender].max(score * 70 / 100);
        }
    }
}
