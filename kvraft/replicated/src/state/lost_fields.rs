//! Finds the unknown fields that serde drops under `flatten`, `untagged` and `tag`.
//!
//! Another version of the program may have written a value, so its new encoding can rightly differ:
//! a field may have an alias, or be converted. A field is lost only if the new encoding lacks it,
//! and stays the same when the field gets another value.

use super::cbor::{self, Buffered, Error, Result};
use super::check::is_same;
use serde::Serialize;
use serde::de::DeserializeOwned;

/// How many fields are tried. Each costs one more decoding.
const MAX_TRIALS: usize = 16;

/// Decodes a value, unless a field that isn't empty would be lost.
pub(crate) fn decode<T: Serialize + DeserializeOwned>(mut bytes: &[u8], depth: usize) -> Result<T> {
    let value = decode_next(&mut bytes, depth)?;
    if bytes.is_empty() { Ok(value) } else { Err(Error("data follows the value".into())) }
}

/// Decodes the first value as [`decode`] does, and leaves the rest in `bytes`.
#[inline]
pub(crate) fn decode_next<T: Serialize + DeserializeOwned>(
    bytes: &mut &[u8],
    depth: usize,
) -> Result<T> {
    let (all, mut buffered) = (*bytes, Buffered::new());
    let value: T = cbor::decode_next(bytes, depth, &mut buffered)?;
    if !buffered.is_empty()
        && let Ok(again) = encode(&value)
    {
        let recode = &mut |bytes: &[u8]| encode(&cbor::decode::<T>(bytes, depth)?);
        check(&all[..all.len() - bytes.len()], &buffered, &again, recode)?;
    }
    Ok(value)
}

fn encode(value: &impl Serialize) -> Result<Vec<u8>> {
    let mut bytes = Vec::new();
    cbor::encode_into(value, &mut bytes)?;
    Ok(bytes)
}

/// Fails if `stored` has a lost field. `recode` decodes and encodes, and gives `again` for
/// `stored`.
pub(crate) fn check(
    stored: &[u8],
    buffered: &Buffered,
    again: &[u8],
    recode: &mut dyn FnMut(&[u8]) -> Result<Vec<u8>>,
) -> Result {
    if is_same(stored, again) {
        return Ok(());
    }
    let mut kept = Vec::new();
    cbor::visit_leaves(again, &mut |leaf| kept.push(leaf.digest))?;
    kept.sort_unstable();
    let mut suspects: Vec<(&str, usize)> = Vec::new();
    cbor::visit_leaves(stored, &mut |leaf| {
        let range = buffered.get(buffered.partition_point(|it| it.end <= leaf.offset));
        let is_suspect = range.is_some_and(|it| it.contains(&leaf.offset))
            && kept.binary_search(&leaf.digest).is_err();
        if is_suspect && suspects.len() < MAX_TRIALS && suspects.iter().all(|it| it.0 != leaf.field)
        {
            suspects.push((leaf.field, leaf.offset));
        }
    })?;
    for (field, offset) in suspects {
        let mut changed = stored.to_vec();
        changed[offset] ^= 1;
        if !field.is_empty() && recode(&changed).is_ok_and(|it| is_same(&it, again)) {
            return Err(cbor::unknown_field(field));
        }
    }
    Ok(())
}
