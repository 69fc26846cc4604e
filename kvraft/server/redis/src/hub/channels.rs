//! Subscribers that see the same messages, in one order.

use super::backlog::PendingMessages;
use super::catch_ups::{CatchUps, SubscriptionChange};
use super::operations::Operations;
use super::queries::Queries;
use super::subscribers::Subscribers;
use crate::mailbox::{Notifier, WaiterId};
use crate::shared::Shared;
use labrpc::Instant;
use raft::Index;

/// Without groups, a server has one of these, in the order of its log. With groups, each database
/// has its own in a [feed](super::feeds), and the numbers of its messages stand for entries.
#[derive(Default)]
pub(crate) struct Channels {
    pub subscribers: Subscribers,
    pub backlog: PendingMessages,
    pub queries: Queries,
    pub catch_ups: CatchUps,
}

impl Channels {
    /// Creates the channels of a feed, or with `None` those of the server's own log.
    pub(crate) fn new(feed: Option<u8>) -> Self {
        Self { queries: Queries::new(feed), catch_ups: CatchUps::new(feed), ..Self::default() }
    }

    /// Delivers messages and changes subscriptions, in the order of the log. Returns the waiters
    /// that have caught up.
    ///
    /// A subscription begins or ends at the entry of its catch-up. So the messages up to that entry
    /// go to the old subscribers, then the change is confirmed, and then the later messages follow.
    pub(crate) fn deliver_and_confirm(
        &mut self,
        applied: Index,
        shared: &Shared,
        operations: &mut Operations,
        notifier: &mut Notifier,
    ) -> Vec<WaiterId> {
        let mut waiters = Vec::new();
        loop {
            self.backlog.deliver(
                self.catch_ups.last_entry_to_deliver(applied),
                &self.subscribers,
                shared,
                notifier,
                |message| self.queries.on_message(message, &self.subscribers, shared, operations),
            );
            let Some(done) = self.catch_ups.pop_done(applied, self.backlog.is_paused()) else {
                return waiters;
            };
            waiters.extend(done.waiters);
            for SubscriptionChange { client, command } in done.changes {
                self.subscribers.change(&client, command.arguments(), notifier);
            }
        }
    }

    /// Drops the messages that aren't delivered yet, and disconnects all subscribers.
    pub(crate) fn drop_messages(&mut self, why: &str, notifier: &mut Notifier) {
        if !self.subscribers.is_empty() {
            log::warn!("disconnected subscribers, because they would miss messages: {why}");
        }
        self.subscribers.disconnect(notifier);
        self.backlog.clear();
    }

    /// Also disconnects the clients that are about to subscribe.
    pub(crate) fn disconnect(&mut self, why: &str, notifier: &mut Notifier) {
        self.drop_messages(why, notifier);
        self.catch_ups.abandon(notifier);
    }

    pub(crate) fn next_wakeup(&self) -> Option<Instant> {
        if self.backlog.is_paused() {
            return Some(Instant::ZERO);
        }
        self.catch_ups.next_deadline().into_iter().chain(self.queries.next_deadline()).min()
    }
}
