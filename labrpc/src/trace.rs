//! Records of a run: an optional readable trace, and a fingerprint.

use crate::id::NodeId;
use crate::process::Process;
use crate::rng::fold;
use crate::time::SimTime;
use crate::world::World;
use serde::{Deserialize, Serialize};
use std::collections::VecDeque;
use std::fmt;

/// The reason why a message wasn't delivered.
///
/// ```
/// use labrpc::{Event, Loss, Network, Trace, World};
/// let mut world = World::new(1, Network::reliable());
/// let (a, b) = (world.add(|_| ()), world.add(|_| ()));
/// world.cut(a, b);
/// world.set_trace(Trace::all());
/// world.poke(a, |(), cx| cx.send(b, ()));
/// let last = &world.trace().records().last().unwrap().event;
/// assert!(matches!(last, Event::Drop { why: Loss::CutWhenSent, .. }));
/// assert_eq!(Loss::CutWhenSent.to_string(), "link was cut");
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Loss {
    /// The network lost the message at random.
    Random,
    /// The link was cut when the message was sent.
    CutWhenSent,
    /// The link was cut when the reply arrived.
    CutOnArrival,
    /// The receiver is down.
    ReceiverDown,
    /// The receiver, or the sender of a reply, has crashed since the message was sent.
    CrashedSince,
    /// The bytes can't be decoded as a message.
    Garbled,
    /// The message matches a filter of [`lose_messages`](crate::World::lose_messages).
    Filtered,
}

impl fmt::Display for Loss {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Random => "random loss",
            Self::CutWhenSent => "link was cut",
            Self::CutOnArrival => "link was cut before it arrived",
            Self::ReceiverDown => "receiver is down",
            Self::CrashedSince => "sender or receiver has crashed since",
            Self::Garbled => "invalid message",
            Self::Filtered => "the test loses such messages",
        })
    }
}

/// An event at a node, or one that affects all nodes.
///
/// ```
/// use labrpc::{Event, NodeId, SimTime};
/// let sent = SimTime::from_nanos(1_000_000);
/// let event = Event::Deliver { from: NodeId::new(1), sent, message: "Ping(7)".into() };
/// assert_eq!(event.to_string(), "<- n1   Ping(7)  (sent 1.000000ms)");
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "event", rename_all = "snake_case")]
pub enum Event {
    /// The node started, for the first time or after a crash.
    Boot {
        /// How often the node has restarted, 0 for the first start.
        life: u32,
    },
    /// The node handled a message.
    Deliver {
        /// The sender.
        from: NodeId,
        /// When the message was sent.
        sent: SimTime,
        /// The message.
        message: String,
    },
    /// A message to the node was lost.
    Drop {
        /// The sender.
        from: NodeId,
        /// When the message was sent.
        sent: SimTime,
        /// Why the message was lost.
        why: Loss,
        /// The message.
        message: String,
    },
    /// The network duplicated a message to the node.
    Copy {
        /// The sender.
        from: NodeId,
        /// The message.
        message: String,
    },
    /// The node's timer fired.
    Wake,
    /// A test called the node directly, for example to propose a command.
    Poke,
    /// The writes of the node's latest step became durable, some time after the step.
    Synced,
    /// The node learned that a connection broke.
    Lost {
        /// The other node.
        peer: NodeId,
    },
    /// The node wrote a [`Note`](crate::Note).
    Note {
        /// What happened.
        what: String,
        /// The details.
        detail: String,
    },
    /// The node crashed.
    Crash {
        /// The name of the [`CrashPoint`](crate::CrashPoint).
        point: String,
    },
    /// The node lost its disk, so it can't restart without a new one.
    DiskLost,
    /// The link from this node to another changed.
    Link {
        /// The other node.
        to: NodeId,
        /// The new state of the link.
        now: String,
    },
    /// The node was cut off from all others.
    Isolate,
    /// The node's isolation ended.
    Rejoin,
    /// The network was partitioned.
    Partition {
        /// The groups of nodes.
        groups: String,
    },
    /// The partition ended.
    Heal,
    /// The node was paused.
    Pause,
    /// The node continued after a pause.
    Resume,
    /// The node's clock drift or service time changed.
    Tune {
        /// The new setting, such as `clock drifts by 5 ppm`.
        now: String,
    },
    /// The network settings changed, for all links or for one.
    Network {
        /// The new settings.
        now: String,
    },
}

impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Boot { life } => write!(f, "boot    life {life}"),
            Self::Deliver { from, sent, message } => {
                write!(f, "<- {from:<4} {message}  (sent {sent})")
            }
            Self::Drop { from, sent, why, message } => {
                write!(f, "lost    from {from}: {message}  ({why}, sent {sent})")
            }
            Self::Copy { from, message } => write!(f, "copied  from {from}: {message}"),
            Self::Wake => write!(f, "wake"),
            Self::Poke => write!(f, "poke"),
            Self::Synced => write!(f, "synced"),
            Self::Lost { peer } => write!(f, "lost the connection to {peer}"),
            Self::Note { what, detail } => write!(f, "** {what}: {detail}"),
            Self::Crash { point } => write!(f, "crash   {point}"),
            Self::DiskLost => write!(f, "crash   disk lost, it needs a new one"),
            Self::Link { to, now } => write!(f, "link    to {to}: {now}"),
            Self::Isolate => write!(f, "isolate"),
            Self::Rejoin => write!(f, "rejoin"),
            Self::Partition { groups } => write!(f, "split   {groups}"),
            Self::Heal => write!(f, "heal"),
            Self::Pause => write!(f, "pause"),
            Self::Resume => write!(f, "resume"),
            Self::Tune { now } => write!(f, "tune    {now}"),
            Self::Network { now } => write!(f, "network {now}"),
        }
    }
}

/// One line of a trace. It can be formatted as text or, with serde, as JSON.
///
/// ```
/// use labrpc::{Event, NodeId, Record, SimTime};
/// let record = Record {
///     number: 12,
///     at: SimTime::from_nanos(3_500_000),
///     node: Some(NodeId::new(2)),
///     event: Event::Wake,
/// };
/// assert_eq!(record.to_string(), "    12       3.500000ms n2   wake");
/// assert_eq!(
///     serde_json::to_string(&record).unwrap(),
///     r#"{"number":12,"at":3500000,"node":2,"event":"wake"}"#,
/// );
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Record {
    /// The number of the event, counted from 1. A note has the number of the event that caused its
    /// step.
    pub number: u64,
    /// When the event happened.
    pub at: SimTime,
    /// The affected node, or `None` if the event affects all nodes.
    pub node: Option<NodeId>,
    /// What happened.
    #[serde(flatten)]
    pub event: Event,
}

impl fmt::Display for Record {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let node = self.node.map_or_else(|| "*".to_string(), |node| node.to_string());
        write!(f, "{:>6} {:>16} {node:<4} {}", self.number, self.at, self.event)
    }
}

/// The records of a run: none (the default), the last `n`, or all.
///
/// ```
/// use labrpc::{CrashPoint, Network, Trace, World};
/// let mut world = World::new(1, Network::reliable());
/// world.set_trace(Trace::last(2));
/// let node = world.add(|_| ());
/// world.poke(node, |(), cx| cx.note("hello", format_args!("from {node}")));
/// world.crash(node, CrashPoint::Now);
/// assert_eq!(
///     world.trace().to_string(),
///     "     2       0.000000ms n0   ** hello: from n0\n     3       0.000000ms n0   crash   Now\n",
/// );
/// ```
#[derive(Clone, Debug, Default)]
pub struct Trace {
    keep: usize,
    records: VecDeque<Record>,
}

impl Trace {
    /// Keeps no records. This is the fastest setting.
    pub const fn off() -> Self {
        Self { keep: 0, records: VecDeque::new() }
    }

    /// Keeps the last `n` records.
    pub const fn last(n: usize) -> Self {
        Self { keep: n, records: VecDeque::new() }
    }

    /// Keeps all records.
    pub const fn all() -> Self {
        Self::last(usize::MAX)
    }

    /// Returns whether any records are kept.
    pub fn is_on(&self) -> bool {
        self.keep > 0
    }

    /// Returns the records, oldest first.
    pub fn records(&self) -> impl DoubleEndedIterator<Item = &Record> + ExactSizeIterator {
        self.records.iter()
    }

    pub(crate) fn records_mut(&mut self) -> impl Iterator<Item = &mut Record> {
        self.records.iter_mut()
    }

    pub(crate) fn push(&mut self, record: Record) {
        if self.records.len() == self.keep {
            self.records.pop_front();
        }
        self.records.push_back(record);
    }
}

/// Writes one line for each record.
impl fmt::Display for Trace {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.records.iter().try_for_each(|record| writeln!(f, "{record}"))
    }
}

/// The first difference between two sequences; see [`first_difference`].
///
/// ```
/// use labrpc::{Difference, first_difference};
/// let difference = first_difference(vec![1, 2], vec![1]);
/// assert_eq!(difference, Some(Difference { common: 1, left: Some(2), right: None }));
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Difference<T> {
    /// How many items at the start are equal.
    pub common: usize,
    /// The next item of the first sequence; `None` if it has ended.
    pub left: Option<T>,
    /// The next item of the second sequence; `None` if it has ended.
    pub right: Option<T>,
}

/// Finds the first difference between two sequences, such as the records of two runs. Returns
/// `None` if they are equal.
///
/// ```
/// let difference = labrpc::first_difference("a b c".split(' '), "a b d".split(' ')).unwrap();
/// assert_eq!((difference.common, difference.left, difference.right), (2, Some("c"), Some("d")));
/// ```
pub fn first_difference<T: PartialEq>(
    left: impl IntoIterator<Item = T>,
    right: impl IntoIterator<Item = T>,
) -> Option<Difference<T>> {
    let (mut left, mut right) = (left.into_iter(), right.into_iter());
    let mut common = 0;
    loop {
        match (left.next(), right.next()) {
            (None, None) => return None,
            (l, r) if l == r => common += 1,
            (left, right) => return Some(Difference { common, left, right }),
        }
    }
}

/// Checks that a run is deterministic: makes it twice, and compares the traces.
///
/// `run` must create a world, [set the given trace](World::set_trace), run the world and return it.
/// A run can differ if a process iterates over a `HashMap`, or reads the time or random numbers of
/// the system.
///
/// # Panics
/// If the runs differ, with the first record that differs.
///
/// ```
/// use labrpc::{Network, World, assert_deterministic};
/// assert_deterministic(|trace| {
///     let mut world = World::new(7, Network::unreliable());
///     world.set_trace(trace);
///     let (a, b) = (world.add(|_| ()), world.add(|_| ()));
///     world.poke(a, |(), cx| cx.send(b, ()));
///     world.run_for(std::time::Duration::from_secs(1));
///     world
/// });
/// ```
#[track_caller]
pub fn assert_deterministic<P: Process>(mut run: impl FnMut(Trace) -> World<P>) {
    let [one, two] = [(); 2].map(|()| run(Trace::all()));
    assert!(one.trace().is_on(), "call `set_trace` with the given trace");
    if let Some(it) = first_difference(one.trace().records(), two.trace().records()) {
        let text = |record: Option<&Record>| record.map_or("(end)".into(), ToString::to_string);
        panic!(
            "two runs with seed {} differ after {} equal records:\n{}\n{}",
            one.seed(),
            it.common,
            text(it.left),
            text(it.right)
        );
    }
    assert_eq!(
        one.fingerprint(),
        two.fingerprint(),
        "two runs with seed {} differ in the bytes of a message; the records are equal",
        one.seed()
    );
}

/// A 64-bit hash of everything that happened in a run.
///
/// It covers all events in order, with time, node and message bytes. It doesn't cover the disk, so
/// a different write changes the hash only if it affects a later event. It isn't cryptographic.
///
/// ```
/// use labrpc::Fingerprint;
/// let mut fingerprint = Fingerprint::default();
/// fingerprint.word(4711);
/// fingerprint.bytes(b"a message");
/// assert_eq!(fingerprint.value(), 0x370f_8a7d_ab6d_d637);
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Fingerprint(u64);

const ODD: u64 = 0x9e37_79b9_7f4a_7c15;

impl Default for Fingerprint {
    fn default() -> Self {
        Self(ODD)
    }
}

impl Fingerprint {
    /// Adds a number to the hash.
    #[inline]
    pub fn word(&mut self, word: u64) {
        self.0 = fold(self.0 ^ word, ODD).wrapping_add(word.rotate_left(23));
    }

    /// Adds bytes and their length to the hash.
    pub fn bytes(&mut self, bytes: &[u8]) {
        let (chunks, rest) = bytes.as_chunks::<16>();
        for chunk in chunks {
            let word =
                |at: usize| u64::from_le_bytes(chunk[at..at + 8].try_into().expect("eight bytes"));
            self.0 = fold(self.0 ^ word(0), ODD ^ word(8)).wrapping_add(word(0).rotate_left(32));
        }
        let mut tail = [0; 16];
        tail[..rest.len()].copy_from_slice(rest);
        let (low, high) = tail.split_at(8);
        self.word(u64::from_le_bytes(low.try_into().expect("eight bytes")));
        self.word(u64::from_le_bytes(high.try_into().expect("eight bytes")));
        self.word(bytes.len() as u64);
    }

    /// Returns the hash so far.
    pub const fn value(self) -> u64 {
        self.0
    }
}

/// Identifies the kind of an event in the fingerprint. Changing a number changes all fingerprints.
#[derive(Clone, Copy)]
pub(crate) enum EventCode {
    Boot = 1,
    Request,
    Reply,
    Drop,
    Wake,
    Poke,
    Crash,
    DiskLost,
    Link,
    Pause,
    Resume,
    Tune,
    Network,
    Copy,
    Isolate,
    Rejoin,
    Partition,
    Heal,
    Synced,
    Lost,
}
