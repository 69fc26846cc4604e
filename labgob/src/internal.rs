//! What other packages of this workspace need beyond the public functions. It may change in any
//! version.
//!
//! `raft` encodes the term and the length of each entry with the functions for numbers.
//! `replicated` measures operations that a program may have made too large to encode. `raft` and
//! `kvraft` mark their later formats with [`NO_NUMBER`]. Servers decode each other's messages
//! with [`decode_long`]. A snapshot in a message of `raft` is [`Unlimited`].

use crate::decoder::Decoder;
use crate::{Bytes, Error, decode_prefix, encode_into};
use bincode::config;
use bincode::enc::write::SizeWriter;
use serde::{Deserialize, Serialize};

/// No encoded length, and no encoded number of more than eight bits, begins with this byte. So it
/// can mark a later format where an earlier one begins with such a number.
pub const NO_NUMBER: u8 = 255;

/// Bytes that may be longer than [`LENGTH_LIMIT`](crate::LENGTH_LIMIT), with any function that
/// decodes. They are copied only if the input has all of them.
#[derive(Serialize, Deserialize)]
#[serde(rename = "labgob::Unlimited")]
pub struct Unlimited(pub Bytes);

/// Numbers below this are encoded as one byte.
const ONE_BYTE: u8 = 251;

/// Does what [`encode_into`] does, faster for small numbers.
#[inline]
pub fn encode_number(number: u64, buffer: &mut Vec<u8>) {
    // Without `inline`, debug builds would share this crate's unoptimised code for all numbers.
    #[cold]
    #[inline]
    fn large(number: u64, buffer: &mut Vec<u8>) {
        encode_into(&number, buffer);
    }
    if number < ONE_BYTE.into() { buffer.push(number as u8) } else { large(number, buffer) }
}

/// Does what [`encoded_len`](crate::encoded_len) does, faster for small numbers.
#[inline]
pub fn number_len(number: u64) -> usize {
    if number < ONE_BYTE.into() { 1 } else { crate::encoded_len(&number) }
}

/// Does what [`decode_prefix`] does, faster for small numbers.
#[inline]
pub fn decode_number(bytes: &[u8]) -> Option<(u64, &[u8])> {
    // For `inline`, see `encode_number`.
    #[cold]
    #[inline]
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

/// Does what [`decode`](crate::decode) does, but a length may exceed
/// [`LENGTH_LIMIT`](crate::LENGTH_LIMIT) if the input has that many bytes.
///
/// # Errors
/// As `decode`.
pub fn decode_long<'de, T: Deserialize<'de>>(bytes: &'de [u8]) -> Result<T, Error> {
    match decode_long_prefix(bytes)? {
        (value, []) => Ok(value),
        (_, rest) => Err(Error::TrailingBytes { left: rest.len() }),
    }
}

/// Does what [`decode_prefix`] does, with the lengths of [`decode_long`].
///
/// # Errors
/// As `decode_prefix`.
pub fn decode_long_prefix<'de, T: Deserialize<'de>>(
    bytes: &'de [u8],
) -> Result<(T, &'de [u8]), Error> {
    let mut decoder = Decoder::for_long_input(bytes);
    let value = T::deserialize(&mut decoder)?;
    Ok((value, decoder.rest()))
}
