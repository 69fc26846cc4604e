//! The keys and values of one shard.

use kvraft::kv::{Op, Reply};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The largest length of a key that has a value: 64 KiB.
pub const MAX_KEY: usize = 64 << 10;

/// The largest length of a value: 8 MiB.
pub const MAX_VALUE: usize = 8 << 20;

/// The largest size of a shard's keys and values: 48 MiB. A shard moves in one log entry, so a much
/// larger one could never leave its group.
pub const MAX_SHARD: usize = 48 << 20;

/// Each key counts as this many bytes more, which also limits their number.
const OVERHEAD: usize = 64;

/// The reason why an operation is not done.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "u32", try_from = "u32")]
pub enum Failure {
    /// The key or the value would exceed [`MAX_KEY`] or [`MAX_VALUE`].
    TooLarge = 2,
    /// The shard would exceed [`MAX_SHARD`].
    Full = 3,
}

// Sessions on disk contain these numbers.
impl From<Failure> for u32 {
    fn from(failure: Failure) -> Self {
        failure as Self
    }
}

impl TryFrom<u32> for Failure {
    type Error = &'static str;

    fn try_from(number: u32) -> Result<Self, &'static str> {
        let all = [Self::TooLarge, Self::Full];
        all.into_iter().find(|it| *it as u32 == number).ok_or("an unknown failure")
    }
}

/// The keys and values of one shard.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "BTreeMap<String, String>")]
pub struct Values {
    by_key: BTreeMap<String, String>,
    /// The sum of [`size`] over all keys.
    #[serde(skip)]
    size: usize,
}

/// Returns whether the key or the value of an operation exceeds [`MAX_VALUE`] by itself.
pub(crate) fn is_too_large(op: &Op) -> bool {
    match op {
        Op::Get { key } => key.len() > MAX_VALUE,
        Op::Put { key, value } | Op::Append { key, value } => {
            key.len().max(value.len()) > MAX_VALUE
        }
    }
}

fn size(key: &str, value_bytes: usize) -> usize {
    key.len() + value_bytes + OVERHEAD
}

impl From<BTreeMap<String, String>> for Values {
    fn from(by_key: BTreeMap<String, String>) -> Self {
        let size = by_key.iter().map(|(key, value)| size(key, value.len())).sum();
        Self { by_key, size }
    }
}

impl Values {
    /// Returns the values by key.
    pub fn by_key(&self) -> &BTreeMap<String, String> {
        &self.by_key
    }

    /// Does a client's operation.
    pub fn apply(&mut self, op: &Op) -> Result<Reply, Failure> {
        match op {
            Op::Get { key } => return Ok(Reply::Value(self.by_key.get(key).cloned())),
            Op::Put { key, value } => {
                self.make_room(key, value.len())?;
                self.by_key.insert(key.clone(), value.clone());
            }
            Op::Append { key, value } => {
                self.make_room(key, self.by_key.get(key).map_or(0, String::len) + value.len())?;
                self.by_key.entry(key.clone()).or_default().push_str(value);
            }
        }
        Ok(Reply::Stored)
    }

    /// Counts the value of a key with its new length, unless that exceeds a limit.
    fn make_room(&mut self, key: &str, value_bytes: usize) -> Result<(), Failure> {
        if key.len() > MAX_KEY || value_bytes > MAX_VALUE {
            return Err(Failure::TooLarge);
        }
        let before = self.by_key.get(key).map_or(0, |old| size(key, old.len()));
        let after = self.size - before + size(key, value_bytes);
        if after > MAX_SHARD {
            return Err(Failure::Full);
        }
        self.size = after;
        Ok(())
    }
}
