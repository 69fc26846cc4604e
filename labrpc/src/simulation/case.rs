//! A seed and a list of choices, which describe a run, and their text.

use super::scope::{Deviation, Kinds};
use crate::id::NodeId;
use crate::time::{duration_text, parse_time};
use std::fmt;
use std::str::FromStr;
use std::time::Duration;

/// As text: `seed 7, real, lose n0-n1#2, tear:1 n2#4 20ms`.
#[derive(Clone, Debug)]
pub(super) struct Case {
    pub seed: u64,
    /// Whether clocks begin, and syncs overlap with steps, as on real nodes. The case says so, and
    /// not the test, so that cases of earlier versions keep their meaning. Shrinking clears it.
    pub is_real: bool,
    pub choices: Vec<Choice>,
}

/// One deviation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Choice {
    pub point: Point,
    pub action: Action,
    pub lasts: Duration,
    /// Whether the earlier faults of nodes and links end when this one begins.
    pub takes_over: bool,
}

impl Choice {
    pub(crate) fn new(point: Point, action: Action, lasts: Duration) -> Self {
        Self { point, action, lasts, takes_over: false }
    }
}

/// A place at which a run can deviate. Each link and each node counts by itself, so that most
/// points keep their names when another deviation is removed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Point {
    Message {
        from: NodeId,
        to: NodeId,
        number: u64,
    },
    /// Step 0 is the setup.
    Step {
        node: NodeId,
        number: u64,
    },
    Clock(NodeId),
}

impl Point {
    /// Returns the node, or the receiver of a message.
    #[inline]
    pub(crate) fn node(self) -> NodeId {
        let (Self::Message { to: node, .. } | Self::Step { node, .. } | Self::Clock(node)) = self;
        node
    }
}

/// A set of nodes. Bit `i % 64` stands for node `i`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Nodes(pub u64);

impl Nodes {
    pub(crate) fn one(index: usize) -> Self {
        Self(1 << (index % 64))
    }

    pub(crate) fn all(count: usize) -> Self {
        Self(u64::MAX >> (64 - count.min(64)))
    }

    pub(crate) fn has(self, node: NodeId) -> bool {
        self.0 & Self::one(node.index()).0 != 0
    }
}

/// Which messages of a node a cut stops.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Direction {
    Outgoing,
    Incoming,
    Both,
}

/// Gives a message and the later ones of its sender, or of its receiver, the same fate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Window {
    pub side: Side,
    pub fate: Fate,
    /// Zero for a loss.
    pub delay: Duration,
}

impl Window {
    /// Returns the delay of the first message, in a window of this length.
    pub(crate) fn first_delay(self, lasts: Duration) -> Duration {
        if self.fate.is_at_once() { self.delay.max(lasts) } else { self.delay }
    }
}

/// Whether a window has the messages from its node, or those to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Side {
    From,
    To,
}

impl Side {
    pub(crate) fn node(self, from: NodeId, to: NodeId) -> NodeId {
        if self == Self::From { from } else { to }
    }

    pub(crate) fn word(self) -> &'static str {
        if self == Self::From { "from" } else { "to" }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fate {
    Lose,
    /// The messages keep their spacing.
    Delay,
    Repeat,
    /// The messages arrive together: after the first one's delay, but not before the window ends.
    DelayAtOnce,
    RepeatAtOnce,
}

impl Fate {
    /// The words of a case, in the order of the variants.
    const WORDS: [(Self, &str); 5] = [
        (Self::Lose, "lose"),
        (Self::Delay, "delay"),
        (Self::Repeat, "repeat"),
        (Self::DelayAtOnce, "delay-at-once"),
        (Self::RepeatAtOnce, "repeat-at-once"),
    ];

    /// Returns the same fate for a single message.
    pub(crate) fn action(self) -> Action {
        match self {
            Self::Lose => Action::Lose,
            Self::Delay | Self::DelayAtOnce => Action::Delay,
            Self::Repeat | Self::RepeatAtOnce => Action::Repeat,
        }
    }

    pub(crate) fn is_at_once(self) -> bool {
        matches!(self, Self::DelayAtOnce | Self::RepeatAtOnce)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Action {
    Lose,
    Delay,
    Repeat,
    /// A delay that ends early, this long after the receiver's next restart.
    DelayToRestart(Duration),
    RepeatAtRestart(Duration),
    Pause,
    /// A pause after which the waiting messages come before the overdue timer.
    Stall,
    Isolate,
    /// A crash after the step.
    Crash,
    /// A crash within the step, after this many writes.
    TornWrite(u32),
    /// A crash while the step's messages leave. Bit `i` says whether message `i` has left.
    TornSend(u64),
    /// A crash after the step, together with these nodes.
    Outage(Nodes),
    /// A crash after the step. The node restarts with an empty disk.
    LoseDisk,
    /// Has the nodes of one side.
    Partition(Nodes),
    Cut(Direction, Nodes),
    Disconnect(Nodes),
    SlowSync,
    /// In parts per million.
    Drift(i32),
    Window(Window),
}

impl Action {
    pub(crate) fn kind(self) -> Deviation {
        match self {
            Self::Lose => Deviation::Lose,
            Self::Delay | Self::DelayToRestart(_) => Deviation::Delay,
            Self::Repeat | Self::RepeatAtRestart(_) => Deviation::Repeat,
            Self::Pause | Self::Stall => Deviation::Pause,
            Self::Isolate => Deviation::Isolate,
            Self::Crash
            | Self::TornWrite(_)
            | Self::TornSend(_)
            | Self::Outage(_)
            | Self::LoseDisk => Deviation::Crash,
            Self::Partition(_) => Deviation::Partition,
            Self::Cut(..) => Deviation::Cut,
            Self::Disconnect(_) => Deviation::Disconnect,
            Self::SlowSync => Deviation::SlowSync,
            Self::Drift(_) => Deviation::Drift,
            Self::Window(window) => window.fate.action().kind(),
        }
    }

    pub(crate) fn has_duration(self) -> bool {
        !matches!(self, Self::Lose | Self::Disconnect(_) | Self::Drift(_))
    }
}

impl Case {
    pub(crate) fn without_faults(seed: u64) -> Self {
        Self { seed, is_real: true, choices: Vec::new() }
    }

    /// Lists the choices that haven't happened at their points in a replay.
    #[inline]
    pub(crate) fn missed_in(&self, replay: &Self) -> Vec<String> {
        let missed = self.choices.iter().filter(|it| !replay.choices.contains(it));
        missed.map(ToString::to_string).collect()
    }
}

impl fmt::Display for Case {
    #[inline]
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "seed {}{}", self.seed, if self.is_real { ", real" } else { "" })?;
        self.choices.iter().try_for_each(|choice| write!(f, ", {choice}"))
    }
}

impl fmt::Display for Choice {
    #[inline]
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.takes_over {
            f.write_str("instead ")?;
        }
        match self.action {
            Action::TornWrite(writes) => write!(f, "tear:{writes}"),
            Action::TornSend(kept) => write!(f, "tear-sends:{kept}"),
            Action::Outage(nodes) => write!(f, "outage:{}", nodes.0),
            Action::Partition(side) => write!(f, "partition:{}", side.0),
            Action::Cut(Direction::Outgoing, peers) => write!(f, "cut-to:{}", peers.0),
            Action::Cut(Direction::Incoming, peers) => write!(f, "cut-from:{}", peers.0),
            Action::Cut(Direction::Both, peers) => write!(f, "cut:{}", peers.0),
            Action::Disconnect(peers) => write!(f, "disconnect:{}", peers.0),
            Action::SlowSync => write!(f, "slow-sync"),
            Action::LoseDisk => write!(f, "lose-disk"),
            Action::DelayToRestart(lag) => write!(f, "delay-to-restart:{}", duration_text(lag)),
            Action::RepeatAtRestart(lag) => write!(f, "repeat-at-restart:{}", duration_text(lag)),
            Action::Drift(ppm) => write!(f, "drift:{ppm}"),
            Action::Window(Window { side, fate: Fate::Lose, .. }) => {
                write!(f, "lose-{}", side.word())
            }
            Action::Window(Window { side, fate, delay }) => {
                let (_, word) = Fate::WORDS[fate as usize];
                write!(f, "{word}-{}:{}", side.word(), duration_text(delay))
            }
            action => write!(f, "{}", format!("{action:?}").to_ascii_lowercase()),
        }?;
        write!(f, " {}", self.point)?;
        if self.action.has_duration() {
            write!(f, " {}", duration_text(self.lasts))?;
        }
        Ok(())
    }
}

impl fmt::Display for Point {
    #[inline]
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Message { from, to, number } => write!(f, "{from}-{to}#{number}"),
            Self::Step { node, number } => write!(f, "{node}#{number}"),
            Self::Clock(node) => write!(f, "{node}"),
        }
    }
}

impl FromStr for Case {
    type Err = String;

    /// Ignores the tag with which the value of `LABRPC_REPLAY` begins.
    #[inline]
    fn from_str(text: &str) -> Result<Self, String> {
        let invalid = |part: &str| {
            format!("can't replay {part:?}: expected a case such as \"seed 7, lose n0-n1#2\"")
        };
        let (_tag, case) = text.split_once("seed ").ok_or_else(|| invalid(text))?;
        let mut parts = case.split(',').map(str::trim).peekable();
        let seed = parts.next().and_then(|it| it.parse().ok()).ok_or_else(|| invalid(text))?;
        let is_real = parts.next_if_eq(&"real").is_some();
        let mut choices = Vec::new();
        for part in parts {
            choices.push(parse_choice(part).ok_or_else(|| invalid(part))?);
        }
        Ok(Self { seed, is_real, choices })
    }
}

#[inline]
fn parse_choice(text: &str) -> Option<Choice> {
    let mut words = text.split_ascii_whitespace().peekable();
    let takes_over = words.next_if_eq(&"instead").is_some();
    let action = parse_action(words.next()?)?;
    let point = parse_point(words.next()?, action)?;
    let lasts = if action.has_duration() { parse_time(words.next()?)? } else { Duration::ZERO };
    words.next().is_none().then_some(Choice { point, action, lasts, takes_over })
}

#[inline]
fn parse_action(word: &str) -> Option<Action> {
    let nodes = |bits: &str| bits.parse().ok().map(Nodes);
    Some(match word.split_once(':').unwrap_or((word, "")) {
        ("lose", "") => Action::Lose,
        ("delay", "") => Action::Delay,
        ("repeat", "") => Action::Repeat,
        ("delay-to-restart", lag) => Action::DelayToRestart(parse_time(lag)?),
        ("repeat-at-restart", lag) => Action::RepeatAtRestart(parse_time(lag)?),
        ("lose-disk", "") => Action::LoseDisk,
        ("pause", "") => Action::Pause,
        ("stall", "") => Action::Stall,
        ("isolate", "") => Action::Isolate,
        ("crash", "") => Action::Crash,
        ("tear", writes) => Action::TornWrite(writes.parse().ok()?),
        ("tear-sends", kept) => Action::TornSend(kept.parse().ok()?),
        ("outage", others) => Action::Outage(nodes(others)?),
        ("partition", side) => Action::Partition(nodes(side)?),
        ("cut-to", peers) => Action::Cut(Direction::Outgoing, nodes(peers)?),
        ("cut-from", peers) => Action::Cut(Direction::Incoming, nodes(peers)?),
        ("cut", peers) => Action::Cut(Direction::Both, nodes(peers)?),
        ("disconnect", peers) => Action::Disconnect(nodes(peers)?),
        ("slow-sync", "") => Action::SlowSync,
        ("drift", ppm) => Action::Drift(ppm.parse().ok().filter(|it| *it > -1_000_000)?),
        (name, delay) => Action::Window(parse_window(name, delay)?),
    })
}

/// Parses the parts of a word such as `delay-from:20ms`.
#[inline]
fn parse_window(name: &str, delay: &str) -> Option<Window> {
    let (fate, side) = name.rsplit_once('-')?;
    let (fate, _) = Fate::WORDS.into_iter().find(|it| it.1 == fate)?;
    let side = [Side::From, Side::To].into_iter().find(|it| it.word() == side)?;
    let delay = match (fate, delay) {
        (Fate::Lose, "") => Duration::ZERO,
        (Fate::Lose, _) => return None,
        _ => parse_time(delay)?,
    };
    Some(Window { side, fate, delay })
}

#[inline]
fn parse_point(word: &str, action: Action) -> Option<Point> {
    if action.kind() == Deviation::Drift {
        return NodeId::parse(word).map(Point::Clock);
    }
    let (place, number) = word.split_once('#')?;
    let number = number.parse().ok()?;
    if Kinds::OF_MESSAGES.has(action.kind()) {
        let (from, to) = place.split_once('-')?;
        Some(Point::Message { from: NodeId::parse(from)?, to: NodeId::parse(to)?, number })
    } else {
        Some(Point::Step { node: NodeId::parse(place)?, number })
    }
}
