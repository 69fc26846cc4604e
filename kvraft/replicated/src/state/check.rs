//! Checks that encoded values can be decoded, and come back as the same values.
//!
//! Without the first check, a cluster could lose everything:
//!
//! 1. The state gets a value that can be encoded, but not decoded.
//! 2. Each server saves a snapshot, and trims its log.
//! 3. After a restart, no server can load its snapshot.
//!
//! Values lack `PartialEq`, so the second check encodes the decoded value, and compares the bytes.

use super::cbor::{self, Error, Result, STATE_DEPTH};
use super::difference::{FirstDifference, Order};
use super::frozen::Frozen;
use serde::Serialize;
use serde::de::DeserializeOwned;

/// A root above this size is compared in only one of this many saves, because the server does
/// nothing else meanwhile. It is always decoded.
const LARGE_ROOT: usize = 1 << 20;
const LARGE_TURNS: u64 = 8;

/// Returns where two encodings differ in more than the order of elements.
pub fn compare(before: &[u8], after: &[u8]) -> Option<FirstDifference> {
    if before == after || cbor::unordered_digest(before) == cbor::unordered_digest(after) {
        return None;
    }
    FirstDifference::between(&cbor::describe(before), &cbor::describe(after), Order::Ignored)
}

/// Checks the values of a state while it is saved.
#[derive(Default)]
pub struct RoundTrip {
    /// The root, if it has tables.
    root: Vec<u8>,
    /// The place in the root of the table whose rows are checked.
    offset: usize,
    /// How many roots have been checked.
    roots: u64,
    buffer: Vec<u8>,
    /// Whether a difference has been found before. Describing one takes long.
    is_known: bool,
    /// The first value that has come back as another one, until it is reported.
    pub difference: Option<FirstDifference>,
}

impl RoundTrip {
    pub fn root<M: Serialize + DeserializeOwned>(&mut self, frozen: &mut Frozen) -> Result {
        let decoded: M = frozen.thaw()?;
        self.root = if frozen.places.is_empty() { Vec::new() } else { frozen.root.clone() };
        let is_skipped = frozen.root.len() > LARGE_ROOT && !self.roots.is_multiple_of(LARGE_TURNS);
        self.roots += 1;
        if self.is_known || is_skipped {
            return Ok(());
        }
        let mut again = Frozen::new(&decoded)?;
        drop(decoded);
        if frozen.places.is_empty() {
            again.inline(|_| true)?;
        }
        // Otherwise one root has the rows of a table within `flatten`, and the other lacks them.
        if again.places.len() == frozen.places.len() {
            self.note(compare(&frozen.root, &again.root));
        }
        Ok(())
    }

    pub fn begin_table(&mut self, offset: usize) {
        self.offset = offset;
    }

    pub fn row<K: Serialize + DeserializeOwned, V: Serialize + DeserializeOwned>(
        &mut self,
        key: &[u8],
        value: &[u8],
    ) -> Result {
        let found = self.value::<K>(key).and_then(|of_key| Ok(of_key.or(self.value::<V>(value)?)));
        let path =
            || format!("{}[{:.100}]", cbor::path_to(&self.root, self.offset), cbor::describe(key));
        match found {
            Ok(None) => {}
            Ok(Some(difference)) => self.note(Some(difference.below(&path()))),
            Err(why) => return Err(Error(format!("{}: {why}", path()).into())),
        }
        Ok(())
    }

    fn value<T: Serialize + DeserializeOwned>(
        &mut self,
        bytes: &[u8],
    ) -> Result<Option<FirstDifference>> {
        let decoded: T = cbor::decode(bytes, STATE_DEPTH)?;
        if self.is_known {
            return Ok(None);
        }
        self.buffer.clear();
        cbor::encode_into(&decoded, &mut self.buffer)?;
        Ok(compare(bytes, &self.buffer))
    }

    fn note(&mut self, difference: Option<FirstDifference>) {
        if difference.is_some() {
            (self.is_known, self.difference) = (true, difference);
        }
    }
}
