//! What other packages of this workspace need beyond the public functions. It may change in any
//! version.
//!
//! `raft` encodes the term and the length of each entry with the functions for numbers.
//! `replicated` measures operations that a program may have made too large to encode. `raft` and
//! `kvraft` mark their later formats with [`NO_NUMBER`].

use crate::{decode_prefix, encode_into};
use bincode::config;
use bincode::enc::write::SizeWriter;
use serde::Serialize;

/// No encoded length, and no encoded number of more than eight bits, begins with this byte. So it
/// can mark a later format where an earlier one begins with such a number.
pub const NO_NUMBER: u8 = 255;

/// Numbers below this are encoded as one byte.
const ONE_BYTE: u8 = 251;

/// Does what [`encode_into`] does, faster for small numbers.
#[inline]
pub fn encode_number(number: u64, buffer: &mut Vec<u8>) {
    #[cold]
    fn large(number: u64, buffer: &mut Vec<u8>) {
        encode_into(&number, buffer);
    }
    if number < ONE_BYTE.into() { buffer.push(number as u8) } else { large(number, buffer) }
}

/// Does what [`decode_prefix`] does, faster for small numbers.
#[inline]
pub fn decode_number(bytes: &[u8]) -> Option<(u64, &[u8])> {
    #[cold]
    fn large(bytes: &[u8]) -> Option<(u64, &[u8])> {
        decode_prefix(bytes).ok()
    }
    match bytes {
        [small @ ..ONE_BYTE, rest @ ..] => Some((u64::from(*small), rest)),
        _ => large(bytes),
    }
}

/// Does what [`encoded_len`](crate::encoded_len) does, but returns `None` where that panics.
pub fn try_encoded_len<T: Serialize + ?Sized>(value: &T) -> Option<usize> {
    let mut counter = SizeWriter::default();
    bincode::serde::encode_into_writer(value, &mut counter, config::standard()).ok()?;
    Some(counter.bytes_written)
}
