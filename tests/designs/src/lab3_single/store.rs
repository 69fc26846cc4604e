//! The replicated state: values and sessions.

use super::RequestId;
use super::mistakes::{
    FOLLOWERS_KEEP_NO_TABLE, GET_ASSERTS_NUMBER, PUTS_NOT_REMEMBERED, TABLE_OF_32,
};
use lab::kvraft::kv::Op;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

#[derive(Default, Serialize, Deserialize)]
pub(super) struct Store {
    values: BTreeMap<String, String>,
    /// The number of each client's last write.
    sessions: BTreeMap<u64, u64>,
    /// The clients in the order of their last writes. Only [`TABLE_OF_32`] fills it.
    writers: Vec<u64>,
}

impl Store {
    pub fn get(&self, key: &str) -> String {
        self.values.get(key).cloned().unwrap_or_default()
    }

    pub fn last_write(&self, client: u64) -> u64 {
        self.sessions.get(&client).copied().unwrap_or_default()
    }

    pub fn apply(&mut self, id: RequestId, op: Op, is_leader: bool) {
        let RequestId { client, seq } = id;
        let last = self.last_write(client);
        match op {
            Op::Get { .. } if GET_ASSERTS_NUMBER.is_active() => assert!(seq >= last),
            Op::Put { key, value } if PUTS_NOT_REMEMBERED.is_active() => {
                self.values.insert(key, value);
                return;
            }
            Op::Put { key, value } if seq > last => _ = self.values.insert(key, value),
            Op::Append { key, value } if seq > last => {
                self.values.entry(key).or_default().push_str(&value);
            }
            _ => return,
        }
        if is_leader || !FOLLOWERS_KEEP_NO_TABLE.is_active() {
            self.remember(id);
        }
    }

    fn remember(&mut self, RequestId { client, seq }: RequestId) {
        self.sessions.insert(client, seq);
        if TABLE_OF_32.is_active() {
            self.writers.retain(|writer| *writer != client);
            self.writers.push(client);
            if self.writers.len() > 32 {
                self.sessions.remove(&self.writers.remove(0));
            }
        }
    }
}
