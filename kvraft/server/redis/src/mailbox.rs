//! What reaches a client outside its batches: messages, and the answers to commands that wait.
//!
//! The runtime owns the connections, so the hub can't write to them. It writes to a client's
//! [`Mailbox`] instead. The runtime then wakes the connection, which moves the mail to its output.

use crate::users::DatabaseSet;
use kvraft::rsm::Seq;
use kvraft_engine::SessionId;
use kvraft_host::resp::{Parsed, Writer};
use labgob::Bytes;
use labrpc::Instant;
use std::cell::RefCell;
use std::collections::BTreeSet;
use std::ops::{Index, IndexMut};
use std::rc::Rc;

/// How many bytes of commands that subscribe or unsubscribe a client can have under way.
const MAX_PENDING: usize = 1 << 20;

/// The session and the number of a command that was sent with `ONCE`.
pub(crate) type OnceId = (SessionId, Seq);

/// Identifies a blocking command at its server. A later command has a higher id.
pub(crate) type WaiterId = u64;

/// A mailbox, as its connection and the hub hold it.
pub(crate) type SharedMailbox = Rc<RefCell<Mailbox>>;

/// What a client can subscribe to.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum TopicKind {
    Channel,
    ShardChannel,
    Pattern,
}

impl TopicKind {
    pub(crate) const ALL: [Self; 3] = [Self::Channel, Self::ShardChannel, Self::Pattern];
}

/// One value for each [`TopicKind`].
#[derive(Default)]
pub(crate) struct ByKind<T> {
    pub channels: T,
    pub shard_channels: T,
    pub patterns: T,
}

impl<T> Index<TopicKind> for ByKind<T> {
    type Output = T;

    fn index(&self, kind: TopicKind) -> &T {
        match kind {
            TopicKind::Channel => &self.channels,
            TopicKind::ShardChannel => &self.shard_channels,
            TopicKind::Pattern => &self.patterns,
        }
    }
}

impl<T> IndexMut<TopicKind> for ByKind<T> {
    fn index_mut(&mut self, kind: TopicKind) -> &mut T {
        match kind {
            TopicKind::Channel => &mut self.channels,
            TopicKind::ShardChannel => &mut self.shard_channels,
            TopicKind::Pattern => &mut self.patterns,
        }
    }
}

/// A command that subscribes or unsubscribes.
#[derive(Clone, Copy)]
pub(crate) struct SubscriptionCommand {
    pub name: &'static str,
    pub kind: TopicKind,
    pub subscribes: bool,
}

impl SubscriptionCommand {
    const ALL: [Self; 6] = [
        Self { name: "subscribe", kind: TopicKind::Channel, subscribes: true },
        Self { name: "unsubscribe", kind: TopicKind::Channel, subscribes: false },
        Self { name: "ssubscribe", kind: TopicKind::ShardChannel, subscribes: true },
        Self { name: "sunsubscribe", kind: TopicKind::ShardChannel, subscribes: false },
        Self { name: "psubscribe", kind: TopicKind::Pattern, subscribes: true },
        Self { name: "punsubscribe", kind: TopicKind::Pattern, subscribes: false },
    ];

    /// Returns the command with this name, in upper or lower case.
    pub(crate) fn find(name: &[u8]) -> Option<Self> {
        Self::ALL.iter().find(|it| name.eq_ignore_ascii_case(it.name.as_bytes())).copied()
    }
}

/// A command for which all later commands of its client wait.
#[derive(Clone, Copy)]
pub(crate) enum Blocker {
    /// A blocking command, such as `BLPOP`.
    Waiter(WaiterId),
    /// `PUBSUB`, `CLIENT` or `SENTINEL`, which ask the other servers.
    Query,
}

/// The state that a connection shares with its server's waiters and subscribers.
#[derive(Default)]
pub(crate) struct Mailbox {
    /// The number by which the runtime knows the connection.
    pub number: usize,
    /// The mail that the connection hasn't taken yet.
    pub writer: Writer,
    /// The size of the commands that aren't answered yet, in bytes.
    pub pending: usize,
    /// When the latest of them was read. `None` once the connection has taken its answer.
    pub asked_at: Option<Instant>,
    pub blocked_by: Option<Blocker>,
    /// The client gets only the messages that were published in these.
    pub databases: DatabaseSet,
    /// The database that it had selected when it last subscribed.
    pub selected: u8,
    /// The database to which its subscriptions belong, if they are in a feed.
    pub feed: Option<u8>,
    /// Whether its subscriptions are only for the events of Sentinel.
    pub is_at_sentinel_port: bool,
    /// The names that the client has subscribed to.
    pub subscriptions: ByKind<BTreeSet<Bytes>>,
    /// Whether the client has left, or must be disconnected.
    pub is_closed: bool,
    /// Since when the subscriber has had much output that it hasn't read.
    pub behind_since: Option<Instant>,
}

impl Mailbox {
    pub(crate) fn is_subscribed(&self) -> bool {
        TopicKind::ALL.iter().any(|&kind| !self.subscriptions[kind].is_empty())
    }

    /// Returns whether the client's next command must wait until the earlier ones are answered.
    ///
    /// The hub confirms changes of subscriptions in order, so they can follow each other and share
    /// one catch-up. The connection itself may answer any other command, which would overtake them.
    pub(crate) fn holds_back<E>(&self, next: &Result<Parsed<'_>, E>) -> bool {
        let changes_subscriptions = match next {
            // Without a name after it, the command may be invalid. Its error must not overtake.
            Ok(Parsed::Command(words)) if words.len() > 1 => {
                SubscriptionCommand::find(&words[0]).is_some()
            }
            _ => false,
        };
        if changes_subscriptions && self.blocked_by.is_none() {
            self.pending > MAX_PENDING
        } else {
            self.pending > 0
        }
    }
}

/// Writes to mailboxes, and collects the connections that the runtime must wake for that.
#[derive(Default)]
pub(crate) struct Notifier {
    woken: Vec<usize>,
}

impl Notifier {
    /// Changes the mailbox of a client, unless it is closed.
    pub(crate) fn send(&mut self, client: &SharedMailbox, write: impl FnOnce(&mut Mailbox)) {
        let mut mailbox = client.borrow_mut();
        if mailbox.is_closed {
            return;
        }
        // A connection with earlier mail has been woken for that.
        if mailbox.writer.output.is_empty() {
            self.woken.push(mailbox.number);
        }
        write(&mut mailbox);
    }

    /// Answers the command that blocks a client.
    pub(crate) fn answer(&mut self, client: &SharedMailbox, write: impl FnOnce(&mut Writer)) {
        self.send(client, |mailbox| {
            mailbox.pending = 0;
            mailbox.blocked_by = None;
            write(&mut mailbox.writer);
        });
    }

    /// Closes a connection. It sends no error, because libraries reconnect only if it breaks.
    pub(crate) fn disconnect(&mut self, client: &SharedMailbox) {
        self.send(client, |mailbox| mailbox.is_closed = true);
    }

    /// Moves the numbers of the connections with new mail to the end of `clients`.
    #[inline]
    pub(crate) fn take_woken(&mut self, clients: &mut Vec<usize>) {
        if !self.woken.is_empty() {
            clients.append(&mut self.woken);
        }
    }
}
