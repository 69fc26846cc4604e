//! Explores every order of events in a small Raft cluster.

use clap::error::ErrorKind;
use clap::{CommandFactory, Parser, Subcommand, value_parser};
use exhaustive::{
    Bounds, MAX_STATES, MOST_COMMANDS, MOST_SERVERS, Progress, Report, Verdict, explore, groups,
    members,
};
use harness::Outcome;
use raft::Raft;
use std::io::{self, IsTerminal, Write};
use std::process::ExitCode;

#[expect(clippy::disallowed_types, reason = "measures how long a search takes")]
type Stopwatch = std::time::Instant;

/// Explore every order of events in a small Raft cluster, within bounds
///
/// Messages arrive in any order, several times or never. Timers expire and servers crash at any time.
/// After each step, the safety properties of the Raft paper are checked. With smaller limits, the search
/// is faster.
#[derive(Debug, Parser)]
#[command(version)]
#[command(after_help = EXIT_STATUS, args_conflicts_with_subcommands = true)]
struct Arguments {
    #[command(subcommand)]
    command: Option<Command>,
    /// Number of servers
    #[arg(long, value_name = "N", default_value_t = 3, value_parser = value_parser!(u8).range(1..=MOST_SERVERS as i64))]
    servers: u8,
    /// Highest term in which an election can start
    #[arg(long, value_name = "N", default_value_t = 2)]
    terms: u8,
    /// Maximum number of commands proposed
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = value_parser!(u8).range(..=i64::from(MOST_COMMANDS)))]
    commands: u8,
    /// Maximum number of crashes, each followed by a restart
    #[arg(long, value_name = "N", default_value_t = 0)]
    crashes: u8,
    /// One server may lose its disk, and take part again with a new one
    #[arg(long)]
    lost_disk: bool,
    /// Maximum number of snapshots
    #[arg(long, value_name = "N", default_value_t = 0)]
    snapshots: u8,
    /// Maximum number of elections started [default: no limit]
    #[arg(long, value_name = "N")]
    elections: Option<u8>,
    /// Maximum number of heartbeat timeouts of leaders [default: no limit]
    #[arg(long, value_name = "N")]
    heartbeats: Option<u8>,
    /// Maximum number of messages in flight on each link; older messages are lost [default: no limit]
    #[arg(long, value_name = "N", value_parser = value_parser!(u8).range(1..))]
    in_flight: Option<u8>,
    /// Also explore states that differ only in the names of servers that have done nothing yet (slower)
    #[arg(long)]
    no_symmetry: bool,
    /// Also explore states in which less can happen than in a state already explored (slower)
    #[arg(long)]
    no_covering: bool,
    /// Give up if there are more states than this
    #[arg(long, global = true, value_name = "N", default_value_t = MAX_STATES as u64, value_parser = value_parser!(u64).range(1..))]
    states: u64,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Explore a model of groups that hand slots to each other while a client writes
    #[command(args_conflicts_with_subcommands = true)]
    Groups {
        #[command(subcommand)]
        client: Option<Client>,
        #[command(flatten)]
        bounds: groups::Bounds,
    },
    /// Explore a Raft cluster whose leaders add, promote and remove servers
    Members(members::Bounds),
}

#[derive(Debug, Subcommand)]
enum Client {
    /// Explore a model of a clerk that pins its writes to groups while their slot moves
    Clerk(groups::clerk::Bounds),
}

const EXIT_STATUS: &str = "\
Exit status: 0 if all properties hold, 1 if one is violated, 2 after an error, 3 if there are more \
states than --states allows";

const HOLDS: u8 = 0;
const FAILED: u8 = 1;
const ERROR: u8 = 2;
const UNDECIDED: u8 = 3;
/// The exit status that a shell reports for a program killed by SIGPIPE.
const BROKEN_PIPE: u8 = 141;

fn main() -> ExitCode {
    let status = run(&Arguments::parse()).unwrap_or_else(|error| {
        if error.kind() == io::ErrorKind::BrokenPipe {
            return BROKEN_PIPE;
        }
        let _ = writeln!(io::stderr(), "error: cannot write to standard output: {error}");
        ERROR
    });
    ExitCode::from(status)
}

fn run(arguments: &Arguments) -> io::Result<u8> {
    let (mut out, began) = (io::stdout(), Stopwatch::now());
    let max_states = usize::try_from(arguments.states).unwrap_or(usize::MAX);
    let status = match &arguments.command {
        Some(Command::Groups { client: Some(Client::Clerk(bounds)), .. }) => {
            let (verdict, progress) =
                groups::clerk::explore(*bounds, max_states, &mut show_progress);
            print(&verdict, progress, "", &mut out)?
        }
        Some(Command::Groups { client: None, bounds }) => {
            let (verdict, progress) = groups::explore(*bounds, max_states, &mut show_progress);
            print(&verdict, progress, "", &mut out)?
        }
        Some(Command::Members(bounds)) => {
            if let Err(why) = bounds.check() {
                Arguments::command().error(ErrorKind::ValueValidation, why).exit();
            }
            print_report(members::explore(bounds, max_states, &mut show_progress), &mut out)?
        }
        None => explore_raft(arguments, max_states, &mut out)?,
    };
    writeln!(out, "{:.2} s", began.elapsed().as_secs_f64())?;
    Ok(status)
}

fn show_progress(Progress { states, explored, depth, .. }: Progress) {
    if io::stderr().is_terminal() {
        let _ = writeln!(io::stderr(), "{states} states, {explored} explored, depth {depth}");
    }
}

fn explore_raft(arguments: &Arguments, max_states: usize, out: &mut impl Write) -> io::Result<u8> {
    let bounds = Bounds {
        servers: arguments.servers,
        terms: arguments.terms,
        commands: arguments.commands,
        crashes: arguments.crashes,
        lost_disk: arguments.lost_disk,
        snapshots: arguments.snapshots,
        elections: arguments.elections,
        heartbeats: arguments.heartbeats,
        in_flight: arguments.in_flight,
        symmetry: !arguments.no_symmetry,
        covering: !arguments.no_covering,
    };
    writeln!(out, "{bounds}")?;
    print_report(explore::<Raft>(bounds, max_states, &mut show_progress), out)
}

fn print_report(report: Outcome<Report>, out: &mut impl Write) -> io::Result<u8> {
    match report {
        Ok(Report { verdict, progress, server_states, server_steps }) => {
            let more =
                format!("{server_states} states and {server_steps} steps of a single server\n");
            print(&verdict, progress, &more, out)
        }
        Err(failure) => {
            writeln!(out, "a server can't start: {}: {}", failure.property, failure.facts)?;
            Ok(FAILED)
        }
    }
}

/// Prints the result of a search with `more` figures, and returns the exit status.
fn print(
    verdict: &Verdict,
    progress: Progress,
    more: &str,
    out: &mut impl Write,
) -> io::Result<u8> {
    let Progress { states, explored, transitions, depth } = progress;
    if let Verdict::Violated(counterexample) = verdict {
        writeln!(out, "{counterexample}")?;
    }
    writeln!(
        out,
        "{states} states, {explored} explored, {transitions} transitions, depth {depth}"
    )?;
    write!(out, "{more}")?;
    Ok(match verdict {
        Verdict::Holds => {
            writeln!(out, "all properties hold in every state")?;
            HOLDS
        }
        Verdict::Undecided => {
            writeln!(out, "undecided: too many states; raise --states or lower a bound")?;
            UNDECIDED
        }
        Verdict::Violated(_) => FAILED,
    })
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_manual_has_valid_command_lines() {
        support::manual::check::<super::Arguments>("exhaustive");
    }
}
