//! The command line. As in `go test`, an option may have one dash.

use super::LABS;
use crate::course::Choices;
use crate::program::take_option;
use clap::{Parser, value_parser};
use labrpc::parse_time_option;
use std::ffi::OsString;
use std::num::NonZeroUsize;
use std::ops::Range;
use std::path::PathBuf;
use std::time::Duration;

const TIMEOUT: &str = "150s";

/// Runs the course's own tests in simulated time, in place of `go test`
///
/// An option may have one dash or two. The exit status is 0 if all tests have passed, 1 if one has
/// failed or the time is up, and 2 if a package doesn't compile or the arguments are wrong.
#[derive(Parser)]
#[command(name = "golab test", bin_name = "golab test")]
#[expect(clippy::struct_excessive_bools, reason = "they are options")]
pub(super) struct Arguments {
    /// Folders with tests, such as raft [default: this folder, or all labs in it]
    pub packages: Vec<String>,
    /// Run only the tests whose names match this regular expression
    #[arg(long, value_name = "REGEXP", default_value = ".", hide_default_value = true)]
    #[arg(value_parser = parse_pattern)]
    pub run: String,
    /// Run each test with the seeds 0 to N-1
    #[arg(long, visible_alias = "count", value_name = "N", default_value_t = 4)]
    #[arg(value_parser = value_parser!(u64).range(1..=1_000_000))]
    seeds: u64,
    /// Run each test only with this seed
    #[arg(long, value_name = "N", conflicts_with = "seeds")]
    seed: Option<u32>,
    /// Look for data races. This needs a C compiler, and is several times slower
    #[arg(long)]
    pub race: bool,
    /// Show what each run prints
    #[arg(short)]
    pub verbose: bool,
    /// With -v, also show each park of a goroutine
    #[arg(long, requires = "verbose")]
    pub parks: bool,
    /// Stop at the first failure
    #[arg(long, alias = "fail-fast")]
    pub failfast: bool,
    /// Fail a run after this much simulated time. The course allows a test 120s
    #[arg(long, value_name = "TIME", value_parser = parse_time_option, default_value = TIMEOUT)]
    pub timeout: Duration,
    /// Keep the files that each failed run has written, in this folder
    #[arg(long, value_name = "FOLDER")]
    pub keep: Option<PathBuf>,
    /// Number of runs at a time [default: one for each core]
    #[arg(long, value_name = "N")]
    jobs: Option<NonZeroUsize>,
    /// Take the tests and the tester from this repository, and leave out the solution's own tests
    #[arg(long, value_name = "FOLDER", help_heading = "For grading")]
    pub tests: Option<PathBuf>,
    /// Take the repository for one of this year [default: the year that its files show]
    #[arg(long, value_parser = value_parser!(u16).range(2020..=2026), help_heading = "For grading")]
    year: Option<u16>,
    /// Stop after this much real time, such as 10m
    #[arg(long, value_name = "TIME", value_parser = parse_time_option, help_heading = "For grading")]
    pub time_limit: Option<Duration>,
    /// Write the results to this file, also after an error or a signal
    #[arg(long, value_name = "FILE", value_parser = parse_file, help_heading = "For grading")]
    json: Option<PathBuf>,
}

impl Arguments {
    /// Returns the file of `-json`, also if other words are wrong, and the arguments.
    pub(super) fn read(mut words: Vec<OsString>) -> (Option<PathBuf>, Result<Self, clap::Error>) {
        for word in &mut words {
            if let [b'-', b'a'..=b'z', b'a'..=b'z', ..] = word.as_encoded_bytes() {
                *word = ["-".as_ref(), word.as_os_str()].into_iter().collect();
            }
        }
        let json = take_option(&mut words.clone(), "--json", "").ok().flatten();
        let json = json.and_then(|it| parse_file(&it.to_string_lossy()).ok());
        words.insert(0, "golab test".into());
        (json, Self::try_parse_from(words))
    }

    pub(super) fn choices(&self) -> Choices {
        Choices { year: self.year, tests: self.tests.clone() }
    }

    pub(super) fn seeds(&self) -> Range<u64> {
        self.seed.map_or(0..self.seeds, |it| it.into()..u64::from(it) + 1)
    }

    pub(super) fn jobs(&self) -> usize {
        self.jobs.or(std::thread::available_parallelism().ok()).map_or(1, NonZeroUsize::get)
    }

    /// Returns the options that a run depends on, each after a space.
    pub(super) fn to_repeat(&self) -> String {
        let mut words = Vec::new();
        if self.race {
            words.push("-race".to_string());
        }
        if parse_time_option(TIMEOUT) != Ok(self.timeout) {
            words.push(format!("-timeout {}s", self.timeout.as_secs_f64()));
        }
        words.extend(self.year.map(|it| format!("-year {it}")));
        if let Some(folder) = &self.tests {
            let folder = std::path::absolute(folder).unwrap_or_default();
            let quoted = shlex::try_quote(folder.to_str().unwrap_or_default());
            words.push(format!("-tests {}", quoted.unwrap_or_default()));
        }
        words.iter().flat_map(|it| [" ", it]).collect()
    }
}

/// In `go test`, this option has no value.
fn parse_file(text: &str) -> Result<PathBuf, String> {
    if LABS.contains(&text.trim_start_matches("./").trim_end_matches('/')) || text.ends_with("...")
    {
        return Err("it needs the name of a file, as in -json results.json".into());
    }
    Ok(text.into())
}

/// Each test gets what follows the first slash. That is wrong if it has further alternatives.
fn parse_pattern(text: &str) -> Result<String, String> {
    let mut depth = 0;
    for letter in text.chars() {
        depth += i32::from(letter == '(') - i32::from(letter == ')');
        if letter == '|' && depth == 0 && text.contains('/') {
            return Err("with subtests, put alternatives in brackets, as in (A|B)/x".into());
        }
    }
    Ok(text.into())
}
