//! A submission's grade.

use crate::lab::Lab;
use crate::parts::Parts;
use crate::safety;
use harness::NOT_WRITTEN;
use harness::panics::PANIC;
use scenarios::points::Points;
use serde::{Deserialize, Serialize};
use std::fmt;

/// A submission's grade. It contains no times and no local paths, so grading a submission again gives an equal grade.
/// It contains no hidden seeds, because students can read it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Grade {
    /// The submission's name.
    pub submission: String,
    /// The number of public seeds, which start at 0.
    pub visible: u64,
    /// The number of hidden seeds.
    pub hidden: u64,
    /// The graded parts.
    pub parts: Parts,
    /// Why the submission, or one of its labs, wasn't run.
    pub stopped: Option<Stopped>,
    /// Sentences for the student about the whole submission.
    pub remarks: Vec<String>,
    /// The submitted labs.
    pub labs: Vec<LabGrade>,
}

/// Why a submission, or one of its labs, wasn't run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stopped {
    /// The step that failed.
    pub at: Stage,
    /// The errors, for the student.
    pub why: Vec<String>,
}

/// A step before the first run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Stage {
    /// Reading the folder or archive.
    Reading,
    /// Searching the sources for global variables.
    Inspection,
    /// Compiling the crates.
    Compilation,
}

impl fmt::Display for Stage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Reading => "can't be graded",
            Self::Inspection => "not allowed",
            Self::Compilation => "doesn't compile",
        })
    }
}

/// The grade of one lab.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LabGrade {
    /// The lab.
    pub lab: Lab,
    /// The lab's scenarios, in order.
    pub scenarios: Vec<ScenarioGrade>,
}

/// The grade of one scenario.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScenarioGrade {
    /// The scenario's name.
    pub name: String,
    /// The part of the lab that the scenario belongs to, such as `2a`.
    pub part: String,
    /// What the scenario tests, in one sentence.
    pub about: String,
    /// The points for passing every seed.
    pub points: u32,
    /// The cost of a failing seed, as a multiple of that seed's share of the points.
    pub cost: u32,
    /// The number of seeds that passed.
    pub passed: u64,
    /// The number of seeds that weren't run. They count as failed.
    pub not_run: u64,
    /// The seeds that failed.
    pub failures: Vec<RunFailure>,
    /// This scenario's share of the points that the safety cap takes, in hundredths. The cap can
    /// change without new runs, so this isn't saved.
    #[serde(skip)]
    pub lost_to_cap: u64,
}

/// A seed that failed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RunFailure {
    /// The seed.
    pub seed: SeedName,
    /// Why the run failed.
    pub reason: Reason,
    /// Details, only for public seeds: the details of a run could reveal a hidden seed.
    pub facts: Option<Facts>,
}

/// Details of a failed run on a public seed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Facts {
    /// The description of the failure.
    pub text: String,
    /// What the submission printed, shortened.
    pub output: String,
    /// The command that replays the run.
    pub replay: String,
    /// The page with the run's timeline, relative to the student's page.
    pub picture: Option<String>,
}

/// A seed's name in a grade.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SeedName {
    /// A public seed.
    Visible(u64),
    /// A hidden seed, given as its position in the list of hidden seeds, from 1.
    Hidden(u64),
}

impl SeedName {
    /// Returns the seed if it is public.
    pub fn visible(self) -> Option<u64> {
        match self {
            Self::Visible(seed) => Some(seed),
            Self::Hidden(_) => None,
        }
    }
}

impl fmt::Display for SeedName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Visible(seed) => write!(f, "seed {seed}"),
            Self::Hidden(number) => write!(f, "hidden seed #{number}"),
        }
    }
}

/// Why a run failed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Reason {
    /// A property or an expectation of the scenario was violated.
    Property(String),
    /// The run reached code that isn't written yet.
    NotWritten,
    /// The submission panicked.
    Panic,
    /// The run reached its time limit.
    Time,
    /// The run was blocked and used no CPU time.
    Deadlock,
    /// The run reached its memory limit.
    Memory,
    /// The stack overflowed.
    StackOverflow,
    /// The run printed too much. Since version 0.8.0, its output is cut off instead.
    Output,
    /// The submission made a forbidden system call, for a file, a process, a thread or the network.
    Forbidden,
    /// The process exited or died before the run was over.
    Exited,
    /// Two runs on the same seed differed.
    NotDeterministic,
}

impl Reason {
    /// Returns the reason for a violated property.
    pub fn of_property(property: &str) -> Self {
        match property {
            NOT_WRITTEN => Self::NotWritten,
            PANIC => Self::Panic,
            harness::NOT_DETERMINISTIC => Self::NotDeterministic,
            other => Self::Property(other.to_string()),
        }
    }

    /// Removes text that could reveal a hidden seed. The name of a property is kept if it is that
    /// of a safety property, or is short and contains no digits.
    #[must_use]
    pub fn without_details(self) -> Self {
        let is_name = |text: &str| {
            let has_words = text.chars().all(|it| it.is_ascii_lowercase() || " -".contains(it));
            safety::is_property(text) || (text.len() <= 40 && has_words)
        };
        match self {
            Self::Property(property) if !is_name(&property) => Self::Property("a property".into()),
            other => other,
        }
    }
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Property(property) => return write!(f, "failed: {property}"),
            Self::NotWritten => "not written yet",
            Self::Panic => "panicked",
            Self::Time => "reached the time limit: an endless loop?",
            Self::Deadlock => "blocked without doing anything: a deadlock?",
            Self::Memory => "reached the memory limit",
            Self::StackOverflow => "stack overflow: endless recursion?",
            Self::Output => "printed too much",
            Self::Forbidden => "tried to use a file, a process, a thread or the network",
            Self::Exited => "the process exited before the run was over",
            Self::NotDeterministic => "not deterministic: two runs on the same seed differ",
        })
    }
}

impl ScenarioGrade {
    /// Removes the details of runs on hidden seeds. Inside the grader, grades have them for the
    /// teacher.
    pub(crate) fn remove_hidden_facts(&mut self) {
        for failure in &mut self.failures {
            if failure.seed.visible().is_none() {
                failure.facts = None;
            }
        }
    }

    /// Returns the number of seeds.
    pub fn seeds(&self) -> u64 {
        self.passed + self.not_run + self.failures.len() as u64
    }

    /// Returns the number of runs that reached the time limit or were blocked.
    pub fn timeouts(&self) -> usize {
        let is_timeout = |it: &&RunFailure| matches!(it.reason, Reason::Time | Reason::Deadlock);
        self.failures.iter().filter(is_timeout).count()
    }

    /// Whether every run timed out.
    pub fn only_timeouts(&self) -> bool {
        self.passed == 0 && self.timeouts() > 0 && self.timeouts() == self.failures.len()
    }

    /// Whether every run reached code that isn't written yet.
    pub fn is_unwritten(&self) -> bool {
        let is_unwritten = |it: &RunFailure| it.reason == Reason::NotWritten;
        self.passed == 0 && !self.failures.is_empty() && self.failures.iter().all(is_unwritten)
    }

    /// Returns the points reached after the safety cap, in hundredths of a point.
    pub fn credit(&self) -> u64 {
        self.uncapped_credit().saturating_sub(self.lost_to_cap)
    }

    pub(crate) fn uncapped_credit(&self) -> u64 {
        Points { points: self.points, cost: self.cost }.credit(self.passed, self.seeds())
    }
}

impl LabGrade {
    /// Returns the points reached, in hundredths of a point.
    pub fn credit(&self) -> u64 {
        self.scenarios.iter().map(ScenarioGrade::credit).sum()
    }

    /// Returns the possible points.
    pub fn points(&self) -> u32 {
        self.scenarios.iter().map(|scenario| scenario.points).sum()
    }
}

impl Grade {
    /// Returns the grade without the details of runs on hidden seeds.
    pub(crate) fn without_hidden_facts(mut self) -> Self {
        for scenario in self.labs.iter_mut().flat_map(|lab| &mut lab.scenarios) {
            scenario.remove_hidden_facts();
        }
        self
    }

    /// Returns the points reached, in hundredths of a point.
    pub fn credit(&self) -> u64 {
        self.labs.iter().map(LabGrade::credit).sum()
    }

    /// Returns the possible points.
    pub fn points(&self) -> u32 {
        self.labs.iter().map(LabGrade::points).sum()
    }

    /// Returns `graded`, or the step that failed.
    pub fn status(&self) -> String {
        self.stopped.as_ref().map_or_else(|| "graded".to_string(), |it| it.at.to_string())
    }
}
