//! A sort that stops when the command's time is over. Those of the standard library can't stop.

use crate::draft::db::Db;
use crate::draft::reply::Done;
use std::cmp::Ordering;

/// Sorts stably.
pub(crate) fn sort_by<T: Copy>(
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

    let (mut left, mut right) = (&*left, &*right);
    for item in items {
        db.work(0)?;
        let half = match (left.first(), right.first()) {
            (Some(a), Some(b)) if compare(a, b).is_le() => &mut left,
            (_, Some(_)) => &mut right,
            (_, None) => &mut left,
        };
        *item = *half.split_off_first().expect("the halves have all items");
    }
    Ok(())
}
