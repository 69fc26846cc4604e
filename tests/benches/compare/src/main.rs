//! Compares kvraft with etcd and Redis on this machine. `tests/benches/compare/run` starts it.

mod changes;
mod client;
mod load;
mod memory;
mod proxy;
mod servers;
mod slow_disks;
mod throughput;

use servers::{Cluster, Kind};
use std::error::Error;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};
use std::time::Duration;
use tokio::signal::unix::{SignalKind, signal};

const HELP: &str = "\
Compares kvraft with etcd and Redis on this machine, and prints Markdown tables.

  --seconds N     how long to measure each row (default 8); 0 leaves the rows out
  --clients N     measure only the rows with this many clients
  --slow-disks N  how many seconds to measure each latency with slow disks (default 0); needs
                  strace, and etcdctl beside etcd
  --memory N      measure the memory for N million small keys (default 0)
  --kills N       how often to kill the leader (default 7)
  --changes N     how often to move, replace and stop it (default 0); needs etcdctl beside etcd
  --kvraft PATH   the programs, if they are elsewhere; without etcd or redis-server, the
  --etcd PATH     comparison goes on with the others
  --redis PATH
  --also PATH     another build of kvraft; can be repeated";

/// A row takes this much longer than planned only if a server has stopped answering.
const GRACE: Duration = Duration::from_secs(30);

struct Options {
    time: Duration,
    clients: Vec<usize>,
    slow_disks: Duration,
    keys: u64,
    kills: usize,
    changes: u16,
    programs: Vec<Program>,
}

struct Program {
    kind: Kind,
    /// What the tables call it.
    name: String,
    path: PathBuf,
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> ExitCode {
    let options = match parse(std::env::args().skip(1)) {
        Ok(Some(options)) => options,
        Ok(None) => {
            println!("{HELP}");
            return ExitCode::SUCCESS;
        }
        Err(why) => {
            eprintln!("{why}\n\n{HELP}");
            return ExitCode::FAILURE;
        }
    };
    // When a signal arrives, the comparison is dropped, and with it the servers and their data.
    let [mut interrupt, mut terminate, mut hangup] =
        [SignalKind::interrupt(), SignalKind::terminate(), SignalKind::hangup()]
            .map(|kind| signal(kind).expect("these signals can be handled"));
    let tasks = tokio::task::LocalSet::new();
    tokio::select! {
        result = tasks.run_until(compare(options)) => {
            result.inspect_err(|why| eprintln!("{why}")).map_or(ExitCode::FAILURE, |()| ExitCode::SUCCESS)
        }
        _ = interrupt.recv() => ExitCode::FAILURE,
        _ = terminate.recv() => ExitCode::FAILURE,
        _ = hangup.recv() => ExitCode::FAILURE,
    }
}

/// Returns `None` if the user asks for help.
fn parse(mut arguments: impl Iterator<Item = String>) -> Result<Option<Options>, String> {
    let (mut seconds, mut slow_disks, mut millions, mut kills, mut changes) = (8, 0, 0, 7, 0);
    let mut clients = vec![1, 16, 64, 256];
    let usual = [(Kind::Kvraft, "kvraft"), (Kind::Etcd, "etcd"), (Kind::Redis, "redis-server")];
    let program =
        |(kind, path): (Kind, &str)| Program { kind, name: kind.name().into(), path: path.into() };
    let mut programs = Vec::from(usual.map(program));
    while let Some(name) = arguments.next() {
        if name == "--help" {
            return Ok(None);
        }
        let value = arguments.next().ok_or_else(|| format!("{name} needs a value"))?;
        let number = || value.parse::<u16>().map_err(|_| format!("{name} {value}: not a number"));
        match name.as_str() {
            "--seconds" => seconds = number()?,
            "--clients" => clients = vec![number()?.into()],
            "--slow-disks" => slow_disks = number()?,
            "--memory" => millions = number()?,
            "--also" => {
                programs.push(Program { kind: Kind::Kvraft, path: (&value).into(), name: value })
            }
            "--kills" => kills = number()?,
            "--changes" => changes = number()?,
            "--kvraft" => programs[0].path = value.into(),
            "--etcd" => programs[1].path = value.into(),
            "--redis" => programs[2].path = value.into(),
            _ => return Err(format!("unknown option {name}")),
        }
    }
    programs.retain(|it| match it.kind {
        Kind::Kvraft => true,
        Kind::Etcd => [seconds, slow_disks, kills, changes] != [0; 4],
        Kind::Redis => seconds > 0 || millions > 0,
    });
    Ok(Some(Options {
        time: Duration::from_secs(seconds.into()),
        clients,
        slow_disks: Duration::from_secs(slow_disks.into()),
        keys: u64::from(millions) * 1_000_000,
        kills: kills.into(),
        changes,
        programs,
    }))
}

/// Measures all servers, and prints the results. A program that isn't installed is no failure,
/// except for kvraft.
async fn compare(options: Options) -> Result<(), Box<dyn Error>> {
    let (mut programs, mut versions) = (Vec::new(), Vec::new());
    for program in options.programs {
        let Some((path, version)) = find(&program.path) else {
            let (name, option) = (program.name, program.kind.name().to_lowercase());
            let why = format!("{name} is missing: install it, or give its path with --{option}");
            if program.kind == Kind::Kvraft {
                return Err(why.into());
            }
            eprintln!("{why}");
            continue;
        };
        versions.push(version);
        programs.push(Program { path, ..program });
    }
    if !options.time.is_zero() {
        throughput::measure(&programs, &options.clients, options.time).await?;
    }
    if !options.slow_disks.is_zero() {
        slow_disks::measure(&programs, options.slow_disks).await?;
    }
    if options.keys > 0 {
        memory::measure(&programs, options.keys).await?;
    }
    programs.retain(|it| it.kind != Kind::Redis);
    let outages = measure_outages(&programs, options.kills).await?;
    let mut waits = Vec::new();
    for program in &programs {
        waits.extend(measure_changes(program, options.changes).await?);
    }
    print_times("without service after `kill -9` of the leader", outages);
    print_times("longest wait of 16 writing clients", waits);
    println!("\nVersions: {}.", versions.join("; "));
    Ok(())
}

/// Returns the full path of a program and the first line of its version, if it can be started.
fn find(program: &Path) -> Option<(PathBuf, String)> {
    let is_path = program.components().count() > 1;
    let program = if is_path { std::path::absolute(program).ok()? } else { program.to_owned() };
    let output = Command::new(&program).arg("--version").output().ok()?;
    let version = String::from_utf8_lossy(&output.stdout).lines().next()?.to_string();
    Some((program, version))
}

/// Returns how long each program was without service after each kill. The programs take turns.
async fn measure_outages(
    programs: &[Program],
    kills: usize,
) -> Result<Vec<(String, Vec<Duration>)>, Box<dyn Error>> {
    let mut rows = Vec::from_iter(programs.iter().map(|it| (it.name.clone(), Vec::new())));
    for _ in 0..kills {
        for (Program { kind, path, .. }, (name, outages)) in programs.iter().zip(&mut rows) {
            let mut cluster = Cluster::start(*kind, path)?;
            let leader = cluster.leader().await?;
            let mut others = cluster.ports.clone();
            others.remove(leader);
            let outage = load::outage(&others, *kind == Kind::Etcd, || cluster.kill(leader)).await;
            eprintln!("{name}: {} ms without service", outage.as_millis());
            outages.push(outage);
        }
    }
    Ok(rows)
}

/// Returns the longest waits in several runs, for each event.
async fn measure_changes(
    Program { kind, name, path }: &Program,
    runs: u16,
) -> Result<[(String, Vec<Duration>); 4], Box<dyn Error>> {
    let mut rows = changes::EVENTS.map(|event| (format!("{name}, {event}"), Vec::new()));
    for _ in 0..runs {
        let waits = changes::measure(*kind, path).await?;
        eprintln!("{name}: longest waits {waits:.0?}");
        rows.iter_mut().zip(waits).for_each(|(row, wait)| row.1.push(wait));
    }
    Ok(rows)
}

fn print_times(title: &str, mut rows: Vec<(String, Vec<Duration>)>) {
    rows.retain(|(_, times)| !times.is_empty());
    if !rows.is_empty() {
        println!("\n| {title} | median | longest | all, in ms |\n|---|---|---|---|");
    }
    for (name, mut times) in rows {
        times.sort_unstable();
        let (median, longest) = (times[times.len() / 2], times[times.len() - 1]);
        let all = Vec::from_iter(times.iter().map(|it| it.as_millis().to_string())).join(" ");
        println!("| {name} | {} ms | {} ms | {all} |", median.as_millis(), longest.as_millis());
    }
}
