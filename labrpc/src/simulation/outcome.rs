//! How a run has ended.

use super::case::Case;
use super::story::Effects;
use crate::time::SimTime;

/// The way in which a run has failed. Shrinking keeps it.
#[derive(Clone, PartialEq, Eq)]
pub(super) enum Broken {
    Always(String),
    Eventually(String),
    Finally(String),
    /// With its place in the code.
    Panic(String),
    Endless,
    Decoding,
    Determinism,
}

impl Broken {
    /// Returns its name in [`Failure::property`](super::Failure::property).
    pub(crate) fn property(&self) -> &str {
        match self {
            Self::Always(name) | Self::Eventually(name) | Self::Finally(name) => name,
            Self::Panic(_) => "no panic",
            Self::Endless => "the run ends",
            Self::Decoding => "messages can be decoded",
            Self::Determinism => "determinism",
        }
    }
}

#[derive(Clone)]
pub(super) struct Violation {
    pub broken: Broken,
    pub reason: String,
}

impl Violation {
    pub(crate) const NOT_DETERMINISTIC: Self =
        Self { broken: Broken::Determinism, reason: String::new() };
}

#[derive(Clone, Copy)]
pub(super) struct Reached {
    pub at: SimTime,
    /// Whether a quarter of the time for deviations was still left.
    pub is_early: bool,
}

pub(super) struct Outcome {
    /// Has the deviations that have really happened.
    pub case: Case,
    pub violation: Option<Violation>,
    /// When each `sometimes` has first held.
    pub reached: Vec<Option<Reached>>,
    pub fingerprint: u64,
    pub events: u64,
    pub delivered: u64,
    /// See [`Chooser::points`](super::chooser::Chooser::points).
    pub points: u64,
    /// The number of [`Chooser::branches`](super::chooser::Chooser::branches).
    pub branches: u64,
    /// `None` without a trace.
    pub effects: Option<Box<Effects>>,
}

impl Outcome {
    pub(crate) fn breaks(&self, broken: &Broken) -> bool {
        self.violation.as_ref().is_some_and(|it| it.broken == *broken)
    }
}
