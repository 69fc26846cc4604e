//! `lab determinism`: runs scenarios and fuzz cases twice, and compares the runs.
//!
//! The second time, the seeds are run in reverse order and on a different number of threads. So if runs
//! affect each other through global state, they give different results the second time.

use super::arguments::{DEFAULT_DETERMINISM_SEEDS, Numbering, ReadMode, SeedOptions, choose};
use super::diff::difference;
use super::pool::{Order, Plan, Progress};
use super::text::{WIDTH, count, ranges, seeds, wrap};
use super::toolkit::{Console, FAILED, Jobs, Stop, WELL, bad};
use super::watchdog::{STEP_TIMEOUT, TimedRun, is_endless};
use super::{explain, foreign};
use clap::Args;
use harness::run::{Options, Report};
use labrpc::{Fingerprint, Trace};
use scenarios::catalogue::{Case, Catalogue};
use scenarios::fuzz::{FuzzCase, Subject};
use scenarios::suites::Scenario;
use std::io;
use std::sync::Arc;

/// How many traced runs to make to find where two runs with the same seed differ.
const ATTEMPTS: usize = 5;

#[derive(Debug, Args)]
pub(crate) struct Arguments {
    /// Scenarios, as for the command `run`, or random cases: `fuzz/raft` and so on for a system of the
    /// command `fuzz`, or `fuzz` for all of them [default: everything]
    #[arg(value_name = "SCENARIO")]
    patterns: Vec<String>,
    #[command(flatten)]
    numbering: Numbering,
    #[command(flatten)]
    seeds: SeedOptions,
    #[command(flatten)]
    jobs: Jobs,
    #[command(flatten)]
    reads: ReadMode,
}

pub(crate) fn determinism(
    catalogue: &Catalogue,
    arguments: &Arguments,
    console: &mut Console<'_>,
) -> Result<u8, Stop> {
    let catalogue = arguments.numbering.apply(arguments.reads.apply(catalogue))?;
    let (scenarios, fuzz) = selected(&catalogue, &arguments.patterns, console)?;
    let cases: Vec<&Case> = scenarios.iter().copied().chain(&fuzz).collect();
    foreign::compile(&catalogue, &cases)?;
    let range = arguments.seeds.range(DEFAULT_DETERMINISM_SEEDS);
    let jobs = arguments.jobs.count();
    let other_jobs = if jobs == 1 { 2 } else { jobs - 1 };
    let what = [(scenarios.len(), "scenario"), (fuzz.len(), "fuzzed system")];
    let what = what.iter().filter(|it| it.0 > 0).map(|it| count(it.0, it.1));
    writeln!(
        console.out,
        "{}, {}: first on {}, then in reverse order on {other_jobs}",
        what.collect::<Vec<_>>().join(", "),
        seeds(&range),
        count(jobs, "thread"),
    )?;
    console.out.flush()?;
    let name_width = cases.iter().map(|case| case.name().len()).max().unwrap_or_default();
    let plan = Plan { cases: &cases, seeds: range.clone(), jobs, order: Order::Ascending };
    let second_plan =
        Plan { cases: &cases, seeds: range, jobs: other_jobs, order: Order::Descending };
    let progress = Progress::new(2 * plan.runs(), console.progress);

    let mut first: Vec<Vec<Report>> = Vec::new();
    plan.run(false, &progress, |_, runs| {
        first.push(runs);
        Ok(())
    })?;
    // A run in an endless loop is always the last one.
    if let Some((case, runs)) =
        cases.iter().zip(&first).find(|(_, runs)| runs.iter().any(is_endless))
    {
        drop(progress);
        write!(console.out, "{}", explain::failures(&catalogue, case, runs).unwrap_or_default())?;
        return Ok(FAILED);
    }
    let (mut differing, mut failed) = (0, 0);
    let (mut scenario_prints, mut fuzz_prints) = (Fingerprint::default(), Fingerprint::default());
    let mut first = first.into_iter();
    second_plan.run(false, &progress, |case, second| {
        let mut first = first.next().unwrap_or_default();
        if second.iter().any(is_endless) {
            first.retain(|run| second.iter().any(|it| it.seed == run.seed));
        }
        let digest = if is_fuzz(case.name()) { &mut fuzz_prints } else { &mut scenario_prints };
        digest.bytes(case.name().as_bytes());
        for run in &first {
            digest.word(run.fingerprint);
        }
        failed += first.iter().filter(|run| run.outcome.is_err()).count();
        write!(console.out, "{:name_width$} ", case.name())?;
        differing += compare(case, &first, &second, console)?;
        Ok(console.out.flush()?)
    })?;
    drop(progress);
    if failed > 0 {
        let failed = count(failed, "run");
        writeln!(console.out, "{failed} FAILED; `run` and `fuzz` show why")?;
    }
    let result = match differing {
        0 => "the same both times".to_string(),
        _ => format!("{differing} DIFFER"),
    };
    writeln!(console.out, "{}: {result}", count(plan.runs() as usize, "run"))?;
    if !fuzz.is_empty() {
        writeln!(console.out, "fingerprint of the fuzz cases: {:016x}", fuzz_prints.value())?;
    }
    if !scenarios.is_empty() {
        writeln!(console.out, "fingerprint: {:016x}", scenario_prints.value())?;
    }
    Ok(if differing == 0 { WELL } else { FAILED })
}

/// Prints whether the runs of a case were the same both times. Returns how many differ.
fn compare(
    case: &Case,
    first: &[Report],
    second: &[Report],
    console: &mut Console<'_>,
) -> io::Result<usize> {
    let different: Vec<(&Report, &Report)> =
        first.iter().zip(second).filter(|(a, b)| !is_same(a, b)).collect();
    let result = match different.len() {
        0 => "same".to_string(),
        number => format!("{number} DIFFER"),
    };
    writeln!(console.out, "{:>5} {result}", first.len())?;
    if let Some((a, b)) = different.first() {
        let line = format!("seeds {}", ranges(different.iter().map(|(run, _)| run.seed)));
        writeln!(console.out, "  {}", wrap(&line, WIDTH - 2, 8))?;
        write!(console.out, "{}", first_difference(case, a, b))?;
    }
    Ok(different.len())
}

/// Returns two lists for `patterns`: the scenarios that match, and for each system that matches, a scenario that runs
/// the system's fuzz cases.
fn selected<'a>(
    catalogue: &'a Catalogue,
    patterns: &[String],
    console: &mut Console<'_>,
) -> Result<(Vec<&'a Case>, Vec<Case>), Stop> {
    let (fuzz, others): (Vec<String>, Vec<String>) =
        patterns.iter().map(|it| it.trim().to_lowercase()).partition(|pattern| is_fuzz(pattern));
    let matches = |pattern: &str, subject: Subject| ["fuzz", subject.path()].contains(&pattern);
    let subjects = Subject::of(catalogue);
    for pattern in &fuzz {
        if !subjects.iter().any(|subject| matches(pattern, *subject)) {
            let names: Vec<&str> = subjects.iter().map(|subject| subject.path()).collect();
            let names = names.join(", ");
            return Err(bad(format!("unknown system `{pattern}`; this program has: {names}")));
        }
    }
    let scenarios = if others.is_empty() && !fuzz.is_empty() {
        Vec::new()
    } else {
        choose(catalogue, &others, console)?.cases
    };
    let is_selected =
        |subject: &Subject| patterns.is_empty() || fuzz.iter().any(|it| matches(it, *subject));
    let cases = subjects.into_iter().filter(is_selected).map(|it| fuzz_cases(catalogue, it));
    Ok((scenarios, cases.collect()))
}

fn is_fuzz(name: &str) -> bool {
    name == "fuzz" || name.starts_with("fuzz/")
}

/// Returns a scenario that runs, for each seed, the fuzz case with that seed.
fn fuzz_cases(catalogue: &Catalogue, subject: Subject) -> Case {
    let scenario = Scenario { name: subject.path(), ..subject.scenario() };
    let catalogue = catalogue.clone();
    Case::new(
        scenario,
        Arc::new(|_| serde_json::Value::Null),
        Arc::new(move |seed, options| {
            let run = FuzzCase::draw_for(&catalogue, subject, seed).runner(&catalogue);
            run.expect("the catalogue has this subject")(options)
        }),
    )
}

fn is_same(a: &Report, b: &Report) -> bool {
    (a.fingerprint, a.simulated, a.totals, a.commands, a.operations, &a.outcome)
        == (b.fingerprint, b.simulated, b.totals, b.commands, b.operations, &b.outcome)
}

/// Repeats a run until two traces of it differ, and describes the first difference.
fn first_difference(case: &Case, a: &Report, b: &Report) -> String {
    let seed = a.seed;
    let options = Options { trace: Trace::all(), ..Options::default() };
    let trace = || -> Vec<String> {
        let records = TimedRun::of(case, seed).run(&options, STEP_TIMEOUT).trace;
        records.iter().map(ToString::to_string).collect()
    };
    let (first, names) = (trace(), ["first run", "second run"].map(String::from));
    let found = (1..ATTEMPTS)
        .find_map(|_| difference(first.iter().cloned(), trace().into_iter(), "record", &names));
    let found = match found {
        Some(found) => {
            format!("two runs with traces: {}", found.replace('\n', "\n  ").trim_end())
        }
        None => format!(
            "{ATTEMPTS} more runs had equal traces: the difference is not visible in the trace, or appears only after \
             other runs in the same process"
        ),
    };
    format!(
        "  seed {seed}: fingerprint {:016x} the first time, {:016x} the second\n  {found}\n",
        a.fingerprint, b.fingerprint
    )
}
