//! The ids of entries.

use crate::draft::reply::{Done, Out};
use serde::{Deserialize, Serialize};
use std::fmt;

const INVALID: &str = "ERR Invalid stream ID specified as stream command argument";

/// Milliseconds since 1970, and a number within the millisecond.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Id(pub u64, pub u64);

impl Id {
    pub const MIN: Self = Self(0, 0);
    pub const MAX: Self = Self(u64::MAX, u64::MAX);

    pub fn parse(word: &[u8]) -> Done<Self> {
        Self::parse_with(word, 0)
    }

    /// Parses an id whose second number may be missing.
    fn parse_with(word: &[u8], default: u64) -> Done<Self> {
        let parse = || {
            let mut numbers = str::from_utf8(word)
                .ok()?
                .splitn(2, '-')
                .map(|it| it.trim_ascii_start().parse().ok());
            Some(Self(numbers.next()??, numbers.next().unwrap_or(Some(default))?))
        };
        Ok(parse().ok_or(INVALID)?)
    }

    /// Parses the first id of a range, or the last one.
    pub fn parse_bound(word: &[u8], is_last: bool) -> Done<Self> {
        Ok(match (word, is_last) {
            (b"-", _) => Self::MIN,
            (b"+", _) => Self::MAX,
            ([b'(', id @ ..], false) => {
                Self::parse(id)?.plus(1).ok_or("ERR invalid start ID for the interval")?
            }
            ([b'(', id @ ..], true) => Self::parse_with(id, u64::MAX)?
                .plus(-1)
                .ok_or("ERR invalid end ID for the interval")?,
            (id, _) => Self::parse_with(id, if is_last { u64::MAX } else { 0 })?,
        })
    }

    pub fn plus(self, steps: i128) -> Option<Self> {
        Some(Self::decode(
            &u128::from_be_bytes(self.encode()).checked_add_signed(steps)?.to_be_bytes(),
        ))
    }

    pub fn encode(self) -> [u8; 16] {
        (u128::from(self.0) << 64 | u128::from(self.1)).to_be_bytes()
    }

    pub fn decode(bytes: &[u8]) -> Self {
        let number = u128::from_be_bytes(*bytes.first_chunk().expect("an id has 16 bytes"));
        Self((number >> 64) as u64, number as u64)
    }
}

impl fmt::Display for Id {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.0, self.1)
    }
}

impl Out {
    pub fn id(&mut self, id: Id) -> Done {
        self.bulk(id.to_string())
    }
}
