//! Follows the messages of one database, wherever it is, for a server's subscribers.
//!
//! With groups, a channel belongs to its database. If all groups shared their channels, each
//! subscriber would depend on all of them, and a move could reorder messages.
//!
//! A feed takes the messages from its own server's [`Archive`] while that has them. Otherwise it
//! [visits](super::visits) a server of the database's group. So its subscribers stay connected
//! during a move, unless the old group's last messages haven't reached it.

use super::archive::Archive;
use super::channels::Channels;
use super::operations::{OperationKind, Operations};
use super::visits::{Answer, Question};
use crate::mailbox::Notifier;
use crate::shared::Shared;
use kvraft_store::Store;
use kvraft_store::calls::{Message, Published};
use labrpc::Instant;
use raft::Index;

const GAP: &str = "the group of their database no longer has them";
const LOSS: &str = "the group of their database was given up";
const LAG: &str = "this server hasn't caught up with the group of their database for ten seconds";

#[derive(Default)]
pub(crate) struct Feed {
    database: u8,
    pub channels: Channels,
    /// The number of the last message that it has taken. `None` until its first catch-up has an
    /// answer, and while it has no clients.
    position: Option<u64>,
    is_fetching: bool,
    /// The highest [era](super::Router::era_of) of the database so far.
    era: u64,
}

impl Feed {
    pub(crate) fn new(database: u8) -> Self {
        Self { database, channels: Channels::new(Some(database)), ..Self::default() }
    }

    fn has_clients(&self) -> bool {
        let Channels { subscribers, queries, catch_ups, .. } = &self.channels;
        !subscribers.is_empty() || !queries.is_empty() || catch_ups.has_changes()
    }

    /// Returns whether a fetch of the messages after this number is still of use.
    pub(crate) fn is_at(&self, position: u64) -> bool {
        self.position == Some(position)
    }

    /// Takes the end of the fetch of the messages after a number.
    pub(crate) fn on_fetched(
        &mut self,
        after: u64,
        answer: Option<Answer>,
        notifier: &mut Notifier,
    ) {
        self.is_fetching = false;
        match answer {
            _ if !self.is_at(after) => {}
            None => {}
            Some(Answer::Messages(messages)) => self.take(after, messages.into_iter()),
            Some(_) => self.disconnect(GAP, notifier),
        }
    }

    /// Takes the messages that follow the one with the number `last`.
    fn take(&mut self, mut last: u64, messages: impl Iterator<Item = Message>) {
        for message in messages {
            last += 1;
            let (entry, database) = (Index::new(last), self.database);
            self.channels.backlog.add(Published { entry, database, number: Some(last), message });
        }
        self.position = Some(last);
    }

    fn disconnect(&mut self, why: &str, notifier: &mut Notifier) {
        self.channels.disconnect(why, notifier);
        self.position = None;
    }

    /// Disconnects the clients if the database has lost its group. Otherwise:
    ///
    /// 1. The feed has taken message 20, and the group is given up.
    /// 2. The next group counts from zero, so the feed skips its first 20 messages.
    pub(crate) fn follow_era(&mut self, era: u64, notifier: &mut Notifier) {
        if era > self.era && self.position.is_some() {
            self.disconnect(LOSS, notifier);
        }
        self.era = self.era.max(era);
    }

    pub(crate) fn advance(
        &mut self,
        now: Instant,
        (store, archive): (&Store, &Archive),
        shared: &Shared,
        operations: &mut Operations,
        notifier: &mut Notifier,
    ) {
        if self.channels.catch_ups.is_overdue(now) {
            self.disconnect(LAG, notifier);
            self.channels.queries.advance(now, 1, shared, operations, notifier);
        }
        if !self.has_clients() {
            return self.disconnect("", notifier);
        }
        self.position = self.position.or(self.channels.catch_ups.first_target().map(Index::get));
        if let Some(position) = self.position
            && !self.channels.backlog.is_full()
        {
            self.fetch(position, store, archive, operations, notifier);
        }

        let position = Index::new(self.position.unwrap_or(0));
        self.channels.queries.on_time(now);
        self.channels.deliver_and_confirm(position, shared, operations, notifier);
        let Channels { queries, catch_ups, .. } = &mut self.channels;
        // The answers come as messages. No server knows how many others have subscribers.
        if self.position.is_some() {
            queries.advance(now, usize::MAX, shared, operations, notifier);
        }
        let needs_check = catch_ups.take_due_check(now) || self.position.is_none();
        catch_ups.schedule_check(now);
        if (catch_ups.has_new_changes() && catch_ups.has_room())
            || (needs_check && catch_ups.is_empty())
        {
            catch_ups.begin(now, position, Vec::new(), operations);
        }
    }

    fn fetch(
        &mut self,
        position: u64,
        store: &Store,
        archive: &Archive,
        operations: &mut Operations,
        notifier: &mut Notifier,
    ) {
        let database = self.database;
        self.take(position, archive.after((database, position)).cloned());
        let after = self.position.unwrap_or(position);
        // If the database has just arrived, the answer may bring the old group's last messages.
        if self.is_fetching {
            return;
        }
        if store.serves(database) {
            if store.messages(database) > after {
                self.disconnect(GAP, notifier);
            }
        } else {
            self.is_fetching = true;
            let question = Question::Messages { after }.into_command();
            operations.add(
                OperationKind::Fetch { database, after },
                Some(database),
                question,
                None,
            );
        }
    }
}
