//! Compares a state with what a server has had. That only guides the search, and proves nothing.

use super::{Entry, Span, State};
use crate::history::time_of_day;
use labgob::Bytes;
use labrpc::SimTime;
use std::collections::BTreeMap;

/// The keys of a database after a step in which they have changed.
pub(crate) struct Sighting {
    pub at: SimTime,
    /// The rows of each key, as the server stores them. A string is one row.
    pub keys: BTreeMap<Bytes, Vec<Bytes>>,
}

impl State {
    /// Returns the keys that differ from a sighting, each with an estimate of the writes between.
    pub(crate) fn differences<'a>(&'a self, sighting: &'a Sighting) -> Vec<(&'a Bytes, usize)> {
        let span = Span { to: time_of_day(sighting.at) + 1, ..Span::default() };
        let mut differences = Vec::new();
        for (key, entry) in &self.entries {
            let distance = match sighting.keys.get(key) {
                Some(stored) => distance(entry, stored),
                None => usize::from(entry.deadline.is_none_or(|it| !it.may_be_over(span))),
            };
            if distance > 0 {
                differences.push((key, distance));
            }
        }
        for (key, stored) in &sighting.keys {
            if !self.entries.contains_key(key) {
                differences.push((key, stored.len()));
            }
        }
        differences
    }
}

fn distance(entry: &Entry, stored: &[Bytes]) -> usize {
    if entry.kind == super::STRING {
        return usize::from(stored != std::slice::from_ref(&entry.value));
    }
    let mut rows: Vec<&[u8]> = entry.value.split(|byte| *byte == b' ').collect();
    match entry.kind {
        "list" => edits(&rows, stored),
        "stream" => {
            rows.retain(|row| *row != super::collections::GROUP.as_bytes());
            let entries = stored.iter().take_while(|row| row.starts_with(&[0])).count();
            edits(&rows, &stored[..entries])
        }
        "zset" => edits(&rows, &stored[stored.len() / 2..]),
        _ => {
            rows.dedup();
            rows.len().abs_diff(stored.len())
        }
    }
}

/// Returns how many pops and pushes turn some rows into the stored ones.
fn edits(rows: &[&[u8]], stored: &[Bytes]) -> usize {
    let mut common = 0;
    for first in 0..rows.len() {
        for first_stored in 0..stored.len() {
            let pairs = rows[first..].iter().zip(&stored[first_stored..]);
            common = common.max(pairs.take_while(|(row, stored)| stored.ends_with(row)).count());
        }
    }
    rows.len() + stored.len() - 2 * common
}
