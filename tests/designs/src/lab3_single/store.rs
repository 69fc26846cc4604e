//! The replicated state: values and sessions.

use super::RequestId;
use super::cache_mistakes::{
    APPEND_REPLACES, BOOTS_EMPTY, IGNORES_INSTALL, KEEPS_OLDER_SESSIONS, KEEPS_OWN_TABLE,
    PANICS_AT_REPEAT, REPEAT_GETS_NOTHING, REPEATS, SAVES_BEFORE_ENTRY, SAVES_BEFORE_SESSION,
    SAVES_IN_HASH_ORDER, SAVES_NEXT_VALUE, SAVES_NO_REPLIES, SAVES_NO_TABLE,
};
use super::mistakes::{
    FOLLOWERS_KEEP_NO_TABLE, GET_ASSERTS_NUMBER, PUTS_NOT_REMEMBERED, TABLE_OF_32,
};
use lab::kvraft::kv::Op;
use lab::labgob;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::mem;

/// A clerk's last write, or its last operation if the server caches replies.
#[derive(Clone, Serialize, Deserialize)]
struct Session {
    seq: u64,
    reply: String,
}

#[derive(Clone, Default, Deserialize)]
pub(super) struct Store {
    values: BTreeMap<String, String>,
    sessions: BTreeMap<u64, Session>,
    /// The clients in the order of their last writes. Only [`TABLE_OF_32`] fills it.
    writers: Vec<u64>,
}

impl Store {
    pub(crate) fn get(&self, key: &str) -> String {
        self.values.get(key).cloned().unwrap_or_default()
    }

    pub(crate) fn last_write(&self, client: u64) -> u64 {
        self.sessions.get(&client).map_or(0, |session| session.seq)
    }

    pub(crate) fn apply(&mut self, id: RequestId, op: Op, is_leader: bool) {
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
        self.sessions.insert(client, Session { seq, reply: String::new() });
        if TABLE_OF_32.is_active() {
            self.writers.retain(|writer| *writer != client);
            self.writers.push(client);
            if self.writers.len() > 32 {
                self.sessions.remove(&self.writers.remove(0));
            }
        }
    }

    /// Returns the clerk's last reply if this request has been executed. A clerk ignores the
    /// replies to its earlier requests.
    pub(crate) fn cached_reply(&self, id: RequestId) -> Option<String> {
        let session = self.sessions.get(&id.client).filter(|session| id.seq <= session.seq)?;
        Some(if REPEAT_GETS_NOTHING.is_active() { String::new() } else { session.reply.clone() })
    }

    /// Applies an operation at a server that caches replies, and returns the reply.
    pub(crate) fn apply_and_cache(&mut self, id: RequestId, op: Op) -> String {
        if !REPEATS.is_active()
            && let Some(reply) = self.cached_reply(id)
        {
            assert!(!PANICS_AT_REPEAT.is_active(), "{id:?} was executed before");
            return reply;
        }
        let mut reply = String::new();
        match op {
            Op::Get { key } => reply = self.get(&key),
            Op::Append { key, value } if !APPEND_REPLACES.is_active() => {
                self.values.entry(key).or_default().push_str(&value);
            }
            Op::Put { key, value } | Op::Append { key, value } => {
                _ = self.values.insert(key, value);
            }
        }
        self.sessions.insert(id.client, Session { seq: id.seq, reply: reply.clone() });
        reply
    }

    /// Encodes a snapshot. Only mistakes use `before`, the store before the last entry.
    pub(crate) fn save(&self, before: &Self) -> Vec<u8> {
        let Self { values, sessions, writers } =
            if SAVES_BEFORE_ENTRY.is_active() { before } else { self };
        let lacks_session = SAVES_BEFORE_SESSION.is_active() || SAVES_NEXT_VALUE.is_active();
        let sessions = if lacks_session { &before.sessions } else { sessions };
        if SAVES_IN_HASH_ORDER.is_active() {
            #[expect(clippy::disallowed_types, reason = "this is the mistake")]
            let values: std::collections::HashMap<_, _> = values.iter().collect();
            return labgob::encode(&(values, sessions, writers));
        }
        labgob::encode(&(values, sessions, writers))
    }

    /// Loads a snapshot: the server's own at boot, or else the leader's.
    pub(crate) fn load(&mut self, state: &[u8], is_boot: bool) {
        let is_ignored =
            if is_boot { BOOTS_EMPTY.is_active() } else { IGNORES_INSTALL.is_active() };
        if is_ignored {
            return;
        }
        let old = mem::replace(self, labgob::decode(state).expect("a snapshot is a store"));
        if SAVES_NO_TABLE.is_active() {
            self.sessions.clear();
        } else if SAVES_NO_REPLIES.is_active() {
            for session in self.sessions.values_mut() {
                session.reply.clear();
            }
        } else if KEEPS_OWN_TABLE.is_active() && !is_boot {
            self.sessions = old.sessions;
        } else if KEEPS_OLDER_SESSIONS.is_active() {
            self.sessions.extend(old.sessions);
        }
    }
}
