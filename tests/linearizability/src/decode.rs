//! Checks one key without a search, by finding out from each get's answer which writes produced it.
//!
//! This works if no written value is empty or a prefix of another. Such values are called *tokens*.
//! Each answer can then be split into tokens in only one way.
//!
//! 1. The first token of an answer tells the get's *epoch*: the time from one put to the next, or
//!    from the start to the first put. The longest answer in an epoch shows its appends in order,
//!    and all other answers must be prefixes of it. These are violations: an unknown token, a token
//!    that occurs twice in the longest answers of all epochs, and a put's token after other text.
//!    After these checks, every write is known to take effect at most once.
//! 2. Within an epoch, each operation has a rank: 0 for the put, 2k for the k-th append, and 2k + 1
//!    for a get that shows k appends. It is a violation if an operation returns before another one
//!    with a lower rank is called.
//! 3. A write that no get shows forms an epoch of its own if it returned. If it never returned, it
//!    is ignored, and so are gets that never returned. A write that never returned but that a get
//!    shows counts as returning at the end of time.
//! 4. Epoch e must come before epoch f if an operation of e returned before one of f was called:
//!    r(e) < c(f), where r is an epoch's first return and c its last call. For the initial epoch, r
//!    is before all times. An order of the epochs exists unless two of them must each come before the
//!    other.
//!
//! To find the order in step 4, sort the epochs by the smaller of r and c, then by the larger.
//!
//! Proof: suppose that e must come before f, but f need not come before e. Then r(e) < c(f) and
//! c(e) <= r(f). We show that e is sorted before f.
//! - If c(f) <= r(f), the smaller value of f is c(f), and that of e is at most r(e) < c(f).
//! - If r(f) < c(f), the smaller value of f is r(f), and that of e is at most c(e) <= r(f). If the
//!   smaller values are equal, that of e is c(e) = r(f). Then the larger values are r(e) and c(f),
//!   and r(e) < c(f).
//!
//! So if two epochs are in the wrong order after sorting, each must come before the other.

mod explain;
mod tokens;

use super::{KvOp, KvOperation, Violation};
use crate::order::sort_by_key;
use tokens::Tokens;

/// Stands for a missing entry or epoch.
const NONE: u32 = u32::MAX;

/// Checks the operations on one key. Returns `None` if the written values are not tokens.
pub(crate) fn decode(history: &[KvOperation], members: &[u32]) -> Option<Result<(), Violation>> {
    let key = Key::new(history, members)?;
    let checked = key.check(Cut::NOTHING);
    Some(checked.map(drop).map_err(|_| explain::explain(history, &key)))
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    Get,
    Put,
    Append,
}

/// An operation on the key. Gets that never returned have no entry.
struct Entry<'a> {
    kind: Kind,
    /// Whether the operation never returned.
    is_open: bool,
    /// The index in the history.
    place: u32,
    call: u64,
    returned: u64,
    /// The value written by a write or returned by a get.
    text: &'a str,
}

/// Cuts the history off at a time, to find the first return after which it is no longer linearizable.
#[derive(Clone, Copy)]
struct Cut {
    /// Calls after this time are ignored.
    calls: u64,
    /// Returns from this point on are ignored. The point is a time and an index in the history.
    returns: (u64, u32),
}

impl Cut {
    const NOTHING: Self = Self { calls: u64::MAX, returns: (u64::MAX, u32::MAX) };

    /// Cuts just before the return of `entry`, or just after it if `after` is true.
    fn at(entry: &Entry<'_>, after: bool) -> Self {
        let returns = (entry.returned, entry.place + u32::from(after));
        Self { calls: entry.returned, returns }
    }
}

/// The operations on one key.
struct Key<'a> {
    entries: Vec<Entry<'a>>,
    tokens: Tokens,
}

/// Operations that no order can contain together. All `u32` are indices of entries.
#[derive(Clone, Copy)]
enum Conflict {
    /// The answer of a get has no known token at byte `at`.
    Unknown { at: usize },
    /// A get shows a write that was called later.
    Later { write: u32 },
    /// A write occurs in two places, in the answers of two gets or of one.
    Twice { get: u32, other: u32, write: u32 },
    /// The answer of a get contains a put at byte `at`, not at its start.
    PutInside { put: u32, at: usize },
    /// The answers of two gets in one epoch differ before the end of the shorter answer.
    Fork { get: u32, other: u32 },
    /// `second` has the higher rank, but returned before `first` was called. The ranks come from
    /// `longest`, the longest get of the epoch.
    Rank { first: u32, second: u32, longest: u32 },
    /// Two blocks must each come before the other.
    Cycle(Block, Block),
}

/// The time from one put to the next.
struct Epoch {
    /// The put; [`NONE`] for the initial epoch.
    put: u32,
    /// The get with the longest answer.
    longest: u32,
    /// The range of this epoch's appends in [`Decoded::appends`].
    start: u32,
    end: u32,
}

/// An append that a get shows.
struct ShownAppend {
    append: u32,
    /// The length of the value after this append.
    end: usize,
}

/// All gets of an epoch that show the same number of appends: their first return and their last
/// call, each with its entry.
#[derive(Clone, Copy)]
struct Level {
    first: (u64, u32),
    last: (u64, u32),
}

/// Operations that stay together in the order: an epoch, or a write that no get shows. The time
/// `None` is before all other times.
#[derive(Clone, Copy)]
struct Block {
    /// The epoch; [`NONE`] for a write that no get shows.
    epoch: u32,
    /// The first return and its entry.
    first: (Option<u64>, u32),
    /// The last call and its entry.
    last: (Option<u64>, u32),
}

/// The result of decoding a key.
struct Decoded {
    epochs: Vec<Epoch>,
    /// The epoch of every entry.
    epoch_of: Vec<u32>,
    /// The appends of all epochs, one epoch after the other.
    appends: Vec<ShownAppend>,
    /// The blocks in a valid order.
    blocks: Vec<Block>,
}

impl<'a> Key<'a> {
    fn new(history: &'a [KvOperation], members: &[u32]) -> Option<Self> {
        let entry = |place: &u32| {
            let operation = &history[*place as usize];
            let (kind, text) = match (&operation.op, operation.ret()) {
                (KvOp::Get { .. }, ret) => (Kind::Get, ret?),
                (KvOp::Put { value, .. }, _) => (Kind::Put, value),
                (KvOp::Append { value, .. }, _) => (Kind::Append, value),
            };
            Some(Entry {
                kind,
                is_open: operation.end.is_none(),
                place: *place,
                call: operation.call,
                returned: operation.returned_or_never(),
                text,
            })
        };
        let entries: Vec<Entry<'a>> = members.iter().filter_map(entry).collect();
        let tokens = Tokens::new(&entries)?;
        Some(Self { entries, tokens })
    }

    fn at(&self, number: u32) -> &Entry<'a> {
        &self.entries[number as usize]
    }

    /// Returns whether an entry has returned before the cut.
    fn has_returned(entry: &Entry<'_>, cut: Cut) -> bool {
        !entry.is_open && (entry.returned, entry.place) < cut.returns
    }

    /// Returns the time of an entry's return, or `u64::MAX` if it has not returned before the cut.
    /// Also returns the entry.
    fn returned(&self, number: u32, cut: Cut) -> (u64, u32) {
        let entry = self.at(number);
        let at = if Self::has_returned(entry, cut) { entry.returned } else { u64::MAX };
        (at, number)
    }

    /// Returns the gets that have returned before the cut.
    fn gets(&self, cut: Cut) -> impl Iterator<Item = (u32, &Entry<'a>)> {
        (0..)
            .zip(&self.entries)
            .filter(move |(_, it)| it.kind == Kind::Get && Self::has_returned(it, cut))
    }

    /// Checks the key's history up to the cut.
    fn check(&self, cut: Cut) -> Result<Decoded, Conflict> {
        let mut decoded = self.assign(cut)?;
        self.read_longest(&mut decoded, cut)?;
        let levels = self.levels(&decoded, cut)?;
        decoded.blocks = self.rank(&decoded, &levels, cut)?;
        for (number, entry) in (0..).zip(&self.entries) {
            let is_shown = decoded.epoch_of[number as usize] != NONE;
            if entry.kind != Kind::Get && !is_shown && Self::has_returned(entry, cut) {
                let (first, last) = (Some(entry.returned), Some(entry.call));
                let block = Block { epoch: NONE, first: (first, number), last: (last, number) };
                decoded.blocks.push(block);
            }
        }
        sort_blocks(&mut decoded.blocks)?;
        Ok(decoded)
    }

    /// Returns the write whose token is at byte `at` of the answer of `get`.
    fn writer(&self, get: u32, at: usize, cut: Cut) -> Result<u32, Conflict> {
        let text = &self.at(get).text.as_bytes()[at..];
        let write = self.tokens.first_of(text, &self.entries).ok_or(Conflict::Unknown { at })?;
        if self.at(write).call > cut.calls {
            return Err(Conflict::Later { write });
        }
        Ok(write)
    }

    /// Finds the epoch of each get, and the longest get of each epoch.
    fn assign(&self, cut: Cut) -> Result<Decoded, Conflict> {
        let initial = Epoch { put: NONE, longest: NONE, start: 0, end: 0 };
        let mut epochs = vec![initial];
        let mut epoch_of = vec![NONE; self.entries.len()];
        // Most gets belong to the same epoch as one of the last few gets. Trying these epochs first
        // saves looking up the put's token.
        let mut recent = [0_u32; 4];
        for (get, entry) in self.gets(cut) {
            let text = entry.text.as_bytes();
            let begins = |epoch: &u32| {
                let put = epochs[*epoch as usize].put;
                put != NONE && text.starts_with(self.at(put).text.as_bytes())
            };
            let epoch = if text.is_empty() {
                0
            } else if let Some(at) = recent.iter().position(begins) {
                recent[..=at].rotate_right(1);
                recent[0]
            } else {
                let write = self.writer(get, 0, cut)?;
                let epoch = &mut epoch_of[write as usize];
                if self.at(write).kind == Kind::Append {
                    0
                } else {
                    if *epoch == NONE {
                        *epoch = epochs.len() as u32;
                        epochs.push(Epoch { put: write, longest: NONE, start: 0, end: 0 });
                    }
                    recent.rotate_right(1);
                    recent[0] = *epoch;
                    *epoch
                }
            };
            epoch_of[get as usize] = epoch;
            let longest = &mut epochs[epoch as usize].longest;
            if *longest == NONE {
                *longest = get;
                continue;
            }
            let other = self.at(*longest).text.as_bytes();
            let (short, long) =
                if text.len() > other.len() { (other, text) } else { (text, other) };
            if !long.starts_with(short) {
                return Err(Conflict::Fork { get, other: *longest });
            }
            if text.len() > other.len() {
                *longest = get;
            }
        }
        Ok(Decoded { epochs, epoch_of, appends: Vec::new(), blocks: Vec::new() })
    }

    /// Reads the appends of each epoch from the answer of its longest get.
    fn read_longest(&self, decoded: &mut Decoded, cut: Cut) -> Result<(), Conflict> {
        for number in 0..decoded.epochs.len() {
            let Epoch { put, longest: get, .. } = decoded.epochs[number];
            let start = decoded.appends.len() as u32;
            if get != NONE {
                let mut at = self.initial_len(put);
                while at < self.at(get).text.len() {
                    let write = self.writer(get, at, cut)?;
                    if self.at(write).kind == Kind::Put {
                        return Err(Conflict::PutInside { put: write, at });
                    }
                    let epoch = &mut decoded.epoch_of[write as usize];
                    if *epoch != NONE {
                        let other = decoded.epochs[*epoch as usize].longest;
                        return Err(Conflict::Twice { get, other, write });
                    }
                    *epoch = number as u32;
                    at += self.at(write).text.len();
                    decoded.appends.push(ShownAppend { append: write, end: at });
                }
            }
            let epoch = &mut decoded.epochs[number];
            (epoch.start, epoch.end) = (start, decoded.appends.len() as u32);
        }
        Ok(())
    }

    /// Returns the length of the value just after `put`.
    fn initial_len(&self, put: u32) -> usize {
        if put == NONE { 0 } else { self.at(put).text.len() }
    }

    /// Returns the number of appends that a get shows.
    fn count(&self, decoded: &Decoded, get: u32) -> Result<u32, Conflict> {
        let epoch = &decoded.epochs[decoded.epoch_of[get as usize] as usize];
        let shown = &decoded.appends[epoch.start as usize..epoch.end as usize];
        let len = self.at(get).text.len();
        let count = shown.partition_point(|it| it.end <= len);
        let end = count
            .checked_sub(1)
            .map_or_else(|| self.initial_len(epoch.put), |last| shown[last].end);
        if end == len { Ok(count as u32) } else { Err(Conflict::Unknown { at: end }) }
    }

    /// Returns the levels of all epochs. Each epoch has one more level than it has appends.
    fn levels(&self, decoded: &Decoded, cut: Cut) -> Result<Vec<Level>, Conflict> {
        let empty = Level { first: (u64::MAX, NONE), last: (0, NONE) };
        let mut levels = vec![empty; decoded.appends.len() + decoded.epochs.len()];
        for (get, entry) in self.gets(cut) {
            let epoch = decoded.epoch_of[get as usize];
            let count = self.count(decoded, get)?;
            let start = decoded.epochs[epoch as usize].start;
            let level = &mut levels[(start + epoch + count) as usize];
            if level.first.1 == NONE || entry.returned < level.first.0 {
                level.first = (entry.returned, get);
            }
            if level.last.1 == NONE || entry.call > level.last.0 {
                level.last = (entry.call, get);
            }
        }
        Ok(levels)
    }

    /// Checks the ranks within each epoch, from the highest to the lowest, and returns a block for each
    /// epoch.
    fn rank(&self, decoded: &Decoded, levels: &[Level], cut: Cut) -> Result<Vec<Block>, Conflict> {
        let mut blocks = Vec::with_capacity(decoded.epochs.len());
        for (number, epoch) in (0..).zip(&decoded.epochs) {
            let longest = epoch.longest;
            let (mut first, mut last) = ((u64::MAX, NONE), (0, NONE));
            let mut below = |returned: (u64, u32), call: (u64, u32)| {
                if first.1 != NONE && first.0 < call.0 {
                    return Err(Conflict::Rank { first: call.1, second: first.1, longest });
                }
                if first.1 == NONE || returned.0 < first.0 {
                    first = returned;
                }
                if last.1 == NONE || call.0 > last.0 {
                    last = call;
                }
                Ok(())
            };
            let write = |write: u32| (self.returned(write, cut), (self.at(write).call, write));
            for shown in (epoch.start..=epoch.end).rev() {
                let level = levels[(shown + number) as usize];
                if level.first.1 != NONE {
                    below(level.first, level.last)?;
                }
                if shown > epoch.start {
                    let (returned, call) = write(decoded.appends[shown as usize - 1].append);
                    below(returned, call)?;
                }
            }
            if epoch.put == NONE {
                let last = if last.1 == NONE { (None, NONE) } else { (Some(last.0), last.1) };
                blocks.push(Block { epoch: number, first: (None, NONE), last });
            } else {
                let (returned, call) = write(epoch.put);
                below(returned, call)?;
                let (first, last) = ((Some(first.0), first.1), (Some(last.0), last.1));
                blocks.push(Block { epoch: number, first, last });
            }
        }
        Ok(blocks)
    }

    /// Returns a valid order of the operations, as indices in the history.
    fn order(&self, decoded: &Decoded, cut: Cut) -> Vec<usize> {
        let mut gets: Vec<(u32, u32, u64, u32)> = self
            .gets(cut)
            .filter_map(|(get, entry)| {
                let count = self.count(decoded, get).ok()?;
                Some((decoded.epoch_of[get as usize], count, entry.call, get))
            })
            .collect();
        sort_by_key(&mut gets, |it| it);
        let mut order = Vec::new();
        for block in &decoded.blocks {
            let Some(epoch) = decoded.epochs.get(block.epoch as usize) else {
                order.push(block.first.1);
                continue;
            };
            order.extend((epoch.put != NONE).then_some(epoch.put));
            let from = gets.partition_point(|get| get.0 < block.epoch);
            let mut mine = gets[from..].iter().take_while(|get| get.0 == block.epoch).peekable();
            for count in 0..=epoch.end - epoch.start {
                if count > 0 {
                    order.push(decoded.appends[(epoch.start + count) as usize - 1].append);
                }
                while let Some(get) = mine.next_if(|get| get.1 == count) {
                    order.push(get.3);
                }
            }
        }
        order.into_iter().map(|number| self.at(number).place as usize).collect()
    }
}

/// Sorts the blocks into a valid order, if there is one.
fn sort_blocks(blocks: &mut [Block]) -> Result<(), Conflict> {
    let bounds = |block: Block| {
        let (r, c) = (block.first.0, block.last.0);
        (r.min(c), r.max(c))
    };
    sort_by_key(blocks, bounds);
    let mut latest: Option<Block> = None;
    for block in &*blocks {
        if let Some(before) = latest
            && block.first.0 < before.last.0
        {
            return Err(Conflict::Cycle(before, *block));
        }
        if latest.is_none_or(|latest| latest.last.0 < block.last.0) {
            latest = Some(*block);
        }
    }
    Ok(())
}
