//! Tests real servers with power cuts, failing disks and broken networks, while clients use them, and checks every answer.
//!
//! This tests what the simulator replaces: the event loop, the sockets and the files. Most power cuts come just before
//! a sync. They keep what was synced, and some other pages. ext4 writes names in order, and the tests of the journal
//! try all other cases (`journal/power_cuts.rs` in `runtime`).
//!
//! | module | contents |
//! |---|---|
//! | `run` | rounds: faults, recovery, and the check of all answers |
//! | `faults` | what happens to which server, and when |
//! | `groups` | the servers of all groups |
//! | `servers` | the server processes of one group, and the replay of their recordings |
//! | `admin` | commands such as `kvraft join`, and the check that the store is at rest |
//! | `moves` | which slots move, and which groups leave and join |
//! | `fixed_keys` | keys that only move |
//! | `load` | a large store, and writes at a steady rate |
//! | `disk` | disks that lose power, die, hang and fill up |
//! | `disk_cache` | direct writes that a power cut can lose |
//! | `hangs` | how long clients wait while a disk hangs |
//! | `syncs` | syncs that are slow, hang, or wait until the power is cut |
//! | `damage` | damaged files, which a server must notice |
//! | `network` | links that are cut or slow |
//! | `clients` | what clients do |
//! | `locks` | locks with a time limit |
//! | `queues` | job queues, and a subscriber |
//! | `record` | what clients were answered |
//! | `connection` | the Redis protocol, as a client speaks it |

#![allow(
    clippy::disallowed_types,
    clippy::disallowed_methods,
    reason = "real servers need real time, sockets and threads"
)]

mod admin;
mod clients;
mod connection;
mod damage;
mod disk;
mod disk_cache;
mod faults;
mod fixed_keys;
mod groups;
mod hangs;
mod load;
mod locks;
mod moves;
mod network;
mod queues;
mod record;
mod run;
mod servers;
mod syncs;

use clap::{Parser, Subcommand, value_parser};
use faults::Fault;
use kvraft_server::serve;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

/// Kills real servers, cuts their power and their network while clients use them, and checks every
/// answer.
///
/// The test has rounds. In each, some kinds of faults hit the servers for some seconds, one by one or
/// all at once. Then the faults end, and every server must soon answer. At the end of a round all
/// answers must be linearizable, and every write that was acknowledged must be there, whichever server
/// is asked. At the end, the recordings of all servers are replayed. They must give the same disks, and
/// show no violation of Raft's safety.
///
/// Producers and workers also use lists and a stream as job queues. No job may be doubled
/// or lost, except one for each BRPOP without an outcome. A subscriber must get messages in order, without gaps.
///
/// With --groups, the store has several groups, and clients use the servers of all. The queues are in database 1,
/// which moves like the slots of database 0. The fault 'moves' runs 'kvraft move', 'balance', 'leave' and 'join'
/// meanwhile. These commands may fail. 'group-kills' kills a whole group while a slot is on its way.
/// 'group-partitions' and 'slow-group-links' hit the links between groups.
/// Some megabytes of keys that no client writes must always be there, each once. After each round the
/// moves must end, and each server must have only the keys of its group.
///
/// Needs Linux or macOS. Power cuts and failing disks need Linux, root, mkfs.ext4 and perl. Without
/// them, there are only the other faults.
#[derive(Parser)]
#[command(name = "torture", version)]
#[command(args_conflicts_with_subcommands = true)]
struct Arguments {
    #[command(subcommand)]
    command: Option<Command>,
    #[command(flatten)]
    settings: Settings,
}

#[derive(Subcommand)]
enum Command {
    /// Run one server, as `kvraft serve` does
    #[command(name = "serve", hide = true)]
    RunServer {
        #[command(flatten)]
        server: serve::Serve,
        /// A file that says what happens to the syncs of the disk. It may change.
        #[arg(long)]
        syncs: PathBuf,
    },
}

/// What to run.
#[derive(clap::Args)]
#[expect(clippy::struct_excessive_bools, reason = "they are flags")]
struct Settings {
    /// How long to run, such as 30s, 10m or 1h
    #[arg(long = "for", value_name = "TIME", default_value = "1m", value_parser = labrpc::parse_time_option)]
    time: Duration,
    /// Determines all operations and faults [default: random]
    ///
    /// The same seed doesn't give the same run, because real processes take a different time each
    /// time. A failure may need several runs to occur again.
    #[arg(long, value_name = "N")]
    seed: Option<u64>,
    /// Number of groups. Each has a part of the keys
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = value_parser!(u16).range(1..=9))]
    groups: u16,
    /// The program that changes the groups [default: the kvraft beside this program]
    #[arg(long, value_name = "PROGRAM")]
    kvraft: Option<PathBuf>,
    /// Number of servers in each group
    #[arg(long, value_name = "N", default_value_t = 3, value_parser = value_parser!(u16).range(1..=9))]
    servers: u16,
    /// Number of clients
    #[arg(long, value_name = "N", default_value_t = 8, value_parser = value_parser!(u16).range(1..=500))]
    clients: u16,
    /// Don't let disks fail, or lose power
    #[arg(long)]
    no_disks: bool,
    /// Use only strings: no job queues, scripts or messages
    #[arg(long)]
    no_queues: bool,
    /// Add values and jobs of up to 9 MiB, and scripts that take seconds
    ///
    /// The recordings are too small for that, so the run has none. Allow a --recovery of 1m.
    #[arg(long, conflicts_with = "no_queues")]
    large: bool,
    /// Let servers lose their data directories, and replace them as 'kvraft add' does
    ///
    /// Each replacement must end within --recovery after the last fault of its round. That needs a
    /// --recovery of 30s or more.
    #[arg(long, conflicts_with = "update_from")]
    replace: bool,
    /// Fill the store with this much data before the first round, such as 200MB
    ///
    /// The disks that fail and the recordings are too small for that, so the run has neither.
    #[arg(long, value_name = "BYTES", conflicts_with = "groups", value_parser = size)]
    data: Option<u64>,
    /// Overwrite this much of --data each second during the whole run, such as 2MB
    #[arg(long, value_name = "BYTES", requires = "data", value_parser = size)]
    writes: Option<u64>,
    /// Let each link between two servers carry at most this much each second, such as 10MB
    #[arg(long, value_name = "BYTES", value_parser = size)]
    link_speed: Option<u64>,
    /// Only these kinds of faults, such as full-disks,kills
    #[arg(long, value_name = "FAULT,…", value_delimiter = ',', value_parser = Fault::parse)]
    only: Vec<Fault>,
    /// Begin with this program of an earlier version, and update all servers in the middle of the test
    ///
    /// Until then, each start of a server draws one of the two versions. Afterwards, clients also use what only
    /// the later one has. The last server misses the first such write, and comes back with the earlier version for a while.
    #[arg(long, value_name = "PROGRAM")]
    update_from: Option<PathBuf>,
    /// How long it may take after the last fault until every server answers.
    ///
    /// This includes the start of servers that were down. A slow or busy machine may need more.
    #[arg(long, value_name = "TIME", default_value = "10s", value_parser = labrpc::parse_time_option)]
    recovery: Duration,
}

fn size(text: &str) -> Result<u64, String> {
    match parse_size::parse_size(text) {
        Ok(bytes @ 100_000..) => Ok(bytes),
        _ => Err("expected a size of at least 100KB, such as 200MB".into()),
    }
}

fn main() -> ExitCode {
    let Arguments { command, settings } = Arguments::parse();
    let result = match command {
        Some(Command::RunServer { server, syncs }) => {
            syncs::follow_plan(syncs);
            serve::run(&server)
        }
        None => run::run(&settings),
    };
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(why) => {
            eprintln!("torture: {why}");
            ExitCode::FAILURE
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Arguments;
    use clap::Parser;

    #[test]
    fn version_names_the_release() {
        let output = Arguments::try_parse_from(["torture", "--version"]).map(drop).unwrap_err();
        assert_eq!(output.to_string(), format!("torture {}\n", env!("CARGO_PKG_VERSION")));
    }

    #[test]
    fn the_manual_has_valid_command_lines() {
        support::manual::check::<Arguments>("torture");
    }
}
