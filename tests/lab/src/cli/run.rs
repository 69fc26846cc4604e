//! `lab run`: runs scenarios with many seeds on all cores.

pub(super) mod foreign;

use super::arguments::{DEFAULT_SEEDS, Numbering, RunMode, SeedOptions, choose};
use super::grade::Grade;
use super::parts::PartTable;
use super::play::Caller;
use super::pool::{Order, Plan, Progress};
use super::results::ResultsFile;
use super::text::{count, seeds, stretch, thousands};
use super::toolkit::{Console, FAILED, Jobs, Stop, WELL};
use super::verdicts::VerdictTable;
use super::{admission, explain, limits};
use clap::Args;
use harness::run::Report;
use scenarios::catalogue::{Case, Catalogue, Origin};
use scenarios::internal::has_outside_raft;
use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::path::PathBuf;
use std::time::Duration;

#[allow(clippy::disallowed_types, reason = "the command says how long it took")]
type Stopwatch = std::time::Instant;

/// Explains the table, as part of the help text.
pub(crate) const COLUMNS: &str = "\
Columns of the table (averages per seed):
  servers   servers in each cluster
  sim s     simulated seconds
  RPCs      requests sent by servers and clients
  bytes     size of all requests and replies
  ops       operations of clients, such as get and put
  commands  log entries applied
  steps     events handled by servers and clients
  CPU ms    CPU time in milliseconds";

#[derive(Debug, Args)]
pub(crate) struct Arguments {
    /// What to run: a part (2a), a lab (2), a crate (raft, kvraft, shardmaster, shardkv, kvsrv), a
    /// scenario (`figure_8_2c`) or the name of a Go test; all scenarios if omitted
    #[arg(value_name = "SCENARIO")]
    patterns: Vec<String>,
    #[command(flatten)]
    numbering: Numbering,
    #[command(flatten)]
    seeds: SeedOptions,
    #[command(flatten)]
    jobs: Jobs,
    /// Stop at the first failure: the lowest failing seed of the first failing scenario
    #[arg(long)]
    fail_fast: bool,
    /// Write the results to FILE: a JSON array with one object for each run
    #[arg(long, value_name = "FILE")]
    json: Option<PathBuf>,
    #[command(flatten)]
    mode: RunMode,
}

pub(crate) fn run(
    catalogue: &Catalogue,
    arguments: &Arguments,
    caller: Caller,
    console: &mut Console<'_>,
) -> Result<u8, Stop> {
    let catalogue = &arguments.numbering.apply(arguments.mode.apply(catalogue))?;
    let cases = &choose(catalogue, &arguments.patterns, console)?.cases;
    let range = arguments.seeds.range(DEFAULT_SEEDS);
    let mut json = arguments.json.as_deref().map(ResultsFile::create).transpose()?;
    let plan = Plan { cases, seeds: range, jobs: arguments.jobs.count(), order: Order::Ascending };
    let name_width = cases.iter().map(|case| case.name().len()).max().unwrap_or_default();
    print_head(&plan, name_width, console)?;

    let start = Stopwatch::now();
    let (mut total, mut failures, mut scenarios) = (Sum::default(), Vec::new(), 0);
    let is_of_outsider = has_outside_raft(catalogue) && !arguments.mode.graded;
    let is_of_student = is_for_grader(catalogue) && !is_of_outsider;
    let mut grade = Grade::new(arguments.mode.graded && is_of_student);
    let mut parts = PartTable::new(arguments.numbering.year);
    let (mut verdicts, mut replay, mut skips) = (VerdictTable::default(), None, String::new());
    let progress = Progress::new(plan.runs(), console.progress);
    let finished = |case: &Case, runs: Vec<Report>| {
        scenarios += 1;
        if let Some(json) = &mut json {
            json.add(case, &runs)?;
        }
        let mut sum = Sum::default();
        for run in &runs {
            sum.add(run);
            total.add(run);
        }
        parts.add(case, sum.runs, sum.failed);
        if let Some(run) = runs.iter().find(|run| run.outcome.is_err()) {
            replay.get_or_insert_with(|| catalogue.replay_command(case.name(), run.seed));
            // The description of the failure repeats this run.
            total.add_cost(run);
        }
        grade.add(case, &runs);
        verdicts.add(case.name(), &runs);
        // The table of an outside Raft names a scenario whose runs were all skipped.
        if !is_of_outsider || runs.iter().any(|run| run.skipped().is_none()) {
            skips += &explain::skips(case, &runs);
        }
        writeln!(console.out, "{}", table_row(name_width, case, &sum))?;
        failures.extend(explain::failures(catalogue, case, &runs));
        Ok(console.out.flush()?)
    };
    plan.run(arguments.fail_fast, &progress, finished)?;
    drop(progress);
    let mut objection = String::new();
    if total.failed == 0 && !arguments.mode.graded && is_of_student {
        objection = find_objection(catalogue, &plan, &mut total)?;
    }
    let elapsed = start.elapsed();

    for text in [&skips].into_iter().chain(&failures).filter(|text| !text.is_empty()) {
        write!(console.out, "\n{text}")?;
    }
    json.map(ResultsFile::finish).transpose()?;
    let figures = total.figures(elapsed);
    let table = if is_of_outsider {
        Some(verdicts.to_string())
    } else {
        parts.has_several_parts().then(|| parts.to_string())
    };
    print_end(table, &total.summary(scenarios, failures.len()), &figures, replay, console)?;
    if !arguments.fail_fast {
        print_left_out(plan.runs() - total.runs, console)?;
    }
    if arguments.mode.graded && total.runs == plan.runs() {
        print_grade(&mut grade, plan.jobs, caller, console)?;
    }
    let is_well = total.failed == 0 && grade.broken_rules.is_empty();
    write!(console.out, "{objection}")?;
    if arguments.seeds.is_default() && is_well {
        print_hint(catalogue, arguments, console)?;
    }
    Ok(if is_well { WELL } else { FAILED })
}

fn is_for_grader(catalogue: &Catalogue) -> bool {
    !catalogue.is_reference() && matches!(catalogue.origin, Origin::Crate)
}

/// Checks the grader's rules on the sources, and prints the points.
fn print_grade(
    grade: &mut Grade,
    jobs: usize,
    caller: Caller,
    console: &mut Console<'_>,
) -> Result<(), Stop> {
    if caller == Caller::Main {
        console.out.flush()?;
        grade.broken_rules = admission::broken_rules(console);
    }
    grade.notes.extend(limits::of_memory(jobs));
    Ok(write!(console.out, "{grade}")?)
}

fn print_left_out(runs: u64, console: &mut Console<'_>) -> Result<(), Stop> {
    if runs > 0 {
        writeln!(console.out, "{} skipped after the endless loop", count(runs as usize, "run"))?;
    }
    Ok(())
}

/// Prints the sums. `replay` is the command for the first failure.
fn print_end(
    table: Option<String>,
    summary: &str,
    figures: &str,
    replay: Option<String>,
    console: &mut Console<'_>,
) -> Result<(), Stop> {
    let Some(table) = table else { return Ok(writeln!(console.out, "\n{summary}\n{figures}")?) };
    writeln!(console.out, "\n{figures}\n\n{table}\n{summary}")?;
    if let Some(replay) = replay {
        writeln!(console.out, "Each failure is described above. To replay the first:\n  {replay}")?;
    }
    Ok(())
}

fn print_head(plan: &Plan<'_>, name_width: usize, console: &mut Console<'_>) -> Result<(), Stop> {
    writeln!(
        console.out,
        "{}, {}, on {} (--help explains the columns)\n",
        count(plan.cases.len(), "scenario"),
        seeds(&plan.seeds),
        count(plan.jobs, "thread"),
    )?;
    writeln!(console.out, "{}", table_head(name_width))?;
    console.out.flush()?;
    Ok(())
}

/// Prints the command that runs the same scenarios on more seeds.
fn print_hint(
    catalogue: &Catalogue,
    arguments: &Arguments,
    console: &mut Console<'_>,
) -> Result<(), Stop> {
    let mut command = [&["run".to_string()], &arguments.patterns[..]].concat().join(" ");
    if let Some(year) = arguments.numbering.year {
        let _ = write!(command, " --year {year}");
    }
    let program = catalogue.program();
    writeln!(console.out, "For more seeds: {program} {command} --seeds 1000")?;
    Ok(())
}

/// Runs the first seed of each scenario as the grader does, and describes the first failure, if
/// there is one. Adds the time of these runs to `total`.
fn find_objection(
    catalogue: &Catalogue,
    passed: &Plan<'_>,
    total: &mut Sum,
) -> Result<String, Stop> {
    let graded = catalogue.clone().graded();
    let cases: Vec<&Case> = passed.cases.iter().filter_map(|it| graded.find(it.name())).collect();
    let seeds = passed.seeds.start..passed.seeds.start + 1;
    let plan = Plan { cases: &cases, seeds, ..*passed };
    let mut objection = String::new();
    plan.run(true, &Progress::new(0, false), |case, runs| {
        for run in &runs {
            total.add_cost(run);
        }
        let [Report { seed, outcome: Err(why), .. }] = &runs[..] else { return Ok(()) };
        let (name, part, program) = (case.name(), case.scenario.part, catalogue.program());
        objection = format!(
            "\nThe grader checks more, and this would fail:\n  {name} with seed {seed}: {why}\n\
             To make the same checks: {program} run {part} --graded\n"
        );
        Ok(())
    })?;
    Ok(objection)
}

fn table_head(name_width: usize) -> String {
    format!(
        "{:name_width$} {:>7} {:>6} {:>6} {:>8} {:>6} {:>8} {:>7} {:>7}  result",
        "scenario", "servers", "sim s", "RPCs", "bytes", "ops", "commands", "steps", "CPU ms",
    )
}

fn table_row(name_width: usize, case: &Case, sum: &Sum) -> String {
    let runs = sum.runs.max(1);
    let result = match sum.failed {
        0 if sum.skipped > 0 => {
            format!("skipped {} of {}", thousands(sum.skipped), thousands(sum.runs))
        }
        0 => "passed".to_string(),
        failed => format!("FAILED {} of {}", thousands(failed), thousands(sum.runs)),
    };
    format!(
        "{:name_width$} {:>7} {:>6.2} {:>6} {:>8} {:>6} {:>8} {:>7} {:>7.2}  {result}",
        case.name(),
        case.scenario.servers,
        sum.simulated.as_secs_f64() / runs as f64,
        sum.rpcs / runs,
        sum.bytes / runs,
        sum.operations / runs,
        sum.commands / runs,
        sum.steps / runs,
        sum.cpu.as_secs_f64() * 1e3 / runs as f64,
    )
}

/// The figures of several runs, added up.
#[derive(Default)]
struct Sum {
    runs: u64,
    /// The seeds that have run. There may be fewer than planned.
    seeds: BTreeSet<u64>,
    failed: u64,
    skipped: u64,
    simulated: Duration,
    cpu: Duration,
    checking: Duration,
    rpcs: u64,
    bytes: u64,
    commands: u64,
    operations: u64,
    steps: u64,
}

impl Sum {
    fn add(&mut self, run: &Report) {
        self.runs += 1;
        self.seeds.insert(run.seed);
        self.failed += u64::from(run.outcome.is_err());
        self.skipped += u64::from(run.skipped().is_some());
        self.simulated += run.simulated;
        self.add_cost(run);
        self.rpcs += run.totals.rpcs;
        self.bytes += run.totals.bytes;
        self.commands += run.commands;
        self.operations += run.operations;
        self.steps += run.totals.steps;
    }

    fn add_cost(&mut self, run: &Report) {
        self.cpu += run.cpu;
        self.checking += run.checking;
    }

    /// Describes how many runs were made, and how many failed.
    fn summary(&self, scenarios: usize, failing: usize) -> String {
        let result = match self.failed {
            0 if self.skipped > 0 => "none failed".to_string(),
            0 => "all passed".to_string(),
            failed => format!("{} FAILED in {}", thousands(failed), count(failing, "scenario")),
        };
        let skipped = match self.skipped {
            0 => String::new(),
            skipped => format!(", {} skipped", thousands(skipped)),
        };
        format!(
            "{}, {}: {result}{skipped}",
            count(scenarios, "scenario"),
            count(self.runs as usize, "run")
        )
    }

    fn figures(&self, elapsed: Duration) -> String {
        let speed = self.simulated.as_secs_f64() / elapsed.as_secs_f64().max(1e-9);
        #[allow(clippy::cast_sign_loss, reason = "times are not negative")]
        let speed = thousands(speed as u64);
        let mut text = format!(
            "{} of simulated time in {} ({speed} times as fast as real time), {} of CPU time",
            stretch(self.simulated),
            stretch(elapsed),
            stretch(self.cpu),
        );
        if self.operations > 0 {
            let per_seed = |number: u64| thousands(number / self.seeds.len() as u64);
            let checking = 100.0 * self.checking.as_secs_f64() / self.cpu.as_secs_f64().max(1e-9);
            let _ = write!(
                text,
                "\n{} client operations and {} RPCs per seed; checking histories took {checking:.1} % of the \
                 CPU time",
                per_seed(self.operations),
                per_seed(self.rpcs),
            );
        }
        text
    }
}
