//! Runs the Paxos of `labrpc`'s example on real sockets and disks. Start it in three terminals,
//! with the arguments 0, 1 and 2. Kill and restart them: the value stays until you delete
//! `paxos-data`.

#![allow(unreachable_pub, reason = "nothing depends on this program")]

#[path = "../../examples/paxos/protocol.rs"]
mod protocol;

use protocol::Paxos;
use std::time::Duration;

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let me = std::env::args().nth(1).and_then(|it| it.parse().ok()).ok_or("give 0, 1 or 2")?;
    let nodes = ["127.0.0.1:7101", "127.0.0.1:7102", "127.0.0.1:7103"];
    let server = runtime::Server::new(me, nodes, format!("paxos-data/{me}"));
    let node = server.start(|cx| Paxos::boot(cx, None))?;
    println!("waiting for the other nodes");
    println!("chosen: {}", node.wait_for(Duration::MAX, Paxos::learned)?);
    Ok(node.wait()?)
}
