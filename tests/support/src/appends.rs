//! Checks the appends and reads of one value, whose results are its lengths.
//!
//! Each append adds a word of its own, so the final value shows their order. That needs no search.

use std::collections::BTreeMap;

/// The length of each word.
const WORD: usize = 8;

/// The calls for one value, which is empty at first.
#[derive(Default)]
pub struct Appends {
    calls: Vec<Call>,
    /// The greatest length that a client has seen.
    seen: u64,
}

struct Call {
    is_read: bool,
    seen_before: u64,
    outcome: Outcome,
}

/// What a client has learned of its call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The value had this length after it.
    Length(u64),
    /// It has changed nothing.
    NotDone,
    /// It may have taken effect.
    Unknown,
}

/// Returns what the call with this number appends.
pub fn word(number: usize) -> String {
    format!("{number:07x} ")
}

impl Appends {
    /// Notes the start of a call, and returns its number.
    pub fn begin(&mut self, is_read: bool) -> usize {
        self.calls.push(Call { is_read, seen_before: self.seen, outcome: Outcome::Unknown });
        self.calls.len() - 1
    }

    /// Notes the end of a call.
    pub fn end(&mut self, number: usize, outcome: Outcome) {
        self.calls[number].outcome = outcome;
        if let Outcome::Length(length) = outcome {
            self.seen = self.seen.max(length);
        }
    }

    /// Checks all calls against the final value.
    pub fn check(&self, value: &[u8]) -> Result<(), String> {
        let mut lengths = BTreeMap::new();
        for (word, count) in value.chunks(WORD).zip(1..) {
            if lengths.insert(word, count * WORD as u64).is_some() {
                return Err(format!("{}is there twice", word.escape_ascii()));
            }
        }
        for (number, &Call { is_read, seen_before, outcome }) in self.calls.iter().enumerate() {
            let word = word(number);
            let found = lengths.remove(word.as_bytes());
            let is_right = match outcome {
                Outcome::Length(length) if is_read => {
                    (seen_before..=value.len() as u64).contains(&length)
                }
                Outcome::Length(length) => found == Some(length) && length > seen_before,
                Outcome::NotDone => found.is_none(),
                Outcome::Unknown => !is_read,
            };
            if !is_right {
                let kind = if is_read { "read" } else { "append" };
                return Err(format!(
                    "the {kind} {word}began after length {seen_before}, and got {outcome:?}. In the \
                     value, it ends at {found:?}"
                ));
            }
        }
        match lengths.pop_first() {
            Some((word, _)) => Err(format!("no client has sent {}", word.escape_ascii())),
            None => Ok(()),
        }
    }
}
