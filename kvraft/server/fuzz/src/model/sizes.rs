//! The sizes of keys, as `docs/use/LIMITS.md` counts them.

use std::iter::Sum;
use std::ops::Add;

const KEY: usize = 64;
const ELEMENT: usize = 32;
const FIELD: usize = 39;

/// A member of a sorted set has two rows, each with its name and its score.
const SORTED_MEMBER: usize = 88;

/// At most a stream's header, and an entry with its delivery or a group with its consumer.
const STREAM_HEADER: usize = 100;
const STREAM_ROW: usize = 250;

/// The bounds of a number of bytes. They differ only for streams, whose ids the model lacks.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Size {
    pub least: usize,
    pub most: usize,
}

impl Size {
    /// Returns the size of a key whose `TYPE` is `kind`.
    pub(crate) fn of(kind: &str, key: &[u8], value: &[u8]) -> Self {
        let rows: Vec<&[u8]> = value.split(|byte| *byte == b' ').collect();
        let bytes: usize = rows.iter().map(|row| row.len()).sum();
        let field = |same: &[&[u8]]| FIELD + same[0].len() + same.len().to_string().len();
        let contents = match kind {
            "list" | "stream" => bytes + rows.len() * ELEMENT,
            "set" => bytes + rows.len() * FIELD,
            "zset" => 2 * bytes + rows.len() * SORTED_MEMBER,
            "hash" => rows.chunk_by(|a, b| a == b).map(field).sum(),
            _ => value.len(),
        };
        let least = KEY + key.len() + contents;
        let unknown = if kind == "stream" { STREAM_HEADER + rows.len() * STREAM_ROW } else { 0 };
        Self { least, most: least + unknown }
    }
}

impl Add for Size {
    type Output = Self;

    fn add(self, other: Self) -> Self {
        Self { least: self.least + other.least, most: self.most + other.most }
    }
}

impl Sum for Size {
    fn sum<I: Iterator<Item = Self>>(sizes: I) -> Self {
        sizes.fold(Self::default(), Add::add)
    }
}
