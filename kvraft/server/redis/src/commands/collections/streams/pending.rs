//! `XPENDING`, which lists the deliveries of a group.

use super::errors::no_group;
use super::id::Id;
use super::layout::{Delivery, Path, Stream};
use crate::draft::db::Db;
use crate::draft::reply::{Done, Out, ensure};
use crate::draft::words::{Options, integer, is};
use crate::errors::SYNTAX_ERROR;
use labgob::Bytes;

/// Returns the delivery of a pending id, and counts the work. Panics if the id isn't pending.
pub(crate) fn delivery_of(db: &Db<'_>, stream: Stream<'_>, group: &[u8], id: Id) -> Done<Delivery> {
    let delivery = stream.delivery(group, id).expect("an entry with an owner has been delivered");
    db.work(group.len() + delivery.consumer.len())?;
    Ok(delivery)
}

/// Returns the stream of a key. Fails unless it has this group.
fn stream_with_group<'a>(db: &'a Db<'_>, key: &[u8], group: &[u8]) -> Done<Stream<'a>> {
    let stream = Stream::of(db, key)?;
    if stream.group(group).is_none() {
        return Err(no_group(key, group).into());
    }
    Ok(stream)
}

/// Does `XPENDING`.
pub(crate) fn list(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    let (key, group) = (&words[1], &words[2]);
    let mut options = Options(&words[3..]);
    if options.is_empty() {
        return write_summary(db, stream_with_group(db, key, group)?, group, out);
    }
    ensure((6..=9).contains(&words.len()), SYNTAX_ERROR)?;
    let mut min_idle_ms = 0;
    if is(&words[3], "idle") {
        min_idle_ms = integer(&options.values(2)?[1])?;
    }
    let range = options.values(3)?;
    let count = integer(&range[2])?.max(0) as usize;
    let first = Id::parse_first(&range[0])?;
    let last = Id::parse_last(&range[1])?;
    let consumer = options.0.first().map(|name| &name[..]);

    let stream = stream_with_group(db, key, group)?;
    let now_ms = db.now_ms();
    let mut found = Vec::new();
    for id in stream.ids(&Path::pending(group, consumer), first, last) {
        if found.len() == count {
            break;
        }
        let delivery = delivery_of(db, stream, group, id)?;
        if delivery.idle_ms(now_ms) >= min_idle_ms {
            found.push((id, delivery));
        }
    }
    out.array(found.len());
    for (id, delivery) in found {
        out.array(4).id(id)?;
        out.bulk(&delivery.consumer)?;
        out.integer(delivery.idle_ms(now_ms))?;
        out.integer(delivery.count)?;
    }
    Ok(())
}

/// Writes the number of deliveries, their lowest and highest id, and how many each consumer owns.
fn write_summary(db: &Db<'_>, stream: Stream<'_>, group: &[u8], out: &mut Out) -> Done {
    let ids = || stream.ids(&Path::deliveries(group), Id::MIN, Id::MAX);
    out.array(4).count(ids().len())?;
    out.maybe(ids().next(), Out::id)?;
    out.maybe(ids().next_back(), Out::id)?;

    let mut owners = Vec::new();
    for (name, _) in stream.consumers(group) {
        db.work(group.len() + name.len())?;
        let count = stream.places(&Path::owned(group, &name)).len();
        if count > 0 {
            owners.push((name, count));
        }
    }
    if owners.is_empty() {
        return out.null_array();
    }
    out.array(owners.len());
    for (name, count) in owners {
        out.array(2).bulk(name)?;
        // Redis sends this number as a string.
        out.bulk(count.to_string())?;
    }
    Ok(())
}
