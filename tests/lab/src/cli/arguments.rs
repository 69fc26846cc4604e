//! Arguments that several commands have in common.

use super::text::parse_range;
use super::toolkit::{Console, Stop, bad};
use clap::{Args, ValueEnum, value_parser};
use kvraft::rsm::Reads;
use scenarios::catalogue::{Catalogue, Selection, Unknown};
use scenarios::internal::{explain_other_year, part_in_year, with_year};
use std::ops::Range;

/// The number of seeds that `lab run` runs for each scenario by default.
pub const DEFAULT_SEEDS: u64 = 10;

/// The number of seeds that `lab determinism` runs for each scenario by default.
pub const DEFAULT_DETERMINISM_SEEDS: u64 = 20;

/// The options that select seeds. At most one can be given. Without any, each command runs a default number of seeds.
#[derive(Debug, Args)]
#[group(id = "which_seeds", multiple = false)]
pub(crate) struct SeedOptions {
    /// Run the seeds 0 to N-1 [default: 10 seeds for `run`, 20 for `determinism`, 500 for `fuzz`]
    #[arg(long, value_name = "N", value_parser = value_parser!(u64).range(1..))]
    seeds: Option<u64>,
    /// Run only seed N
    #[arg(long, value_name = "N", value_parser = value_parser!(u64).range(..u64::MAX))]
    seed: Option<u64>,
    /// Run the seeds A to B-1
    #[arg(long, value_name = "A..B", value_parser = parse_range)]
    seed_range: Option<Range<u64>>,
}

impl SeedOptions {
    /// Returns the seeds to run. If no option is given, these are the seeds 0 to `default` - 1.
    pub(crate) fn range(&self, default: u64) -> Range<u64> {
        match (&self.seed_range, self.seed) {
            (Some(range), _) => range.clone(),
            (None, Some(seed)) => seed..seed + 1,
            (None, None) => 0..self.seeds.unwrap_or(default),
        }
    }

    /// Whether none of the options is given, so that the default applies.
    pub(crate) fn is_default(&self) -> bool {
        self.seeds.is_none() && self.seed.is_none() && self.seed_range.is_none()
    }
}

/// The options that change how scenarios are run.
#[derive(Debug, Args)]
pub(crate) struct RunMode {
    /// Check what the grader checks: each seed runs twice, and both runs must be equal; servers must
    /// show the state of their Raft (`Consensus::view`); other optional methods are ignored. `run`
    /// also prints the points
    #[arg(long)]
    pub graded: bool,
    #[command(flatten)]
    reads: ReadMode,
}

impl RunMode {
    /// Returns the catalogue with these options applied.
    pub(crate) fn apply(&self, catalogue: &Catalogue) -> Catalogue {
        let catalogue = self.reads.apply(catalogue);
        if self.graded { catalogue.graded() } else { catalogue }
    }

    /// Returns the name of an option that differs from its default, if there is one.
    pub(crate) fn changed(&self) -> Option<&'static str> {
        let is_log = self.reads.reads == ReadChoice::Log;
        if self.graded { Some("--graded") } else { (!is_log).then_some("--reads") }
    }
}

/// The option `--reads`: how servers answer reads.
#[derive(Debug, Args)]
pub(crate) struct ReadMode {
    /// How the reference servers of labs 3 and 4 answer reads: with a log entry, or by `ReadIndex`, which
    /// needs no log entry
    #[arg(long, value_name = "HOW", value_enum, default_value_t = ReadChoice::Log)]
    reads: ReadChoice,
}

/// [`Reads`] as a command-line value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum ReadChoice {
    Log,
    Index,
}

impl ReadMode {
    /// Returns the value of the option.
    pub(crate) fn reads(&self) -> Reads {
        match self.reads {
            ReadChoice::Log => Reads::Log,
            ReadChoice::Index => Reads::Index,
        }
    }

    /// Returns a copy of the catalogue whose servers answer reads as the option says.
    pub(crate) fn apply(&self, catalogue: &Catalogue) -> Catalogue {
        catalogue.clone().with_reads(self.reads())
    }
}

/// The option `--year`: the numbering of labs and parts.
#[derive(Debug, Args)]
pub(crate) struct Numbering {
    /// Read parts, labs and Go tests as in the course of this year [default: the numbers 2A to 4B]
    ///
    /// Until 2023, Raft is lab 2, the key/value service lab 3, and sharding lab 4. Since 2024, they
    /// are the labs 3, 4 and 5, and lab 2 is a single server. The labs 2, 4 and 5 changed in 2025.
    /// If no scenario is named, all labs of the year are selected.
    #[arg(long, value_name = "YEAR", value_parser = value_parser!(u16).range(2000..))]
    pub year: Option<u16>,
}

impl Numbering {
    /// Returns the catalogue with this numbering. Fails if it has no lab of the year.
    pub(crate) fn apply(&self, catalogue: Catalogue) -> Result<Catalogue, Stop> {
        if let Some(year) = self.year
            && catalogue.cases().iter().all(|case| part_in_year(&case.scenario, year).is_none())
        {
            return Err(bad(format!("this program tests no lab of {year}; omit --year")));
        }
        Ok(with_year(catalogue, self.year))
    }
}

/// Returns the scenarios that match `patterns`, and prints a note for each Go test that matches several scenarios.
pub(crate) fn choose<'a>(
    catalogue: &'a Catalogue,
    patterns: &[String],
    console: &mut Console<'_>,
) -> Result<Selection<'a>, Stop> {
    let selection = catalogue.resolve(patterns).map_err(|it| no_match(catalogue, &it))?;
    for note in &selection.notes {
        console.say(note);
    }
    Ok(selection)
}

/// Returns the error for a pattern that matches nothing.
pub(crate) fn no_match(catalogue: &Catalogue, unknown: &Unknown) -> Stop {
    bad(explain_other_year(catalogue, &unknown.pattern).unwrap_or_else(|| unknown.to_string()))
}
