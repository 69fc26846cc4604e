//! `lab fuzz`: runs random clusters, workloads and faults, and shrinks the cases that fail.

mod campaign;
mod report;
mod shard;

pub(crate) use report::merge;

use super::arguments::SeedOptions;
use super::text::{count, parse_seconds, stretch, thousands};
use super::toolkit::{Console, Jobs, Stop, bad, cannot_write};
use super::watchdog::{self, STEP_TIMEOUT, TimedRun};
use campaign::{Campaign, Figures, Found, Results, SeedChoice, progress};
use clap::Args;
use harness::ENDLESS;
use harness::run::Options;
use report::{CampaignReport, ReportedFailure};
use scenarios::catalogue::{Catalogue, nearest};
use scenarios::fuzz::shrink::ATTEMPTS;
use scenarios::fuzz::shrink::shrink;
use scenarios::fuzz::{FuzzCase, Subject};
use shard::Shard;
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// How many seeds are run by default with each system.
const DEFAULT_SEEDS: u64 = 500;

/// The time between two updates of the file that `--json` names.
const REPORT_INTERVAL: Duration = Duration::from_secs(10);

#[derive(Debug, Args)]
pub(crate) struct Arguments {
    /// What to test: raft, kv, shardmaster, shardkv, server, groups, members, once, versions, lock, rsm, replicas or moves; all if
    /// omitted
    #[arg(value_name = "SYSTEM")]
    systems: Vec<String>,
    #[command(flatten)]
    seeds: SeedOptions,
    /// Run as many seeds as possible in this time, for example 60s or 10m
    #[arg(long = "for", id = "duration", value_name = "T", conflicts_with = "which_seeds")]
    #[arg(value_parser = parse_seconds)]
    duration: Option<u64>,
    #[command(flatten)]
    jobs: Jobs,
    /// Continue after a failure
    #[arg(long)]
    keep_going: bool,
    /// Don't shrink failing cases
    #[arg(long)]
    no_shrink: bool,
    /// The folder for failing cases, which `replay` can run again
    #[arg(long, value_name = "DIR", default_value = ".")]
    out: PathBuf,
    /// Divide the seeds into N parts, one for each machine, and run only part I (0 to N-1) [default: taken from the
    /// environment of a Slurm, Kubernetes or GitHub job array, if there is one]
    #[arg(long, value_name = "I/N")]
    shard: Option<Shard>,
    /// Write the results to FILE, for `merge`; FILE is updated every ten seconds
    #[arg(long, value_name = "FILE")]
    json: Option<PathBuf>,
}

#[derive(Debug, Args)]
pub(crate) struct MergeArguments {
    /// The files that `fuzz --shard I/N --json FILE` wrote, one for each part
    #[arg(value_name = "FILE", required = true)]
    files: Vec<PathBuf>,
    /// Write the combined results to FILE
    #[arg(long, value_name = "FILE")]
    json: Option<PathBuf>,
}

pub(crate) fn fuzz(
    catalogue: &Catalogue,
    arguments: &Arguments,
    console: &mut Console<'_>,
) -> Result<u8, Stop> {
    let shard = match arguments.shard {
        Some(shard) => shard,
        None => Shard::from_environment(|name| std::env::var(name).ok()).map_err(bad)?,
    };
    if !arguments.out.is_dir() {
        let folder = arguments.out.display();
        return Err(bad(format!("--out {folder}: there is no such folder")));
    }
    let campaign = Campaign {
        catalogue: catalogue.clone(),
        systems: selected(catalogue, &arguments.systems)?,
        seeds: match arguments.duration {
            Some(nanos) => SeedChoice::For(Duration::from_nanos(nanos)),
            None => SeedChoice::Range(arguments.seeds.range(DEFAULT_SEEDS)),
        },
        shard,
        jobs: arguments.jobs.count(),
        keep_going: arguments.keep_going,
        report_interval: REPORT_INTERVAL,
    };
    let write_report = |report: &CampaignReport| match &arguments.json {
        Some(path) => report.write(path),
        None => Ok(()),
    };
    let write_partial =
        |results: &Results| write_report(&CampaignReport::partial(&campaign, results));
    // Reports an unwritable file before the campaign, not after it.
    write_partial(&Results::new(&campaign))?;
    writeln!(console.out, "{campaign}")?;
    console.out.flush()?;
    let results = campaign.run(console.progress, write_partial)?;
    write_partial(&results)?;
    print_figures(&results.figures, console)?;
    let mut failures = Vec::new();
    for found in &results.found {
        let (shrunk, path) = investigate(catalogue, found, arguments, console)?;
        failures.push(ReportedFailure::new(found, &shrunk, &path));
    }
    let report = CampaignReport::new(&campaign, &results, failures);
    write_report(&report)?;
    report::conclude(&report, console)
}

fn selected(catalogue: &Catalogue, names: &[String]) -> Result<Vec<Subject>, Stop> {
    let known = Subject::of(catalogue);
    if known.is_empty() {
        return Err(bad("this program has no system to fuzz".to_string()));
    }
    if names.is_empty() {
        return Ok(known);
    }
    let mut systems = Vec::new();
    for name in names {
        let Some(system) = known.iter().find(|it| it.name().eq_ignore_ascii_case(name)) else {
            let known: Vec<&str> = known.iter().map(|it| it.name()).collect();
            let similar = nearest(&name.to_lowercase(), known.iter().copied());
            let hint = if similar.is_empty() { known.join(", ") } else { similar.join(", ") };
            return Err(bad(format!("unknown system `{name}`; try {hint}")));
        };
        systems.push(*system);
    }
    systems.sort_unstable();
    systems.dedup();
    Ok(systems)
}

/// Prints a table with a row for each system.
fn print_figures(
    figures: &BTreeMap<Subject, Figures>,
    console: &mut Console<'_>,
) -> Result<(), Stop> {
    writeln!(
        console.out,
        "\nsystem         seeds  failed      simulated     messages  operations messages/CPU s   CPU time"
    )?;
    for (system, figures) in figures {
        writeln!(
            console.out,
            "{:<11} {:>8} {:>7} {:>14} {:>12} {:>11} {:>14} {:>10}",
            system.name(),
            thousands(figures.cases),
            thousands(figures.failed),
            stretch(Duration::from_secs_f64(figures.simulated_seconds)),
            thousands(figures.messages),
            thousands(figures.operations),
            thousands(figures.messages_per_cpu_second()),
            stretch(Duration::from_secs_f64(figures.cpu_seconds)),
        )?;
    }
    Ok(console.out.flush()?)
}

/// Shrinks a failing case, prints it, and writes it to a file.
fn investigate(
    catalogue: &Catalogue,
    found: &Found,
    arguments: &Arguments,
    console: &mut Console<'_>,
) -> Result<(FuzzCase, PathBuf), Stop> {
    let original = FuzzCase::draw_for(catalogue, found.system, found.seed);
    let bar = progress(None, console.progress);
    // An endless loop keeps a core busy, so the search ends at the first one.
    let shrinks = !arguments.no_shrink && found.failure.property != ENDLESS;
    let mut is_endless = false;
    let fails = |case: &FuzzCase| {
        let run = TimedRun::of_fuzz_case(catalogue, case).filter(|_| !is_endless)?;
        let report = run.run(&Options::default(), STEP_TIMEOUT);
        bar.inc(1);
        bar.set_message(format!("shrinking: {}", count(case.faults.0.len(), "fault")));
        is_endless = watchdog::is_endless(&report);
        report.outcome.err()
    };
    writeln!(console.out, "\n{} with seed {} failed: {}", found.system, found.seed, found.failure)?;
    console.out.flush()?;
    let attempts = if shrinks { ATTEMPTS } else { 0 };
    let shrunk = shrink(&original, &found.failure, attempts, fails);
    bar.finish_and_clear();
    let (before, after) = (original.faults.0.len(), shrunk.case.faults.0.len());
    if shrinks {
        let (attempts, before) = (count(shrunk.attempts, "attempt"), count(before, "fault"));
        writeln!(console.out, "shrunk from {before} to {after}, in {attempts}:")?;
    }
    let failure = shrunk.failure.to_string().lines().map(str::to_string).collect();
    let case = shrunk.case;
    let file = FuzzCase { failure, ..case.clone() }.to_json();
    let path = arguments.out.join(format!("fuzz-{}-{}.json", found.system, found.seed));
    fs::write(&path, format!("{file}\n")).map_err(|error| cannot_write(&path, &error))?;
    // The reason was printed above, unless shrinking has changed it.
    let shown_text = if shrunk.failure == found.failure { case.to_json() } else { file };
    for line in shown_text.lines() {
        writeln!(console.out, "  {line}")?;
    }
    let without_dot = |path: &Path| path.strip_prefix(".").unwrap_or(path).display().to_string();
    let replay = format!("{} replay {}", catalogue.program(), without_dot(&path));
    writeln!(console.out, "replay:   {replay}")?;
    writeln!(
        console.out,
        "web page: {replay} --html {}",
        without_dot(&path.with_extension("html"))
    )?;
    console.out.flush()?;
    Ok((case, path))
}
