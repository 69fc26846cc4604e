//! How many operations a second each program does.
//!
//! The speed of a shared machine changes within seconds. So all servers run at the same time, and
//! get the load in short turns.

use crate::client::Operation;
use crate::load::{self, Latencies, Load};
use crate::servers::{Cluster, Kind};
use crate::{GRACE, Program};
use std::error::Error;
use std::time::Duration;
use tokio::time::timeout;

const TURN: Duration = Duration::from_millis(250);

const LOADS: [(&str, Operation, usize); 3] = [
    ("put", Operation::Put, 1),
    ("put, pipelined by 16", Operation::Put, 16),
    ("get", Operation::Get, 1),
];

/// The servers of a program, and the port of their leader.
struct Target<'a> {
    name: &'a str,
    cluster: Cluster,
    port: u16,
}

/// What was measured for one program and one load.
#[derive(Default)]
struct Row {
    latencies: Latencies,
    /// The CPU time of all servers.
    cpu: Duration,
}

/// Prints a table. Each program gets each load for `time` in all.
pub async fn measure(
    programs: &[Program],
    clients: &[usize],
    time: Duration,
) -> Result<(), Box<dyn Error>> {
    let mut targets = Vec::new();
    for Program { kind, name, path } in programs {
        let cluster = Cluster::start(*kind, path)?;
        let port = cluster.ports[cluster.leader().await?];
        timeout(GRACE, load::fill(port, *kind == Kind::Etcd)).await??;
        targets.push(Target { name, cluster, port });
    }
    println!(
        "| operation | clients | server | per second | share of Redis | p50, ms | p99, ms | CPU, µs |"
    );
    println!("|---|---|---|---|---|---|---|---|");
    for (name, operation, pipelined) in LOADS {
        // gRPC has no pipelining.
        let is_able = |it: &&Target| pipelined == 1 || it.cluster.kind != Kind::Etcd;
        let targets = Vec::from_iter(targets.iter().filter(is_able));
        for &clients in clients {
            let load = Load { operation, clients, pipelined };
            print_rows(name, load, &targets, &take_turns(&targets, load, time).await?);
        }
    }
    Ok(())
}

async fn take_turns(
    targets: &[&Target<'_>],
    load: Load,
    time: Duration,
) -> Result<Vec<Row>, Box<dyn Error>> {
    let mut rows = Vec::from_iter(targets.iter().map(|_| Row::default()));
    for _ in 0..time.as_millis() / TURN.as_millis() {
        for (Target { cluster, port, .. }, row) in targets.iter().zip(&mut rows) {
            let cpu_before = cluster.cpu_time();
            let turn = load::closed_loop(*port, cluster.kind == Kind::Etcd, load, TURN);
            row.latencies.add(timeout(GRACE, turn).await??);
            row.cpu += cluster.cpu_time() - cpu_before;
        }
    }
    Ok(rows)
}

fn print_rows(name: &str, load: Load, targets: &[&Target<'_>], rows: &[Row]) {
    let operations = |row: &Row| (row.latencies.calls() * load.pipelined) as f64;
    let per_second = |row: &Row| operations(row) / row.latencies.total.as_secs_f64();
    let redis = targets.iter().position(|it| it.cluster.kind == Kind::Redis);
    for (target, row) in targets.iter().zip(rows) {
        let share = redis.map(|at| format!("{:.2}", per_second(row) / per_second(&rows[at])));
        let milliseconds = |percent| row.latencies.percentile(percent).as_secs_f64() * 1e3;
        println!(
            "| {name} | {} | {} | {:.0} | {} | {:.2} | {:.2} | {:.1} |",
            load.clients,
            target.name,
            per_second(row),
            share.unwrap_or_default(),
            milliseconds(50),
            milliseconds(99),
            row.cpu.as_secs_f64() * 1e6 / operations(row)
        );
    }
}
