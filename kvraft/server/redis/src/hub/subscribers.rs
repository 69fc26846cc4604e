//! The subscriptions of a server's clients.
//!
//! Each subscription is in two tables: by its name here, to deliver a message, and in the mailbox
//! of its client, to end all subscriptions of that client.

use crate::glob::matches;
use crate::mailbox::{ByKind, Mailbox, Notifier, SharedMailbox, SubscriptionCommand, TopicKind};
use crate::sentinel::FAILOVER_TOPICS;
use crate::shared::Shared;
use crate::users::DatabaseSet;
use kvraft_host::resp::{Arguments, Writer};
use kvraft_store::calls::Message;
use labgob::Bytes;
use std::collections::{BTreeMap, VecDeque};
use std::mem;

/// The largest length of the name of a channel, in bytes.
pub(crate) const MAX_CHANNEL: usize = 1 << 10;

/// The [space](Message::space) of the channels of `PUBLISH`.
pub(crate) const CHANNELS: u8 = 0;

/// The [space](Message::space) of the channels of `SPUBLISH`.
pub(crate) const SHARD_CHANNELS: u8 = 1;

const MAX_SUBSCRIPTIONS: usize = 1_000_000;

/// How much a byte after the first star counts. It may be compared with each byte of a channel.
const AFTER_STAR: usize = 16;

/// The largest [weight] of all different patterns. Each message is compared with all of them.
const MAX_PATTERN_WEIGHT: usize = 256 << 10;

/// How the channels of keyspace notifications begin, and the usual pattern for all of them.
const NOTIFICATIONS: [&[u8]; 3] = [b"__keyspace", b"__keyevent", b"__key*"];

const NO_NOTIFICATIONS: &str =
    "ERR this store sends no keyspace notifications: read the keys from time to time instead";

/// A client that gets a message.
pub(crate) struct Receiver {
    pub client: SharedMailbox,
    /// The pattern that matches the channel. `None` if the client has subscribed to the channel.
    pub pattern: Option<Bytes>,
}

/// The subscribers of one name, by the numbers of their connections.
type Clients = BTreeMap<usize, SharedMailbox>;

#[derive(Default)]
pub(crate) struct Subscribers {
    /// The clients of each name. No name is without clients.
    topics: ByKind<BTreeMap<Bytes, Clients>>,
    subscriptions: usize,
    pattern_weight: usize,
}

impl Subscribers {
    pub(crate) fn is_empty(&self) -> bool {
        self.subscriptions == 0
    }

    /// Returns the names of a kind that have subscribers.
    pub(crate) fn topics(&self, kind: TopicKind) -> impl ExactSizeIterator<Item = &Bytes> {
        self.topics[kind].keys()
    }

    /// Returns how many clients of these databases have subscribed to exactly this name.
    pub(crate) fn count_subscribers(
        &self,
        kind: TopicKind,
        name: &[u8],
        among: DatabaseSet,
    ) -> usize {
        let Some(clients) = self.topics[kind].get(name) else { return 0 };
        if among == DatabaseSet::ALL {
            return clients.len();
        }
        clients.values().filter(|it| among.contains(it.borrow().selected)).count()
    }

    /// Returns how many subscriptions were made in a database, other than those to a Sentinel.
    pub(crate) fn count_in(&self, database: u8) -> usize {
        let topics = TopicKind::ALL.iter().flat_map(|kind| &self.topics[*kind]);
        let clients = topics.flat_map(|(_, clients)| clients.values()).map(|it| it.borrow());
        let is_of_sentinel = |it: &Mailbox| {
            let ByKind { channels, patterns, .. } = &it.subscriptions;
            FAILOVER_TOPICS.iter().any(|name| channels.contains(*name) || patterns.contains(*name))
        };
        clients.filter(|it| it.selected == database && !is_of_sentinel(it)).count()
    }

    /// Returns how often a message that is published in a database would be delivered.
    pub(crate) fn count_receivers(&self, database: u8, space: u8, channel: &[u8]) -> usize {
        let mut count = 0;
        self.for_each_match(space, channel, |clients, _| {
            count += clients.values().filter(|it| it.borrow().databases.contains(database)).count();
        });
        count
    }

    /// Appends a receiver for each subscription that matches a message, if its user may read the
    /// database in which the message was published.
    pub(crate) fn append_receivers(
        &self,
        message: &Message,
        database: u8,
        shared: &Shared,
        receivers: &mut VecDeque<Receiver>,
    ) {
        self.for_each_match(message.space, &message.channel, |clients, pattern| {
            for client in clients.values() {
                let mailbox = client.borrow();
                if mailbox.databases.contains(database) {
                    if mailbox.selected != database {
                        shared.count_crossing_message();
                    }
                    let (client, pattern) = (client.clone(), pattern.cloned());
                    receivers.push_back(Receiver { client, pattern });
                }
            }
        });
    }

    /// Delivers a message of this server at once, to users of all databases.
    pub(crate) fn announce(&self, message: &Message, notifier: &mut Notifier) {
        self.for_each_match(message.space, &message.channel, |clients, pattern| {
            for client in clients.values() {
                notifier.send(client, |it| write_message(&mut it.writer, message, pattern));
            }
        });
    }

    /// Returns about how many bytes it compares to match a channel with all patterns.
    pub(crate) fn matching_cost(&self, channel: &[u8]) -> usize {
        self.pattern_weight * (1 + channel.len() / AFTER_STAR)
    }

    /// Visits the subscribers of a channel, and then those of each pattern that matches it.
    fn for_each_match(
        &self,
        space: u8,
        channel: &[u8],
        mut visit: impl FnMut(&Clients, Option<&Bytes>),
    ) {
        let kind = match space {
            CHANNELS => TopicKind::Channel,
            SHARD_CHANNELS => TopicKind::ShardChannel,
            // The servers use the other spaces among themselves.
            _ => return,
        };
        if let Some(clients) = self.topics[kind].get(channel) {
            visit(clients, None);
        }
        // The leader refuses a longer channel, so the slow comparisons would be in vain.
        if kind == TopicKind::Channel && channel.len() <= MAX_CHANNEL {
            for (pattern, clients) in &self.topics.patterns {
                if matches(pattern, channel) {
                    visit(clients, Some(pattern));
                }
            }
        }
    }

    /// Does a command that subscribes or unsubscribes, and confirms each of its names.
    pub(crate) fn change(
        &mut self,
        client: &SharedMailbox,
        arguments: Arguments<'_>,
        notifier: &mut Notifier,
    ) {
        let command =
            SubscriptionCommand::find(&arguments[0]).expect("the command table has these names");
        notifier.send(client, |mailbox| {
            mailbox.pending -= arguments.size();
            let names = arguments.from(1).map(Bytes::from).collect();
            if command.subscribes {
                self.subscribe(client, mailbox, command, names);
            } else {
                self.unsubscribe(mailbox, command, names);
            }
        });
    }

    fn subscribe(
        &mut self,
        client: &SharedMailbox,
        mailbox: &mut Mailbox,
        command: SubscriptionCommand,
        names: Vec<Bytes>,
    ) {
        if let Err(error) = self.check_new(command.kind, &names) {
            mailbox.writer.error(&error);
            return;
        }
        for name in names {
            if mailbox.subscriptions[command.kind].insert(name.clone()) {
                self.insert(command.kind, &name, mailbox.number, client);
            }
            confirm(mailbox, command, Some(&name));
        }
    }

    /// Ends the subscriptions with these names. Without names, it ends all of the command's kind.
    fn unsubscribe(
        &mut self,
        mailbox: &mut Mailbox,
        command: SubscriptionCommand,
        mut names: Vec<Bytes>,
    ) {
        if names.is_empty() {
            names.extend(mailbox.subscriptions[command.kind].iter().cloned());
        }
        if names.is_empty() {
            confirm(mailbox, command, None);
        }
        for name in names {
            if mailbox.subscriptions[command.kind].remove(&name) {
                self.remove(command.kind, &name, mailbox.number);
            }
            confirm(mailbox, command, Some(&name));
        }
    }

    /// Checks that a client may subscribe to all these names. Fails with the text of an error.
    fn check_new(&self, kind: TopicKind, names: &[Bytes]) -> Result<(), String> {
        // Such a subscription would never fire. After an error, a program can poll instead.
        if names.iter().any(|name| NOTIFICATIONS.iter().any(|start| name.starts_with(start))) {
            return Err(NO_NOTIFICATIONS.into());
        }
        if let Some(length) = names.iter().map(|name| name.len()).find(|it| *it > MAX_CHANNEL) {
            return Err(format!("ERR the name has {length} bytes, but the limit is {MAX_CHANNEL}"));
        }
        if self.subscriptions + names.len() > MAX_SUBSCRIPTIONS {
            return Err(format!(
                "ERR a server can have {MAX_SUBSCRIPTIONS} subscriptions: end some, or use another \
                 server"
            ));
        }
        if kind == TopicKind::Pattern {
            let new = names.iter().filter(|name| !self.topics.patterns.contains_key(*name));
            let added: usize = new.map(|pattern| weight(pattern)).sum();
            if self.pattern_weight + added > MAX_PATTERN_WEIGHT {
                return Err(format!(
                    "ERR the patterns of a server's subscribers can have {MAX_PATTERN_WEIGHT} \
                     bytes, where one after a star counts {AFTER_STAR}: subscribe to channels \
                     instead"
                ));
            }
        }
        Ok(())
    }

    fn insert(&mut self, kind: TopicKind, name: &Bytes, number: usize, client: &SharedMailbox) {
        let clients = self.topics[kind].entry(name.clone()).or_default();
        if kind == TopicKind::Pattern && clients.is_empty() {
            self.pattern_weight += weight(name);
        }
        clients.insert(number, client.clone());
        self.subscriptions += 1;
    }

    fn remove(&mut self, kind: TopicKind, name: &Bytes, number: usize) {
        let clients = self.topics[kind].get_mut(name).expect("a subscription is in both tables");
        clients.remove(&number);
        self.subscriptions -= 1;
        if clients.is_empty() {
            self.topics[kind].remove(name);
            if kind == TopicKind::Pattern {
                self.pattern_weight -= weight(name);
            }
        }
    }

    /// Ends all subscriptions of a client, without confirmations.
    pub(crate) fn leave(&mut self, mailbox: &mut Mailbox) {
        for kind in TopicKind::ALL {
            for name in mem::take(&mut mailbox.subscriptions[kind]) {
                self.remove(kind, &name, mailbox.number);
            }
        }
    }

    /// Disconnects all subscribers, because they may miss a message.
    pub(crate) fn disconnect(&mut self, notifier: &mut Notifier) {
        let topics = mem::take(self).topics;
        for kind in TopicKind::ALL {
            for client in topics[kind].values().flat_map(Clients::values) {
                client.borrow_mut().subscriptions = ByKind::default();
                notifier.disconnect(client);
            }
        }
    }
}

/// Returns how many bytes follow the first star.
pub(crate) fn after_star(pattern: &[u8]) -> usize {
    match pattern.iter().position(|byte| *byte == b'*') {
        Some(star) => pattern.len() - star - 1,
        None => 0,
    }
}

/// Returns the length of a pattern, where each byte after the first star counts [`AFTER_STAR`].
fn weight(pattern: &[u8]) -> usize {
    pattern.len() + (AFTER_STAR - 1) * after_star(pattern)
}

/// Begins a push of RESP3, or the array that stands for it in RESP2. `length` is a single digit,
/// and counts `label` as the first element.
fn begin_push(writer: &mut Writer, length: u8, label: &str) {
    let marker = if writer.is_resp3 { b'>' } else { b'*' };
    writer.output.extend([marker, b'0' + length, b'\r', b'\n']);
    writer.bulk(label.as_bytes());
}

/// Confirms the change of one name, with the number of subscriptions that the client has then.
fn confirm(mailbox: &mut Mailbox, command: SubscriptionCommand, name: Option<&Bytes>) {
    let Mailbox { writer, subscriptions, .. } = mailbox;
    begin_push(writer, 3, command.name);
    match name {
        Some(name) => writer.bulk(name),
        None => writer.null(),
    }
    // Redis counts shard channels apart from the others.
    writer.count(match command.kind {
        TopicKind::ShardChannel => subscriptions.shard_channels.len(),
        TopicKind::Channel | TopicKind::Pattern => {
            subscriptions.channels.len() + subscriptions.patterns.len()
        }
    });
}

/// Writes a message for a subscriber of its channel, or of `pattern`.
pub(crate) fn write_message(writer: &mut Writer, message: &Message, pattern: Option<&Bytes>) {
    if let Some(pattern) = pattern {
        begin_push(writer, 4, "pmessage");
        writer.bulk(pattern);
    } else if message.space == CHANNELS {
        begin_push(writer, 3, "message");
    } else {
        begin_push(writer, 3, "smessage");
    }
    writer.bulk(&message.channel);
    writer.bulk(&message.payload);
}
