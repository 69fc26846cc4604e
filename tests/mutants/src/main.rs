//! Plants known bugs in a copy of the workspace, one at a time, and reports what catches them.
//!
//! `tests/mutants/bugs` has one patch per bug ([`bug`]). For each, this program
//!
//! 1. applies the patch to a copy of the workspace and builds itself there ([`tree`]);
//! 2. lets that build run scenarios until one fails ([`run`]);
//! 3. checks that the original passes the same scenario with the same seed ([`hunt`]);
//! 4. removes the patch and prints the result ([`report`]).
//!
//! This program itself contains the original code. Until a run reaches the changed lines, the same
//! seed gives the same run in both builds. So if only the build with the bug fails, the bug is the
//! cause.
//!
//! This program doesn't contain the packages `kvraft-server`, `kvraft-redis`, `replicated` and `runtime`. For a bug there, the tests of that
//! package run instead.

mod bug;
mod hunt;
mod page;
mod report;
mod run;
mod tree;

use bug::Bug;
use clap::{Parser, ValueEnum, value_parser};
use hunt::Hunt;
use page::Page;
use report::Report;
use std::collections::BTreeSet;
use std::error::Error;
use std::fs::File;
use std::num::NonZeroUsize;
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::{Mutex, PoisonError};
use std::thread;
use std::time::Duration;
use tree::{PackageTests, TEST_LIMITS, Tree};

/// An error of this program, not of a planted bug: for example, a file can't be read or git fails.
type AnyError = Box<dyn Error + Send + Sync>;

/// Plant known bugs in a copy of the workspace and report which scenarios catch them
///
/// The exit status is 0 if every bug causes a failure that its patch file expects, 1 if not, and 2
/// after an error. Random cases may miss a bug that scenarios catch, except with `--only fuzz`.
#[derive(Debug, Parser)]
#[command(version)]
#[expect(clippy::struct_excessive_bools, reason = "they are flags")]
struct Arguments {
    /// A package, a bug, or part of a bug's name [default: all bugs]
    #[arg(value_name = "PATTERN")]
    patterns: Vec<String>,
    /// Run each scenario with the seeds 0 to N-1
    #[arg(long, value_name = "N", default_value_t = page::SEEDS)]
    #[arg(value_parser = value_parser!(u64).range(1..=100_000))]
    seeds: u64,
    /// CPU time for random cases, per bug
    #[arg(long, value_name = "TIME", default_value = "60s", value_parser = labrpc::parse_time_option)]
    fuzz_time: Duration,
    /// Run only scenarios and the `#[test]`s that a bug's file names, or only random cases
    #[arg(long, value_name = "WHAT")]
    only: Option<Only>,
    /// Also run the tests of the package that a bug is in
    #[arg(long)]
    package_tests: bool,
    /// Work on N bugs at a time [default: the number of cores]
    #[arg(long, value_name = "N")]
    jobs: Option<NonZeroUsize>,
    /// List the bugs and run nothing
    #[arg(long)]
    list: bool,
    /// Print a Markdown table at the end, and progress on the standard error
    #[arg(long)]
    markdown: bool,
    /// Write each bug's row of tests/mutants/RESULTS.md as soon as it is known
    ///
    /// The rows of other bugs stay. All rows have the same limits: 20 seeds, and 30s for random
    /// cases. With --only, the row says "not run" for the other stage.
    #[arg(long, conflicts_with_all = ["seeds", "fuzz_time", "package_tests"])]
    update: bool,
    /// With --update, skip the bugs whose rows are complete and as expected
    ///
    /// To renew all rows over several runs, first delete RESULTS.md.
    #[arg(long, requires = "update", conflicts_with = "json")]
    resume: bool,
    /// Write each result to FILE as soon as it is known: JSON, one line per bug
    #[arg(long, value_name = "FILE")]
    json: Option<PathBuf>,
    /// Do these runs, given as JSON, and print their results; only the build with a bug gets this
    /// option
    #[arg(long, hide = true)]
    run: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Only {
    Scenarios,
    Fuzz,
}

fn main() -> ExitCode {
    let arguments = Arguments::parse();
    let outcome = match &arguments.run {
        Some(runs) => run::main(runs).map(|()| true),
        None => mutants(&arguments),
    };
    match outcome {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::from(1),
        Err(error) => {
            eprintln!("error: {error}");
            ExitCode::from(2)
        }
    }
}

/// Tries to catch the bugs, and returns whether every bug was caught as expected.
fn mutants(arguments: &Arguments) -> Result<bool, AnyError> {
    let all = bug::read_all()?;
    let mut bugs = bug::select(all.clone(), &arguments.patterns)?;
    if arguments.list {
        report::list(&bugs);
        return Ok(true);
    }
    let path = bug::workspace().join("tests/mutants/RESULTS.md");
    let page = arguments.update.then(|| Page::open(path, all)).transpose()?;
    if let Some(page) = &page
        && arguments.resume
    {
        let selected = bugs.len();
        bugs = page.unfinished(bugs)?;
        eprintln!("{} of {selected} bugs are left.", bugs.len());
        if bugs.is_empty() {
            return Ok(true);
        }
    }
    // A build also undoes the previous bug, which costs less if both are in the same file.
    if page.is_some() {
        bugs.sort_by(|a, b| a.files.cmp(&b.files));
    }
    let fuzz_time = if arguments.update { page::FUZZ_TIME } else { arguments.fuzz_time };
    let cores = thread::available_parallelism().map_or(1, NonZeroUsize::get);
    let jobs = arguments.jobs.map_or(cores, NonZeroUsize::get).min(bugs.len());
    let trees = (0..jobs).map(|number| Tree::copy(bug::workspace(), number, cores.div_ceil(jobs)));
    let trees = Mutex::new(trees.collect::<Result<Vec<_>, _>>()?);
    let hunt = Hunt {
        seeds: arguments.seeds,
        scenarios: arguments.only != Some(Only::Fuzz),
        fuzz_time: (arguments.only != Some(Only::Scenarios)).then_some(fuzz_time),
        package_tests: arguments.package_tests,
    };
    let needs_tests = |bug: &&Bug| {
        hunt.package_tests || hunt.scenarios && bug.needs_tests() && !bug.is_for_named_tests()
    };
    let packages: BTreeSet<&str> =
        bugs.iter().filter(needs_tests).flat_map(Bug::tested_packages).collect();
    for package in packages {
        let tree = &trees.lock().unwrap_or_else(PoisonError::into_inner)[0];
        if let PackageTests::Fail(why) | PackageTests::NotBuilt(why) =
            tree.test_packages(&[package], &[], TEST_LIMITS)?
        {
            return Err(format!("the tests of {package} already fail without a bug: {why}").into());
        }
    }
    hunt.check_tests(&bugs, &trees.lock().unwrap_or_else(PoisonError::into_inner)[0])?;
    let create = |path: &PathBuf| {
        File::create(path).map_err(|error| format!("cannot write {}: {error}", path.display()))
    };
    let json = arguments.json.as_ref().map(create).transpose()?;
    let report = Mutex::new(Report::new(&hunt, arguments.markdown, json));
    let examine = |at: usize| {
        let take = || trees.lock().unwrap_or_else(PoisonError::into_inner);
        let tree = take().pop().expect("there is a tree for each thread");
        let examined = hunt.examine(&bugs[at], &tree);
        take().push(tree);
        let examined = examined?;
        // The lock also keeps two threads from writing the page at once.
        let mut report = report.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(page) = &page {
            page.update(&bugs[at], &examined)?;
        }
        Ok::<_, AnyError>(report.add(at, &bugs[at], &examined)?)
    };
    process::workers::in_order(jobs, bugs.len(), examine, |_, result| result)?;
    Ok(report.into_inner().unwrap_or_else(PoisonError::into_inner).finish())
}

#[cfg(test)]
mod tests {
    use super::Arguments;
    use clap::Parser;

    #[test]
    fn version_names_the_release() {
        let output = Arguments::try_parse_from(["mutants", "--version"]).map(drop).unwrap_err();
        assert_eq!(output.to_string(), format!("mutants {}\n", env!("CARGO_PKG_VERSION")));
    }

    #[test]
    fn the_manual_has_valid_command_lines() {
        support::manual::check::<Arguments>("mutants");
    }
}
