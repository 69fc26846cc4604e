//! Removes the oldest entries of a stream, for `XTRIM` and for the options of `XADD`.

use super::id::Id;
use super::layout::{KIND, Stream};
use crate::draft::db::Db;
use crate::draft::reply::{Done, Out, ensure};
use crate::draft::words::{Options, all_if_zero, integer, is, lower};
use crate::errors::SYNTAX_ERROR;
use labgob::Bytes;

/// With `~`, entries are removed in blocks of at most this many, as from the nodes of Redis.
pub(crate) const BLOCK: usize = 100;
/// A block with several entries has fewer bytes than this.
const BLOCK_BYTES: usize = 4096;
/// About what Redis needs for an entry beside its fields and values.
const ENTRY_OVERHEAD: usize = 8;
const DEFAULT_LIMIT: usize = 100 * BLOCK;

const TWO_THRESHOLDS: &str =
    "ERR syntax error, MAXLEN and MINID options at the same time are not compatible";
const LIMIT_WITHOUT_THRESHOLD: &str =
    "ERR syntax error, LIMIT cannot be used without specifying a trimming strategy";
const EXACT_LIMIT: &str = "ERR syntax error, LIMIT cannot be used without the special ~ option";
const NO_THRESHOLD: &str = "ERR syntax error, XTRIM must be called with a trimming strategy";

enum Threshold {
    MaxLength(usize),
    MinId(Id),
}

/// The options `MAXLEN`, `MINID` and `LIMIT`.
#[derive(Default)]
pub(crate) struct Trim {
    threshold: Option<Threshold>,
    /// Whether the threshold has a `~`, so that more entries may stay.
    is_approximate: bool,
    /// The most entries to remove. 0 means all.
    limit: Option<usize>,
}

impl Trim {
    /// Reads the next option, if it is about trimming and has a value. Returns whether it was.
    pub(crate) fn read_option(&mut self, options: &mut Options<'_>) -> Done<bool> {
        let [name, _, ..] = options.0 else { return Ok(false) };
        let mut values = Options(&options.0[1..]);
        match &*lower(name) {
            b"maxlen" => {
                let word = self.read_threshold(&mut values)?;
                let length = not_negative(word, "ERR The MAXLEN argument must be >= 0.")?;
                self.threshold = Some(Threshold::MaxLength(length));
            }
            b"minid" => {
                let word = self.read_threshold(&mut values)?;
                self.threshold = Some(Threshold::MinId(Id::parse(word)?));
            }
            b"limit" => {
                let limit = not_negative(values.value()?, "ERR The LIMIT argument must be >= 0.")?;
                self.limit = Some(limit);
            }
            _ => return Ok(false),
        }
        *options = values;
        Ok(true)
    }

    /// Reads `[= | ~] threshold`, and returns the threshold.
    fn read_threshold<'a>(&mut self, values: &mut Options<'a>) -> Done<&'a Bytes> {
        ensure(self.threshold.is_none(), TWO_THRESHOLDS)?;
        let first = values.value()?;
        let is_sign = is(first, "~") || is(first, "=");
        if !is_sign || values.is_empty() {
            return Ok(first);
        }
        self.is_approximate = is(first, "~");
        values.value()
    }

    /// Fails if `LIMIT` doesn't fit the other options.
    pub(crate) fn check_limit(&self) -> Done {
        let Some(limit) = self.limit else { return Ok(()) };
        ensure(limit == 0 || self.threshold.is_some(), LIMIT_WITHOUT_THRESHOLD)?;
        ensure(self.is_approximate, EXACT_LIMIT)
    }

    /// Removes entries, and returns their number.
    pub(crate) fn apply(&self, db: &mut Db<'_>, key: &Bytes) -> Done<usize> {
        let stream = Stream::of(db, key)?;
        let mut count = match self.threshold {
            None => return Ok(0),
            Some(Threshold::MaxLength(length)) => stream.len().saturating_sub(length),
            Some(Threshold::MinId(id)) => stream.places_between(id, id).start,
        };
        if self.is_approximate && count > 0 {
            count = count.min(self.limit.map_or(DEFAULT_LIMIT, all_if_zero));
            // Redis removes only full blocks, unless it removes all entries.
            if count < stream.len() {
                count = in_full_blocks(db, stream, count)?;
            }
        }
        db.splice(key, KIND, 0..count, Vec::new())?;
        Ok(count)
    }
}

/// Returns how many of the first `count` entries are in blocks without any later entry. The stream
/// must have more entries than that.
fn in_full_blocks(db: &Db<'_>, stream: Stream<'_>, count: usize) -> Done<usize> {
    let mut block_start = 0;
    let mut bytes = 0;
    for (place, entry) in stream.entries(0..count + 1).enumerate() {
        let size = entry.word_bytes() + ENTRY_OVERHEAD;
        if place - block_start == BLOCK || bytes + size >= BLOCK_BYTES {
            db.work(0)?;
            block_start = place;
            bytes = 0;
        }
        bytes += size;
    }
    Ok(block_start)
}

fn not_negative(word: &[u8], error: &'static str) -> Done<usize> {
    let number = integer(word)?;
    ensure(number >= 0, error)?;
    Ok(number as usize)
}

/// Does `XTRIM`.
pub(crate) fn trim(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    let mut trim = Trim::default();
    let mut options = Options(&words[2..]);
    while !options.is_empty() {
        let is_known = trim.read_option(&mut options)?;
        ensure(is_known, SYNTAX_ERROR)?;
    }
    // With a `LIMIT` above 0, Redis complains about that instead.
    if trim.threshold.is_none() && trim.limit.unwrap_or(0) == 0 {
        return Err(NO_THRESHOLD.into());
    }
    trim.check_limit()?;
    out.count(trim.apply(db, &words[1])?)
}
