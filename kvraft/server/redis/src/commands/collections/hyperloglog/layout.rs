//! The string of a HyperLogLog, in the format of Redis.
//!
//! The header has `HYLL`, the encoding, three unused bytes, and a cached count in 8 bytes,
//! little-endian. The highest bit of that count says that it is stale.
//!
//! The dense encoding has 6 bits for each register, from the lowest bit of a byte on. The sparse one
//! has runs of equal registers:
//!
//! | bits | registers |
//! |---|---|
//! | `00nnnnnn` | n + 1 zeros |
//! | `01nnnnnn nnnnnnnn` | n + 1 zeros |
//! | `1vvvvvnn` | n + 1 times the value v + 1 |

use super::estimate::{Histogram, REGISTERS, histogram};
use crate::draft::reply::{Done, ensure};
use std::ops::Range;

const MAGIC: &[u8; 4] = b"HYLL";
const HEADER: usize = 16;

/// The bit for a stale count, in the last byte of the header.
const STALE: u8 = 0x80;

const REGISTER_BITS: usize = 6;
const REGISTER_MASK: u16 = (1 << REGISTER_BITS) - 1;
const DENSE_BYTES: usize = HEADER + REGISTERS * REGISTER_BITS / 8;

const LONG_ZEROS: u8 = 0x40;
const VALUES: u8 = 0x80;
const MAX_SHORT_ZEROS: usize = 64;
const MAX_VALUES: usize = 4;

/// A longer string, or one with a higher value, is dense. Redis has the same default.
const MAX_SPARSE_BYTES: usize = 3_000;
const MAX_SPARSE_VALUE: u8 = 32;

/// Changes of a dense string that are further apart are logged separately.
const MAX_GAP: usize = 128;

const NOT_VALID: &str = "WRONGTYPE Key is not a valid HyperLogLog string value.";
const CORRUPTED: &str = "INVALIDOBJ Corrupted HLL object detected";

/// A string never becomes sparse again, so `Dense` is the higher one.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Encoding {
    Sparse,
    Dense,
}

/// A string with a valid header.
#[derive(Clone, Copy)]
pub(crate) struct Stored<'a> {
    pub encoding: Encoding,
    pub bytes: &'a [u8],
}

impl<'a> Stored<'a> {
    pub(crate) fn parse(bytes: &'a [u8]) -> Done<Self> {
        ensure(bytes.len() >= HEADER && bytes.starts_with(MAGIC), NOT_VALID)?;
        match bytes[MAGIC.len()] {
            0 if bytes.len() == DENSE_BYTES => Ok(Self { encoding: Encoding::Dense, bytes }),
            1 => Ok(Self { encoding: Encoding::Sparse, bytes }),
            _ => Err(NOT_VALID.into()),
        }
    }

    pub(crate) fn cached_count(self) -> Option<i64> {
        let count = i64::from_le_bytes(*self.bytes[..HEADER].last_chunk()?);
        (count >= 0).then_some(count)
    }

    /// Raises each register to at least the value that it has here.
    pub(crate) fn merge_into(self, registers: &mut [u8]) -> Done {
        if self.encoding == Encoding::Dense {
            for (four, own) in registers.as_chunks_mut::<4>().0.iter_mut().zip(self.dense_fours()) {
                *four = std::array::from_fn(|at| four[at].max(own[at]));
            }
            return Ok(());
        }
        self.for_each_run(|run, value| {
            if value > 0 {
                for register in &mut registers[run] {
                    *register = value.max(*register);
                }
            }
        })
    }

    pub(crate) fn histogram(self) -> Done<Histogram> {
        if self.encoding == Encoding::Dense {
            return Ok(histogram(self.dense_fours()));
        }
        let mut with_value = [0; 64];
        self.for_each_run(|run, value| with_value[usize::from(value)] += run.len() as u32)?;
        Ok(with_value)
    }

    /// Iterates over the registers of a dense string. Three bytes have four of them.
    fn dense_fours(self) -> impl Iterator<Item = [u8; 4]> {
        self.bytes[HEADER..].as_chunks().0.iter().map(|&[low, middle, high]| {
            let bits = u32::from_le_bytes([low, middle, high, 0]);
            std::array::from_fn(|at| (bits >> (at * REGISTER_BITS)) as u8 & REGISTER_MASK as u8)
        })
    }

    /// Calls `visit` with the registers and the value of each run of a sparse string.
    fn for_each_run(self, mut visit: impl FnMut(Range<usize>, u8)) -> Done {
        let (mut bytes, mut start) = (self.bytes[HEADER..].iter().copied(), 0);
        while let Some(byte) = bytes.next() {
            let (value, more) = match byte {
                VALUES.. => ((byte >> 2 & 0x1f) + 1, usize::from(byte & 3)),
                LONG_ZEROS.. => {
                    let low = bytes.next().ok_or(CORRUPTED)?;
                    (0, usize::from(u16::from_be_bytes([byte - LONG_ZEROS, low])))
                }
                _ => (0, usize::from(byte)),
            };
            let end = start + 1 + more;
            ensure(end <= REGISTERS, CORRUPTED)?;
            visit(start..end, value);
            start = end;
        }
        ensure(start == REGISTERS, CORRUPTED)
    }
}

/// Returns the first byte of a register in a dense string, and its first bit there.
fn dense_place(index: usize) -> (usize, usize) {
    let bit = index * REGISTER_BITS;
    (HEADER + bit / 8, bit % 8)
}

/// Returns two bytes as a number. The last register has only one.
fn pair_at(bytes: &[u8], at: usize) -> u16 {
    u16::from_le_bytes([bytes[at], bytes.get(at + 1).copied().unwrap_or(0)])
}

fn dense_register(bytes: &[u8], index: usize) -> u8 {
    let (at, shift) = dense_place(index);
    (pair_at(bytes, at) >> shift & REGISTER_MASK) as u8
}

fn set_dense_register(bytes: &mut [u8], index: usize, value: u8) {
    let (at, shift) = dense_place(index);
    let pair = pair_at(bytes, at) & !(REGISTER_MASK << shift) | u16::from(value) << shift;
    for (byte, new) in bytes[at..].iter_mut().zip(pair.to_le_bytes()) {
        *byte = new;
    }
}

/// Raises registers of a dense string to at least these values. Returns the parts of the string that
/// change, each with its offset.
pub(crate) fn raise_dense(
    old: &[u8],
    values: impl Iterator<Item = (usize, u8)>,
) -> Vec<(usize, Vec<u8>)> {
    let mut new = old.to_vec();
    let mut places = Vec::new();
    for (index, value) in values {
        if value > dense_register(&new, index) {
            set_dense_register(&mut new, index, value);
            places.push(dense_place(index).0);
        }
    }
    if places.is_empty() {
        return Vec::new();
    }
    places.sort_unstable();
    let mut changes = Vec::new();
    for run in places.chunk_by(|at, next| next - at <= MAX_GAP) {
        let (start, end) = (run[0], DENSE_BYTES.min(run[run.len() - 1] + 2));
        changes.push((start, new[start..end].to_vec()));
    }
    if old[HEADER - 1] & STALE == 0 {
        changes.push((HEADER - 1, vec![old[HEADER - 1] | STALE]));
    }
    changes
}

/// Returns the string for some registers. It is dense also if a sparse one can't hold them.
pub(crate) fn encode(registers: &[u8], encoding: Encoding) -> Vec<u8> {
    if encoding == Encoding::Sparse
        && let Some(sparse) = encode_sparse(registers)
    {
        return sparse;
    }
    let mut bytes = header(Encoding::Dense);
    bytes.resize(DENSE_BYTES, 0);
    let threes = bytes[HEADER..].as_chunks_mut().0;
    for (three, &[a, b, c, d]) in threes.iter_mut().zip(registers.as_chunks().0) {
        *three = [a | b << 6, b >> 2 | c << 4, c >> 4 | d << 2];
    }
    bytes
}

fn encode_sparse(registers: &[u8]) -> Option<Vec<u8>> {
    let mut bytes = header(Encoding::Sparse);
    for run in registers.chunk_by(u8::eq) {
        match (run[0], run.len()) {
            (0, length @ ..=MAX_SHORT_ZEROS) => bytes.push(length as u8 - 1),
            (0, length) => {
                let [high, low] = (length as u16 - 1).to_be_bytes();
                bytes.extend([LONG_ZEROS | high, low]);
            }
            (value @ ..=MAX_SPARSE_VALUE, _) => {
                let pieces = run.chunks(MAX_VALUES);
                bytes.extend(pieces.map(|it| VALUES | (value - 1) << 2 | (it.len() as u8 - 1)));
            }
            _ => return None,
        }
    }
    (bytes.len() <= MAX_SPARSE_BYTES).then_some(bytes)
}

fn header(encoding: Encoding) -> Vec<u8> {
    let mut bytes = MAGIC.to_vec();
    bytes.push(u8::from(encoding == Encoding::Sparse));
    bytes.resize(HEADER - 1, 0);
    bytes.push(STALE);
    bytes
}

#[cfg(test)]
mod tests {
    use super::super::estimate::{estimate, observe};
    use super::*;

    fn registers_of(bytes: &[u8]) -> Done<Vec<u8>> {
        let mut registers = vec![0; REGISTERS];
        Stored::parse(bytes)?.merge_into(&mut registers)?;
        Ok(registers)
    }

    fn count(bytes: &[u8]) -> Done<i64> {
        Ok(estimate(&Stored::parse(bytes)?.histogram()?))
    }

    #[test]
    fn both_encodings_keep_all_registers_and_the_estimate_is_close() {
        let mut registers = vec![0; REGISTERS];
        let mut dense = encode(&registers, Encoding::Dense);
        let mut added = 0;
        for size in [0, 1, 100, 1_500, 2_500, 200_000] {
            let new: Vec<_> =
                (added..size).map(|it| observe(format!("e{it}").as_bytes())).collect();
            for &(index, value) in &new {
                registers[index] = registers[index].max(value);
            }
            for (offset, part) in raise_dense(&dense, new.into_iter()) {
                dense[offset..offset + part.len()].copy_from_slice(&part);
            }
            let smallest = encode(&registers, Encoding::Sparse);
            assert_eq!(smallest.len() < DENSE_BYTES, size <= 1_500);
            assert_eq!(registers_of(&smallest).unwrap(), registers);
            assert_eq!(dense, encode(&registers, Encoding::Dense));
            assert_eq!(count(&smallest).unwrap(), count(&dense).unwrap());
            assert!((count(&dense).unwrap() - size).abs() <= size / 50, "{size}");
            added = size;
        }
    }

    #[test]
    fn damaged_strings_are_refused() {
        let empty = encode(&[0; REGISTERS], Encoding::Sparse);
        for bytes in
            [&empty[..9], &empty[..HEADER], &empty[..=HEADER], &[&empty[..], &[0]].concat()]
        {
            assert!(registers_of(bytes).is_err() && count(bytes).is_err(), "{bytes:?}");
        }
        assert_eq!(count(&encode(&[63; REGISTERS], Encoding::Sparse)).unwrap(), i64::MAX);
    }
}
