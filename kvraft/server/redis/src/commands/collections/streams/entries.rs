//! The commands that add, list and delete entries.

use super::id::{Id, WantedId};
use super::layout::{Header, KIND, Path, Stream};
use super::trimming::Trim;
use crate::commands::collections::places::{Direction, one_row};
use crate::draft::db::Db;
use crate::draft::reply::{Done, Out, ensure};
use crate::draft::words::{Options, integer, is};
use crate::errors::{NO_SUCH_KEY, SYNTAX_ERROR, wrong_arity};
use labgob::Bytes;

/// The arguments of `XADD` after its key.
struct Addition<'a> {
    trim: Trim,
    creates_stream: bool,
    id: WantedId,
    /// The fields and their values, alternating.
    words: &'a [Bytes],
}

impl<'a> Addition<'a> {
    fn parse(words: &'a [Bytes]) -> Done<Self> {
        let mut trim = Trim::default();
        let mut creates_stream = true;
        let mut id = None;
        let mut options = Options(&words[2..]);
        // The first word that isn't an option is the id.
        while id.is_none() && !options.is_empty() {
            if trim.read_option(&mut options)? {
                continue;
            }
            let word = options.value()?;
            if is(word, "nomkstream") {
                creates_stream = false;
            } else {
                id = Some(WantedId::parse(word)?);
            }
        }
        trim.check_limit()?;
        let rest = options.0;
        let has_pairs = !rest.is_empty() && rest.len().is_multiple_of(2);
        match id {
            Some(id) if has_pairs => Ok(Self { trim, creates_stream, id, words: rest }),
            _ => Err(wrong_arity(&words[0]).into()),
        }
    }
}

/// Does `XADD`.
pub(crate) fn add(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    const ZERO: &str = "ERR The ID specified in XADD must be greater than 0-0";
    const EXHAUSTED: &str =
        "ERR The stream has exhausted the last possible ID, unable to add more items";
    const TOO_LOW: &str =
        "ERR The ID specified in XADD is equal or smaller than the target stream top item";

    let key = &words[1];
    let addition = Addition::parse(words)?;
    ensure(addition.id != WantedId::Exactly(Id::MIN), ZERO)?;
    let stream = Stream::of(db, key)?;
    if !addition.creates_stream && !stream.exists() {
        return out.null();
    }
    let header = stream.header();
    let lowest = header.last.next().ok_or(EXHAUSTED)?;
    let id = addition.id.choose(lowest, db.now_ms() as u64);
    ensure(id >= lowest, TOO_LOW)?;

    // The entry and the new header replace the old header.
    let old_header = if stream.exists() { one_row(stream.len()) } else { 0..0 };
    let header = Header { last: id, added: header.added.saturating_add(1), ..header };
    let rows = vec![Path::entry(id).row(&addition.words), Path::header().row(&header)];
    db.splice(key, KIND, old_header, rows)?;
    addition.trim.apply(db, key)?;
    out.id(id)
}

/// Does `XDEL`.
pub(crate) fn delete(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    let key = &words[1];
    let stream = Stream::of(db, key)?;
    // Redis doesn't check the ids if the key is missing.
    if !stream.exists() {
        return out.count(0);
    }
    let mut header = stream.header();
    let mut deleted = 0;
    for id in Id::parse_all(&words[2..])? {
        if Path::entry(id).remove(db, key)? > 0 {
            header.max_deleted = header.max_deleted.max(id);
            deleted += 1;
        }
    }
    if deleted > 0 {
        Path::header().put(db, key, &header)?;
    }
    out.count(deleted)
}

/// Does `XSETID`.
pub(crate) fn set_last_id(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    const BELOW_GIVEN_DELETED: &str =
        "ERR The ID specified in XSETID is smaller than the provided max_deleted_entry_id";
    const BELOW_DELETED: &str =
        "ERR The ID specified in XSETID is smaller than current max_deleted_entry_id";
    const BELOW_LAST_ENTRY: &str =
        "ERR The ID specified in XSETID is smaller than the target stream top item";
    const TOO_FEW_ADDED: &str =
        "ERR The entries_added specified in XSETID is smaller than the target stream length";

    let key = &words[1];
    let last = Id::parse(&words[2])?;
    let mut added = None;
    let mut max_deleted = Id::MIN;
    let mut options = Options(&words[3..]);
    while let Some(name) = options.name() {
        let value = options.value()?;
        match &*name {
            b"entriesadded" => {
                let count = integer(value)?;
                ensure(count >= 0, "ERR entries_added must be positive")?;
                added = Some(count);
            }
            b"maxdeletedid" => {
                max_deleted = Id::parse(value)?;
                ensure(last >= max_deleted, BELOW_GIVEN_DELETED)?;
            }
            _ => return Err(SYNTAX_ERROR.into()),
        }
    }

    let stream = Stream::of(db, key)?;
    ensure(stream.exists(), NO_SUCH_KEY)?;
    let old = stream.header();
    ensure(last >= old.max_deleted, BELOW_DELETED)?;
    ensure(!stream.has_entries_after(last), BELOW_LAST_ENTRY)?;
    let added = added.unwrap_or(old.added);
    ensure(added >= stream.len() as i64, TOO_FEW_ADDED)?;
    // As in Redis, `MAXDELETEDID 0-0` changes nothing.
    if max_deleted == Id::MIN {
        max_deleted = old.max_deleted;
    }
    Path::header().put(db, key, &Header { last, max_deleted, added })?;
    out.ok()
}

/// Does `XLEN`.
pub(crate) fn length(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    out.count(Stream::of(db, &words[1])?.len())
}

/// Does `XRANGE` and `XREVRANGE`.
pub(crate) fn range(db: &Db<'_>, words: &[Bytes], out: &mut Out, direction: Direction) -> Done {
    let (first, last) = match direction {
        Direction::Forward => (&words[2], &words[3]),
        Direction::Backward => (&words[3], &words[2]),
    };
    let first = Id::parse_first(first)?;
    let last = Id::parse_last(last)?;
    let mut count = usize::MAX;
    let mut options = Options(&words[4..]);
    while let Some(name) = options.name() {
        ensure(is(&name, "count"), SYNTAX_ERROR)?;
        count = integer(options.value()?)?.max(0) as usize;
    }
    let stream = Stream::of(db, &words[1])?;
    if count == 0 && stream.exists() {
        return out.null_array();
    }
    let places = direction.first(stream.places_between(first, last), count);
    out.entries(direction.walk(stream.entries(places)))
}
