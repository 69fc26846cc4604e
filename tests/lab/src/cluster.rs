//! Runs a solution of lab 3 or 4B as processes with real disks and sockets, for `redis-cli`.
//!
//! The program starts itself once for each server. Each of these processes has one of the
//! solution's servers, and a clerk of the solution for each command that a client has in progress.
//! All addresses are on 127.0.0.1. `docs/labs/lab3.md` and `docs/labs/lab4b.md` are the manual.
//!
//! ```no_run
//! # use lab::{ReferenceKv, raft::Raft};
//! # type MyLab = ReferenceKv<Raft>;
//! fn main() -> std::process::ExitCode {
//!     lab::cluster::main::<MyLab>()
//! }
//! ```

mod admin;
mod calls;
mod clerk_ids;
mod frontend;
mod host;
mod launcher;
mod layout;
mod resp;
mod server;
mod solution;

use crate::{Lab3, Lab4B};
use clap::{CommandFactory, FromArgMatches, Parser, value_parser};
use labrpc::{NodeId, Wire};
use layout::Layout;
use solution::Solution;
use std::io::{self, Write};
use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::process::ExitCode;

/// The exit status of a server that has printed why it can't go on. A killed process has another
/// status on every system.
const SERVER_FAILED: u8 = 3;

#[derive(Parser)]
#[command(name = "cluster", version, max_term_width = 100)]
struct Arguments {
    #[arg(skip = Layout::Single)]
    layout: Layout,
    #[arg(long, required = false)]
    port: u16,
    /// The data directory of the cluster [default: cluster-PORT]
    #[arg(long, value_name = "DIRECTORY")]
    data: Option<PathBuf>,
    /// The size of the Raft state at which a server should take a snapshot
    #[arg(long, value_name = "BYTES", default_value_t = 10_000)]
    max_raft_state: usize,
    /// Be this server. The launcher passes this to its children
    #[arg(long, hide = true)]
    server: Option<u16>,
}

impl Arguments {
    /// Parses the command line, whose help, defaults and limits depend on the layout.
    fn parse_for(layout: Layout) -> Self {
        let (lab, servers, ports) = (layout.lab(), layout.servers(), layout.ports());
        let about =
            format!("Run a solution of {lab} as {servers} servers on this machine, for redis-cli");
        let about_port = format!(
            "The first of {ports} ports in a row: {servers} for clients, then {servers} for the \
             servers' messages"
        );
        let first_ports = value_parser!(u16).range(1..=i64::from(u16::MAX - ports + 1));
        let matches = Self::command()
            .about(about)
            .mut_arg("port", |port| {
                port.help(about_port).default_value(layout.default_port()).value_parser(first_ports)
            })
            .mut_arg("server", |it| it.value_parser(value_parser!(u16).range(..i64::from(servers))))
            .get_matches();
        Self { layout, ..Self::from_arg_matches(&matches).unwrap_or_else(|error| error.exit()) }
    }

    /// Returns the data directory. The default names the port, because the runtime refuses data
    /// that was written with other addresses.
    fn data(&self) -> PathBuf {
        self.data.clone().unwrap_or_else(|| format!("cluster-{}", self.port).into())
    }

    fn server_data(&self, server: u16) -> PathBuf {
        self.data().join(NodeId::new(server).to_string())
    }

    fn client_address(&self, server: u16) -> SocketAddr {
        (Ipv4Addr::LOCALHOST, self.port + server).into()
    }

    fn peer_address(&self, server: u16) -> SocketAddr {
        (Ipv4Addr::LOCALHOST, self.port + self.layout.servers() + server).into()
    }
}

/// Runs the cluster with the arguments of the command line, until the standard input ends or the
/// process is killed. Call it first in `main`: the servers are further runs of the same program.
///
/// Returns a failure if a port is in use, the data directory can't be used, or the solution panics.
pub fn main<L: Lab3>() -> ExitCode {
    run(Solution::of_lab3::<L>())
}

/// Like [`main`], for a solution of lab 4B: runs its master and three groups, with three servers
/// each.
///
/// ```no_run
/// # type MyLab = lab::ReferenceShardKv<lab::raft::Raft>;
/// fn main() -> std::process::ExitCode {
///     lab::cluster::main_sharded::<MyLab>()
/// }
/// ```
pub fn main_sharded<L: Lab4B>() -> ExitCode {
    run(Solution::of_lab4b::<L>())
}

fn run<M: Wire>(solution: Solution<M>) -> ExitCode {
    let arguments = Arguments::parse_for(solution.layout);
    if let Some(number) = arguments.server {
        let Err(why) = server::run(solution, &arguments, number) else { return ExitCode::SUCCESS };
        complain(&format!("error: {}: {why}", arguments.layout.name(NodeId::new(number))));
        return ExitCode::from(SERVER_FAILED);
    }
    let Err(why) = launcher::run(&arguments) else { return ExitCode::SUCCESS };
    complain(&format!("error: {why}"));
    ExitCode::FAILURE
}

/// Prints a line with one write, because all processes share the terminal. A closed output is no
/// reason to stop a server.
fn say(line: &str) {
    let _ = io::stdout().write_all(format!("{line}\n").as_bytes());
}

/// Like [`say`], on the standard error.
fn complain(line: &str) {
    let _ = io::stderr().write_all(format!("{line}\n").as_bytes());
}
