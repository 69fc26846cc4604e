//! Changes consumers and their deliveries. A delivery has two rows, which these functions keep in
//! step: one under its group, and one in the index of its consumer.

use super::errors::no_group;
use super::id::Id;
use super::layout::{Consumer, Delivery, Group, Path, Stream};
use crate::draft::db::Db;
use crate::draft::reply::Done;
use kvraft_store::calls::ROW_OVERHEAD;
use labgob::Bytes;

/// An idle consumer's polls reach the log only when its last one there is this old.
const SEEN_INTERVAL_MS: u64 = 5_000;

/// About what a row of a delivery has beside the names: its id, time and count.
const DELIVERY_BYTES: usize = 32;

/// The names of a consumer, its group and its stream. None of them needs to exist.
#[derive(Clone, Copy)]
pub(crate) struct Reader<'a> {
    pub key: &'a Bytes,
    pub group: &'a Bytes,
    pub consumer: &'a Bytes,
}

impl<'a> Reader<'a> {
    /// Takes the names from `key group consumer ...`.
    pub(crate) fn new(words: &'a [Bytes]) -> Self {
        Self { key: &words[0], group: &words[1], consumer: &words[2] }
    }

    /// Fails if the group doesn't exist.
    pub(crate) fn find_group(self, db: &Db<'_>) -> Done<Group> {
        let group = Stream::of(db, self.key)?.group(self.group);
        Ok(group.ok_or_else(|| no_group(self.key, self.group))?)
    }

    pub(crate) fn find_consumer(self, db: &Db<'_>) -> Done<Option<Consumer>> {
        Ok(Stream::of(db, self.key)?.consumer(self.group, self.consumer))
    }

    /// Notes that the consumer has asked for entries. Creates the consumer if it is new.
    pub(crate) fn mark_seen(self, db: &mut Db<'_>) -> Done {
        let old = self.find_consumer(db)?;
        // A draft for reads decides whether the command is worth an entry in the log.
        let is_recent = |it: &Consumer| it.seen_ms.abs_diff(db.now_ms()) < SEEN_INTERVAL_MS;
        if db.draft.is_for_reads() && old.as_ref().is_some_and(is_recent) {
            return Ok(());
        }
        let active_ms = old.and_then(|consumer| consumer.active_ms);
        self.put(db, Consumer { seen_ms: db.now_ms(), active_ms })
    }

    /// Notes that the consumer has got entries to own. Creates the consumer if it is new.
    pub(crate) fn mark_active(self, db: &mut Db<'_>) -> Done {
        let now_ms = db.now_ms();
        self.put(db, Consumer { seen_ms: now_ms, active_ms: Some(now_ms) })
    }

    fn put(self, db: &mut Db<'_>, consumer: Consumer) -> Done {
        Path::consumer(self.group, self.consumer).put(db, self.key, &consumer)
    }

    /// Returns how many new entries the consumer may get at once. Their deliveries take up to half
    /// of the room in a database with a limit, so that other consumers get entries too.
    pub(crate) fn max_deliveries(self, db: &Db<'_>) -> usize {
        let Some(room) = db.room_for_workers(self.key) else { return usize::MAX };
        let row = self.group.len() + self.consumer.len() + DELIVERY_BYTES + ROW_OVERHEAD;
        let both_rows = 2 * row;
        (room / 2 / both_rows).max(1)
    }

    /// Makes the consumer the owner of an entry, which has then been delivered `count` times.
    pub(crate) fn deliver(self, db: &mut Db<'_>, id: Id, time_ms: i64, count: i64) -> Done {
        let Self { key, group, consumer } = self;
        let owner = Stream::of(db, key)?.delivery(group, id).map(|delivery| delivery.consumer);
        if owner.as_ref() != Some(consumer) {
            if let Some(owner) = owner {
                Path::owned(group, &owner).with_id(id).remove(db, key)?;
            }
            Path::owned(group, consumer).with_id(id).put(db, key, &())?;
        }
        let delivery = Delivery { consumer: consumer.clone(), time_ms, count };
        Path::deliveries(group).with_id(id).put(db, key, &delivery)
    }

    /// Deletes the consumer with its deliveries, and returns their number.
    pub(crate) fn delete(self, db: &mut Db<'_>) -> Done<usize> {
        let Self { key, group, consumer } = self;
        let owned = Path::owned(group, consumer);
        // Each id takes an effect. If there are more, the command fails at its limit anyway.
        let ids: Vec<Id> =
            Stream::of(db, key)?.ids(&owned, Id::MIN, Id::MAX).take(db.too_many_rows()).collect();
        for id in ids {
            Path::deliveries(group).with_id(id).remove(db, key)?;
        }
        Path::consumer(group, consumer).remove(db, key)?;
        owned.remove(db, key)
    }
}

/// Removes the delivery of an entry. Returns whether there was one.
pub(crate) fn remove_delivery(db: &mut Db<'_>, key: &Bytes, group: &[u8], id: Id) -> Done<bool> {
    if let Some(delivery) = Stream::of(db, key)?.delivery(group, id) {
        db.spent.has_consumed = true;
        Path::owned(group, &delivery.consumer).with_id(id).remove(db, key)?;
    }
    let removed = Path::deliveries(group).with_id(id).remove(db, key)?;
    Ok(removed > 0)
}
