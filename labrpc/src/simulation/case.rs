//! A seed and a list of choices, which describe a run, and their text.

use super::Deviation;
use crate::time::duration_text;
use crate::{NodeId, parse_time};
use std::fmt;
use std::str::FromStr;
use std::time::Duration;

/// As text: `seed 7, lose n0-n1#2, tear:1 n2#4 20ms`.
#[derive(Clone, Debug)]
pub(super) struct Case {
    pub seed: u64,
    pub choices: Vec<Choice>,
}

/// One deviation.
#[derive(Clone, Copy, Debug)]
pub(super) struct Choice {
    pub point: Point,
    pub action: Action,
    pub lasts: Duration,
}

/// A place at which a run can deviate. Each link and each node counts by itself, so that most
/// points keep their names when another deviation is removed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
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
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Action {
    Lose,
    Delay,
    Repeat,
    Pause,
    Isolate,
    /// A crash after the step.
    Crash,
    /// A crash within the step, after this many writes.
    TornWrite(u32),
    /// Bit `i % 64` is the side of node `i`.
    Partition(u64),
}

impl Action {
    pub fn kind(self) -> Deviation {
        match self {
            Self::Lose => Deviation::Lose,
            Self::Delay => Deviation::Delay,
            Self::Repeat => Deviation::Repeat,
            Self::Pause => Deviation::Pause,
            Self::Isolate => Deviation::Isolate,
            Self::Crash | Self::TornWrite(_) => Deviation::Crash,
            Self::Partition(_) => Deviation::Partition,
        }
    }
}

impl Case {
    pub fn without_faults(seed: u64) -> Self {
        Self { seed, choices: Vec::new() }
    }
}

impl fmt::Display for Case {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "seed {}", self.seed)?;
        for Choice { point, action, lasts } in &self.choices {
            match action {
                Action::TornWrite(writes) => write!(f, ", tear:{writes}")?,
                Action::Partition(sides) => write!(f, ", partition:{sides}")?,
                _ => write!(f, ", {}", format!("{action:?}").to_ascii_lowercase())?,
            }
            match point {
                Point::Message { from, to, number } => write!(f, " {from}-{to}#{number}")?,
                Point::Step { node, number } => write!(f, " {node}#{number}")?,
            }
            if *action != Action::Lose {
                write!(f, " {}", duration_text(*lasts))?;
            }
        }
        Ok(())
    }
}

impl FromStr for Case {
    type Err = String;

    /// Ignores the tag with which the value of `LABRPC_REPLAY` begins.
    fn from_str(text: &str) -> Result<Self, String> {
        let invalid = |part: &str| {
            format!("can't replay {part:?}: expected a case such as \"seed 7, lose n0-n1#2\"")
        };
        let (_tag, case) = text.split_once("seed ").ok_or_else(|| invalid(text))?;
        let mut parts = case.split(',').map(str::trim);
        let seed = parts.next().and_then(|it| it.parse().ok()).ok_or_else(|| invalid(text))?;
        let mut choices = Vec::new();
        for part in parts {
            choices.push(parse_choice(part).ok_or_else(|| invalid(part))?);
        }
        Ok(Self { seed, choices })
    }
}

fn parse_choice(text: &str) -> Option<Choice> {
    let mut words = text.split_ascii_whitespace();
    let name = words.next()?;
    let action = match name.split_once(':').unwrap_or((name, "")) {
        ("lose", "") => Action::Lose,
        ("delay", "") => Action::Delay,
        ("repeat", "") => Action::Repeat,
        ("pause", "") => Action::Pause,
        ("isolate", "") => Action::Isolate,
        ("crash", "") => Action::Crash,
        ("tear", writes) => Action::TornWrite(writes.parse().ok()?),
        ("partition", sides) => Action::Partition(sides.parse().ok()?),
        _ => return None,
    };
    let (place, number) = words.next()?.split_once('#')?;
    let number = number.parse().ok()?;
    let point = if matches!(action, Action::Lose | Action::Delay | Action::Repeat) {
        let (from, to) = place.split_once('-')?;
        Point::Message { from: NodeId::parse(from)?, to: NodeId::parse(to)?, number }
    } else {
        Point::Step { node: NodeId::parse(place)?, number }
    };
    let lasts = if action == Action::Lose { Duration::ZERO } else { parse_time(words.next()?)? };
    words.next().is_none().then_some(Choice { point, action, lasts })
}
