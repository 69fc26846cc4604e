//! What the clients of a run ask for.

use crate::random::{any_scale, pick};
use labrpc::Rng;

/// In lab 4B, their shards are the first two, the last two, and two in between.
const PLAIN_KEYS: [[&str; 2]; 3] = [["x", "y"], ["c", "b"], ["h", "f"]];

/// Keys that are easy to confuse, or to lose in a home-made encoding.
const ODD_KEYS: [[&str; 2]; 6] = [
    ["", " "],
    ["k", "K"],
    ["a,b c", "a"],
    ["é漢🦀", "é漢"],
    ["k:1|2=3;\"\\/", "k\n"],
    ["k\0", "k"],
];

/// What stands before and after the number in a value.
const ODD_VALUES: [(&str, &str); 5] =
    [(" ", " "), ("a,", ",b"), ("é漢", "🦀"), ("\0\t", "\r\n"), (":|=;\"'\\", "/#&%_-{}[]")];

/// The kind of an operation. Each lab maps it to operations of its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Get,
    Put,
    Append,
    /// A write that is large enough to cause a snapshot.
    Fill,
    /// A change of the configuration that moves the key's shard.
    Change,
}

/// An operation of any lab.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Request {
    pub kind: Kind,
    /// Keys from [`Load::keys`] on are nearly always in the shard of a shared key.
    pub key: usize,
    /// Makes the value unique, and decides all else that the operation needs.
    pub number: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Values {
    Plain,
    /// With punctuation and control characters, empty, or the same again.
    Odd,
    /// Of kilobytes.
    Large,
}

/// Something that a run can have much of.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Dimension {
    /// The time for which faults last.
    Outage,
    Configurations,
    Clerks,
    Keys,
    /// The operations of one clerk with one key.
    Calls(Kind),
}

pub(crate) struct Load {
    /// The seed of the run.
    pub seed: u64,
    /// The dimension that is a hundred times as large as usual.
    pub stretch: Option<Dimension>,
    pub max_raft_state: Option<usize>,
    /// The keys that clients share. The shard of the first travels most often.
    pub keys: [&'static str; 2],
    /// The kinds of their operations. A kind can be listed several times.
    pub mix: &'static [Kind],
    pub values: Values,
}

impl Load {
    pub(crate) fn draw(seed: u64, max_raft_states: &[Option<usize>]) -> Self {
        use Kind::{Append, Get, Put};
        const MIXES: [&[Kind]; 6] = [
            &[Append],
            &[Put],
            &[Append, Append, Get],
            &[Put, Put, Get],
            &[Append, Append, Put, Get],
            &[Append, Put, Get, Get],
        ];
        let rng = &mut Rng::stream(seed, [12, 0, 0]);
        let keys = if rng.chance(1, 4) { pick(rng, &ODD_KEYS) } else { pick(rng, &PLAIN_KEYS) };
        Self {
            seed,
            stretch: None,
            keys,
            max_raft_state: pick(rng, max_raft_states),
            mix: pick(rng, &MIXES),
            values: match rng.below(16) {
                0 => Values::Large,
                1..5 => Values::Odd,
                _ => Values::Plain,
            },
        }
    }

    /// Returns random numbers that stay the same when other requests are left out.
    pub(crate) fn rng(&self, number: u64) -> Rng {
        Rng::stream(self.seed, [12, 3, number])
    }

    /// Returns the key of a request. `shard_of` is the lab's way to divide keys.
    pub(crate) fn key(&self, request: Request, shard_of: &dyn Fn(&str) -> usize) -> String {
        if let Some(key) = self.keys.get(request.key) {
            return (*key).to_string();
        }
        // A group can take a snapshot even while the first key's shard moves.
        let neighbour = self.keys[usize::from(request.kind == Kind::Fill)];
        let mut key = String::new();
        for letter in ('a'..='z').chain('A'..='Z') {
            key = format!("{letter}{}", request.key);
            if shard_of(&key) == shard_of(neighbour) {
                break;
            }
        }
        key
    }

    pub(crate) fn value(&self, Request { kind, key, number }: Request) -> String {
        if kind == Kind::Fill {
            return format!("{number:.<0$}", self.max_raft_state.unwrap_or(0));
        }
        if self.values == Values::Plain || key >= self.keys.len() {
            return format!("({number})");
        }
        let rng = &mut self.rng(number);
        if self.values == Values::Large {
            let bytes = if rng.chance(1, 60) { 70_000 } else { any_scale(rng, 300..5_000) };
            return format!("({number}{})", ".".repeat(bytes as usize));
        }
        let (before, after) = pick(rng, &ODD_VALUES);
        match rng.below(8) {
            0..2 => String::new(),
            2..4 => "same".to_string(),
            _ => format!("{before}{number}{after}"),
        }
    }
}
