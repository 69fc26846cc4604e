//! Explains in words why a key has no valid order.
//!
//! A write can always take effect last, so its return never makes a history invalid. The first
//! return after which no order exists is therefore that of a get, and the explanation is about this
//! get.

use super::{Block, Conflict, Cut, Decoded, Entry, Epoch, Key, Kind, NONE};
use crate::kv::{Kv, short, short_head};
use crate::order::sort_by_key;
use crate::violation::sentence;
use crate::{KvOperation, Reason, Violation};
use std::fmt::Write;

/// Explains a key that has no order.
pub(crate) fn explain(history: &[KvOperation], key: &Key<'_>) -> Violation {
    let mut gets: Vec<u32> = key.gets(Cut::NOTHING).map(|(get, _)| get).collect();
    sort_by_key(&mut gets, |get| (key.at(get).returned, key.at(get).place));
    let is_valid = |get: &u32| key.check(Cut::at(key.at(*get), true)).is_ok();
    let get = gets[gets.partition_point(is_valid)];
    let (before, after) = (Cut::at(key.at(get), false), Cut::at(key.at(get), true));
    let decoded = key.check(before).ok().expect("an order exists before this get returns");
    let conflict = key.check(after).err().expect("no order exists after this get has returned");
    let (reason, text, witnesses) = Explainer { history, key, get }.explain(&conflict);
    let place = |number: u32| key.at(number).place as usize;
    let witnesses =
        witnesses.into_iter().filter(|it| *it != NONE && *it != get).map(place).collect();
    let order = key.order(&decoded, before);
    Violation::new(&Kv, history, (reason, text), (place(get), witnesses), order)
}

struct Explainer<'a> {
    history: &'a [KvOperation],
    key: &'a Key<'a>,
    /// The get that doesn't fit into any order.
    get: u32,
}

/// The reason, the explanation as a sentence, and the entries of the witnesses.
type Explanation = (Reason, String, Vec<u32>);

impl Explainer<'_> {
    fn at(&self, number: u32) -> &Entry<'_> {
        self.key.at(number)
    }

    /// Describes an operation within a sentence.
    fn name(&self, number: u32) -> String {
        sentence(&Kv, self.history, self.at(number).place as usize)
    }

    /// Says that one operation returned before another was called.
    fn precedes(&self, first: u32, second: u32) -> String {
        let (returned, call) = (self.at(first).returned, self.at(second).call);
        let (first, second) = (self.name(first), self.name(second));
        format!("{first} returned at {returned}, before {second} was called at {call}")
    }

    fn explain(&self, conflict: &Conflict) -> Explanation {
        let get = self.name(self.get);
        match *conflict {
            Conflict::Unknown { at } => self.unknown(at),
            Conflict::Later { write } => {
                (Reason::ReadBeforeWrite, self.precedes(self.get, write), vec![write])
            }
            Conflict::Twice { get: a, other: b, write } if a == b => {
                let text = format!("{get} contains {} twice", self.name(write));
                (Reason::AppliedTwice, text, vec![write])
            }
            Conflict::Twice { get: a, other: b, write } => {
                let other = if a == self.get { b } else { a };
                let (write_name, other_name) = (self.name(write), self.name(other));
                let text = format!(
                    "{get} and {other_name} both contain {write_name}, but a put came between them"
                );
                (Reason::AppliedTwice, text, vec![write, other])
            }
            Conflict::PutInside { put, at } => {
                let (put_name, before) = (self.name(put), short(&self.at(self.get).text[..at]));
                let text =
                    format!("{get} contains {put_name} after {before}, which it should replace");
                (Reason::PutAppended, text, vec![put])
            }
            Conflict::Fork { get: a, other: b } => self.fork(if a == self.get { b } else { a }),
            Conflict::Rank { first, second, longest } => self.rank(first, second, longest),
            Conflict::Cycle(a, b) => self.cycle(&a, &b),
        }
    }

    fn unknown(&self, at: usize) -> Explanation {
        let (get, text) = (self.name(self.get), self.at(self.get).text);
        let after = if at == 0 { String::new() } else { format!(" after {}", first_bytes(at)) };
        let contains = format!("{get} contains {}{after}", short_head(&text[at..]));
        let start = &text.as_bytes()[at..];
        if let Some(write) = self.key.tokens.that_starts_with(start, &self.key.entries) {
            let text = format!("{contains}, which is only a part of {}", self.name(write));
            return (Reason::NeverWritten, text, vec![write]);
        }
        (Reason::NeverWritten, format!("{contains}, which was never written"), Vec::new())
    }

    fn fork(&self, other: u32) -> Explanation {
        let (a, b) = (self.at(self.get).text, self.at(other).text);
        let common = a.bytes().zip(b.bytes()).take_while(|(a, b)| a == b).count();
        // Go back to the end of a written value: whole values are easier to read.
        let mut at = 0;
        while let Some(write) = self.key.tokens.first_of(&a.as_bytes()[at..], &self.key.entries) {
            let end = at + self.at(write).text.len();
            if end > common {
                break;
            }
            at = end;
        }
        let (get, other_name) = (self.name(self.get), self.name(other));
        let (a, b) = (short_head(&a[at..]), short_head(&b[at..]));
        let after = if at == 0 { String::new() } else { format!("after {}, ", first_bytes(at)) };
        let text = format!(
            "{get} and {other_name} can't be versions of one value: {after}one has {a} and the \
             other {b}"
        );
        (Reason::DivergingReads, text, vec![other])
    }

    fn rank(&self, first: u32, second: u32, longest: u32) -> Explanation {
        let get = self.name(self.get);
        if first != self.get {
            let (first_name, second_name) = (self.name(first), self.name(second));
            let precedes = self.precedes(second, first);
            let text = format!("{get} shows {first_name} before {second_name}, but {precedes}");
            return (Reason::WrongOrder, text, vec![second, first]);
        }
        let does = if self.at(second).kind == Kind::Get { "shows less than" } else { "misses" };
        let mut text = self.stale(does, second);
        if longest != second && longest != self.get {
            let longest = self.name(longest);
            let _ = write!(text, "; {longest} shows that both belong to the same value");
        }
        (Reason::StaleRead, text, vec![second, longest])
    }

    /// Says that the get does not show what `other` wrote or returned earlier.
    fn stale(&self, does: &str, other: u32) -> String {
        let (returned, call) = (self.at(other).returned, self.at(self.get).call);
        let (get, other) = (self.name(self.get), self.name(other));
        format!(
            "{get} {does} {other}, which returned at {returned}, before the get's call at {call}"
        )
    }

    fn cycle(&self, a: &Block, b: &Block) -> Explanation {
        // With a conflict, `Key::check` returns no epochs, so find them again.
        let decoded = self.key.assign(Cut::at(self.at(self.get), true));
        let Ok(Decoded { epochs, epoch_of, .. }) = decoded else {
            unreachable!("epochs were assigned before they were ordered")
        };
        let (own, other) = if a.epoch == epoch_of[self.get as usize] { (a, b) } else { (b, a) };
        let witnesses = vec![other.first.1, other.last.1, own.first.1, own.last.1];
        if other.epoch == NONE && own.last.1 == self.get {
            let write = other.first.1;
            let mut text = self.stale("misses", write);
            if own.first.1 == NONE {
                text += "; only a later put could hide it, and the answer contains no put";
            } else {
                let precedes = self.precedes(own.first.1, write);
                let _ = write!(text, "; the answer is older: {precedes}");
            }
            return (Reason::StaleRead, text, witnesses);
        }
        let put = |block: &Block| epochs.get(block.epoch as usize).map(|it| it.put);
        if put(own) == Some(NONE)
            && let Some(put) = put(other).filter(|it| *it != NONE)
            && self.at(put).returned < self.at(self.get).call
        {
            return (Reason::StaleRead, self.stale("misses", put), vec![put]);
        }
        let value = |block: &Block| match epochs.get(block.epoch as usize) {
            None => self.name(block.first.1),
            Some(Epoch { put: NONE, .. }) => "the value before any put".to_string(),
            Some(Epoch { put, .. }) => format!("the value of {}", self.name(*put)),
        };
        let because = |x: &Block, y: &Block| match x.first.1 {
            NONE => "it existed before any put".to_string(),
            first => self.precedes(first, y.last.1),
        };
        let text = format!(
            "{} contradicts other operations: {} must come before {}, because {}, and after it, \
             because {}",
            self.name(self.get),
            value(own),
            value(other),
            because(own, other),
            because(other, own),
        );
        (Reason::Cycle, text, witnesses)
    }
}

fn first_bytes(number: usize) -> String {
    if number == 1 { "the first byte".to_string() } else { format!("the first {number} bytes") }
}
