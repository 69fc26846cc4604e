//! Measures how soon the simulator finds each mistake.

#![expect(clippy::disallowed_types, reason = "the command line measures real time")]

use labrpc::simulation::Failure;
use protocols::{Version, versions};
use std::process::ExitCode;
use std::time::{Duration, Instant};

const USAGE: &str = "\
usage: protocols [--limit TIME] mistakes [FIRST_SEED] [NAME...]
       protocols [--limit TIME] story [FIRST_SEED] NAME
       protocols rates RUNS [FIRST_SEED] [NAME...]
       protocols correct RUNS
NAME is a protocol or a mistake: raft, CommitsOldTerm or raft::CommitsOldTerm.
TIME limits the search for each mistake. The default is 60s.";

/// The number of runs between two checks of the time limit.
const BATCH: u64 = 500;

struct Search {
    runs: u64,
    /// Includes the time for shrinking.
    seconds: f64,
    failure: Option<Box<Failure>>,
}

fn search(version: &Version, first_seed: u64, limit: Duration) -> Search {
    let start = Instant::now();
    let mut runs = 0;
    loop {
        let seed = first_seed + runs;
        let failure = version.run(seed..seed + BATCH).err();
        runs += failure.as_ref().map_or(BATCH, |it| it.runs);
        if failure.is_some() || start.elapsed() >= limit {
            return Search { runs, seconds: start.elapsed().as_secs_f64(), failure };
        }
    }
}

/// Parses `[FIRST_SEED] [NAME...]`. Without names, selects all mistakes.
fn select(args: &[&str]) -> Result<(u64, Vec<Version>), String> {
    let (first_seed, names) = match args.first().map(|it| it.parse::<u32>()) {
        Some(Ok(seed)) => (seed.into(), &args[1..]),
        _ => (0, args),
    };
    let has_name = |version: &Version, name: &str| {
        version.name == name || version.name.split("::").any(|part| part == name)
    };
    let mut selected = versions();
    selected.retain(|it| !it.is_correct);
    for name in names {
        if !selected.iter().any(|it| has_name(it, name)) {
            let known: Vec<_> = selected.iter().map(|it| it.name.as_str()).collect();
            return Err(format!("unknown mistake {name:?}; choose from:\n{}", known.join("\n")));
        }
    }
    if !names.is_empty() {
        selected.retain(|it| names.iter().any(|name| has_name(it, name)));
    }
    Ok((first_seed, selected))
}

fn mistakes(args: &[&str], limit: Duration) -> Result<(), String> {
    let (first_seed, selected) = select(args)?;
    println!("{:<32}     runs  seconds deviations  lines", "mistake");
    for version in selected {
        let Search { runs, seconds, failure } = search(&version, first_seed, limit);
        let result = match failure {
            Some(it) => format!("{:>10} {:>6}", it.deviations, it.to_string().lines().count()),
            None => " not found".into(),
        };
        println!("{:<32} {runs:>8} {seconds:>8.2} {result}", version.name);
    }
    Ok(())
}

fn story(args: &[&str], limit: Duration) -> Result<(), String> {
    let (first_seed, selected) = select(args)?;
    let [version] = &selected[..] else {
        return Err(format!("{} mistakes match; name exactly one", selected.len()));
    };
    let Search { runs, failure, .. } = search(version, first_seed, limit);
    let failure = failure.ok_or_else(|| format!("no failure in {runs} runs; raise --limit"))?;
    println!("{failure}");
    Ok(())
}

fn parse_runs(text: &str) -> Result<u64, String> {
    match text.parse::<u32>() {
        Ok(runs @ 1..) => Ok(runs.into()),
        _ => Err(format!("invalid number of runs {text:?}; give a number above 0")),
    }
}

fn rates(runs: u64, args: &[&str]) -> Result<(), String> {
    let (first_seed, selected) = select(args)?;
    println!("{:<32}   failed  seconds", "mistake");
    for version in selected {
        let start = Instant::now();
        let failed = version.count_failures(first_seed..first_seed + runs);
        println!("{:<32} {failed:>8} {:>8.2}", version.name, start.elapsed().as_secs_f64());
    }
    Ok(())
}

fn correct(runs: u64) -> Result<(), String> {
    for version in versions().iter().filter(|it| it.is_correct) {
        let report = version.run(0..runs).map_err(|it| format!("{}: {it}", version.name))?;
        println!("{}: {report}", version.name);
    }
    Ok(())
}

fn run(args: &[&str], limit: Duration) -> Result<(), String> {
    match args {
        ["--limit", time, rest @ ..] => match labrpc::parse_time_option(time) {
            Ok(limit) => run(rest, limit),
            Err(why) => Err(format!("invalid limit {time:?}: {why}")),
        },
        ["mistakes", rest @ ..] => mistakes(rest, limit),
        ["story", rest @ ..] => story(rest, limit),
        ["rates", runs, rest @ ..] => rates(parse_runs(runs)?, rest),
        ["correct", runs] => correct(parse_runs(runs)?),
        _ => Err(USAGE.into()),
    }
}

fn main() -> ExitCode {
    if std::env::var_os("LAB_SEEDS").is_some() {
        eprintln!("LAB_SEEDS would add runs that this program doesn't count; unset it");
        return ExitCode::FAILURE;
    }
    let args: Vec<_> = std::env::args().skip(1).collect();
    let args: Vec<_> = args.iter().map(String::as_str).collect();
    if let Err(why) = run(&args, Duration::from_secs(60)) {
        eprintln!("{why}");
        return ExitCode::FAILURE;
    }
    ExitCode::SUCCESS
}
