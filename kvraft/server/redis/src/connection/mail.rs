//! How a connection uses its [`Mailbox`](crate::mailbox::Mailbox).

use super::Connection;
use crate::errors::no_channels;
use crate::mailbox::{Blocker, ByKind, SharedMailbox, SubscriptionCommand, TopicKind};
use crate::sentinel::{FAILOVER_TOPICS, is_for_sentinel};
use kvraft_host::NodeInfo;
use kvraft_host::resp::{Arguments, Copied};
use labrpc::Instant;
use runtime::internal::MIN_STALL;
use std::mem;
use std::time::Duration;

/// A subscriber is disconnected if it has more unread bytes than this, and they still grow. This
/// and the next two are the numbers of Redis.
const HARD_LIMIT: usize = 32 << 20;

/// It is also disconnected if it has had more unread bytes than this for [`SOFT_TIME`].
const SOFT_LIMIT: usize = 8 << 20;
const SOFT_TIME: Duration = Duration::from_secs(60);

const OTHER_FEED: &str = "ERR this store has several groups, so channels belong to their database. \
    This connection has subscribed in another one: unsubscribe first, or use a new connection";

impl Connection {
    /// Passes a command that subscribes or unsubscribes to the hub.
    pub(crate) fn change_subscriptions(&mut self, arguments: Arguments<'_>, _: &dyn NodeInfo) {
        if arguments.from(1).any(|name| FAILOVER_TOPICS.contains(&name)) {
            self.shared.sentinel.borrow_mut().is_used = true;
        }
        let subscribes = SubscriptionCommand::find(&arguments[0]).is_some_and(|it| it.subscribes);
        let needs_feed = subscribes && !is_for_sentinel(arguments);
        if needs_feed && let Err(error) = self.check_channels() {
            if self.awaited_mail() > 0 {
                return self.defer();
            }
            return self.refuse_channels(&error);
        }
        let wanted = if needs_feed { self.feed() } else { None };
        let in_use = self.mailbox.as_ref().map(|it| it.borrow());
        let present = in_use.filter(|it| it.pending > 0 || it.is_subscribed()).map(|it| it.feed);
        if needs_feed && present.is_some_and(|it| it != wanted) {
            // The earlier commands may end the other subscriptions.
            if self.awaited_mail() > 0 {
                return self.defer();
            }
            return self.writer.error(OTHER_FEED);
        }
        if needs_feed {
            self.shared.pubsub_databases.borrow_mut().insert(self.database);
        }
        let mailbox = self.await_mail(arguments);
        mailbox.borrow_mut().feed = present.unwrap_or(wanted);
        if subscribes {
            mailbox.borrow_mut().selected = self.database;
        }
        if subscribes && !needs_feed && present.is_none() {
            self.engine().hub.borrow_mut().subscribe_to_events(&mailbox, arguments);
            return self.take_mail();
        }
        self.engine().hub.borrow_mut().change_subscriptions(mailbox, Copied::new(arguments));
    }

    /// Checks that a subscriber in the selected database would get every message.
    pub(crate) fn check_channels(&self) -> Result<(), String> {
        if let Some(error) = self.shared.refusal.get() {
            return Err(error.into());
        }
        match self.shared.channel_database.get() {
            Some(only) if only != self.database => Err(no_channels(only)),
            _ => Ok(()),
        }
    }

    /// Writes an error of [`check_channels`](Self::check_channels). `LOADING` also closes the
    /// connection, as for any other command, because libraries repeat the whole pipeline.
    pub(crate) fn refuse_channels(&mut self, error: &str) {
        self.writer.error(error);
        self.is_closing |= self.shared.refusal.get().is_some();
    }

    /// Returns the database whose channels this client uses. `None` if all share their channels.
    pub(crate) fn feed(&self) -> Option<u8> {
        self.shared.has_groups().then_some(self.database)
    }

    /// Notes that the answer to a command will come by mail. Returns the mailbox, for the hub.
    pub(crate) fn await_mail(&mut self, command: Arguments<'_>) -> SharedMailbox {
        let (number, databases) = (self.client().number, self.databases());
        let shared = self.mailbox.get_or_insert_default();
        let mut mailbox = shared.borrow_mut();
        mailbox.number = number;
        mailbox.databases = databases;
        mailbox.writer.is_resp3 = self.writer.is_resp3;
        mailbox.pending += command.size();
        mailbox.asked_at = Some(self.shared.now());
        shared.clone()
    }

    /// Returns the size of the commands whose answers will come by mail.
    pub(crate) fn awaited_mail(&self) -> usize {
        self.mailbox.as_ref().map_or(0, |it| it.borrow().pending)
    }

    /// Returns whether the client waits for the answers of the other servers.
    pub(crate) fn is_querying(&self) -> bool {
        let mailbox = self.mailbox.as_ref();
        mailbox.is_some_and(|it| matches!(it.borrow().blocked_by, Some(Blocker::Query)))
    }

    /// Ends a blocking command and its connection, so that a client that may have gone takes no
    /// job. Any other mail comes soon.
    pub(crate) fn stop_waiting(&mut self) {
        let blocker = self.mailbox.as_ref().and_then(|it| it.borrow().blocked_by);
        if let Some(Blocker::Waiter(_)) = blocker {
            self.is_closing = true;
            self.close_mailbox();
        }
    }

    /// Moves the mail to the output, unless the batch awaits an answer. So, as in Redis, a client
    /// gets the answer to its `PUBLISH` before its own message.
    #[inline]
    pub(crate) fn take_mail(&mut self) {
        if let Some(shared) = &self.mailbox
            && !self.batch.is_waiting()
        {
            let mut mailbox = shared.borrow_mut();
            if !mailbox.writer.output.is_empty() {
                for kind in TopicKind::ALL {
                    self.client().subscriptions[kind] = mailbox.subscriptions[kind].len();
                }
                // A client that may have given up gets its answer, but starts nothing more.
                if mailbox.pending == 0
                    && let Some(asked_at) = mailbox.asked_at.take()
                {
                    let is_late = self.shared.now() >= asked_at + MIN_STALL;
                    self.is_closing |= is_late && self.has_input_ended;
                }
            }
            self.writer.output.extend(mem::take(&mut mailbox.writer.output));
            mailbox.writer.is_resp3 = self.writer.is_resp3;
            self.is_closing |= mailbox.is_closed;
        }
    }

    /// Ends the client's wait and its subscriptions.
    pub(crate) fn close_mailbox(&mut self) {
        if let Some(shared) = self.mailbox.take() {
            self.engine().hub.borrow_mut().leave(&shared);
            self.client().subscriptions = ByKind::default();
        }
    }

    /// Notes how many bytes the client hasn't read. Returns `false` for a subscriber that is too
    /// slow. Unlike replies, messages keep coming, so they would fill the server's memory.
    pub(crate) fn keeps_up(&mut self, unsent: usize, now: Instant) -> bool {
        let mut client = self.client();
        if client.is_killed && unsent > 0 {
            return false;
        }
        let before = mem::replace(&mut client.unsent, unsent);
        let Some(mailbox) = &self.mailbox else { return true };
        let mut mailbox = mailbox.borrow_mut();
        if unsent <= SOFT_LIMIT || !mailbox.is_subscribed() {
            mailbox.behind_since = None;
            return true;
        }
        let since = *mailbox.behind_since.get_or_insert(now);
        // A single message can be larger than the limit.
        let limit = if before > HARD_LIMIT && unsent > before {
            format!("the limit is {HARD_LIMIT}")
        } else if now.since(since) >= SOFT_TIME {
            format!("it has had more than {SOFT_LIMIT} for {} seconds", SOFT_TIME.as_secs())
        } else {
            return true;
        };
        log::warn!(
            "disconnected a slow subscriber (id={} addr={} name={}): it has {unsent} bytes of \
             unread messages, and {limit}. Let it read faster, or publish less",
            client.id,
            client.address.map_or_default(|it| it.to_string()),
            String::from_utf8_lossy(&client.name),
        );
        false
    }

    /// Handles a command of a subscriber in RESP2, which can't tell answers from messages.
    /// Returns `false` if the command must run as usual.
    #[inline]
    pub(crate) fn answer_subscriber(&mut self, name: &str, arguments: Arguments<'_>) -> bool {
        let is_subscribed = self.mailbox.as_ref().is_some_and(|it| it.borrow().is_subscribed());
        if !is_subscribed || self.writer.is_resp3 {
            return false;
        }
        match name {
            "ping" if arguments.len() < 3 => {
                self.writer.bulks(&[b"pong".as_slice(), arguments.get(1).unwrap_or_default()]);
            }
            "ping" | "quit" | "reset" => return false,
            _ if SubscriptionCommand::find(name.as_bytes()).is_some() => return false,
            _ => self.writer.error(&format!(
                "ERR Can't execute '{name}': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT \
                 / RESET are allowed in this context"
            )),
        }
        true
    }
}
