//! The command `LCS`, which finds the longest common subsequence of two strings.
//!
//! It has no plain form, because only the leader's path can end a command at the time limit.

use crate::draft::db::Db;
use crate::draft::reply::{Done, Out, ensure};
use crate::draft::words::{Options, integer};
use crate::entry::{Entry, read};
use crate::errors::SYNTAX_ERROR;
use labgob::Bytes;

/// How many pairs of prefixes the strings may have, with the empty ones. Redis has the same limit
/// by default. It keeps a [`Table`] within 16 MiB. Building the table takes four more bytes for
/// each byte of the second string.
const MAX_PAIRS: usize = 1 << 27;

const TOO_LONG: &str =
    "ERR Insufficient memory, transient memory for LCS exceeds proto-max-bulk-len";
const NOT_STRINGS: &str = "ERR The specified keys must contain string values";
const LEN_AND_IDX: &str = "ERR If you want both the length and indexes, please just use IDX.";

pub(crate) const COMMANDS: &[Entry] =
    &[read("lcs", -3, "key1 key2 [LEN] [IDX] [MINMATCHLEN length] [WITHMATCHLEN]", lcs).keys(1, 2)];

/// What the client wants to know.
#[derive(Default)]
struct Query {
    only_length: bool,
    with_indexes: bool,
    min_match_length: usize,
    with_match_lengths: bool,
}

impl Query {
    fn parse(words: &[Bytes]) -> Done<Self> {
        let mut query = Self::default();
        let mut options = Options(words);
        while let Some(name) = options.name() {
            match &*name {
                b"len" => query.only_length = true,
                b"idx" => query.with_indexes = true,
                b"minmatchlen" => {
                    let length = integer(options.value()?)?.max(0);
                    query.min_match_length = usize::try_from(length).unwrap_or(usize::MAX);
                }
                b"withmatchlen" => query.with_match_lengths = true,
                _ => return Err(SYNTAX_ERROR.into()),
            }
        }
        ensure(!(query.only_length && query.with_indexes), LEN_AND_IDX)?;
        Ok(query)
    }
}

/// A part of the subsequence that has no gap in either string. It is never empty.
struct Match {
    first_start: usize,
    second_start: usize,
    length: usize,
}

/// Has a bit for each byte of the first string (a row) and each byte of the second (a column).
///
/// A bit says how to go on if its two bytes differ. If it is set, dropping the byte of the first
/// string leaves the longer common subsequence. A tie drops the byte of the second string, so that
/// the result is the one that Redis gives.
struct Table {
    columns: usize,
    bits: Vec<u8>,
}

impl Table {
    fn new(db: &Db<'_>, first: &[u8], second: &[u8]) -> Done<Self> {
        let pairs = (first.len() + 1).saturating_mul(second.len() + 1);
        ensure(pairs <= MAX_PAIRS, TOO_LONG)?;

        let columns = second.len();
        let mut bits = vec![0; (first.len() * columns).div_ceil(8)];
        // A row needs only the lengths of the row above, so it overwrites them.
        let mut lengths = vec![0_u32; columns];
        for (row, byte) in first.iter().enumerate() {
            db.work(columns)?;
            let (mut left, mut above_left) = (0, 0);
            for (column, length) in lengths.iter_mut().enumerate() {
                let above = *length;
                let at = row * columns + column;
                bits[at / 8] |= u8::from(above > left) << (at % 8);
                *length = if *byte == second[column] { above_left + 1 } else { above.max(left) };
                (left, above_left) = (*length, above);
            }
        }
        Ok(Self { columns, bits })
    }

    fn shortens_first(&self, row: usize, column: usize) -> bool {
        let at = row * self.columns + column;
        self.bits[at / 8] & (1 << (at % 8)) != 0
    }
}

/// Returns the matches of the longest common subsequence, from the last to the first.
fn find_matches(db: &Db<'_>, mut first: &[u8], mut second: &[u8]) -> Done<Vec<Match>> {
    let table = Table::new(db, first, second)?;
    let mut matches = Vec::new();
    while !first.is_empty() && !second.is_empty() {
        let from_end = first.iter().rev().zip(second.iter().rev());
        let length = from_end.take_while(|(a, b)| a == b).count();
        db.work(length)?;
        if length > 0 {
            first = &first[..first.len() - length];
            second = &second[..second.len() - length];
            matches.push(Match { first_start: first.len(), second_start: second.len(), length });
        } else if table.shortens_first(first.len() - 1, second.len() - 1) {
            first = &first[..first.len() - 1];
        } else {
            second = &second[..second.len() - 1];
        }
    }
    Ok(matches)
}

/// Does `LCS`. A missing key counts as an empty string.
fn lcs(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    let (Ok(first), Ok(second)) = (db.string(&words[1]), db.string(&words[2])) else {
        return Err(NOT_STRINGS.into());
    };
    let (first, second) = (first.unwrap_or_default(), second.unwrap_or_default());
    let query = Query::parse(&words[3..])?;

    let mut matches = find_matches(db, first, second)?;
    let length: usize = matches.iter().map(|it| it.length).sum();
    if query.only_length {
        return out.count(length);
    }
    if query.with_indexes {
        matches.retain(|it| it.length >= query.min_match_length);
        out.map(2).name("matches").array(matches.len());
        for found in &matches {
            write_match(found, query.with_match_lengths, out)?;
        }
        return out.name("len").count(length);
    }
    let mut subsequence = Vec::with_capacity(length);
    for found in matches.iter().rev() {
        subsequence.extend_from_slice(&first[found.first_start..][..found.length]);
    }
    out.bulk(subsequence)
}

/// Writes the first and the last index of a match in each string.
fn write_match(found: &Match, with_length: bool, out: &mut Out) -> Done {
    out.array(if with_length { 3 } else { 2 });
    for start in [found.first_start, found.second_start] {
        out.array(2).count(start)?;
        out.count(start + found.length - 1)?;
    }
    if with_length { out.count(found.length) } else { Ok(()) }
}
