//! The rules of one key for the search, with far fewer states than [`Kv`](super::Kv).
//!
//! Until the next put, a value matters only if some get's answer starts with it. All other values
//! are one state, because no get can show them, whatever is appended. So the search doesn't try
//! orders of appends that no get has seen.

use super::search::{Kind, Rules};
use super::{KvOp, KvOperation};
use crate::order::sort_by_key;
use std::collections::BTreeMap;

/// A key whose gets returned only `answers`.
pub(crate) struct VisibleKv<'a> {
    history: &'a [KvOperation],
    /// Sorted, without duplicates.
    answers: Vec<&'a str>,
    /// The first put and the first append of each value.
    classes: BTreeMap<(Kind, &'a str), u32>,
}

/// A value that is the start of an answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Visible {
    /// The range of all answers that start with this value.
    start: u32,
    end: u32,
    /// The length of the value in bytes.
    len: usize,
}

impl<'a> VisibleKv<'a> {
    pub(crate) fn new(history: &'a [KvOperation], members: &[u32]) -> Self {
        let (mut answers, mut classes) = (Vec::new(), BTreeMap::new());
        for place in members {
            let operation = &history[*place as usize];
            match kind_and_value(&operation.op) {
                (Kind::Read, _) => answers.extend(operation.ret().map(String::as_str)),
                write => _ = classes.entry(write).or_insert(*place),
            }
        }
        sort_by_key(&mut answers, |it| it);
        answers.dedup();
        Self { history, answers, classes }
    }

    /// Returns the value after a put.
    fn put(&self, value: &str) -> Option<Visible> {
        self.append(Visible { start: 0, end: self.answers.len() as u32, len: 0 }, value)
    }

    /// Returns the value after an append.
    fn append(&self, Visible { start, end, len }: Visible, more: &str) -> Option<Visible> {
        let (answers, more) = (&self.answers[start as usize..end as usize], more.as_bytes());
        let lower = answers.partition_point(|it| &it.as_bytes()[len..] < more);
        let count = answers[lower..].partition_point(|it| it.as_bytes()[len..].starts_with(more));
        let start = start + lower as u32;
        (count > 0).then_some(Visible { start, end: start + count as u32, len: len + more.len() })
    }
}

fn kind_and_value(op: &KvOp) -> (Kind, &str) {
    match op {
        KvOp::Get { .. } => (Kind::Read, ""),
        KvOp::Put { value, .. } => (Kind::Overwrite, value),
        KvOp::Append { value, .. } => (Kind::Write, value),
    }
}

impl Rules for VisibleKv<'_> {
    type State = Option<Visible>;

    fn initial(&self) -> Self::State {
        self.put("")
    }

    fn step(&self, state: &Self::State, place: u32) -> Option<Self::State> {
        let operation = &self.history[place as usize];
        match (&operation.op, operation.ret()) {
            (KvOp::Get { .. }, None) => Some(*state),
            // The shortest answer that starts with the value is the first one.
            (KvOp::Get { .. }, Some(ret)) => state
                .is_some_and(|it| it.len == ret.len() && self.answers[it.start as usize] == ret)
                .then_some(*state),
            (KvOp::Put { value, .. }, _) => Some(self.put(value)),
            (KvOp::Append { value, .. }, _) => Some(state.and_then(|it| self.append(it, value))),
        }
    }

    fn kind(&self, place: u32) -> Kind {
        kind_and_value(&self.history[place as usize].op).0
    }

    fn class(&self, place: u32) -> u32 {
        let write = kind_and_value(&self.history[place as usize].op);
        self.classes.get(&write).copied().unwrap_or(place)
    }

    fn matters(&self, state: &Self::State, place: u32) -> bool {
        let (Some(state), operation) = (state, &self.history[place as usize]) else { return false };
        match (&operation.op, operation.ret()) {
            (KvOp::Get { .. }, Some(ret)) => {
                let start = &self.answers[state.start as usize].as_bytes()[..state.len];
                ret.as_bytes().starts_with(start)
            }
            (KvOp::Append { .. }, _) => true,
            _ => false,
        }
    }
}
