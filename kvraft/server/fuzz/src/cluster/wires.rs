//! Connections as TCP has them: bytes arrive in order, in any pieces and after any time, or the
//! connection breaks.

use crate::case::{Case, Limits, Streams};
use labrpc::{NodeId, Rng, SimTime};
use std::collections::BTreeMap;
use std::collections::btree_map::OccupiedEntry;
use std::ops::Range;
use std::time::Duration;

const DELAY: Range<Duration> = Duration::from_micros(50)..Duration::from_millis(1);
const STALL: Range<Duration> = Duration::ZERO..Duration::from_millis(1_500);

/// How late bytes can arrive that were on their way when their connection broke.
const STRAGGLING: Range<Duration> = Duration::ZERO..Duration::from_millis(400);

/// For how long a server keeps messages for the subscribers at other groups.
const MESSAGE_AGE: Duration = Duration::from_secs(12);

/// The note for a reply that takes [`MESSAGE_AGE`] on a link between groups.
pub(crate) const OCCUPIED_LINK: &str = "a reply occupies a link";

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Host {
    Server(NodeId),
    Client(usize),
    Admin,
    Clerk(usize),
    /// Delivers the writes of clerks again.
    Echo,
    /// A clerk of a measurement.
    Writer(usize),
}

/// A connection to the port for clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Stream {
    pub opener: Host,
    pub server: NodeId,
    /// The opener uses it only once.
    pub number: u64,
}

pub(crate) struct Packet {
    pub stream: Stream,
    /// Whether it goes to the opener.
    pub is_reply: bool,
    pub content: Content,
}

pub(crate) enum Content {
    /// Asks for the connection, or accepts it.
    Open,
    Data(Vec<u8>),
    /// The sender has closed its direction.
    End,
    /// The connection is gone.
    Reset,
}

impl Stream {
    pub(crate) fn request(self, content: Content) -> Packet {
        Packet { stream: self, is_reply: false, content }
    }

    pub(crate) fn reply(self, content: Content) -> Packet {
        Packet { stream: self, is_reply: true, content }
    }
}

impl Packet {
    pub(crate) fn sender(&self) -> Host {
        if self.is_reply { Host::Server(self.stream.server) } else { self.stream.opener }
    }

    pub(crate) fn receiver(&self) -> Host {
        if self.is_reply { self.stream.opener } else { Host::Server(self.stream.server) }
    }
}

/// Returns the address of a server. It is valid, but nothing ever connects to it.
pub(crate) fn address(server: NodeId) -> String {
    format!("n{}.invalid:1", server.index())
}

pub(crate) fn server_at(address: &str) -> NodeId {
    let number = address.strip_prefix('n').and_then(|it| it.split_once('.')?.0.parse().ok());
    NodeId::new(number.expect("servers know only the addresses of each other"))
}

pub(crate) struct Wires {
    rng: Rng,
    chances: Streams,
    limits: Limits,
    /// Whether connections stall and break.
    pub has_faults: bool,
    /// When the last packet of each direction arrives, for the connections that haven't ended.
    streams: BTreeMap<Stream, [SimTime; 2]>,
    packets: BTreeMap<(SimTime, u64), Packet>,
    sent: u64,
    switched_off: Vec<NodeId>,
    pub notes: BTreeMap<&'static str, u64>,
}

impl Wires {
    pub(crate) fn new(case: &Case) -> Self {
        Self {
            rng: Rng::stream(case.seed, [2, 0, 0]),
            chances: case.streams,
            limits: case.limits,
            has_faults: false,
            streams: BTreeMap::new(),
            packets: BTreeMap::new(),
            sent: 0,
            switched_off: Vec::new(),
            notes: BTreeMap::new(),
        }
    }

    pub(crate) fn note(&mut self, event: &'static str) {
        *self.notes.entry(event).or_default() += 1;
    }

    pub(crate) fn next_arrival(&self) -> Option<SimTime> {
        self.packets.first_key_value().map(|((at, _), _)| *at)
    }

    pub(crate) fn take_arrived(&mut self, now: SimTime) -> Option<Packet> {
        self.packets.first_entry().filter(|first| first.key().0 <= now).map(OccupiedEntry::remove)
    }

    pub(crate) fn send(&mut self, now: SimTime, packet: Packet) {
        let Packet { stream, is_reply, .. } = packet;
        match packet.content {
            Content::Data(bytes) => return self.send_bytes(now, stream, is_reply, bytes),
            Content::Reset => return self.end(stream, now),
            Content::Open if !is_reply && self.is_impossible(stream) => {
                return self.refuse_new(now, stream);
            }
            Content::Open if !is_reply => drop(self.streams.insert(stream, [now; 2])),
            Content::Open | Content::End => {}
        }
        self.push(now, packet);
    }

    fn send_bytes(&mut self, now: SimTime, stream: Stream, is_reply: bool, mut bytes: Vec<u8>) {
        let Streams { cuts, stalls, breaks } = self.chances;
        let packet = |bytes| Packet { stream, is_reply, content: Content::Data(bytes) };
        let is_client = matches!(stream.opener, Host::Client(_) | Host::Clerk(_) | Host::Echo);
        if self.has_faults && self.rng.chance(breaks, if is_client { 4_000 } else { 1_000 }) {
            let is_whole = self.rng.chance(1, 2);
            if !is_whole {
                bytes.truncate(self.rng.below(bytes.len() as u64 + 1) as usize);
            }
            if is_reply && !is_whole && !is_client {
                self.note("link breaks in a reply");
            }
            let delay = self.rng.duration(&STRAGGLING) * u32::from(self.rng.chance(1, 2));
            self.push(now + delay, packet(bytes));
            return self.end(stream, now);
        }
        if is_reply && !is_client && self.limits.is_slow_message(bytes.len()) {
            let mut at = now;
            for part in bytes.chunks(2 * self.limits.sizes().piece) {
                at = at + self.limits.time_for(part.len());
                self.push(at, packet(part.to_vec()));
            }
            if at >= now + MESSAGE_AGE {
                self.note(OCCUPIED_LINK);
            }
            return;
        }
        while !bytes.is_empty() {
            let is_cut = self.rng.chance(cuts, 1_000);
            let length =
                bytes.len() - usize::from(is_cut) * self.rng.below(bytes.len() as u64) as usize;
            let rest = bytes.split_off(length);
            let is_late = self.has_faults && self.rng.chance(stalls, 1_000);
            let delay = if is_late { self.rng.duration(&STALL) } else { Duration::ZERO };
            self.push(now + delay, packet(std::mem::replace(&mut bytes, rest)));
        }
    }

    /// Lets a packet arrive soon after `at`, and after all earlier ones.
    fn push(&mut self, at: SimTime, packet: Packet) {
        let Some(last) = self.streams.get_mut(&packet.stream) else { return };
        let last = &mut last[usize::from(packet.is_reply)];
        *last = at.max(*last) + self.rng.duration(&DELAY);
        self.sent += 1;
        self.packets.insert((*last, self.sent), packet);
    }

    /// Tells the server and the opener that their connection is gone.
    fn end(&mut self, stream: Stream, at: SimTime) {
        self.push(at, stream.request(Content::Reset));
        self.push(at, stream.reply(Content::Reset));
        self.streams.remove(&stream);
    }

    /// Ends a connection to a server that is down.
    pub(crate) fn refuse(&mut self, now: SimTime, stream: Stream) {
        self.end(stream, now);
    }

    /// Ends a connection of which its server hasn't heard.
    pub(crate) fn refuse_new(&mut self, now: SimTime, stream: Stream) {
        self.streams.insert(stream, [now; 2]);
        self.push(now, stream.reply(Content::Reset));
        self.streams.remove(&stream);
    }

    /// Ends the connections of a server, and refuses all later ones.
    pub(crate) fn switch_off(&mut self, now: SimTime, id: NodeId) {
        self.switched_off.push(id);
        self.on_crash(now, id);
    }

    pub(crate) fn is_switched_off(&self, id: NodeId) -> bool {
        self.switched_off.contains(&id)
    }

    fn is_impossible(&self, stream: Stream) -> bool {
        self.is_switched_off(stream.server)
            || matches!(stream.opener, Host::Server(id) if self.is_switched_off(id))
    }

    /// Ends the connections of a server. After a power cut, the others notice that late.
    pub(crate) fn on_crash(&mut self, now: SimTime, id: NodeId) {
        let at = now + self.rng.duration(&STALL) * u32::from(self.rng.chance(1, 3));
        let is_own = |stream: &&Stream| stream.server == id || stream.opener == Host::Server(id);
        for stream in self.streams.keys().filter(is_own).copied().collect::<Vec<_>>() {
            self.end(stream, at);
        }
    }
}
