//! Compares kvraft with etcd and Redis on this machine. `tests/benches/compare/run` starts it.

mod changes;
mod client;
mod load;
mod servers;

use client::Operation;
use load::Load;
use servers::{Cluster, Kind};
use std::error::Error;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};
use std::time::Duration;
use tokio::signal::unix::{SignalKind, signal};

const HELP: &str = "\
Compares kvraft with etcd and Redis on this machine, and prints Markdown tables.

  --seconds N    how long to measure each row (default 8); 0 leaves the rows out
  --kills N      how often to kill the leader (default 7)
  --changes N    how often to move, replace and stop it (default 0); needs etcdctl beside etcd
  --kvraft PATH  the programs, if they are elsewhere; without etcd or redis-server, the
  --etcd PATH    comparison goes on with the others
  --redis PATH";

/// A row takes this much longer than planned only if a server has stopped answering.
const GRACE: Duration = Duration::from_secs(30);

struct Options {
    time: Duration,
    kills: usize,
    changes: u16,
    programs: Vec<(Kind, PathBuf)>,
}

/// What was measured for one server and one load.
struct Row {
    load: Load,
    server: &'static str,
    per_second: f64,
    median: Duration,
    p99: Duration,
    /// The CPU time of all servers for one operation, in microseconds.
    cpu: f64,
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
        is_complete = tasks.run_until(compare(&options)) => {
            if is_complete { ExitCode::SUCCESS } else { ExitCode::FAILURE }
        }
        _ = interrupt.recv() => ExitCode::FAILURE,
        _ = terminate.recv() => ExitCode::FAILURE,
        _ = hangup.recv() => ExitCode::FAILURE,
    }
}

/// Returns `None` if the user asks for help.
fn parse(mut arguments: impl Iterator<Item = String>) -> Result<Option<Options>, String> {
    let (mut seconds, mut kills, mut changes) = (8, 7, 0);
    let mut programs = [
        (Kind::Kvraft, PathBuf::from("kvraft")),
        (Kind::Etcd, PathBuf::from("etcd")),
        (Kind::Redis, PathBuf::from("redis-server")),
    ];
    while let Some(name) = arguments.next() {
        if name == "--help" {
            return Ok(None);
        }
        let value = arguments.next().ok_or_else(|| format!("{name} needs a value"))?;
        let number = || value.parse::<u16>().map_err(|_| format!("{name} {value}: not a number"));
        match name.as_str() {
            "--seconds" => seconds = number()?,
            "--kills" => kills = number()?,
            "--changes" => changes = number()?,
            "--kvraft" => programs[0].1 = value.into(),
            "--etcd" => programs[1].1 = value.into(),
            "--redis" => programs[2].1 = value.into(),
            _ => return Err(format!("unknown option {name}")),
        }
    }
    let time = Duration::from_secs(seconds.into());
    Ok(Some(Options { time, kills: kills.into(), changes, programs: programs.into() }))
}

/// Measures all servers in turn, and prints the results. Returns whether none has failed. A program
/// that isn't installed is no failure, except for kvraft.
async fn compare(options: &Options) -> bool {
    let (mut rows, mut outages, mut versions) = (Vec::new(), Vec::new(), Vec::new());
    let (mut waits, mut is_complete) = (Vec::new(), true);
    for (kind, program) in &options.programs {
        let (name, program) = (kind.name(), find(program));
        let Some((program, version)) = program else {
            eprintln!(
                "{name} is missing: install it, or give its path with --{}",
                name.to_lowercase()
            );
            is_complete &= *kind != Kind::Kvraft;
            continue;
        };
        versions.push(version);
        let result = async {
            if !options.time.is_zero() {
                measure_loads(*kind, &program, options.time, &mut rows).await?;
            }
            if *kind != Kind::Redis && options.kills > 0 {
                outages.push((name.into(), measure_outages(*kind, &program, options.kills).await?));
            }
            if *kind != Kind::Redis && options.changes > 0 {
                waits.extend(measure_changes(*kind, &program, options.changes).await?);
            }
            Ok::<_, Box<dyn Error>>(())
        };
        if let Err(error) = result.await {
            eprintln!("{name} failed: {error}");
            is_complete = false;
        }
    }
    print_rows(rows);
    print_times("without service after `kill -9` of the leader", outages);
    print_times("longest wait of 16 writing clients", waits);
    println!("\nVersions: {}.", versions.join("; "));
    is_complete
}

/// Returns the full path of a program and the first line of its version, if it can be started.
fn find(program: &Path) -> Option<(PathBuf, String)> {
    let is_path = program.components().count() > 1;
    let program = if is_path { std::path::absolute(program).ok()? } else { program.to_owned() };
    let output = Command::new(&program).arg("--version").output().ok()?;
    let version = String::from_utf8_lossy(&output.stdout).lines().next()?.to_string();
    Some((program, version))
}

async fn measure_loads(
    kind: Kind,
    program: &Path,
    time: Duration,
    rows: &mut Vec<Row>,
) -> Result<(), Box<dyn Error>> {
    let cluster = Cluster::start(kind, program)?;
    let (port, is_grpc) = (cluster.ports[cluster.leader().await?], kind == Kind::Etcd);
    tokio::time::timeout(GRACE, load::fill(port, is_grpc)).await??;
    for (operation, pipelined) in [(Operation::Put, 1), (Operation::Put, 16), (Operation::Get, 1)] {
        // gRPC has no pipelining.
        if pipelined > 1 && is_grpc {
            continue;
        }
        for clients in [1, 16, 64, 256] {
            let load = Load { operation, clients, pipelined };
            let cpu_before = cluster.cpu_time();
            let measured = load::closed_loop(port, is_grpc, load, time);
            let measured = tokio::time::timeout(time + GRACE, measured).await??;
            let operations = (measured.calls() * pipelined) as f64;
            let row = Row {
                load,
                server: kind.name(),
                per_second: operations / measured.total.as_secs_f64(),
                median: measured.percentile(50),
                p99: measured.percentile(99),
                cpu: (cluster.cpu_time() - cpu_before).as_secs_f64() * 1e6 / operations,
            };
            eprintln!("{}", row.to_markdown());
            rows.push(row);
        }
    }
    Ok(())
}

/// Returns how long there was no service after each of several kills.
async fn measure_outages(
    kind: Kind,
    program: &Path,
    kills: usize,
) -> Result<Vec<Duration>, Box<dyn Error>> {
    let mut outages = Vec::new();
    for _ in 0..kills {
        let mut cluster = Cluster::start(kind, program)?;
        let leader = cluster.leader().await?;
        let mut others = cluster.ports.clone();
        others.remove(leader);
        let outage = load::outage(&others, kind == Kind::Etcd, || cluster.kill(leader)).await;
        eprintln!("{}: {} ms without service", kind.name(), outage.as_millis());
        outages.push(outage);
    }
    Ok(outages)
}

/// Returns the longest waits in several runs, for each event.
async fn measure_changes(
    kind: Kind,
    program: &Path,
    runs: u16,
) -> Result<[(String, Vec<Duration>); 4], Box<dyn Error>> {
    let mut rows = changes::EVENTS.map(|event| (format!("{}, {event}", kind.name()), Vec::new()));
    for _ in 0..runs {
        let waits = changes::measure(kind, program).await?;
        eprintln!("{}: longest waits {waits:.0?}", kind.name());
        rows.iter_mut().zip(waits).for_each(|(row, wait)| row.1.push(wait));
    }
    Ok(rows)
}

impl Row {
    fn to_markdown(&self) -> String {
        let operation = match self.load {
            Load { operation: Operation::Get, .. } => "get".to_string(),
            Load { pipelined: 1, .. } => "put".to_string(),
            Load { pipelined, .. } => format!("put, pipelined by {pipelined}"),
        };
        let milliseconds = |time: Duration| time.as_secs_f64() * 1e3;
        format!(
            "| {operation} | {} | {} | {:.0} | {:.2} | {:.2} | {:.1} |",
            self.load.clients,
            self.server,
            self.per_second,
            milliseconds(self.median),
            milliseconds(self.p99),
            self.cpu
        )
    }
}

fn print_rows(mut rows: Vec<Row>) {
    if rows.is_empty() {
        return;
    }
    rows.sort_by_key(|row| (row.load.operation, row.load.pipelined, row.load.clients));
    println!("| operation | clients | server | per second | p50, ms | p99, ms | CPU, µs |");
    println!("|---|---|---|---|---|---|---|");
    for row in rows {
        println!("{}", row.to_markdown());
    }
}

fn print_times(title: &str, rows: Vec<(String, Vec<Duration>)>) {
    if !rows.is_empty() {
        println!("\n| {title} | median | longest |\n|---|---|---|");
    }
    for (name, mut times) in rows {
        times.sort_unstable();
        let (median, longest) = (times[times.len() / 2], times[times.len() - 1]);
        println!("| {name} | {} ms | {} ms |", median.as_millis(), longest.as_millis());
    }
}
