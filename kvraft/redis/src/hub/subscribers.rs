//! The subscriptions of a server's clients.

use super::errands::Errands;
use crate::glob::matches;
use crate::mailbox::{Address, Mailbox, SUBSCRIBING, subscribing};
use kvraft::store::calls::Message;
use labgob::Bytes;
use replicated::resp::{Arguments, Writer};
use std::collections::BTreeMap;
use std::mem;

/// The largest length of the name of a channel.
pub const MAX_CHANNEL: usize = 1 << 10;

/// The space of the channels of `PUBLISH`.
pub const CHANNELS: u8 = 0;

/// The space of the channels of `SPUBLISH`.
pub const SHARD_CHANNELS: u8 = 1;

/// The table of patterns. Those of channels have the numbers of their spaces.
pub const PATTERNS: usize = 2;

const MAX_SUBSCRIPTIONS: usize = 1_000_000;

/// How much a byte after the first star counts. It may be compared with each byte of a channel.
pub const AFTER_STAR: usize = 16;

/// The [weight] of all different patterns. Each message is compared with all of them.
const MAX_PATTERN_BYTES: usize = 256 << 10;

/// How the channels of keyspace notifications begin, and the usual pattern for all of them.
const NOTIFICATIONS: [&[u8]; 3] = [b"__keyspace", b"__keyevent", b"__key*"];

const NO_NOTIFICATIONS: &str =
    "ERR this store sends no keyspace notifications: read the keys from time to time instead";

/// A client that gets a message, and the pattern by which it does.
pub type Receiver = (Address, Option<Bytes>);

type Clients = BTreeMap<usize, Address>;

#[derive(Default)]
pub struct Subscribers {
    /// The clients of each name, in the order of [`SUBSCRIBING`].
    pub tables: [BTreeMap<Bytes, Clients>; 3],
    count: usize,
    pub pattern_bytes: usize,
}

impl Subscribers {
    pub fn is_empty(&self) -> bool {
        self.count == 0
    }

    fn matching<'a>(
        &'a self,
        space: u8,
        channel: &'a [u8],
    ) -> impl Iterator<Item = (&'a Clients, Option<&'a Bytes>)> {
        let named = self.tables[..PATTERNS].get(usize::from(space)).and_then(|it| it.get(channel));
        let patterns = self.tables[PATTERNS]
            .iter()
            .take_while(move |_| space == CHANNELS && channel.len() <= MAX_CHANNEL);
        let patterns = patterns
            .filter(|it| matches(it.0, channel))
            .map(|(pattern, clients)| (clients, Some(pattern)));
        named.map(|clients| (clients, None)).into_iter().chain(patterns)
    }

    /// Returns how often a message would be delivered.
    pub fn count(&self, space: u8, channel: &[u8]) -> usize {
        self.matching(space, channel).map(|it| it.0.len()).sum()
    }

    pub fn receivers<'a>(&'a self, message: &'a Message) -> impl Iterator<Item = Receiver> {
        let matching = self.matching(message.space, &message.channel);
        matching.flat_map(|(clients, pattern)| {
            clients.values().map(move |it| (it.clone(), pattern.cloned()))
        })
    }

    /// Does a command that subscribes or unsubscribes, and confirms it.
    pub fn change(&mut self, client: &Address, arguments: Arguments<'_>, errands: &mut Errands) {
        let (table, adds) =
            subscribing(&arguments[0]).expect("the table of commands has these names");
        errands.mail(client, |mailbox| {
            mailbox.pending -= arguments.size();
            let mut names: Vec<Bytes> = arguments.from(1).map(Bytes::from).collect();
            if adds && let Some(error) = self.refusal(table, &names) {
                return mailbox.writer.error(&error);
            }
            if names.is_empty() {
                names.extend(mailbox.subscriptions[table].iter().cloned());
            }
            if names.is_empty() {
                confirm(mailbox, table, adds, None);
            }
            for name in names {
                if adds && mailbox.subscriptions[table].insert(name.clone()) {
                    let clients = self.tables[table].entry(name.clone()).or_default();
                    self.pattern_bytes +=
                        if table == PATTERNS && clients.is_empty() { weight(&name) } else { 0 };
                    clients.insert(mailbox.number, client.clone());
                    self.count += 1;
                } else if !adds && mailbox.subscriptions[table].remove(&name) {
                    self.remove(table, &name, mailbox.number);
                }
                confirm(mailbox, table, adds, Some(&name));
            }
        });
    }

    fn refusal(&self, table: usize, names: &[Bytes]) -> Option<String> {
        let new_patterns =
            names.iter().filter(|it| table == PATTERNS && !self.tables[table].contains_key(*it));
        Some(if names.iter().any(|it| NOTIFICATIONS.iter().any(|start| it.starts_with(start))) {
            NO_NOTIFICATIONS.into()
        } else if let Some(long) = names.iter().find(|it| it.len() > MAX_CHANNEL) {
            format!("ERR the name has {} bytes, but the limit is {MAX_CHANNEL}", long.len())
        } else if self.count + names.len() > MAX_SUBSCRIPTIONS {
            format!(
                "ERR a server can have {MAX_SUBSCRIPTIONS} subscriptions: end some, or use another server"
            )
        } else if self.pattern_bytes + new_patterns.map(|it| weight(it)).sum::<usize>()
            > MAX_PATTERN_BYTES
        {
            format!(
                "ERR the patterns of a server's subscribers can have {MAX_PATTERN_BYTES} bytes, where one after a star counts {AFTER_STAR}: subscribe to channels instead"
            )
        } else {
            return None;
        })
    }

    fn remove(&mut self, table: usize, name: &Bytes, number: usize) {
        let clients = self.tables[table].get_mut(name).expect("a subscription is in both tables");
        clients.remove(&number);
        self.count -= 1;
        if clients.is_empty() {
            self.tables[table].remove(name);
            self.pattern_bytes -= if table == PATTERNS { weight(name) } else { 0 };
        }
    }

    pub fn leave(&mut self, mailbox: &mut Mailbox) {
        for (table, names) in mem::take(&mut mailbox.subscriptions).iter().enumerate() {
            for name in names {
                self.remove(table, name, mailbox.number);
            }
        }
    }

    /// Disconnects all subscribers, because they may miss a message.
    pub fn disconnect(&mut self, errands: &mut Errands) {
        for client in
            mem::take(self).tables.iter().flat_map(BTreeMap::values).flat_map(Clients::values)
        {
            client.borrow_mut().subscriptions = Default::default();
            errands.disconnect(client);
        }
    }
}

/// Returns how many bytes follow the first star.
pub fn after_star(pattern: &[u8]) -> usize {
    pattern.splitn(2, |it| *it == b'*').nth(1).map_or(0, <[u8]>::len)
}

fn weight(pattern: &[u8]) -> usize {
    pattern.len() + (AFTER_STAR - 1) * after_star(pattern)
}

/// Begins something that the client hasn't asked for just now.
fn push(writer: &mut Writer, length: u8, kind: &str) {
    writer.output.extend([if writer.is_resp3 { b'>' } else { b'*' }, b'0' + length, b'\r', b'\n']);
    writer.bulk(kind.as_bytes());
}

fn confirm(
    Mailbox { writer, subscriptions, .. }: &mut Mailbox,
    table: usize,
    adds: bool,
    name: Option<&Bytes>,
) {
    push(writer, 3, SUBSCRIBING[table][usize::from(!adds)]);
    match name {
        Some(name) => writer.bulk(name),
        None => writer.null(),
    }
    let [channels, shards, patterns] = subscriptions;
    writer.count(if table == usize::from(SHARD_CHANNELS) {
        shards.len()
    } else {
        channels.len() + patterns.len()
    });
}

pub fn write_message(writer: &mut Writer, message: &Message, pattern: Option<&Bytes>) {
    match pattern {
        Some(_) => push(writer, 4, "pmessage"),
        None => push(writer, 3, if message.space == CHANNELS { "message" } else { "smessage" }),
    }
    for part in pattern.into_iter().chain([&message.channel, &message.payload]) {
        writer.bulk(part);
    }
}
