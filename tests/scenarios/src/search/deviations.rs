//! The list of deviations that describes a run, and its text.

use std::fmt;
use std::str::FromStr;

/// What happens to a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Lose,
    Delay,
    /// It arrives again and again, so that it meets each later state.
    Repeat,
    /// Its server loses the other servers of its Raft.
    Cut,
    /// All servers of that Raft restart.
    Restart,
}

/// The milder kinds come first, so that a failure has no restart if a loss is enough.
const KINDS: [(Kind, &str); 5] = [
    (Kind::Lose, "lose"),
    (Kind::Delay, "delay"),
    (Kind::Repeat, "repeat"),
    (Kind::Cut, "cut"),
    (Kind::Restart, "restart"),
];

/// Deviations with the numbers of their messages, from 1 and ascending. As text: `lose:7,cut:12`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Deviations(Vec<(u64, Kind)>);

impl Deviations {
    pub(super) fn of(&self, message: u64) -> Option<Kind> {
        self.0.iter().find(|(number, _)| *number == message).map(|(_, kind)| *kind)
    }

    fn last_message(&self) -> u64 {
        self.0.last().map_or(0, |(number, _)| *number)
    }

    /// Returns the runs with one more deviation, if this run has carried so many `messages`. The
    /// new deviation is the last one, so each run has one parent.
    pub fn children(&self, messages: u64) -> Vec<Self> {
        let mut children = Vec::new();
        for (kind, _) in KINDS {
            for message in self.last_message() + 1..=messages {
                children.push(Self([&self.0[..], &[(message, kind)]].concat()));
            }
        }
        children
    }
}

impl fmt::Display for Deviations {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.0.is_empty() {
            return f.write_str("none");
        }
        for (at, (message, kind)) in self.0.iter().enumerate() {
            let comma = if at > 0 { "," } else { "" };
            write!(f, "{comma}{}:{message}", KINDS[*kind as usize].1)?;
        }
        Ok(())
    }
}

impl FromStr for Deviations {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        const INVALID: &str = "expected `none`, or a list such as lose:7,cut:12. The kinds are \
                               lose, delay, repeat, cut and restart, and the numbers ascend from 1";
        let mut deviations = Self::default();
        if text == "none" {
            return Ok(deviations);
        }
        for part in text.split(',') {
            let (name, number) = part.trim().split_once(':').ok_or(INVALID)?;
            let (kind, _) = KINDS.iter().find(|(_, it)| *it == name).ok_or(INVALID)?;
            let number = number.parse().ok().filter(|it| *it > deviations.last_message());
            deviations.0.push((number.ok_or(INVALID)?, *kind));
        }
        Ok(deviations)
    }
}
