//! The messages that the replica has applied, but that haven't reached all their subscribers yet.
//!
//! Each turn of the event loop delivers only a limited amount, and can pause within a message.
//! Otherwise:
//!
//! 1. A client publishes a megabyte to 10,000 subscribers.
//! 2. The leader copies ten gigabytes in one step, and sends no heartbeat meanwhile.
//! 3. The followers elect another leader.

use super::subscribers::{Receiver, Subscribers, write_message};
use crate::mailbox::Notifier;
use crate::shared::Shared;
use kvraft_store::calls::{MAX_NOTIFICATION_BYTES, Message, Published};
use raft::Index;
use std::collections::VecDeque;

/// The work after which a turn delivers nothing more. Copying or comparing a byte is one unit.
const WORK_PER_TURN: usize = 4 << 20;

/// The work for each copy of a message, beside that for its bytes.
const COPY_COST: usize = 1 << 10;

#[derive(Default)]
pub(crate) struct PendingMessages {
    /// In the order of the log.
    messages: VecDeque<Published>,
    bytes: usize,
    /// The clients that still lack the first message. Empty until its delivery begins.
    receivers: VecDeque<Receiver>,
    /// The work since the runtime last took the output.
    work: usize,
    is_paused: bool,
}

impl PendingMessages {
    pub(crate) fn add(&mut self, published: Published) {
        self.bytes += published.message.size();
        self.messages.push_back(published);
    }

    /// Returns whether messages come faster than the server delivers them.
    pub(crate) fn is_full(&self) -> bool {
        // One message may be longer than the limit.
        let first = self.messages.front().map_or(0, |it| it.message.size());
        self.bytes - first > MAX_NOTIFICATION_BYTES
    }

    /// Drops all messages, and frees their memory.
    pub(crate) fn clear(&mut self) {
        self.messages = VecDeque::new();
        self.bytes = 0;
        self.receivers = VecDeque::new();
        self.is_paused = false;
    }

    /// Returns whether the latest [`deliver`](Self::deliver) has left messages for the next turn.
    pub(crate) fn is_paused(&self) -> bool {
        self.is_paused
    }

    #[inline]
    pub(crate) fn begin_turn(&mut self) {
        self.work = 0;
    }

    /// Delivers the messages up to the entry `last`, or pauses when this turn has done enough.
    /// `on_message` sees each one first, and returns whether it has taken long.
    pub(crate) fn deliver(
        &mut self,
        last: Index,
        subscribers: &Subscribers,
        shared: &Shared,
        notifier: &mut Notifier,
        mut on_message: impl FnMut(&Message) -> bool,
    ) {
        while let Some(Published { entry, database, message, .. }) = self.messages.front() {
            let has_begun = !self.receivers.is_empty();
            if *entry > last && !has_begun {
                break;
            }
            if self.work >= WORK_PER_TURN {
                self.is_paused = true;
                return;
            }
            if !has_begun {
                if on_message(message) {
                    self.work += WORK_PER_TURN;
                }
                subscribers.append_receivers(message, *database, shared, &mut self.receivers);
                self.work += subscribers.matching_cost(&message.channel);
            }
            if let Some(Receiver { client, pattern }) = self.receivers.pop_front() {
                notifier.send(&client, |mailbox| {
                    write_message(&mut mailbox.writer, message, pattern.as_ref());
                });
                self.work += message.size() + COPY_COST;
            }
            if self.receivers.is_empty() {
                self.bytes -= message.size();
                self.messages.pop_front();
            }
        }
        self.is_paused = false;
    }
}
