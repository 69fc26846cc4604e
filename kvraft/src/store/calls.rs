//! Commands that only the leader runs, and what it puts into the log in their place.
//!
//! The leader runs a [`Call`] once, on a [`Draft`], and logs its [effects](Effect) with the reply. So replicas know neither the
//! types of Redis nor Lua, and a corrected command needs no new level. The package `kvraft-redis` has the commands, and
//! `rsm/server/rounds.rs` the rules by which a draft equals the state that its effects meet.

pub use super::rows::{Iter, ROW_OVERHEAD, Rows};
pub use super::values::{Collection, Draft, Value};

use super::{Expires, OVERHEAD, Store};
use labgob::Bytes;
use raft::Index;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// The level of calls, effects and collections.
pub const LEVEL: u16 = 3;

/// How many bytes of messages can wait for the subscribers of a server.
pub const MAX_NEWS: usize = 64 << 20;

/// A command of Redis. The response is a value with the reply in RESP.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Call {
    pub words: Vec<Bytes>,
    pub mode: Mode,
    pub is_resp3: bool,
    /// Whether the sender has the text of the script that the words name.
    pub has_script: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Mode {
    /// It reads only keys that are among its words.
    Read,
    ReadAnyKey,
    Write,
    /// It writes, but is refused if its reply is null. So it can be repeated under the same number.
    Try,
    /// It returns what was just taken out, so a full store takes it too.
    PutBack,
}

impl Mode {
    pub fn is_read(self) -> bool {
        matches!(self, Self::Read | Self::ReadAnyKey)
    }
}

/// A change that needs no decision. Each names its keys, so that groups can check their slots one day.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Effect {
    Put {
        key: Bytes,
        value: Bytes,
        expires: Expires,
    },
    Write {
        key: Bytes,
        offset: usize,
        part: Bytes,
    },
    Expire {
        key: Bytes,
        expires: Expires,
    },
    Delete {
        key: Bytes,
    },
    /// Replaces rows of a collection, and sets its kind. A key without rows is deleted.
    Splice {
        key: Bytes,
        kind: u8,
        at: usize,
        remove: usize,
        rows: Vec<Bytes>,
    },
    /// Copies a value and its deadline. `bytes` is the length of a string.
    Copy {
        from: Bytes,
        key: Bytes,
        bytes: usize,
    },
    Clear,
    Message(Message),
}

/// A message for subscribers. Channels of different spaces have nothing in common.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Message {
    pub space: u8,
    pub channel: Bytes,
    pub payload: Bytes,
}

impl Message {
    pub fn size(&self) -> usize {
        self.channel.len() + self.payload.len() + OVERHEAD
    }
}

impl Effect {
    /// Returns the key that it changes, unless that is none or all.
    pub fn key(&self) -> Option<&Bytes> {
        match self {
            Self::Put { key, .. }
            | Self::Write { key, .. }
            | Self::Expire { key, .. }
            | Self::Delete { key }
            | Self::Splice { key, .. }
            | Self::Copy { key, .. } => Some(key),
            Self::Clear | Self::Message(_) => None,
        }
    }

    /// Returns an upper limit for the length of its encoding, and for what it copies.
    pub fn size(&self) -> usize {
        let bytes = match self {
            Self::Put { value, .. } | Self::Write { part: value, .. } => value.len(),
            Self::Splice { rows, .. } => rows.iter().map(|row| row.len() + ROW_OVERHEAD).sum(),
            Self::Copy { from, bytes, .. } => from.len() + super::MAX_VALUE.min(*bytes),
            Self::Message(message) => message.size(),
            Self::Expire { .. } | Self::Delete { .. } | Self::Clear => 0,
        };
        self.key().map_or(0, |key| key.len()) + bytes + OVERHEAD
    }
}

/// What a replica has applied since its server last looked. It isn't part of the state.
#[derive(Clone, Debug, Default)]
pub struct News {
    /// Each with the index of its entry.
    pub messages: Vec<(Index, Message)>,
    /// Collections that have changed, if the server has asked for them.
    pub keys: BTreeSet<Bytes>,
    /// Whether messages and keys are missing.
    pub has_gap: bool,
    size: usize,
}

/// The link between a store and a server that runs calls.
#[derive(Clone, Debug, Default)]
pub(super) struct Driver {
    pub is_present: bool,
    /// The entry that is being applied.
    pub entry: Index,
    wants_keys: bool,
    news: Option<Box<News>>,
}

impl PartialEq for Driver {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Eq for Driver {}

impl Driver {
    pub fn on_gap(&mut self) {
        self.news = Some(News { has_gap: true, ..News::default() }.into());
    }

    pub fn on_effects(&mut self, effects: &[Effect]) {
        for effect in effects.iter().filter(|_| self.is_present) {
            match effect {
                Effect::Message(message) => {
                    let news = self.news.get_or_insert_default();
                    news.messages.push((self.entry, message.clone()));
                    news.size += message.size();
                }
                Effect::Splice { key, .. } | Effect::Copy { key, .. } if self.wants_keys => {
                    self.news.get_or_insert_default().keys.insert(key.clone());
                }
                _ => {}
            }
        }
        if self.news.as_ref().is_some_and(|news| news.size > MAX_NEWS) {
            self.on_gap();
        }
    }
}

#[doc(hidden)]
impl Store {
    /// Creates a [large](Self::large) store whose server runs [rounds](crate::rsm::Server::round). Others refuse calls.
    pub fn with_rounds(max_data: usize) -> Self {
        Self { driver: Driver { is_present: true, ..Driver::default() }, ..Self::large(max_data) }
    }

    /// Frees some removed rows, on which no response depends. Returns false if there were none. Each command frees a few, too.
    #[inline]
    pub fn free_garbage(&mut self) -> bool {
        self.values.free_garbage()
    }

    /// Returns what has happened since the last call, and decides whether the next news has keys.
    #[inline]
    pub fn take_news(&mut self, wants_keys: bool) -> Option<Box<News>> {
        self.driver.wants_keys = wants_keys;
        self.driver.news.take()
    }
}
