//! The program `redis`: runs random cases, or one from a file.

use clap::Parser;
use redis::{Case, Failure, Kind, campaign, count_puts, draw, run_with_log, shrink};
use std::io::{IsTerminal, stderr};
use std::num::NonZeroUsize;
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;
use std::{fs, thread};

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Sends random Redis commands to simulated servers under faults, and checks the answers.
///
/// Exit status: 0 if no case failed, 1 if one failed, 2 for invalid arguments or files, 3 if an
/// event never occurred in 1,000 cases or more.
#[derive(Parser)]
#[command(version, args_conflicts_with_subcommands = true)]
#[expect(clippy::struct_excessive_bools, reason = "they are flags")]
struct Arguments {
    /// How many cases to run [default: 1000, or 1 with --seed]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    seeds: Option<u64>,
    /// The first seed [default: 0]
    #[arg(long)]
    seed: Option<u64>,
    /// Run cases with collections, Lua, blocking commands and pub/sub
    #[arg(long)]
    types: bool,
    /// Run such cases in databases that move between groups
    #[arg(long)]
    moves: bool,
    /// Run cases that combine all features, with large commands, long steps and bad disks
    #[arg(long, conflicts_with_all = ["types", "moves"])]
    combined: bool,
    /// Run cases whose clients are the clerks of the package `replicated`
    #[arg(long, conflicts_with_all = ["types", "moves", "combined"])]
    clerks: bool,
    /// Run cases in which a database has a limit, and refuses writes or evicts keys
    #[arg(long, conflicts_with_all = ["types", "moves", "combined", "clerks"])]
    eviction: bool,
    /// Run cases whose keys have deadlines, through outages, restores, moves and wrong clocks
    #[arg(long, conflicts_with_all = ["types", "moves", "combined", "clerks", "eviction"])]
    time: bool,
    /// How many threads to use [default: one for each core]
    #[arg(long, value_name = "N")]
    jobs: Option<NonZeroUsize>,
    /// Go on after a failure
    #[arg(long)]
    keep_going: bool,
    /// Write a failing case as it is
    #[arg(long)]
    no_shrink: bool,
    #[command(subcommand)]
    command: Option<Command>,
}

impl Arguments {
    fn kind(&self) -> Kind {
        if self.clerks {
            Kind::Clerks
        } else if self.eviction {
            Kind::Eviction
        } else if self.time {
            Kind::Time
        } else if self.combined {
            Kind::Combined
        } else if self.moves {
            Kind::Moves
        } else {
            self.types.into()
        }
    }
}

#[derive(clap::Subcommand)]
enum Command {
    /// Runs the case in a file, and prints each command with its answer
    Replay {
        /// A file such as redis-17.json
        file: PathBuf,
        /// Also print each step of the servers
        #[arg(long)]
        trace: bool,
    },
    /// Measures the puts of clerks at 1, 2, 4 and 8 groups, in simulated time
    ///
    /// Exit status: 1 if 8 groups do less than 7.5 times the puts of one.
    Scale,
}

/// For how many simulated seconds `scale` counts, and what it demands of the most groups.
const SCALE_SECONDS: u32 = 2;
const MIN_SPEEDUP: f64 = 7.5;

/// Each event should occur in this many cases.
const ENOUGH: u64 = 1_000;

fn main() -> ExitCode {
    let arguments = Arguments::parse();
    let status = match &arguments.command {
        Some(Command::Replay { file, trace }) => replay(file, *trace),
        Some(Command::Scale) => Ok(scale()),
        None => fuzz(&arguments),
    };
    ExitCode::from(status.unwrap_or_else(|error| {
        eprintln!("error: {error}");
        2
    }))
}

fn scale() -> u8 {
    println!("groups  puts/s  speedup");
    let mut of_one = None;
    let mut speedup = 0.0;
    for groups in [1, 2, 4, 8] {
        let rate = match count_puts(groups, Duration::from_secs(SCALE_SECONDS.into())) {
            Ok(puts) => f64::from(puts) / f64::from(SCALE_SECONDS),
            Err(failure) => {
                println!("{failure}");
                return 1;
            }
        };
        speedup = rate / *of_one.get_or_insert(rate);
        println!("{groups:>6}  {rate:>6.0}  {speedup:>7.2}");
    }
    if speedup >= MIN_SPEEDUP {
        return 0;
    }
    println!("the speedup is below {MIN_SPEEDUP}");
    1
}

fn replay(file: &Path, has_trace: bool) -> Result<u8, String> {
    let text = fs::read_to_string(file).map_err(|error| error.to_string());
    let case = text.and_then(|text| Case::from_json(&text));
    let case = case.map_err(|error| format!("can't use {}: {error}", file.display()))?;
    let (outcome, log) = run_with_log(&case, has_trace);
    println!("{log}fingerprint {:016x}", outcome.fingerprint);
    match &outcome.failure {
        Some(failure) => println!("{failure}"),
        None if outcome.is_undecided => println!("not decided"),
        None => println!("passed"),
    }
    Ok(outcome.failure.is_some().into())
}

fn fuzz(arguments: &Arguments) -> Result<u8, String> {
    let first = arguments.seed.unwrap_or(0);
    let count = arguments.seeds.unwrap_or(if arguments.seed.is_some() { 1 } else { ENOUGH });
    let jobs = arguments.jobs.or(thread::available_parallelism().ok()).map_or(1, usize::from);
    let progress = |text: &str| {
        if stderr().is_terminal() {
            eprint!("\r\x1b[K{text}");
        }
    };
    let mut result = Ok(());
    let summary =
        campaign(first..first.saturating_add(count), arguments.kind(), jobs, |seed, outcome| {
            if let Some(failure) = &outcome.failure {
                progress("");
                result = report(seed, failure.clone(), arguments);
                if result.is_err() || !arguments.keep_going {
                    return ControlFlow::Break(());
                }
            }
            if (seed - first).is_multiple_of(20) {
                progress(&format!("{} of {count} cases", seed - first));
            }
            ControlFlow::Continue(())
        });
    progress("");
    result?;
    println!("{summary}");
    let lacks_event = summary.cases >= ENOUGH && !summary.missing_events().is_empty();
    Ok(if summary.failed.is_empty() { 3 * u8::from(lacks_event) } else { 1 })
}

/// Prints a failure, and writes its case to a file.
fn report(seed: u64, mut failure: Failure, arguments: &Arguments) -> Result<(), String> {
    println!("seed {seed}: {failure}");
    let mut case = draw(seed, arguments.kind());
    if !arguments.no_shrink {
        (case, failure) = shrink(case, failure);
        println!("after shrinking: {failure}");
    }
    let file = format!("redis-{seed}.json");
    fs::write(&file, case.to_json(&failure))
        .map_err(|error| format!("can't write {file}: {error}"))?;
    println!("To run it again: cargo run --release -p redis -- replay {file}");
    Ok(())
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_manual_has_valid_command_lines() {
        support::manual::check::<super::Arguments>("redis");
    }
}
