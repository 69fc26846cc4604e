//! Checks the encoding of a value, for all packages.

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

#[test]
fn the_functions_for_numbers_have_the_same_format() {
    for number in (0..300).chain([1 << 16, 1 << 32, u64::MAX]) {
        let mut bytes = Vec::new();
        labgob::internal::encode_number(number, &mut bytes);
        assert_eq!(decode(&bytes), Ok(number));
        assert_eq!(labgob::internal::decode_number(&bytes), Some((number, &[][..])));
        assert_eq!(labgob::internal::decode_number(&bytes[..bytes.len() - 1]), None);
    }
}
