//! The latency with the disks and the network of a cloud, and with one very slow disk.

use crate::changes::lead_with_first;
use crate::client::Operation::{self, Get, Push, Put};
use crate::load::{self, Load};
use crate::servers::{Cluster, Delays, Kind};
use crate::{GRACE, Program};
use std::error::Error;
use std::time::Duration;

const ROUND_TRIP: Duration = Duration::from_millis(1);

/// Some clients of the leader, whose latency is measured, and others that work beside them.
type Clients = ((Operation, usize), (Operation, usize));

const ALONE: (Operation, usize) = (Put, 0);

const IN_A_CLOUD: [(&str, Clients); 6] = [
    ("one writer", ((Put, 1), ALONE)),
    ("16 writers", ((Put, 16), ALONE)),
    ("64 writers", ((Put, 64), ALONE)),
    ("a reader beside 16 writers", ((Get, 1), (Put, 16))),
    ("`LPUSH`, 16 writers", ((Push, 16), ALONE)),
    ("`LPUSH`, 8 writers beside 8 with `SET`", ((Push, 8), (Put, 8))),
];

const WRITE_AND_READ: [(&str, Clients); 2] =
    [("16 writers beside a reader", ((Put, 16), (Get, 1))), ("that reader", ((Get, 1), (Put, 16)))];

/// The added time of a sync at the leader and at the followers, in milliseconds, and the loads.
const CASES: [(u64, u64, &[(&str, Clients)]); 3] =
    [(4, 4, &IN_A_CLOUD), (0, 0, &WRITE_AND_READ), (50, 0, &WRITE_AND_READ)];

/// Prints a table of medians, with a column for each program that has several servers.
pub async fn measure(programs: &[Program], time: Duration) -> Result<(), Box<dyn Error>> {
    let programs = Vec::from_iter(programs.iter().filter(|it| it.kind != Kind::Redis));
    let names = Vec::from_iter(programs.iter().map(|it| it.name.as_str()));
    println!("\n| added to a sync, ms: leader, followers | median, ms | {} |", names.join(" | "));
    println!("|---|---|{}", "---|".repeat(names.len()));
    for (leader, followers, loads) in CASES {
        let (first_sync, other_syncs) =
            (Duration::from_millis(leader), Duration::from_millis(followers));
        let delays = Delays { first_sync, other_syncs, round_trip: ROUND_TRIP };
        let mut rows =
            Vec::from_iter(loads.iter().map(|it| format!("| {leader}, {followers} | {} |", it.0)));
        for Program { kind, path, .. } in &programs {
            let cluster = lead_with_first(Cluster::start_with(*kind, path, delays)?, path).await?;
            let (port, is_grpc) = (cluster.ports[0], *kind == Kind::Etcd);
            tokio::time::timeout(2 * GRACE, load::fill(port, is_grpc)).await??;
            for (row, (_, clients)) in rows.iter_mut().zip(loads) {
                if is_grpc && clients.0.0 == Push {
                    row.push_str(" |");
                    continue;
                }
                let median =
                    tokio::time::timeout(time + GRACE, median(port, is_grpc, *clients, time));
                *row = format!("{row} {:.1} |", median.await??.as_secs_f64() * 1e3);
            }
            if cluster.leader().await? != 0 {
                return Err("another server has become the leader".into());
            }
        }
        println!("{}", rows.join("\n"));
    }
    Ok(())
}

async fn median(
    port: u16,
    is_grpc: bool,
    (measured, beside): Clients,
    time: Duration,
) -> Result<Duration, Box<dyn Error>> {
    let run = |(operation, clients)| {
        load::closed_loop(port, is_grpc, Load { operation, clients, pipelined: 1 }, time)
    };
    let (latencies, _) = tokio::try_join!(run(measured), run(beside))?;
    Ok(latencies.percentile(50))
}
