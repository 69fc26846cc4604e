//! Runs a solution of lab 3 as three processes with real disks and sockets, for `redis-cli`.
//!
//! The program starts itself once for each server. Each of these processes has one of the
//! solution's servers, and a clerk of the solution for each command that a client has in progress.
//! All addresses are on 127.0.0.1. `docs/labs/lab3.md` is the manual.
//!
//! ```no_run
//! # use lab::{ReferenceKv, raft::Raft};
//! # type MyLab = ReferenceKv<Raft>;
//! fn main() -> std::process::ExitCode {
//!     lab::cluster::main::<MyLab>()
//! }
//! ```

mod clerk_ids;
mod frontend;
mod host;
mod launcher;
mod resp;
mod server;

use crate::Lab3;
use clap::{Parser, value_parser};
use labrpc::NodeId;
use std::io::{self, Write};
use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::process::ExitCode;

const SERVERS: u16 = 3;

/// The highest `--port` that leaves room for two ports for each server.
const MAX_PORT: u16 = u16::MAX - 2 * SERVERS + 1;

/// The exit status of a server that has printed why it can't go on. A killed process has another
/// status on every system.
const SERVER_FAILED: u8 = 3;

/// Run your solution of lab 3 as three servers on this machine, for redis-cli
#[derive(Parser)]
#[command(name = "cluster", version = labgob::internal::RELEASE, max_term_width = 100)]
struct Arguments {
    /// The first of six ports in a row: three for clients, then three for the servers' messages
    #[arg(long, default_value_t = 6400)]
    #[arg(value_parser = value_parser!(u16).range(1..=i64::from(MAX_PORT)))]
    port: u16,
    /// The data directory of the cluster [default: cluster-PORT]
    #[arg(long, value_name = "DIRECTORY")]
    data: Option<PathBuf>,
    /// The size of the Raft state at which a server should take a snapshot
    #[arg(long, value_name = "BYTES", default_value_t = 10_000)]
    max_raft_state: usize,
    /// Be this server. The launcher passes this to its children
    #[arg(long, hide = true, value_parser = value_parser!(u16).range(..i64::from(SERVERS)))]
    server: Option<u16>,
}

impl Arguments {
    /// Returns the data directory. The default names the port, because the runtime refuses data
    /// that was written with other addresses.
    fn data(&self) -> PathBuf {
        self.data.clone().unwrap_or_else(|| format!("cluster-{}", self.port).into())
    }

    fn client_address(&self, server: u16) -> SocketAddr {
        (Ipv4Addr::LOCALHOST, self.port + server).into()
    }

    fn peer_address(&self, server: u16) -> SocketAddr {
        (Ipv4Addr::LOCALHOST, self.port + SERVERS + server).into()
    }
}

/// Runs the cluster with the arguments of the command line, until the standard input ends or the
/// process is killed. Call it first in `main`: the servers are further runs of the same program.
///
/// Returns a failure if a port is in use, the data directory can't be used, or the solution panics.
pub fn main<L: Lab3>() -> ExitCode {
    let arguments = Arguments::parse();
    if let Some(number) = arguments.server {
        let Err(why) = server::run::<L>(&arguments, number) else { return ExitCode::SUCCESS };
        complain(&format!("error: {}: {why}", NodeId::new(number)));
        return ExitCode::from(SERVER_FAILED);
    }
    let Err(why) = launcher::run(&arguments) else { return ExitCode::SUCCESS };
    complain(&format!("error: {why}"));
    ExitCode::FAILURE
}

/// Prints a line with one write, because four processes share the terminal. A closed output is no
/// reason to stop a server.
fn say(line: &str) {
    let _ = io::stdout().write_all(format!("{line}\n").as_bytes());
}

/// Like [`say`], on the standard error.
fn complain(line: &str) {
    let _ = io::stderr().write_all(format!("{line}\n").as_bytes());
}
