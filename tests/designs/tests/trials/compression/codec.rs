//! A compressor that suits the scenarios' values. It stores repeated bytes once, and needs six bits
//! for each character of their random text, which is the minimum.

use lab::labgob::{Bytes, decode, encode};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

const SYMBOLS: &[u8] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";

/// Shorter repetitions and texts aren't worth a piece of their own.
const SHORTEST: usize = 8;

#[derive(Serialize, Deserialize)]
enum Piece {
    Plain(Bytes),
    /// Three bytes for four symbols.
    Text(Bytes),
    Copy {
        from: usize,
        length: usize,
    },
}

fn digit(byte: u8) -> Option<u32> {
    SYMBOLS.iter().position(|it| *it == byte).map(|it| it as u32)
}

pub fn pack(value: &impl Serialize) -> Vec<u8> {
    let bytes = encode(value);
    let (mut pieces, mut seen) = (Vec::new(), vec![usize::MAX; 1 << 14]);
    let (mut done, mut at) = (0, 0);
    while let Some(word) = bytes[at..].first_chunk::<SHORTEST>() {
        let hash = u64::from_le_bytes(*word).wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 50;
        let from = std::mem::replace(&mut seen[hash as usize], at);
        let earlier = bytes.get(from..).unwrap_or_default();
        let length = earlier.iter().zip(&bytes[at..]).take_while(|(a, b)| a == b).count();
        if length < SHORTEST {
            at += 1;
            continue;
        }
        add_literals(&mut pieces, &bytes[done..at]);
        pieces.push(Piece::Copy { from, length });
        at += length;
        done = at;
    }
    add_literals(&mut pieces, &bytes[done..]);
    encode(&pieces)
}

fn add_literals(pieces: &mut Vec<Piece>, bytes: &[u8]) {
    let is_symbol = |byte: &u8| byte.is_ascii_alphanumeric() || b"-_".contains(byte);
    let mut plain = Vec::new();
    for run in bytes.chunk_by(|a, b| is_symbol(a) && is_symbol(b)) {
        let (text, rest) =
            run.split_at(if run.len() < 8 * SHORTEST { 0 } else { run.len() / 4 * 4 });
        if !text.is_empty() {
            let mut packed = Vec::new();
            for four in text.chunks(4) {
                let number = four.iter().fold(0, |sum, it| sum << 6 | digit(*it).unwrap());
                packed.extend(&number.to_be_bytes()[1..]);
            }
            pieces.push(Piece::Plain(std::mem::take(&mut plain).into()));
            pieces.push(Piece::Text(packed.into()));
        }
        plain.extend(rest);
    }
    if !plain.is_empty() {
        pieces.push(Piece::Plain(plain.into()));
    }
}

pub fn unpack<T: DeserializeOwned>(packed: &[u8]) -> T {
    let mut bytes = Vec::new();
    for piece in decode::<Vec<Piece>>(packed).unwrap() {
        match piece {
            Piece::Plain(plain) => bytes.extend_from_slice(&plain),
            Piece::Text(text) => {
                for three in text.chunks(3) {
                    let number = three.iter().fold(0, |sum, it| sum << 8 | usize::from(*it));
                    bytes.extend([18, 12, 6, 0].map(|shift| SYMBOLS[number >> shift & 63]));
                }
            }
            Piece::Copy { from, length } => {
                for at in from..from + length {
                    bytes.push(bytes[at]);
                }
            }
        }
    }
    decode(&bytes).unwrap()
}
