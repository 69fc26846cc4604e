//! A group that keeps the keys of all its shards in one store.

use super::mistakes::{
    DELETES_HAVE_OWN_NUMBER, FROZEN_OBEYS_ANY_DELETE, REPEATED_INSTALL_REPLACES,
    RESTORE_KEEPS_SHARDS, SNAPSHOT_IN_HASH_ORDER, SNAPSHOT_WITHOUT_NUMBERS,
};
use crate::rsm::store::Store;
use lab::kvsrv::StateMachine;
use lab::kvsrv::shards::{
    ConfigNum, FIRST_GROUP, FIRST_NUM, Gid, GroupOp, GroupReply, SHARDS, Shard, all_shards,
    shard_of,
};
use lab::labgob;
use serde::{Deserialize, Serialize, Serializer};
use std::cmp::Ordering;
use std::collections::BTreeSet;
use std::mem;

#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Group {
    #[serde(serialize_with = "serialize_store")]
    store: Store,
    /// The shards in `store`, frozen or not.
    held: BTreeSet<Shard>,
    frozen: BTreeSet<Shard>,
    /// The highest number of a request for each shard.
    numbers: [ConfigNum; SHARDS],
    /// The number of the last delete. Only [`DELETES_HAVE_OWN_NUMBER`] reads it.
    last_delete: ConfigNum,
}

#[allow(clippy::disallowed_types, reason = "the random order is the mistake")]
fn serialize_store<S: Serializer>(store: &Store, serializer: S) -> Result<S::Ok, S::Error> {
    if SNAPSHOT_IN_HASH_ORDER.is_active() {
        // `labgob` encodes a struct with one field like that field.
        return store
            .keys
            .iter()
            .collect::<std::collections::HashMap<_, _>>()
            .serialize(serializer);
    }
    store.serialize(serializer)
}

impl Group {
    pub(crate) fn new(gid: Gid) -> Self {
        Self {
            store: Store::default(),
            held: if gid == FIRST_GROUP { all_shards().collect() } else { BTreeSet::new() },
            frozen: BTreeSet::new(),
            numbers: [FIRST_NUM; SHARDS],
            last_delete: FIRST_NUM,
        }
    }

    fn serves(&self, shard: Shard) -> bool {
        self.held.contains(&shard) && !self.frozen.contains(&shard)
    }

    /// Records the number of a request, and compares it with the highest earlier number.
    fn record(&mut self, shard: Shard, num: ConfigNum) -> Ordering {
        let highest = self.numbers[shard.index()];
        self.numbers[shard.index()] = highest.max(num);
        num.cmp(&highest)
    }

    fn remove(&mut self, shard: Shard) {
        self.store.keys.retain(|key, _| shard_of(key) != shard);
        self.held.remove(&shard);
        self.frozen.remove(&shard);
    }

    fn freeze(&mut self, shard: Shard, num: ConfigNum) -> GroupReply {
        if self.record(shard, num).is_lt() || !self.held.contains(&shard) {
            return GroupReply::Moved;
        }
        self.frozen.insert(shard);
        let mut contents = self.store.clone();
        contents.keys.retain(|key, _| shard_of(key) == shard);
        GroupReply::Frozen(contents.snapshot().into())
    }

    fn install(&mut self, shard: Shard, num: ConfigNum, contents: &[u8]) -> GroupReply {
        let order = self.record(shard, num);
        if order.is_gt() || (order.is_eq() && REPEATED_INSTALL_REPLACES.is_active()) {
            let contents: Store = labgob::decode(contents).expect("a frozen shard is a store");
            self.remove(shard);
            self.store.keys.extend(contents.keys);
            self.held.insert(shard);
        }
        GroupReply::Done
    }

    fn delete(&mut self, shard: Shard, num: ConfigNum) -> GroupReply {
        let is_current = if DELETES_HAVE_OWN_NUMBER.is_active() {
            num >= self.last_delete
        } else {
            self.record(shard, num).is_ge()
        };
        let skips_check = FROZEN_OBEYS_ANY_DELETE.is_active() && self.frozen.contains(&shard);
        if is_current || skips_check {
            self.last_delete = num;
            self.remove(shard);
        }
        GroupReply::Done
    }
}

impl StateMachine for Group {
    type Op = GroupOp;
    type Reply = GroupReply;

    fn apply(&mut self, op: GroupOp) -> GroupReply {
        match op {
            GroupOp::Client(op) if self.serves(shard_of(op.key())) => {
                GroupReply::Client(self.store.apply(op))
            }
            GroupOp::Client(_) => GroupReply::WrongGroup,
            GroupOp::Freeze { shard, num } => self.freeze(shard, num),
            GroupOp::Install { shard, num, contents } => self.install(shard, num, &contents),
            GroupOp::Delete { shard, num } => self.delete(shard, num),
        }
    }

    fn snapshot(&self) -> Vec<u8> {
        if SNAPSHOT_WITHOUT_NUMBERS.is_active() {
            return labgob::encode(&Self { numbers: [FIRST_NUM; SHARDS], ..self.clone() });
        }
        labgob::encode(self)
    }

    fn restore(&mut self, snapshot: &[u8]) {
        let before = mem::replace(self, labgob::decode(snapshot).expect("a snapshot is a group"));
        if RESTORE_KEEPS_SHARDS.is_active() {
            self.held.extend(before.held);
        }
    }
}
