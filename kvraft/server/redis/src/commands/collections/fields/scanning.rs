//! What `HSCAN`, `SSCAN` and `ZSCAN` share. A cursor is the checksum at which the next page begins.

use super::{Field, Fields, SMALL_ROWS, checksum};
use crate::draft::db::{Db, Type};
use crate::draft::reply::{Done, Out, ensure};
use crate::draft::words::{Options, integer, parse, pattern};
use crate::errors::SYNTAX_ERROR;
use crate::glob::Pattern;
use kvraft_store::MAX_COMMAND;
use labgob::Bytes;

const DEFAULT_COUNT: usize = 10;
/// Redis scans a collection in pages if a name or a value is longer than this.
const SMALL_ELEMENT: usize = 64;
/// A page ends after about this many bytes, so that it fits into a reply whatever `COUNT` says.
const MAX_PAGE_SIZE: usize = MAX_COMMAND / 4;

/// The options `MATCH` and `COUNT`.
struct Query {
    pattern: Option<Pattern>,
    /// How many rows to look at, whether they match or not.
    count: usize,
}

impl Query {
    fn parse(mut options: Options<'_>) -> Done<Self> {
        let mut query = Self { pattern: None, count: DEFAULT_COUNT };
        while let Some(name) = options.name() {
            let value = options.value()?;
            match &*name {
                b"match" => query.pattern = Some(pattern(value)?),
                b"count" => {
                    let count = integer(value)?;
                    ensure(count > 0, SYNTAX_ERROR)?;
                    query.count = count as usize;
                }
                _ => return Err(SYNTAX_ERROR.into()),
            }
        }
        Ok(query)
    }

    fn matches(&self, db: &Db<'_>, name: &[u8]) -> Done<bool> {
        let Some(pattern) = &self.pattern else {
            db.work(0)?;
            return Ok(true);
        };
        db.work(pattern.cost(name))?;
        Ok(pattern.matches(name))
    }
}

/// Begins the reply with the next cursor. Returns the matching fields, which the caller writes.
pub(crate) fn scan<'a>(
    db: &'a Db<'_>,
    words: &[Bytes],
    out: &mut Out,
    of: Type,
) -> Done<Vec<Field<'a>>> {
    let cursor = parse::<u64>(&words[2]).ok_or("ERR invalid cursor")?;
    let fields = Fields::of(db, &words[1], of)?;
    // Redis doesn't check the options if the key is missing.
    let options = if fields.len == 0 { &[] } else { &words[3..] };
    let query = Query::parse(Options(options))?;

    // As in Redis, a small collection is one page, whatever the cursor and the count are.
    if is_small(fields) {
        return page(
            db,
            fields.rows.range(0..fields.len),
            &Query { count: usize::MAX, ..query },
            out,
        );
    }
    if fields.is_sorted {
        let start = fields.rows.partition_point(|row| checksum(row) < cursor);
        return page(db, fields.rows.range(start..fields.len), &query, out);
    }
    // Unsorted rows are few.
    let mut rest: Vec<_> = fields.rows.iter().filter(|row| checksum(row) >= cursor).collect();
    rest.sort_unstable();
    page(db, rest.into_iter(), &query, out)
}

fn is_small(fields: Fields<'_>) -> bool {
    let is_short = |field: Field<'_>| field.name.len().max(field.value.len()) <= SMALL_ELEMENT;
    fields.len <= SMALL_ROWS && fields.iter().all(is_short)
}

/// Does what [`scan`] does, with the rows from the cursor on.
fn page<'a>(
    db: &Db<'_>,
    rows: impl Iterator<Item = &'a [u8]>,
    query: &Query,
    out: &mut Out,
) -> Done<Vec<Field<'a>>> {
    let mut found = Vec::new();
    let mut next_cursor = 0;
    let mut previous_checksum = None;
    let mut size = 0;
    for (seen, row) in rows.enumerate() {
        size += row.len();
        let is_full = seen >= query.count || size > MAX_PAGE_SIZE;
        // A cursor can't point between two rows with the same checksum.
        let can_end = previous_checksum.is_some_and(|previous| previous != checksum(row));
        if is_full && can_end {
            next_cursor = checksum(row);
            break;
        }
        previous_checksum = Some(checksum(row));
        let field = Field::from_row(row);
        if query.matches(db, field.name)? {
            found.push(field);
        }
    }
    out.array(2).bulk(next_cursor.to_string())?;
    Ok(found)
}
