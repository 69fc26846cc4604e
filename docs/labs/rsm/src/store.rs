//! The state machine: a map from keys to values and versions.

use lab::kvsrv::{Op, Reply, StateMachine};
use lab::{labgob, not_written};
use serde::{Deserialize, Serialize};

/// The store. Add its fields.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Store {}

impl StateMachine for Store {
    type Op = Op;
    type Reply = Reply;

    fn apply(&mut self, _op: Op) -> Reply {
        not_written!("lab 4B: do a get or a put, as in the lab `versions`")
    }

    fn snapshot(&self) -> Vec<u8> {
        labgob::encode(self)
    }

    fn restore(&mut self, snapshot: &[u8]) {
        *self = labgob::decode(snapshot).expect("it is the snapshot of a store");
    }
}
