//! The memory that a server needs for many small keys.

use crate::Program;
use crate::client::Client;
use crate::servers::{Cluster, Kind};
use std::error::Error;
use std::time::Duration;

/// How long a server has to save a snapshot, to drop its log, and to return free memory.
const REST: Duration = Duration::from_secs(20);

/// Each order has a prime that is multiplied with the numbers of the keys.
const ORDERS: [(&str, u64); 2] = [("ascending", 1), ("scattered", 2_654_435_761)];

/// Prints the resident memory of the server that has the most.
pub async fn measure(programs: &[Program], keys: u64) -> Result<(), Box<dyn Error>> {
    println!(
        "\n| MB for {keys} keys | order | after filling | at rest | peak |\n|---|---|---|---|---|"
    );
    let mut filled = Vec::new();
    for program in programs.iter().filter(|it| it.kind != Kind::Etcd) {
        for (order, factor) in ORDERS {
            let cluster = Cluster::start(program.kind, &program.path)?;
            let mut client = Client::connect(cluster.ports[cluster.leader().await?], false).await?;
            let all = Vec::from_iter((0..keys).map(|number| number * factor % keys));
            for some in all.chunks(5_000) {
                client.put_small(some).await?;
            }
            filled.push((
                format!("{} | {order} | {}", program.name, cluster.memory("VmRSS")),
                cluster,
            ));
        }
    }
    tokio::time::sleep(REST).await;
    for (row, cluster) in filled {
        println!("| {row} | {} | {} |", cluster.memory("VmRSS"), cluster.memory("VmHWM"));
    }
    Ok(())
}
