//! Lab 3's server: [`rsm::Server`] with a key/value store as its service.

use crate::kv::Op;
use crate::rsm::{self, Outcome, Service, Sessions};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// One server of the key/value store, over the Raft `R`.
#[doc(alias = "KVServer")]
pub type Server<R> = rsm::Server<Store, R>;

/// Any message of this lab. `M` is Raft's message.
pub type Message<M = raft::Message> = rsm::Message<M, Op, String>;

/// The state that results from applying the log.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Store {
    values: BTreeMap<String, String>,
    /// These belong in the snapshot too. Without them, a server that starts from a snapshot would
    /// apply a retry again, and the other servers wouldn't.
    sessions: Sessions<String>,
}

impl Store {
    /// Returns the values by key. This replica may lack recent writes.
    pub fn values(&self) -> &BTreeMap<String, String> {
        &self.values
    }
}

impl Service for Store {
    type Op = Op;
    /// The value that a get has read. Empty after a put or an append.
    type Reply = String;

    fn apply(&mut self, op: &Op) -> Outcome<String> {
        Outcome::Done(match op {
            Op::Get { key } => self.values.get(key).cloned().unwrap_or_default(),
            Op::Put { key, value } => {
                self.values.insert(key.clone(), value.clone());
                String::new()
            }
            Op::Append { key, value } => {
                self.values.entry(key.clone()).or_default().push_str(value);
                String::new()
            }
        })
    }

    fn sessions(&mut self, _: &Op) -> Option<&mut Sessions<String>> {
        Some(&mut self.sessions)
    }

    fn is_read(op: &Op) -> bool {
        matches!(op, Op::Get { .. })
    }

    fn save(&self) -> Vec<u8> {
        labgob::encode(self)
    }

    fn load(&mut self, state: &[u8]) -> Result<(), labgob::Error> {
        *self = labgob::decode(state)?;
        Ok(())
    }
}
