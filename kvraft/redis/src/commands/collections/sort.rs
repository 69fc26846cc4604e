//! The command `SORT`.

use super::fields::{self, Fields};
use super::sorted_sets::Scores;
use crate::draft::db::{Db, Type, check_storable, directed, part_of};
use crate::draft::reply::{Done, Limit, Out, ensure};
use crate::draft::words::{Options, SYNTAX_ERROR, lenient_float};
use crate::entry::{Entry, read, write};
use labgob::Bytes;
use std::cmp::Ordering;

const MAX_ELEMENTS: usize = 1_000_000;
const TOO_MANY: Limit = Limit("sorts or gets more than 1000000 elements");

#[rustfmt::skip]
pub const COMMANDS: &[Entry] = &[
    write("sort", -2, "key [BY pattern] [LIMIT offset count] [GET pattern ...] [ASC | DESC] [ALPHA] [STORE destination]", |d, w, o| sort(d, w, o, true)),
    read("sort_ro", -2, "key [BY pattern] [LIMIT offset count] [GET pattern ...] [ASC | DESC] [ALPHA]", |d, w, o| sort(d, w, o, false)).any_key(),
];

/// Sorts stably. Unlike the sorts of the standard library, it can stop when the time is over.
pub fn sort_by<T: Copy>(
    db: &Db<'_>,
    items: &mut [T],
    compare: impl Fn(&T, &T) -> Ordering + Copy,
) -> Done {
    if items.len() < 2 {
        return Ok(());
    }
    let mut copy = items.to_vec();
    let (left, right) = copy.split_at_mut(items.len() / 2);
    sort_by(db, left, compare)?;
    sort_by(db, right, compare)?;
    let (mut left, mut right) = (left.iter().peekable(), right.iter().peekable());
    for item in items {
        db.work(0)?;
        let next = left
            .next_if(|a| right.peek().is_none_or(|b| compare(a, b).is_le()))
            .or_else(|| right.next());
        *item = *next.expect("the halves have all items");
    }
    Ok(())
}

#[derive(Default)]
struct Query<'a> {
    by: Option<&'a Bytes>,
    get: Vec<&'a Bytes>,
    store: Option<&'a Bytes>,
    limit: Option<(i64, i64)>,
    is_descending: bool,
    is_alpha: bool,
    keeps_order: bool,
}

impl<'a> Query<'a> {
    fn parse(mut options: Options<'a>, may_store: bool) -> Done<Self> {
        let mut query = Self::default();
        while let Some(name) = options.name() {
            match &*name {
                b"asc" => query.is_descending = false,
                b"desc" => query.is_descending = true,
                b"alpha" => query.is_alpha = true,
                b"limit" => query.limit = Some(options.two_integers()?),
                b"store" if may_store => query.store = Some(options.value()?),
                b"get" => query.get.push(options.value()?),
                b"by" => query.keeps_order |= !query.by.insert(options.value()?).contains(&b'*'),
                _ => return Err(SYNTAX_ERROR.into()),
            }
        }
        Ok(query)
    }

    fn sorted<'d>(&self, db: &'d Db<'_>, elements: Vec<&'d [u8]>) -> Done<Vec<&'d [u8]>> {
        let mut weighted = Vec::with_capacity(elements.len());
        for element in elements {
            let weight = look_up(db, self.by.map_or(b"#", |it| it), element)?;
            let key = if self.is_alpha {
                (0.0, weight)
            } else {
                let number = lenient_float(weight.unwrap_or_default());
                (
                    number.ok_or("ERR One or more scores can't be converted into double")?,
                    Some(element),
                )
            };
            db.work(weight.map_or(0, <[u8]>::len))?;
            weighted.push((key, element));
        }
        sort_by(db, &mut weighted, |a, b| {
            let order = a.0.partial_cmp(&b.0).expect("no weight is NaN");
            if self.is_descending { order.reverse() } else { order }
        })?;
        Ok(weighted.into_iter().map(|it| it.1).collect())
    }
}

/// Returns what a pattern such as `user:*->name` means for an element.
fn look_up<'a>(db: &'a Db<'_>, pattern: &[u8], element: &'a [u8]) -> Done<Option<&'a [u8]>> {
    db.work(pattern.len() + element.len())?;
    let Some(star) = pattern.iter().position(|it| *it == b'*') else {
        return Ok((pattern == b"#").then_some(element));
    };
    let rest = &pattern[star + 1..];
    let arrow = rest.windows(3).position(|it| it.starts_with(b"->"));
    let key = [&pattern[..star], element, &rest[..arrow.unwrap_or(rest.len())]].concat();
    Ok(match arrow {
        Some(arrow) => {
            Fields::of(db, &key, Type::Hash).ok().and_then(|it| it.get(&rest[arrow + 2..]))
        }
        None => db.string(&key).ok().flatten(),
    })
}

fn sort(db: &mut Db<'_>, words: &[Bytes], out: &mut Out, may_store: bool) -> Done {
    let (mut query, key) = (Query::parse(Options(&words[2..]), may_store)?, &words[1]);
    let is_reverse = query.keeps_order && query.is_descending;
    let all: Box<dyn ExactSizeIterator<Item = &[u8]>> = match db.type_of(key) {
        Some(Type::Set) => {
            // In Redis, what is stored or seen by a script doesn't depend on the order of a set.
            if query.keeps_order && (query.store.is_some() || db.is_in_script()) {
                (query.keeps_order, query.is_alpha, query.by) = (false, true, None);
            }
            Box::new(db.rows(key, Type::Set)?.iter().map(fields::name))
        }
        Some(Type::SortedSet) => {
            let set = Scores::of(db, key)?;
            Box::new(set.range(0..set.len(), is_reverse).map(|it| it.0))
        }
        _ => Box::new(directed(db.rows(key, Type::List)?.iter(), is_reverse)),
    };
    ensure(all.len() <= MAX_ELEMENTS, TOO_MANY)?;
    let all = if query.keeps_order { all.collect() } else { query.sorted(db, all.collect())? };
    let (offset, count) = query.limit.unwrap_or((0, -1));
    let chosen = &all[part_of(0..all.len(), offset.max(0) as usize, count as usize, false)];
    ensure(chosen.len() * query.get.len() <= MAX_ELEMENTS, TOO_MANY)?;
    let mut results = Vec::new();
    for element in chosen {
        results.extend(query.get.is_empty().then_some(Some(*element)));
        for pattern in &query.get {
            results.push(look_up(db, pattern, element)?);
        }
    }
    let Some(destination) = query.store else {
        out.array(results.len());
        return results.into_iter().try_for_each(|it| out.maybe(it, Out::bulk));
    };
    let elements = results.iter().map(|it| it.unwrap_or_default());
    check_storable(elements.clone())?;
    let rows: Vec<_> = elements.map(Bytes::from).collect();
    out.count(rows.len())?;
    db.delete(destination)?;
    db.splice(destination, Type::List as u8, 0..0, rows)
}
