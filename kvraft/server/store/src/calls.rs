//! Commands that only the leader runs, and what it puts into the log in their place.
//!
//! 1. A server sends the words of a Redis command to the leader, as a [`Call`].
//! 2. The leader runs all calls that wait on one draft of its store. That is an *execution*. The
//!    package `kvraft-redis` has the commands.
//! 3. For each request, the leader logs a `Command::Done` with the [effects](Effect) and the reply.
//! 4. Each replica applies the effects, and keeps [`Notifications`] for its server's clients.
//!
//! So replicas know neither the types of Redis nor Lua, and a corrected command needs no new level.
//! [The engine](kvraft_engine) has the rules by which a draft equals the state that its effects
//! meet.

use super::large::Sizes;
use super::policy::Policy;
use super::{Expires, OVERHEAD};
use labgob::Bytes;
use raft::Index;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

pub use super::offer::CallOffer;
pub use super::rows::{Iter, ROW_OVERHEAD, Rows};
pub use super::values::{Collection, Draft, Shape, Value, Victims};

/// The level of calls, effects and collections.
pub const LEVEL: u16 = 3;

/// How many bytes of messages can wait for the subscribers of a server.
pub const MAX_NOTIFICATION_BYTES: usize = 64 << 20;

/// A command of Redis. The response is a value with the reply in RESP.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Call {
    /// The name of the command, and its arguments.
    pub words: Vec<Bytes>,
    /// What it may do. The store can't tell that from the words.
    pub mode: Mode,
    /// Whether the client wants its reply in RESP3.
    pub is_resp3: bool,
    /// Whether the sender has the text of the script that the words name.
    pub has_script: bool,
}

/// What a [`Call`] may do.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Mode {
    /// It reads only keys that are among its words.
    Read,
    /// It reads, and may see any key.
    ReadAnyKey,
    /// It may write.
    Write,
    /// It writes, but is refused if its reply is null. No session remembers such a refusal, so a
    /// client that waits in a blocking pop can try again under the same number.
    Try,
    /// It puts back what was just popped, so a full store takes it too.
    PutBack,
}

impl Mode {
    /// Returns whether the call only reads.
    pub fn is_read(self) -> bool {
        matches!(self, Self::Read | Self::ReadAnyKey)
    }
}

/// A change that needs no decision: a replica makes it without looking at any condition.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[allow(missing_docs, reason = "each variant explains its fields")]
pub enum Effect {
    /// Sets a key to a string.
    Put { key: Bytes, value: Bytes, expires: Expires },
    /// Writes `part` into a string at `offset`. Zeros fill a gap before it.
    Write { key: Bytes, offset: usize, part: Bytes },
    /// Changes only when a key expires.
    Expire { key: Bytes, expires: Expires },
    /// Deletes a key.
    Delete { key: Bytes },
    /// Replaces `remove` rows of a collection, from the position `at` on, with `rows`, and sets its
    /// kind. A key without rows is deleted.
    Splice { key: Bytes, kind: u8, at: usize, remove: usize, rows: Vec<Bytes> },
    /// Copies the value and the deadline of `from` to `key`. `bytes` is the length of a string.
    Copy { from: Bytes, key: Bytes, bytes: usize },
    /// Deletes all keys.
    Clear,
    /// Publishes a message. It is in the log, so all subscribers see the same order.
    Message(Message),
    /// Deletes the keys of all other databases. Its entry is a [`Command::In`](super::Command::In),
    /// also for database 0. A store with groups never has it.
    ClearOthers,
}

/// A message for subscribers.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Message {
    /// The namespace of the channel. Channels of different spaces have nothing in common.
    pub space: u8,
    /// The name of the channel.
    pub channel: Bytes,
    /// What is published.
    pub payload: Bytes,
}

impl Message {
    /// Returns how much it counts towards [`MAX_NOTIFICATION_BYTES`].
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
            Self::Clear | Self::ClearOthers | Self::Message(_) => None,
        }
    }

    /// Returns an upper limit for the length of its encoding, and for what it copies.
    pub fn size(&self) -> usize {
        let bytes = match self {
            Self::Put { value, .. } | Self::Write { part: value, .. } => value.len(),
            Self::Splice { rows, .. } => rows.iter().map(|row| row.len() + ROW_OVERHEAD).sum(),
            Self::Copy { from, bytes, .. } => from.len() + super::MAX_VALUE.min(*bytes),
            Self::Message(message) => message.size(),
            Self::Expire { .. } | Self::Delete { .. } | Self::Clear | Self::ClearOthers => 0,
        };
        self.key().map_or(0, |key| key.len()) + bytes + OVERHEAD
    }
}

/// A message that a replica has applied.
#[derive(Clone, Debug)]
pub struct Published {
    /// The index of its entry.
    pub entry: Index,
    /// The database that its sender had selected.
    pub database: u8,
    /// With groups: its place among all messages of that database, from 1.
    pub number: Option<u64>,
    /// The message.
    pub message: Message,
}

/// What a replica has applied since its server last looked. The server passes the messages to its
/// subscribers, and wakes the clients that wait for the keys.
#[derive(Clone, Debug, Default)]
pub struct Notifications {
    /// The published messages.
    pub messages: Vec<Published>,
    /// Collections that have changed, each after its database, if the server has asked for them.
    pub keys: BTreeSet<(u8, Bytes)>,
    /// Whether messages and keys are missing: the replica has loaded a snapshot, or the messages
    /// have exceeded [`MAX_NOTIFICATION_BYTES`].
    pub has_gap: bool,
    /// Whether the group has begun or stopped to serve a database.
    pub has_move: bool,
    /// The size of `messages`.
    size: usize,
}

/// What a store keeps for a server that executes calls. It differs from replica to replica, so it
/// isn't part of the state: snapshots leave it out, and comparisons ignore it.
#[derive(Clone, Debug, Default)]
pub(super) struct ExecutorLink {
    /// Whether the server executes calls. If not, the store refuses them, and keeps nothing here.
    pub is_present: bool,
    pub sizes: Sizes,
    /// The databases that have [limits](super::limited).
    pub policies: BTreeMap<u8, Policy>,
    /// The entry that is being applied.
    pub entry: Index,
    /// Whether a client of the server waits for a key.
    wants_keys: bool,
    notifications: Option<Box<Notifications>>,
}

impl PartialEq for ExecutorLink {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Eq for ExecutorLink {}

impl ExecutorLink {
    /// Returns the link to a server that executes calls.
    pub(crate) fn present() -> Self {
        Self { is_present: true, ..Self::default() }
    }

    pub(crate) fn policy(&self, database: u8) -> Policy {
        self.policies.get(&database).copied().unwrap_or_default()
    }

    /// Replaces all notifications by the fact that some are missing.
    pub(crate) fn on_gap(&mut self) {
        let gap = Notifications { has_gap: true, ..Notifications::default() };
        self.notifications = Some(Box::new(gap));
    }

    /// Notes that a database has come or gone.
    pub(crate) fn on_move(&mut self) {
        if self.is_present {
            self.notifications.get_or_insert_default().has_move = true;
        }
    }

    /// Notes what the server's clients may wait for among the effects of an entry. With groups,
    /// `number` is that of the database's last message before them.
    pub(crate) fn on_effects(&mut self, database: u8, effects: &[Effect], mut number: Option<u64>) {
        if !self.is_present {
            return;
        }
        // The messages of one entry never cause a gap by themselves, however long they are.
        if self.notifications.as_ref().is_some_and(|it| it.size > MAX_NOTIFICATION_BYTES) {
            self.on_gap();
        }
        for effect in effects {
            match effect {
                Effect::Message(message) => {
                    let pending = self.notifications.get_or_insert_default();
                    pending.size += message.size();
                    let (entry, message) = (self.entry, message.clone());
                    number = number.map(|last| last.saturating_add(1));
                    pending.messages.push(Published { entry, database, number, message });
                }
                // Only these can give a key the rows for which a client waits.
                Effect::Splice { key, .. } | Effect::Copy { key, .. } if self.wants_keys => {
                    self.notifications.get_or_insert_default().keys.insert((database, key.clone()));
                }
                _ => {}
            }
        }
    }

    #[inline]
    pub(crate) fn take_notifications(&mut self, wants_keys: bool) -> Option<Box<Notifications>> {
        self.wants_keys = wants_keys;
        self.notifications.take()
    }
}
