//! Sits before the wires, where messages are still whole. It records the copies of each write, and
//! loses, repeats or changes messages as the [options](ClerkOptions) say.

use super::events;
use crate::case::{Case, ClerkOptions};
use crate::cluster::wires::{Content, Host, Packet, Stream, Wires};
use crate::planted::Planted;
use crate::reply::Reply;
use kvraft_server::link;
use kvraft_store::group::{GroupId, Membership};
use labrpc::{Rng, SimTime};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;
use std::time::Duration;

/// These errors speak only for the copy that they answer. A clerk counts its copies, and may act
/// on the refusal of all. So a refused copy is never delivered again, as TCP wouldn't do either.
const REFUSALS_OF_ONE_COPY: [&str; 4] =
    ["-NOTSENT", "-OOM", "-LOADING", "-ERR the store has just got groups"];

/// The key of a write, and the word that it appends.
pub(crate) type WriteId = (String, String);

/// What has become of the copies of a write.
#[derive(Default)]
#[expect(clippy::struct_excessive_bools, reason = "they don't depend on each other")]
pub(crate) struct Copies {
    /// The group of the latest pin.
    pub group: Option<u16>,
    /// Whether the latest reply to a pinned copy was `NOTSENT`.
    pub was_unreachable: bool,
    /// How many copies have no reply that tells whether they were done.
    pub in_doubt: usize,
    /// Whether a server has said that it doesn't remember the write.
    pub is_forgotten: bool,
    is_before_join: bool,
    has_lost_reply: bool,
    /// Each copy and each reply, for the text of a failure.
    log: String,
}

/// A copy that has no reply yet.
struct Unanswered {
    id: WriteId,
    bytes: Vec<u8>,
    /// Its slot and that slot's number, if it is pinned.
    pin: Option<(u16, u64)>,
}

pub(crate) struct Tap {
    options: ClerkOptions,
    planted: Option<Planted>,
    database: u8,
    group_size: usize,
    rng: Rng,
    groups: BTreeMap<GroupId, u16>,
    pub writes: BTreeMap<WriteId, Copies>,
    unanswered: BTreeMap<Stream, Unanswered>,
    /// The writes whose results are on their way to a clerk.
    replies: BTreeMap<Stream, WriteId>,
    /// The requests to deliver again, by their times.
    repeats: BTreeMap<(SimTime, Stream), Vec<u8>>,
    /// The open connections of repeated writes.
    echoes: BTreeSet<Stream>,
    last_echo: u64,
}

impl Tap {
    pub(crate) fn new(case: &Case) -> Self {
        Self {
            options: case.clerks.clone(),
            planted: case.planted.clone(),
            database: case.database_of(0),
            group_size: case.servers.into(),
            rng: Rng::stream(case.seed, [7, 0, 1]),
            groups: BTreeMap::new(),
            writes: BTreeMap::new(),
            unanswered: BTreeMap::new(),
            replies: BTreeMap::new(),
            repeats: BTreeMap::new(),
            echoes: BTreeSet::new(),
            last_echo: 0,
        }
    }

    pub(crate) fn is_idle(&self) -> bool {
        self.repeats.is_empty() && self.echoes.is_empty()
    }

    pub(crate) fn wake_at(&self) -> Option<SimTime> {
        self.repeats.first_key_value().map(|((at, _), _)| *at)
    }

    /// Sends the repeats that are due. A write gets a connection of its own.
    pub(crate) fn advance(&mut self, now: SimTime, wires: &mut Wires) {
        while let Some(first) = self.repeats.first_entry().filter(|it| it.key().0 <= now) {
            let ((_, stream), bytes) = first.remove_entry();
            if matches!(stream.opener, Host::Server(_)) {
                wires.note(events::REPEATED_BETWEEN);
                wires.send(now, stream.request(Content::Data(bytes)));
                continue;
            }
            wires.note(events::REPEATED_WRITE);
            self.last_echo += 1;
            let echo = Stream { opener: Host::Echo, number: self.last_echo, ..stream };
            let bytes = [format!("SELECT {}\r\n", self.database).into(), bytes].concat();
            for content in [Content::Open, Content::Data(bytes), Content::End] {
                wires.send(now, echo.request(content));
            }
            self.echoes.insert(echo);
        }
    }

    /// Notes that a reply has reached its clerk. The wires can still lose one that has passed here.
    pub(crate) fn on_arrival(&mut self, packet: &Packet) {
        if matches!(&packet.content, Content::Data(bytes) if bytes.ends_with(b"\n"))
            && let Some(id) = self.replies.remove(&packet.stream)
        {
            self.writes.entry(id).or_default().in_doubt -= 1;
        }
    }

    /// Adds the copies of a write to the text of a failure, if that names its word.
    pub(crate) fn explain(&self, key: &str, facts: &str) -> String {
        let write = self.writes.iter().find(|((of, word), _)| of == key && facts.contains(word));
        format!("in {key}, {facts}{}", write.map_or("", |(_, copies)| &copies.log))
    }

    pub(crate) fn on_echo(&mut self, packet: &Packet) {
        if matches!(packet.content, Content::End | Content::Reset) {
            self.echoes.remove(&packet.stream);
        }
    }

    pub(crate) fn send_for_clerk(&mut self, now: SimTime, packet: Packet, wires: &mut Wires) {
        let stream = packet.stream;
        // A clerk that closes a connection ignores the reply.
        self.replies.remove(&stream);
        if let Content::Data(bytes) = &packet.content {
            self.on_request(now, stream, bytes, wires);
        } else if let Some(copy) = self.unanswered.remove(&stream)
            && wires.has_faults
        {
            self.maybe_repeat(now, stream, &copy.bytes, self.options.repeated_writes);
        }
        wires.send(now, packet);
    }

    /// `membership` is that of the server's replica.
    pub(crate) fn send_for_server(
        &mut self,
        now: SimTime,
        mut packet: Packet,
        membership: Option<&Membership>,
        wires: &mut Wires,
    ) {
        if let (Some(membership), Host::Server(id)) = (membership, packet.sender()) {
            self.groups.insert(membership.me(), (id.index() / self.group_size) as u16);
        }
        let stream = packet.stream;
        match (&mut packet.content, stream.opener) {
            (Content::Data(bytes), Host::Clerk(_)) => {
                if let Some(Planted::ClerkReply(line)) = &self.planted
                    && self.unanswered.contains_key(&stream)
                    && bytes.starts_with(b":")
                {
                    *bytes = format!("{line}\r\n").into();
                }
                if self.loses_reply(now, stream, bytes, membership, wires) {
                    // A slot can move before the clerk notices that.
                    let delay = Duration::from_millis(self.rng.below(600));
                    return wires.send(now + delay, stream.reply(Content::Reset));
                }
            }
            (Content::Data(bytes), Host::Server(_)) if !packet.is_reply && wires.has_faults => {
                let chance = self.options.repeated_between_groups;
                if chance > 0 && !contains(bytes, link::COMMAND) {
                    self.maybe_repeat(now, stream, bytes, chance);
                }
            }
            _ => {}
        }
        wires.send(now, packet);
    }

    fn maybe_repeat(&mut self, now: SimTime, stream: Stream, bytes: &[u8], chance: u32) {
        if self.rng.chance(chance, 1_000) {
            let limit = *self.rng.pick(&[20, 300, 2_000]).expect("there are limits");
            let delay = Duration::from_millis(self.rng.below(limit));
            self.repeats.insert((now + delay, stream), bytes.into());
        }
    }

    fn on_request(&mut self, now: SimTime, stream: Stream, bytes: &[u8], wires: &mut Wires) {
        let words = first_command(bytes);
        let words: Vec<&str> = words.iter().map(String::as_str).collect();
        let (pin, command) = match &words[..] {
            ["ONCEAT", owner, slot, number, _, _, rest @ ..] => (Some((owner, slot, number)), rest),
            ["ONCE", _, _, rest @ ..] => (None, rest),
            _ => return,
        };
        let (["APPEND", key, word] | ["EVAL", _, _, key, word, ..]) = *command else { return };
        let id = (key.to_owned(), word.to_owned());
        let copies = self.writes.entry(id.clone()).or_default();
        copies.in_doubt += 1;
        let head = words[..=words.len() - command.len()].join(" ");
        let _ = write!(copies.log, "\n  {now} to {}: {head}", stream.server);
        if let Some((owner, ..)) = pin {
            let name = owner.strip_prefix('g').and_then(|it| u64::from_str_radix(it, 16).ok());
            if copies.is_before_join && name.is_some() {
                wires.note(events::FIRST_JOIN);
            }
            copies.is_before_join = name.is_none();
            copies.group = name.map_or(Some(0), |it| self.groups.get(&GroupId::new(it)).copied());
            if copies.group != Some((stream.server.index() / self.group_size) as u16) {
                wires.note(events::FORWARDED);
            }
        }
        let pin = pin.and_then(|(_, slot, number)| slot.parse().ok().zip(number.parse().ok()));
        self.unanswered.insert(stream, Unanswered { id, bytes: bytes.into(), pin });
    }

    /// Records the reply to a write, and returns whether it is lost.
    fn loses_reply(
        &mut self,
        now: SimTime,
        stream: Stream,
        reply: &[u8],
        membership: Option<&Membership>,
        wires: &mut Wires,
    ) -> bool {
        let Some(copy) = self.unanswered.remove(&stream) else { return false };
        let reply = String::from_utf8_lossy(reply.trim_ascii_end());
        let is_lost = wires.has_faults && self.rng.chance(self.options.lost_replies, 1_000);
        let is_refused = !is_lost && REFUSALS_OF_ONE_COPY.iter().any(|it| reply.starts_with(it));
        if wires.has_faults && !is_refused {
            self.maybe_repeat(now, stream, &copy.bytes, self.options.repeated_writes);
        }
        if !is_lost && !reply.starts_with("-UNKNOWN outcome: no majority") {
            self.replies.insert(stream, copy.id.clone());
        }
        let copies = self.writes.entry(copy.id).or_default();
        let verb = if is_lost { "lost from" } else { "from" };
        let _ = write!(copies.log, "\n  {now} {verb} {}: {reply:.50}", stream.server);
        let is_done = reply.starts_with(':');
        if !is_lost {
            copies.is_forgotten |= reply.starts_with("-UNKNOWN outcome: the servers remember");
        }
        if is_lost {
            copies.has_lost_reply |= is_done;
        } else if let Some((slot, number)) = copy.pin {
            copies.was_unreachable = reply.starts_with("-NOTSENT");
            let has_moved = membership.is_some_and(|it| it.slots().get(slot).place.number > number);
            if is_done && copies.has_lost_reply && has_moved {
                wires.note(events::RECALLED);
            } else if reply.starts_with("-REROUTE") {
                wires.note(events::REROUTED);
            } else if copies.was_unreachable {
                wires.note(events::NOT_SENT);
            }
        }
        is_lost
    }
}

fn first_command(mut bytes: &[u8]) -> Vec<String> {
    let Ok(Some(Reply::Array(words))) = Reply::parse(&mut bytes, &mut Vec::new()) else {
        panic!("a clerk sends whole commands");
    };
    let text = |word: Reply| match word {
        Reply::Bulk(word) => String::from_utf8_lossy(&word).into(),
        other => panic!("a clerk sends {other}"),
    };
    words.into_iter().map(text).collect()
}

fn contains(bytes: &[u8], word: &str) -> bool {
    bytes.windows(word.len()).any(|it| it == word.as_bytes())
}
