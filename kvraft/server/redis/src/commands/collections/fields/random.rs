//! What `HRANDFIELD`, `SRANDMEMBER`, `ZRANDMEMBER` and `SPOP` share.

use super::Fields;
use crate::draft::db::{Db, Type};
use crate::draft::reply::{Done, Limit, Out, ensure};
use crate::draft::words::{has_flag, negatable};
use crate::errors::SYNTAX_ERROR;
use labgob::Bytes;
use std::collections::BTreeMap;

/// The length of an empty name in a reply.
const SHORTEST_ELEMENT: usize = "$0\r\n\r\n".len();

/// The option that asks for the value of each name, such as `WITHSCORES`.
#[derive(Clone, Copy)]
pub(crate) struct ValueOption {
    pub name: &'static str,
    pub write: fn(&mut Out, &[u8]) -> Done,
}

/// Does a command of the form `NAME key [count [OPTION]]`. Sets have no such option.
pub(crate) fn write_fields(
    db: &Db<'_>,
    words: &[Bytes],
    out: &mut Out,
    of: Type,
    option: Option<ValueOption>,
) -> Done {
    let Some(count) = words.get(2) else {
        let fields = Fields::of(db, &words[1], of)?;
        return match distinct_places(db, fields.len, 1)?.first() {
            Some(&at) => out.bulk(fields.at(at).name),
            None => out.null(),
        };
    };
    ensure(option.is_some() || words.len() == 3, SYNTAX_ERROR)?;
    let count = negatable(count)?;
    let mut write_value = None;
    if let Some(option) = option
        && has_flag(&words[3..], option.name)?
    {
        ensure(count.abs() <= i64::MAX / 2, "ERR value is out of range")?;
        write_value = Some(option.write);
    }

    let fields = Fields::of(db, &words[1], of)?;
    let places = if count < 0 {
        places_with_repeats(db, fields.len, count.unsigned_abs() as usize)?
    } else {
        distinct_places(db, fields.len, count as usize)?
    };
    if write_value.is_some() {
        out.pairs(places.len());
    } else {
        out.array(places.len());
    }
    for at in places {
        db.work(0)?;
        let field = fields.at(at);
        if let Some(write_value) = write_value {
            out.pair().bulk(field.name)?;
            write_value(out, field.value)?;
        } else {
            out.bulk(field.name)?;
        }
    }
    Ok(())
}

/// Returns `count` random places below `len`, or none if `len` is 0.
fn places_with_repeats(db: &Db<'_>, len: usize, count: usize) -> Done<Vec<usize>> {
    let count = if len == 0 { 0 } else { count };
    ensure(count < db.limits.reply / SHORTEST_ELEMENT, Limit::Reply)?;
    let mut rng = db.host.rng();
    let mut places = Vec::new();
    for _ in 0..count {
        db.work(0)?;
        places.push(rng.below(len as u64) as usize);
    }
    Ok(places)
}

/// Returns `count` different random places below `len`, or all of them in their order.
pub(crate) fn distinct_places(db: &Db<'_>, len: usize, count: usize) -> Done<Vec<usize>> {
    ensure(count.min(len) < db.limits.reply / SHORTEST_ELEMENT, Limit::Reply)?;
    if count >= len {
        return Ok((0..len).collect());
    }
    // These are the first steps of a Fisher-Yates shuffle of `0..len`. Only the entries that have
    // moved are stored, so the cost doesn't depend on `len`.
    let mut rng = db.host.rng();
    let mut moved = BTreeMap::new();
    let mut places = Vec::new();
    for first in 0..count {
        db.work(0)?;
        let chosen = rng.between(first as u64..len as u64) as usize;
        let at_first = moved.get(&first).copied().unwrap_or(first);
        let at_chosen = moved.insert(chosen, at_first).unwrap_or(chosen);
        places.push(at_chosen);
    }
    Ok(places)
}
