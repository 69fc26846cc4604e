//! What checks return: [`Outcome`], and [`Failure`] with the macros that create it.

use crate::property::NoProgress;
use labrpc::{Process, World};
use linearizability::Undecided;
use std::fmt;

/// Why a run failed: the property that was violated, and the values that show it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failure {
    /// The name of the violated property, or of the check that failed.
    pub property: String,
    /// What was observed, with the values that conflict.
    pub facts: String,
    /// The number in the trace of the event after which the failure was found; 0 if it isn't about a
    /// certain event. The simulation sets it.
    pub event: u64,
    /// The simulated time of that event, in nanoseconds. The simulation sets it.
    pub nanos: u64,
}

impl Failure {
    /// Creates a failure. The simulation sets `event` and `nanos` later.
    pub fn new(property: impl Into<String>, facts: impl Into<String>) -> Self {
        Self {
            property: property.into(),
            facts: without_long_runs(&facts.into()),
            event: 0,
            nanos: 0,
        }
    }

    /// Assigns the failure to the latest event of a world, unless it is about an event already.
    pub(crate) fn or_at<P: Process>(self, world: &World<P>) -> Self {
        let (event, nanos) = (world.events(), world.now().as_nanos());
        if self.event == 0 { Self { event, nanos, ..self } } else { self }
    }

    /// Returns whether the run has only taken too long.
    pub(crate) fn is_timeout(&self) -> bool {
        let timeouts = [NoProgress::TimeLimit, NoProgress::StepLimit, NoProgress::Progress];
        timeouts.iter().any(|it| it.name() == self.property)
    }

    /// Creates the failure for an undecided history.
    pub(crate) fn undecided(undecided: &Undecided) -> Self {
        Self::new(UNDECIDED, undecided.to_string())
    }
}

/// Replaces each long run of one character, such as the padding of a value, by its beginning and its length.
pub(crate) fn without_long_runs(text: &str) -> String {
    const LONG: usize = 40;
    let chars: Vec<char> = text.chars().collect();
    let shown = |run: &[char]| match run {
        [it, ..] if run.len() >= LONG && !it.is_whitespace() => {
            format!("{it}{it}{it}<{} times>", run.len())
        }
        _ => run.iter().collect(),
    };
    chars.chunk_by(PartialEq::eq).map(shown).collect()
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { property, facts, event, nanos } = self;
        write!(f, "{property}: {facts}")?;
        if *event == 0 {
            return Ok(()); // It isn't about a certain event.
        }
        let (secs, micros) = (nanos / 1_000_000_000, nanos / 1_000 % 1_000_000);
        write!(f, " (event {event}, at {secs}.{micros:06} s)")
    }
}

/// The result of a script, a check or a monitor.
pub type Outcome<T = ()> = Result<T, Failure>;

/// The [property](Failure::property) of a failure if the run reached
/// [`not_written!`](crate::not_written).
pub const NOT_WRITTEN: &str = "not written yet";

/// The [property](Failure::property) of a failure if a call of the code under test never returned:
/// see [`progress`](crate::simulation::progress).
pub const ENDLESS: &str = NoProgress::EndlessLoop.name();

/// The [property](Failure::property) of a failure if two runs with the same seed differ.
pub const NOT_DETERMINISTIC: &str = "not deterministic";

/// The [property](Failure::property) of a failure if the search for a valid order took too long. It
/// isn't "linearizability", so that a violation is never shrunk to an undecided history.
pub const UNDECIDED: &str = "linearizability undecided";

/// The payload of the panic that [`not_written!`](crate::not_written) causes.
#[derive(Clone, Copy, Debug)]
pub struct NotWritten(pub &'static str);

/// Marks code that is still to be written. A run that reaches it fails with the property "not
/// written yet" and the given text. With `todo!`, the property would be "panic".
///
/// ```should_panic
/// fn propose(command: &[u8]) -> u64 {
///     harness::not_written!("lab 2B: append the command to the leader's log")
/// }
/// propose(b"x = 1");
/// ```
#[macro_export]
macro_rules! not_written {
    ($what:literal) => {
        std::panic::panic_any($crate::NotWritten($what))
    };
}

/// Returns a [`Failure`] from the calling function. The arguments are the name of the property, and
/// a format string that says what was observed.
#[macro_export]
macro_rules! fail {
    ($property:expr, $($facts:tt)+) => {
        return Err($crate::Failure::new($property, format!($($facts)+)))
    };
}

/// Returns a [`Failure`] from the calling function unless a condition holds.
///
/// ```
/// use harness::{Outcome, ensure};
///
/// fn check_term(before: u64, now: u64) -> Outcome {
///     ensure!(now >= before, "monotone term", "n0's term went from {before} to {now}");
///     Ok(())
/// }
/// assert_eq!(check_term(3, 2).unwrap_err().facts, "n0's term went from 3 to 2");
/// ```
#[macro_export]
macro_rules! ensure {
    ($condition:expr, $property:expr, $($facts:tt)+) => {
        if !$condition {
            $crate::fail!($property, $($facts)+);
        }
    };
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn padding_is_cut() {
        let failure = Failure::new("reply", format!("{:.<1000} for {:x<39}", "k0 1", ""));
        assert_eq!(failure.facts, format!("k0 1...<996 times> for {:x<39}", ""));
    }
}
