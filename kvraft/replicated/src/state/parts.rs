//! Saves and loads the rows of a frozen state in parts. The format is frozen.
//!
//! The parts are one stream of *blocks*. A block has rows of one table: their number and their
//! length in bytes, each in 8 bytes and little-endian, and then each key and its value. The tables
//! follow in the order of their places. A part can end within a block, so a row may be of any size.

use super::cbor::{self, Error, Result};
use super::check::RowCheck;
use super::frozen::{Frozen, Place};
use super::handover::AnyRows;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::collections::VecDeque;
use std::panic::{AssertUnwindSafe, catch_unwind};

const BLOCK_HEADER: usize = 16;

/// A part is at most this many times as long as it should be.
const MAX_EXCESS: usize = 4;

/// Announces the rows of a table in the first part.
#[derive(Serialize, Deserialize)]
pub(crate) struct TableHeader {
    /// See [`Place::offset`].
    offset: usize,
    rows: u64,
}

/// The rows that aren't saved yet. A row that only this has is freed as soon as it is saved.
pub(crate) struct Saver {
    /// Each with its offset in the root.
    tables: VecDeque<(usize, Box<dyn AnyRows>)>,
    /// The blocks that are made, and how many of their bytes are in parts.
    blocks: Vec<u8>,
    taken: usize,
    check: RowCheck,
}

impl Saver {
    /// Also returns what a [`Loader`] needs beside the root. It takes the tables out of `frozen`.
    pub(crate) fn new(frozen: &mut Frozen) -> (Self, Vec<TableHeader>) {
        let check = RowCheck::new(frozen);
        let (mut tables, mut headers) = (VecDeque::new(), Vec::new());
        for Place { offset, table, .. } in frozen.places.drain(..) {
            let table = table.expect("a frozen state has its tables");
            headers.push(TableHeader { offset, rows: table.len() as u64 });
            tables.push_back((offset, table.rows()));
        }
        (Self { tables, blocks: Vec::new(), taken: 0, check }, headers)
    }

    /// Returns the next part, or `None` after the last one.
    pub(crate) fn next_part(&mut self, min_bytes: usize) -> Result<Option<Vec<u8>>> {
        let min_bytes = min_bytes.max(2 * BLOCK_HEADER);
        if self.taken == self.blocks.len() {
            (self.blocks, self.taken) = (Vec::new(), 0);
            self.make_blocks(min_bytes)?;
        }
        let rest = &self.blocks[self.taken..];
        let part = rest[..rest.len().min(min_bytes.saturating_mul(MAX_EXCESS))].to_vec();
        self.taken += part.len();
        Ok(if part.is_empty() { None } else { Some(part) })
    }

    fn make_blocks(&mut self, min_bytes: usize) -> Result {
        let Self { tables, blocks, check, .. } = self;
        while blocks.len() < min_bytes {
            let Some((offset, rows)) = tables.front_mut() else { break };
            check.begin_table(*offset);
            let start = blocks.len();
            blocks.extend([0; BLOCK_HEADER]);
            let mut count = 0_u64;
            while count == 0 || blocks.len() < min_bytes {
                if !rows.encode_next(blocks, check)? {
                    tables.pop_front();
                    break;
                }
                count += 1;
            }
            if count == 0 {
                blocks.truncate(start);
                continue;
            }
            let length = (blocks.len() - start - BLOCK_HEADER) as u64;
            let header = [count.to_le_bytes(), length.to_le_bytes()];
            blocks[start..start + BLOCK_HEADER].copy_from_slice(header.as_flattened());
        }
        Ok(())
    }
}

/// A state of which rows are still missing.
pub(crate) struct Loader {
    pub frozen: Frozen,
    /// The places that lack rows, each with the number of these.
    missing: VecDeque<(usize, u64)>,
    /// The start of a block whose end is in a later part.
    unread: Vec<u8>,
}

impl Loader {
    /// Begins with the root, and learns the types of the tables from `M`. Also returns the state
    /// with empty tables, if `M` allows that.
    pub(crate) fn new<M: DeserializeOwned>(
        root: &[u8],
        headers: &[TableHeader],
    ) -> Result<(Self, Option<M>)> {
        let is_ordered = headers.is_sorted_by(|one, next| one.offset < next.offset);
        if !is_ordered || !headers.iter().all(|it| cbor::has_empty_map_at(root, it.offset)) {
            return Err(Error("the places of its tables are invalid".into()));
        }
        let mut places: Vec<_> = headers.iter().map(|it| Place::new(it.offset, None)).collect();
        // A type may refuse empty tables, or panic at them. An error with another cause comes again
        // at the end.
        let decode = AssertUnwindSafe(|| cbor::decode_root(root, &mut places, None).ok());
        let without_rows = catch_unwind(decode).unwrap_or(None);
        let rows = headers.iter().map(|it| it.rows).enumerate();
        let loader = Self {
            frozen: Frozen { root: root.to_vec(), places, ..Frozen::default() },
            missing: rows.filter(|(_, rows)| *rows > 0).collect(),
            unread: Vec::new(),
        };
        Ok((loader, without_rows))
    }

    pub(crate) fn is_complete(&self) -> bool {
        self.missing.is_empty() && self.unread.is_empty()
    }

    /// Loads the next part, and returns the number of its rows.
    pub(crate) fn load(&mut self, part: &[u8]) -> Result<usize> {
        let mut unread = std::mem::take(&mut self.unread);
        unread.extend_from_slice(part);
        let (mut rest, mut loaded) = (&unread[..], 0);
        while let Some((count, rows)) = next_block(&mut rest) {
            self.load_block(count, rows)?;
            loaded = usize::saturating_add(loaded, count as usize);
        }
        unread.drain(..unread.len() - rest.len());
        self.unread = unread;
        Ok(loaded)
    }

    fn load_block(&mut self, count: u64, rows: &[u8]) -> Result {
        let Some((place, missing)) = self.missing.front_mut().filter(|it| count <= it.1) else {
            return Err(Error("it has more rows than it has announced".into()));
        };
        let place = &mut self.frozen.places[*place];
        match &mut place.table {
            Some(table) => table.load_rows(rows)?,
            None => place.encoded.extend_from_slice(rows),
        }
        *missing -= count;
        if *missing == 0 {
            self.missing.pop_front();
        }
        Ok(())
    }
}

/// Takes the first block, if it is complete. Returns its number of rows, and the rows.
fn next_block<'a>(bytes: &mut &'a [u8]) -> Option<(u64, &'a [u8])> {
    let (count, rest) = bytes.split_first_chunk()?;
    let (length, rest) = rest.split_first_chunk()?;
    let (rows, rest) = rest.split_at_checked(usize::try_from(u64::from_le_bytes(*length)).ok()?)?;
    *bytes = rest;
    Some((u64::from_le_bytes(*count), rows))
}
