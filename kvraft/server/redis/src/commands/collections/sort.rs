//! The commands `SORT` and `SORT_RO`.

use super::fields::Fields;
use super::merge_sort::sort_by;
use super::places::Direction::{Backward, Forward};
use super::sorted_sets::layout::Scores;
use crate::draft::db::{Db, Type};
use crate::draft::lookup::Access;
use crate::draft::reply::{Done, Limit, Out, ensure};
use crate::draft::words::{Options, lenient_float};
use crate::entry::{Entry, Movable, read, write};
use crate::errors::SYNTAX_ERROR;
use labgob::Bytes;
use std::ops::Range;

const MAX_ELEMENTS: usize = 10_000_000;
const TOO_MANY: Limit = Limit::Fixed("sorts or gets more than 10000000 elements");
const NOT_A_NUMBER: &str = "ERR One or more scores can't be converted into double";

/// The pattern that means the element itself.
const ITSELF: &[u8] = b"#";

pub(crate) const COMMANDS: &[Entry] = &[
    write(
        "sort",
        -2,
        "key [BY pattern] [LIMIT offset count] [GET pattern ...] [ASC | DESC] [ALPHA] \
         [STORE destination]",
        |db, words, out| sort(db, words, out, Access::ReadWrite),
    )
    .movable_keys(Movable::Destination),
    read(
        "sort_ro",
        -2,
        "key [BY pattern] [LIMIT offset count] [GET pattern ...] [ASC | DESC] [ALPHA]",
        |db, words, out| sort(db, words, out, Access::ReadOnly),
    )
    .movable_keys(Movable::Patterns)
    .any_key(),
];

/// The options of `SORT`.
#[derive(Default)]
struct Query<'a> {
    /// The pattern that finds the weight of each element.
    by: Option<&'a [u8]>,
    /// The patterns whose values replace each element in the result.
    get: Vec<&'a [u8]>,
    destination: Option<&'a Bytes>,
    /// The offset and the count.
    limit: Option<(i64, i64)>,
    is_descending: bool,
    /// Whether weights are compared as text, instead of as numbers.
    is_alpha: bool,
    /// Whether a `BY` pattern lacks a `*`, which turns sorting off.
    keeps_order: bool,
}

/// What an element is sorted by. The fields are compared in this order.
#[derive(Clone, Copy, PartialEq, PartialOrd)]
struct Weight<'a> {
    /// Always 0 with `ALPHA`.
    number: f64,
    /// With `ALPHA`, the value of the pattern. Otherwise the element, which breaks ties.
    text: Option<&'a [u8]>,
}

impl<'a> Query<'a> {
    fn parse(mut options: Options<'a>, access: Access) -> Done<Self> {
        let mut query = Self::default();
        while let Some(name) = options.name() {
            match &*name {
                b"asc" => query.is_descending = false,
                b"desc" => query.is_descending = true,
                b"alpha" => query.is_alpha = true,
                b"limit" => query.limit = Some(options.two_integers()?),
                b"store" if access == Access::ReadWrite => {
                    query.destination = Some(options.value()?);
                }
                b"get" => query.get.push(options.value()?),
                b"by" => {
                    let pattern = options.value()?;
                    query.by = Some(pattern);
                    query.keeps_order |= !pattern.contains(&b'*');
                }
                _ => return Err(SYNTAX_ERROR.into()),
            }
        }
        Ok(query)
    }

    /// Returns the elements of a list, a set or a sorted set, before any sorting.
    fn elements<'d>(&self, db: &'d Db<'_>, key: &[u8]) -> Done<Vec<&'d [u8]>> {
        let direction = if self.keeps_order && self.is_descending { Backward } else { Forward };
        // Without sorting, the elements after `LIMIT` don't matter.
        let needed = if self.keeps_order { self.window().end } else { usize::MAX };
        match db.type_of(key) {
            Some(Type::Set) => {
                collect_limited(Fields::of(db, key, Type::Set)?.names().take(needed))
            }
            Some(Type::SortedSet) => {
                let set = Scores::of(db, key)?;
                let members = set.range(0..set.len(), direction).map(|scored| scored.member);
                collect_limited(members.take(needed))
            }
            _ => collect_limited(direction.walk(db.rows(key, Type::List)?.iter()).take(needed)),
        }
    }

    fn weight<'d>(&self, db: &'d Db<'_>, element: &'d [u8]) -> Done<Weight<'d>> {
        let value = look_up(db, self.by.unwrap_or(ITSELF), element)?;
        let text = value.unwrap_or_default();
        let weight = if self.is_alpha {
            Weight { number: 0.0, text: value }
        } else {
            Weight { number: lenient_float(text).ok_or(NOT_A_NUMBER)?, text: Some(element) }
        };
        db.work(text.len())?;
        Ok(weight)
    }

    fn sorted<'d>(&self, db: &'d Db<'_>, elements: Vec<&'d [u8]>) -> Done<Vec<&'d [u8]>> {
        let mut weighted = Vec::with_capacity(elements.len());
        for element in elements {
            weighted.push((self.weight(db, element)?, element));
        }
        sort_by(db, &mut weighted, |(a, _), (b, _)| {
            let order = a.partial_cmp(b).expect("no weight is NaN");
            if self.is_descending { order.reverse() } else { order }
        })?;
        Ok(weighted.into_iter().map(|(_, element)| element).collect())
    }

    /// Returns the places that `LIMIT` chooses. A negative offset skips nothing, and a negative
    /// count takes all.
    fn window(&self) -> Range<usize> {
        let (offset, count) = self.limit.unwrap_or((0, -1));
        let offset = usize::try_from(offset).unwrap_or(0);
        offset..offset.saturating_add(usize::try_from(count).unwrap_or(usize::MAX))
    }

    /// Applies `LIMIT` and `GET` to the sorted elements.
    fn results<'d>(&self, db: &'d Db<'_>, elements: &[&'d [u8]]) -> Done<Vec<Option<&'d [u8]>>> {
        let window = self.window();
        let chosen = &elements[Forward.part(0..elements.len(), window.start, window.len())];
        ensure(chosen.len() * self.get.len() <= MAX_ELEMENTS, TOO_MANY)?;
        let mut results = Vec::new();
        for &element in chosen {
            if self.get.is_empty() {
                results.push(Some(element));
            }
            for pattern in &self.get {
                results.push(look_up(db, pattern, element)?);
            }
        }
        Ok(results)
    }
}

fn collect_limited<'a>(elements: impl ExactSizeIterator<Item = &'a [u8]>) -> Done<Vec<&'a [u8]>> {
    ensure(elements.len() <= MAX_ELEMENTS, TOO_MANY)?;
    Ok(elements.collect())
}

/// Returns what a pattern means for an element. For the element `7`, `age:*` is the string at the
/// key `age:7`, and `user:*->name` is the field `name` of the hash `user:7`. A key of another type
/// counts as missing.
fn look_up<'a>(db: &'a Db<'_>, pattern: &[u8], element: &'a [u8]) -> Done<Option<&'a [u8]>> {
    db.work(pattern.len() + element.len())?;
    if pattern == ITSELF {
        return Ok(Some(element));
    }
    let Some(star) = pattern.iter().position(|byte| *byte == b'*') else { return Ok(None) };
    let (before, after) = (&pattern[..star], &pattern[star + 1..]);
    // An arrow counts only if at least one byte follows it.
    let Some(arrow) = after.windows(3).position(|bytes| bytes.starts_with(b"->")) else {
        let key = [before, element, after].concat();
        return Ok(db.string(&key).unwrap_or(None));
    };
    let key = [before, element, &after[..arrow]].concat();
    let Ok(hash) = Fields::of(db, &key, Type::Hash) else { return Ok(None) };
    Ok(hash.get(&after[arrow + 2..]))
}

/// Does `SORT` and `SORT_RO`.
fn sort(db: &mut Db<'_>, words: &[Bytes], out: &mut Out, access: Access) -> Done {
    let key = &words[1];
    let mut query = Query::parse(Options(&words[2..]), access)?;
    // In Redis, what is stored or seen by a script doesn't depend on the order of a set.
    let needs_fixed_order = query.destination.is_some() || db.is_in_script();
    if query.keeps_order && needs_fixed_order && db.type_of(key) == Some(Type::Set) {
        query = Query { by: None, is_alpha: true, keeps_order: false, ..query };
    }

    let mut elements = query.elements(db, key)?;
    if !query.keeps_order {
        elements = query.sorted(db, elements)?;
    }
    let results = query.results(db, &elements)?;

    let Some(destination) = query.destination else {
        out.array(results.len());
        for result in results {
            out.maybe(result, Out::bulk)?;
        }
        return Ok(());
    };
    // A list can't contain null, so a missing value becomes an empty element.
    let stored = results.iter().map(|result| result.unwrap_or_default());
    db.check_storable(stored.clone())?;
    let rows: Vec<Bytes> = stored.map(Bytes::from).collect();
    out.count(rows.len())?;
    db.delete(destination)?;
    db.splice(destination, Type::List as u8, 0..0, rows)
}
