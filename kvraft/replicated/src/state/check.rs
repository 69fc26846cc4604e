//! Checks that encoded values can be decoded, and come back as the same values.
//!
//! Without the first check, a cluster could lose everything:
//!
//! 1. The state gets a value that can be encoded, but not decoded.
//! 2. Each server saves a snapshot, and trims its log.
//! 3. After a restart, no server can load its snapshot.
//!
//! Values lack `PartialEq`, so the second check encodes the decoded value, and compares the bytes
//! and the [types](Types).

use super::cbor::{self, Error, Result, STATE_DEPTH, Types};
use super::difference::{FirstDifference, Order};
use super::frozen::Frozen;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::any::type_name;
use std::mem::discriminant;

/// Returns whether two encodings differ at most in the order of elements.
#[inline]
pub(crate) fn is_same(one: &[u8], other: &[u8]) -> bool {
    one == other || cbor::unordered_digest(one) == cbor::unordered_digest(other)
}

/// Appends a value to `bytes`, unless it would come back as another one, or not at all.
#[inline]
pub(crate) fn encode<T: Serialize + DeserializeOwned>(
    value: &T,
    bytes: &mut Vec<u8>,
    depth: usize,
) -> Result<Types> {
    round_trip(value, bytes, depth, &String::new).map(|(_, types)| types)
}

/// `path` returns where the value is, for errors. The decoded value is returned.
#[inline]
fn round_trip<T: Serialize + DeserializeOwned>(
    value: &T,
    bytes: &mut Vec<u8>,
    depth: usize,
    path: &dyn Fn() -> String,
) -> Result<(T, Types)> {
    let start = bytes.len();
    let types = cbor::encode_into(value, bytes)?;
    let end = bytes.len();
    let decoded: T = cbor::decode(&bytes[start..], depth).map_err(|why| below(&path(), why))?;
    let has_same_types =
        cbor::encode_into(&decoded, bytes)? == types && is_same_variant(value, &decoded);
    let (before, after) = bytes[start..].split_at(end - start);
    if !has_same_types || !is_same(before, after) {
        return Err(changed(before, after, &path()));
    }
    bytes.truncate(end);
    Ok((decoded, types))
}

/// The variants of an `untagged` enum can have the same bytes and types. Those of a `Cow` are
/// equal.
#[inline]
fn is_same_variant<T>(one: &T, other: &T) -> bool {
    discriminant(one) == discriminant(other) || type_name::<T>().contains("::Cow<")
}

/// Returns what a snapshot keeps of a state, unless that is another state.
pub(crate) fn reload<M: Serialize + DeserializeOwned>(state: &M) -> Result<M> {
    round_trip(state, &mut Vec::new(), STATE_DEPTH, &String::new).map(|(decoded, _)| decoded)
}

/// Thaws a state, unless its root comes back as another value.
pub(crate) fn thaw<M: Serialize + DeserializeOwned>(frozen: &mut Frozen) -> Result<M> {
    let decoded: M = frozen.thaw()?;
    let mut again = Frozen::new(&decoded)?;
    if frozen.places.is_empty() {
        again.inline(|_| true)?;
    } else if again.places.len() != frozen.places.len() {
        // Only `frozen` has the rows of a table within `flatten` in its root so far.
        again.thaw::<M>()?;
    }
    if again.types != frozen.types || !is_same(&frozen.root, &again.root) {
        return Err(changed(&frozen.root, &again.root, ""));
    }
    Ok(decoded)
}

#[cold]
fn below(path: &str, why: Error) -> Error {
    if path.is_empty() { why } else { Error(format!("{path}: {why}").into()) }
}

#[cold]
fn changed(before: &[u8], after: &[u8], path: &str) -> Error {
    let (before, after) = (cbor::describe(before), cbor::describe(after));
    let what = match FirstDifference::between(&before, &after, Order::Ignored) {
        Some(difference) => difference.below(path).to_string(),
        None if path.is_empty() => format!("a part of {before:.100} comes back as another variant"),
        None => format!("a part of `{path}` comes back as another variant"),
    };
    let advice = "Look for `#[serde(untagged)]` or a flattened `Option`";
    Error(format!("serde changes a value: {what}. {advice}").into())
}

/// Checks the rows of a state while it is saved.
#[derive(Default)]
pub(crate) struct RowCheck {
    root: Vec<u8>,
    /// The place in the root of the table whose rows are checked.
    offset: usize,
}

impl RowCheck {
    pub(crate) fn new(frozen: &Frozen) -> Self {
        let root = if frozen.places.is_empty() { Vec::new() } else { frozen.root.clone() };
        Self { root, offset: 0 }
    }

    pub(crate) fn begin_table(&mut self, offset: usize) {
        self.offset = offset;
    }

    /// Appends a row to `bytes`, unless it would come back as another one, or not at all.
    pub(crate) fn encode<K: Serialize + DeserializeOwned, V: Serialize + DeserializeOwned>(
        &self,
        key: &K,
        value: &V,
        bytes: &mut Vec<u8>,
    ) -> Result {
        let path = || {
            let mut encoded = Vec::new();
            let _ = cbor::encode_into(key, &mut encoded);
            format!("{}[{:.100}]", cbor::path_to(&self.root, self.offset), cbor::describe(&encoded))
        };
        round_trip(key, bytes, STATE_DEPTH, &path)?;
        round_trip(value, bytes, STATE_DEPTH, &path).map(drop)
    }
}
