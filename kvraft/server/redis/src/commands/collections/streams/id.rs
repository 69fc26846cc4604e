//! The ids of entries.

use crate::draft::reply::Done;
use serde::{Deserialize, Serialize};
use std::fmt;

const INVALID: &str = "ERR Invalid stream ID specified as stream command argument";

/// The id of an entry, which clients write as `millis-sequence`.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Id {
    /// Milliseconds since 1970.
    pub millis: u64,
    /// A number within that millisecond.
    pub sequence: u64,
}

impl Id {
    pub(crate) const MIN: Self = Self { millis: 0, sequence: 0 };
    pub(crate) const MAX: Self = Self { millis: u64::MAX, sequence: u64::MAX };
    /// The number of bytes that [`encode`](Self::encode) returns.
    pub(crate) const SIZE: usize = 16;

    /// Parses an id. A missing sequence number is 0.
    pub(crate) fn parse(word: &[u8]) -> Done<Self> {
        Self::parse_with_default(word, 0)
    }

    pub(crate) fn parse_all(words: &[impl AsRef<[u8]>]) -> Done<Vec<Self>> {
        words.iter().map(|word| Self::parse(word.as_ref())).collect()
    }

    fn parse_with_default(word: &[u8], sequence: u64) -> Done<Self> {
        let number = |text: &str| text.trim_ascii_start().parse::<u64>().map_err(|_| INVALID);
        let text = str::from_utf8(word).map_err(|_| INVALID)?;
        Ok(match text.split_once('-') {
            Some((millis, given)) => Self { millis: number(millis)?, sequence: number(given)? },
            None => Self { millis: number(text)?, sequence },
        })
    }

    /// Parses the first id of a range. A `(` before an id excludes it.
    pub(crate) fn parse_first(word: &[u8]) -> Done<Self> {
        match word {
            b"-" => Ok(Self::MIN),
            b"+" => Ok(Self::MAX),
            [b'(', id @ ..] => {
                let excluded = Self::parse(id)?;
                Ok(excluded.next().ok_or("ERR invalid start ID for the interval")?)
            }
            id => Self::parse(id),
        }
    }

    /// Parses the last id of a range. Without a sequence number, it is the last of its millisecond.
    pub(crate) fn parse_last(word: &[u8]) -> Done<Self> {
        match word {
            b"-" => Ok(Self::MIN),
            b"+" => Ok(Self::MAX),
            [b'(', id @ ..] => {
                let excluded = Self::parse_with_default(id, u64::MAX)?;
                Ok(excluded.previous().ok_or("ERR invalid end ID for the interval")?)
            }
            id => Self::parse_with_default(id, u64::MAX),
        }
    }

    pub(crate) fn next(self) -> Option<Self> {
        self.to_number().checked_add(1).map(Self::from_number)
    }

    fn previous(self) -> Option<Self> {
        self.to_number().checked_sub(1).map(Self::from_number)
    }

    /// Returns bytes that have the same order as the ids.
    pub(crate) fn encode(self) -> [u8; Self::SIZE] {
        self.to_number().to_be_bytes()
    }

    /// Returns the id at the beginning of these bytes.
    pub(crate) fn decode(bytes: &[u8]) -> Self {
        Self::from_number(u128::from_be_bytes(*bytes.first_chunk().expect("an id has 16 bytes")))
    }

    fn to_number(self) -> u128 {
        (u128::from(self.millis) << 64) | u128::from(self.sequence)
    }

    fn from_number(number: u128) -> Self {
        Self { millis: (number >> 64) as u64, sequence: number as u64 }
    }
}

impl fmt::Display for Id {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.millis, self.sequence)
    }
}

/// The id that `XADD` asks for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum WantedId {
    /// `*`
    Any,
    /// `millis-*`
    InMillisecond(u64),
    Exactly(Id),
}

impl WantedId {
    pub(crate) fn parse(word: &[u8]) -> Done<Self> {
        match word {
            b"*" => Ok(Self::Any),
            [millis @ .., b'-', b'*'] if !millis.contains(&b'-') => {
                Ok(Self::InMillisecond(Id::parse(millis)?.millis))
            }
            id => Ok(Self::Exactly(Id::parse(id)?)),
        }
    }

    /// Returns the id of the new entry. It is below `lowest` only if the client asks for that.
    pub(crate) fn choose(self, lowest: Id, now_ms: u64) -> Id {
        match self {
            // The clock may be behind the last id, for example on a new leader.
            Self::Any => lowest.max(Id { millis: now_ms, sequence: 0 }),
            Self::InMillisecond(millis) if millis == lowest.millis => lowest,
            Self::InMillisecond(millis) => Id { millis, sequence: 0 },
            Self::Exactly(id) => id,
        }
    }
}
