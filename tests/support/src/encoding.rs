//! Checks the encoding of a value.

use labgob::{decode, encode, encoded_len};
use serde::{Deserialize, Serialize};
use std::fmt::Debug;

/// Asserts that `value` is encoded as `bytes`, and decoded from them.
#[track_caller]
pub fn golden<'de, T>(value: &T, bytes: &'de [u8])
where
    T: Serialize + Deserialize<'de> + PartialEq + Debug,
{
    assert_eq!(encode(value), bytes, "encoding {value:?}");
    assert_eq!(encoded_len(value), bytes.len(), "length of {value:?}");
    assert_eq!(decode::<T>(bytes).as_ref(), Ok(value));
}
