//! Counts the instructions for each committed entry of 100 bytes, with valgrind.
//!
//! Three nodes run in one thread, with their logs in memory. No time passes, and messages aren't encoded. `cores` prints a
//! table. `cores NAME IN_FLIGHT ENTRIES` makes one run, for a profiler.

mod omni;
mod ours;
mod tikv;

use std::error::Error;
use std::process::Command;

/// Each node trims its log after this many entries.
const TRIM_EVERY: u64 = 8_192;

/// The state machine: it counts commands, and checks that they come in order.
#[derive(Clone, Copy, Default)]
struct Applied(u64);

impl Applied {
    fn apply(&mut self, command: &[u8]) {
        assert!(command.len() == 100 && command[..8] == self.0.to_le_bytes());
        self.0 += 1;
    }
}

trait Cluster {
    fn propose(&mut self, command: &[u8; 100]);
    /// Lets the leader send, the followers answer, and the leader read the answers.
    fn round(&mut self);
    /// Returns what the leader and the two followers have applied.
    fn applied(&self) -> [u64; 3];
}

fn run(mut cluster: impl Cluster, in_flight: u64, entries: u64) {
    let (mut proposed, mut command) = (0, [7; 100]);
    while cluster.applied()[0] < entries {
        while proposed < entries.min(cluster.applied()[0] + in_flight) {
            command[..8].copy_from_slice(&proposed.to_le_bytes());
            cluster.propose(&command);
            proposed += 1;
        }
        cluster.round();
    }
    assert!(cluster.applied().iter().all(|it| it + 2 * in_flight >= entries), "a follower lags");
}

fn instructions(name: &str, in_flight: u64, entries: u64) -> Result<u64, Box<dyn Error>> {
    let output = Command::new("valgrind")
        .args(["--tool=callgrind", "--callgrind-out-file=/dev/null"])
        .arg(std::env::current_exe()?)
        .args([name, &in_flight.to_string(), &entries.to_string()])
        .output()
        .map_err(|error| format!("can't start valgrind: {error}"))?;
    let report = String::from_utf8(output.stderr)?;
    let count = report.lines().find_map(|it| it.split_once("Collected : ")?.1.parse().ok());
    Ok(count.filter(|_| output.status.success()).ok_or(report)?)
}

fn main() -> Result<(), Box<dyn Error>> {
    if let [_, name, in_flight, entries] = &std::env::args().collect::<Vec<_>>()[..] {
        let (in_flight, entries) = (in_flight.parse()?, entries.parse()?);
        match name.as_str() {
            "raft" => run(ours::Ours::new(), in_flight, entries),
            "raft-rs" => run(tikv::Tikv::new(), in_flight, entries),
            "omnipaxos" => run(omni::Omni::new(in_flight as usize), in_flight, entries),
            _ => Err(format!("{name} is not raft, raft-rs or omnipaxos"))?,
        }
        return Ok(());
    }
    println!("in flight       1     16    256");
    for name in ["raft", "raft-rs", "omnipaxos"] {
        print!("{name:10}");
        for in_flight in [1, 16, 256] {
            // The difference leaves out the start and the election.
            let [short, long] =
                [1, 3].map(|it| instructions(name, in_flight, it * TRIM_EVERY + 1_024));
            print!("{:7}", (long? - short?) / (2 * TRIM_EVERY));
        }
        println!();
    }
    Ok(())
}
