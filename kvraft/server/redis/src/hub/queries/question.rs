//! What servers ask each other about their clients, and how the answers add up.

use crate::clients::Selection;
use crate::glob::matches;
use crate::hub::subscribers::{Subscribers, after_star};
use crate::mailbox::TopicKind;
use crate::shared::Shared;
use crate::users::DatabaseSet;
use kvraft_host::resp::Writer;
use labgob::Bytes;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The [spaces](kvraft_store::calls::Message::space) of questions. The channel is the id
/// of the query. Version 0.8.0 ignores the last one.
const ABOUT_SUBSCRIBERS: u8 = 2;
const ABOUT_CLIENTS: u8 = 4;
const ABOUT_SOME_SUBSCRIBERS: u8 = 5;

/// How many bytes a server compares for a question.
const MAX_COMPARED: usize = 64 << 20;

/// For this limit and that of an answer, each name counts this many bytes more than its length.
const NAME_COST: usize = 16;

const TOO_MUCH: &str = "ERR a server would have to return more than 4 MiB of names in half a \
    second, or compare more than 64 MiB. Use a narrower pattern with a single * at its end, or ask \
    for fewer channels";

const TOO_MANY_CLIENTS: &str = "ERR a server would have to list more than 4 MiB of clients in half \
    a second. Ask less often, or add TYPE or ID";

/// The answer of a server, or their sum: the number of subscribers of each name, a line for each
/// listed client, or the number of killed clients under an empty name.
pub(super) type Counts = BTreeMap<Bytes, usize>;

#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum ClientAction {
    List,
    Kill,
    /// The old form of `CLIENT KILL`, which has another reply.
    KillOne,
}

pub(crate) enum Question {
    /// The words after `PUBSUB`, and the databases whose subscribers the asker may see.
    Subscribers(Vec<Bytes>, DatabaseSet),
    Clients(Selection, ClientAction),
}

impl Question {
    /// Returns the space and the payload of its message.
    pub(super) fn encode(&self) -> (u8, Vec<u8>) {
        match self {
            Self::Subscribers(words, DatabaseSet::ALL) => {
                (ABOUT_SUBSCRIBERS, labgob::encode(words))
            }
            Self::Subscribers(words, among) => {
                (ABOUT_SOME_SUBSCRIBERS, labgob::encode(&(words, among)))
            }
            Self::Clients(selection, action) => {
                (ABOUT_CLIENTS, labgob::encode(&(selection, action)))
            }
        }
    }

    pub(super) fn decode(space: u8, payload: &[u8]) -> Option<Self> {
        match space {
            ABOUT_SUBSCRIBERS => {
                Some(Self::Subscribers(labgob::decode(payload).ok()?, DatabaseSet::ALL))
            }
            ABOUT_SOME_SUBSCRIBERS => {
                let (words, among) = labgob::decode(payload).ok()?;
                Some(Self::Subscribers(words, among))
            }
            ABOUT_CLIENTS => {
                let (selection, action) = labgob::decode(payload).ok()?;
                Some(Self::Clients(selection, action))
            }
            _ => None,
        }
    }

    pub(super) fn kills(&self) -> bool {
        matches!(self, Self::Clients(_, ClientAction::Kill | ClientAction::KillOne))
    }

    /// Answers for this server, and kills its selected clients but the asker. Returns `None` if the
    /// answer would take more than `room` bytes, or the search too long.
    pub(super) fn answer(
        &self,
        subscribers: &Subscribers,
        shared: &Shared,
        mut room: usize,
    ) -> Option<Counts> {
        let (selection, action) = match self {
            Self::Subscribers(words, among) => {
                return count_subscribers(subscribers, *among, words, room);
            }
            Self::Clients(selection, action) => (selection, *action),
        };
        let mut selected = shared.select_clients(selection);
        if action != ClientAction::List {
            let count = selected.len();
            selected.retain(|slot| shared.clients.borrow()[*slot].id != selection.asker);
            shared.kill(&selected);
            return Some(Counts::from([(Bytes::default(), count)]));
        }
        let (mut lines, time_of_day) = (Counts::new(), shared.own_time_of_day());
        for slot in selected {
            let line = shared.clients.borrow()[slot].describe(time_of_day, shared.now());
            room = room.checked_sub(line.len() + NAME_COST)?;
            lines.insert(line.as_str().into(), 1);
        }
        Some(lines)
    }

    /// Writes the reply to a question about clients, without asking the other servers.
    pub(crate) fn answer_alone(&self, shared: &Shared, writer: &mut Writer) {
        let counts = self.answer(&Subscribers::default(), shared, usize::MAX);
        self.finish(counts.as_ref(), 0, shared, writer);
    }

    /// Writes the reply, after `silent` servers have given no answer. Only now is the asker
    /// killed, if it has asked for that.
    pub(super) fn finish(
        &self,
        counts: Option<&Counts>,
        silent: usize,
        shared: &Shared,
        writer: &mut Writer,
    ) {
        match (self, counts) {
            (Self::Subscribers(..), None) => writer.error(TOO_MUCH),
            (Self::Subscribers(words, _), Some(counts)) => write_subscribers(words, counts, writer),
            (Self::Clients(..), None) => writer.error(TOO_MANY_CLIENTS),
            (Self::Clients(_, ClientAction::List), Some(lines)) => write_clients(lines, writer),
            (Self::Clients(selection, action), Some(counts)) => {
                let count: usize = counts.values().sum();
                // An id or an address means one client. Any other may be at a silent server.
                let has_found_all =
                    count > 0 && (selection.ids.is_some() || selection.address.is_some());
                match (action, count) {
                    _ if silent > 0 && !has_found_all => writer.error(&format!(
                        "UNKNOWN outcome: {count} clients are disconnected, but {silent} of the \
                         servers didn't answer in time, and may still disconnect theirs: see \
                         'kvraft status'"
                    )),
                    (ClientAction::KillOne, 0) => writer.error("ERR No such client"),
                    (ClientAction::KillOne, _) => writer.status("OK"),
                    (_, count) => writer.count(count),
                }
                let mut asker = shared.select_clients(selection);
                asker.retain(|slot| shared.clients.borrow()[*slot].id == selection.asker);
                shared.kill(&asker);
            }
        }
    }
}

/// Writes the lines in the order of the ids with which they begin.
fn write_clients(lines: &Counts, writer: &mut Writer) {
    let mut lines: Vec<&[u8]> = lines.keys().map(|line| &**line).collect();
    // They are sorted as texts, so a shorter id only has to come before a longer one.
    lines.sort_by_key(|line| line.iter().position(|byte| *byte == b' '));
    writer.text(&String::from_utf8_lossy(&lines.concat()));
}

fn write_subscribers(question: &[Bytes], counts: &Counts, writer: &mut Writer) {
    let (subcommand, names) = question.split_first().expect("PUBSUB has a subcommand");
    match &*subcommand.to_ascii_lowercase() {
        b"numpat" => writer.count(counts.len()),
        b"channels" | b"shardchannels" => writer.bulks(&counts.keys().collect::<Vec<_>>()),
        _ => {
            writer.array(2 * names.len());
            for name in names {
                writer.bulk(name);
                writer.count(counts.get(name).copied().unwrap_or(0));
            }
        }
    }
}

fn count_subscribers(
    subscribers: &Subscribers,
    among: DatabaseSet,
    question: &[Bytes],
    room: usize,
) -> Option<Counts> {
    let (subcommand, names) = question.split_first()?;
    let pattern = names.first().map_or(&b"*"[..], |it| it);
    match &*subcommand.to_ascii_lowercase() {
        b"numsub" => count_named(subscribers, among, TopicKind::Channel, names, room),
        b"shardnumsub" => count_named(subscribers, among, TopicKind::ShardChannel, names, room),
        // It returns the patterns themselves, so that one with subscribers at two servers counts
        // once.
        b"numpat" => count_matching(subscribers, among, TopicKind::Pattern, pattern, room),
        b"shardchannels" => {
            count_matching(subscribers, among, TopicKind::ShardChannel, pattern, room)
        }
        _ => count_matching(subscribers, among, TopicKind::Channel, pattern, room),
    }
}

fn count_named(
    subscribers: &Subscribers,
    among: DatabaseSet,
    kind: TopicKind,
    names: &[Bytes],
    mut room: usize,
) -> Option<Counts> {
    let mut counts = Counts::new();
    for name in names {
        let count = subscribers.count_subscribers(kind, name, among);
        if count > 0 {
            room = room.checked_sub(name.len() + NAME_COST)?;
            counts.insert(name.clone(), count);
        }
    }
    Some(counts)
}

fn count_matching(
    subscribers: &Subscribers,
    among: DatabaseSet,
    kind: TopicKind,
    pattern: &[u8],
    mut room: usize,
) -> Option<Counts> {
    // Each byte after the first star may be compared with each byte of a name.
    let repeated = after_star(pattern);
    let mut compared = 0;
    for name in subscribers.topics(kind) {
        compared += pattern.len() + repeated * name.len() + NAME_COST;
        if compared > MAX_COMPARED {
            return None;
        }
    }
    let mut found = Vec::new();
    for name in subscribers.topics(kind).filter(|name| matches(pattern, name)) {
        let count = subscribers.count_subscribers(kind, name, among);
        if count > 0 {
            room = room.checked_sub(name.len() + NAME_COST)?;
            found.push((name.clone(), count));
        }
    }
    Some(Counts::from_iter(found))
}
