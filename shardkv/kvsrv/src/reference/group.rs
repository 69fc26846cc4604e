//! The state of a group. Each request to move a shard names its configuration, so that a late or
//! repeated one changes nothing.

use super::Store;
use crate::StateMachine;
use crate::shards::{
    ConfigNum, FIRST_GROUP, FIRST_NUM, Gid, GroupOp, GroupReply, SHARDS, shard_of,
};
use serde::{Deserialize, Serialize};

/// What a group knows of a shard.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Place {
    /// The configuration of the shard's latest move to or from this group.
    number: ConfigNum,
    /// `None` if the group doesn't have the shard.
    phase: Option<Phase>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum Phase {
    Serving,
    /// The group keeps the contents until the next owner has them.
    Leaving,
}

/// The state of a group: the place and the keys of each shard.
#[derive(Clone, Debug)]
pub struct Group {
    shards: Vec<(Place, Store)>,
}

impl Group {
    /// Creates the initial state of a group.
    pub fn new(gid: Gid) -> Self {
        let phase = (gid == FIRST_GROUP).then_some(Phase::Serving);
        Self { shards: vec![(Place { number: FIRST_NUM, phase }, Store::default()); SHARDS] }
    }
}

impl StateMachine for Group {
    type Op = GroupOp;
    type Reply = GroupReply;

    fn apply(&mut self, op: GroupOp) -> GroupReply {
        match op {
            GroupOp::Client(op) => match &mut self.shards[shard_of(op.key()).index()] {
                (Place { phase: Some(Phase::Serving), .. }, store) => {
                    GroupReply::Client(store.apply(op))
                }
                _ => GroupReply::WrongGroup,
            },
            GroupOp::Freeze { shard, num } => {
                let (place, store) = &mut self.shards[shard.index()];
                let frozen = Place { number: num, phase: Some(Phase::Leaving) };
                // A late request must not freeze a shard that has come back.
                if num > place.number {
                    *place = frozen;
                }
                if *place == frozen {
                    GroupReply::Frozen(store.snapshot().into())
                } else {
                    GroupReply::Moved
                }
            }
            GroupOp::Install { shard, num, contents } => {
                let (place, store) = &mut self.shards[shard.index()];
                // A second install would undo the writes since the first one.
                if num > place.number {
                    *place = Place { number: num, phase: Some(Phase::Serving) };
                    store.restore(&contents);
                }
                GroupReply::Done
            }
            GroupOp::Delete { shard, num } => {
                let (place, store) = &mut self.shards[shard.index()];
                // A late request must not delete a shard that is leaving again.
                if place.phase == Some(Phase::Leaving) && place.number == num {
                    (place.phase, *store) = (None, Store::default());
                }
                GroupReply::Done
            }
        }
    }

    fn snapshot(&self) -> Vec<u8> {
        labgob::encode(&self.shards)
    }

    fn restore(&mut self, snapshot: &[u8]) {
        self.shards = labgob::decode(snapshot).expect("it is the snapshot of a group");
    }
}
