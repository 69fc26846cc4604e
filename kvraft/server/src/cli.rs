//! The commands of the program `kvraft`.

mod admin;
mod advice;
mod backup;
mod certificates;
mod client;
mod export;
mod groups;
mod import;
#[expect(clippy::disallowed_types, clippy::disallowed_methods, reason = "its servers are real")]
mod init;
#[expect(clippy::disallowed_types, reason = "this command looks for free ports")]
mod local;
mod members;
#[cfg(feature = "mimalloc")]
mod memory;
mod output;
mod restore;
mod spool;
#[expect(clippy::disallowed_types, reason = "this command waits for real servers")]
mod status;
#[expect(clippy::disallowed_types, reason = "its servers are real")]
mod transfer;

use crate::access::Access;
use crate::{serve, with_config_file};
use clap::{Parser, Subcommand};
use std::ffi::OsString;
use std::process::ExitCode;

/// A replicated key/value store that speaks the Redis protocol.
///
/// Without a command, starts a cluster on this machine.
#[derive(Parser)]
#[command(name = "kvraft", version)]
#[command(args_conflicts_with_subcommands = true)]
#[command(mut_args(serve::expand_paths), mut_subcommands(|it| it.mut_args(serve::expand_paths)))]
struct Arguments {
    #[command(subcommand)]
    command: Option<Command>,
    #[command(flatten)]
    local: local::Local,
}

#[derive(Subcommand)]
enum Command {
    /// Run one server of a cluster
    Serve(Box<serve::Serve>),
    /// Run one server, and first found, join or rejoin the cluster, as its data directory needs
    ///
    /// This is for containers, which start with the same options every time. A server without data
    /// joins the cluster if one answers, and replaces a member with the same address. It founds a
    /// new cluster only when all servers in --peers run and have no data. The data of a server that
    /// the cluster has removed is deleted, and the server joins again.
    Start(Box<serve::Start>),
    /// Let servers that run 'kvraft start --init-at' found a new cluster, and end when it answers
    Init(init::Init),
    /// Show the leader, how far each server is, and the groups with their slots
    #[command(after_help = status::EXIT_STATUS)]
    Status(status::Status),
    /// Prepare the data directory of a new server, which joins the cluster or replaces a member
    Add(members::Add),
    /// Remove a server from the cluster's membership, alive or dead
    Remove(members::Chosen),
    /// Remove all servers from the cluster's membership, except the named ones
    Shrink(members::Shrink),
    /// Transfer the leadership to another server
    Lead(members::Chosen),
    /// Add a group to the store, and move its share of the keys there
    ///
    /// The group is a new cluster, which runs already. A cluster that has been on its own becomes
    /// group 1. A group that is still leaving stays.
    ///
    /// Each database lives whole in one group. Only database 0 can be split over all groups, and
    /// then has only strings. The first join decides that for good, with --whole or --split.
    Join(groups::Join),
    /// Move the keys of a group to the others, and remove it from the store
    Leave(groups::Leave),
    /// Move some databases or slots to a group
    Move(groups::Move),
    /// Give each group the same number of slots
    Balance(groups::Change),
    /// Save the state of a cluster, or of all groups of its store, to a file, while it serves
    ///
    /// One of the servers of each group saves its state, if possible not the leader.
    #[command(after_help = backup::EXIT_STATUS)]
    Backup(backup::Backup),
    /// Prepare the data directories of a new cluster from a backup, or bring one database back into
    /// a running store
    Restore(restore::Restore),
    /// Check that a backup is complete, and that this program can load it. No cluster is needed
    ///
    /// It needs as much memory as a server with this data.
    Verify(restore::Verify),
    /// Copy the keys of a running Redis into a cluster, with their types and TTLs
    ///
    /// Redis is only read. Stop its clients first: the keys are copied one after the other. The
    /// options for TLS and the password are those of the cluster.
    #[command(after_help = import::EXIT_STATUS)]
    Import(import::Import),
    /// Copy the keys of a cluster into a running Redis, with their types and TTLs
    ///
    /// The cluster is only read. Stop its clients first: the keys are copied one after the other.
    /// The options for TLS and the password are those of the cluster.
    #[command(after_help = export::EXIT_STATUS)]
    Export(export::Export),
    /// Prepare a new data directory for a server that has lost its own
    ///
    /// All other servers must have kept their directories, and the cluster needs three servers or
    /// more. Start the server with the new directory while all others run. The old directory is
    /// useless from then on. Once the servers have changed, use 'kvraft add' instead.
    Rejoin(restore::Rejoin),
    /// Make a certificate authority (CA) and the TLS certificates for servers on several machines
    Certificates(certificates::Certificates),
}

/// Runs the program with the arguments of this process.
pub fn main() -> ExitCode {
    match arguments().and_then(|arguments| run(Arguments::parse_from(arguments))) {
        Ok(status) => status,
        Err(why) => {
            output::warn(&format!("kvraft: {why}"));
            ExitCode::FAILURE
        }
    }
}

/// Returns the arguments, and those that are in a file or in environment variables.
fn arguments() -> Result<Vec<OsString>, String> {
    let arguments: Vec<_> = std::env::args_os().collect();
    let has = |option| arguments.iter().any(|it| it.to_string_lossy().starts_with(option));
    let names_cluster = has("--cluster") || has("--store");
    match arguments.get(1).and_then(|command| command.to_str()) {
        Some("serve") => with_config_file(arguments),
        Some("start") => serve::Start::with_config_file(arguments),
        Some(
            "status" | "backup" | "add" | "remove" | "shrink" | "lead" | "join" | "leave" | "move"
            | "balance" | "import" | "export" | "restore" | "init",
        ) => Ok(Access::with_variables(arguments)),
        // Only a renewal logs in. A new cluster has the variables before it has their files.
        Some("certificates") if names_cluster => Ok(Access::with_variables(arguments)),
        _ => Ok(arguments),
    }
}

fn run(Arguments { command, local }: Arguments) -> Result<ExitCode, String> {
    let handles_signals = matches!(command, None | Some(Command::Serve(_) | Command::Start(_)));
    if std::process::id() == 1 && !handles_signals {
        // The first process of a container would ignore them.
        spool::exit_on_signal()?;
    }
    let done = match command {
        None => local::run(&local),
        Some(Command::Serve(serve)) => {
            #[cfg(feature = "mimalloc")]
            memory::keep_returning();
            serve::run(&serve)
        }
        Some(Command::Start(start)) => {
            #[cfg(feature = "mimalloc")]
            memory::keep_returning();
            start.run(advice::admin)
        }
        Some(Command::Init(init)) => init::run(&init),
        Some(Command::Status(status)) => return status::run(&status),
        Some(Command::Import(import)) => return import::run(&import),
        Some(Command::Export(export)) => return export::run(&export),
        Some(Command::Add(add)) => members::add(&add),
        Some(Command::Remove(server)) => members::remove(&server),
        Some(Command::Shrink(shrink)) => members::shrink(&shrink),
        Some(Command::Lead(server)) => members::lead(&server),
        Some(Command::Join(join)) => groups::join(&join),
        Some(Command::Leave(leave)) => groups::leave(&leave),
        Some(Command::Move(slots)) => groups::move_slots(&slots),
        Some(Command::Balance(balance)) => groups::balance(&balance),
        Some(Command::Backup(backup)) => return backup::backup(&backup),
        Some(Command::Restore(restore)) => return restore::restore(&restore),
        Some(Command::Verify(verify)) => restore::verify(&verify),
        Some(Command::Rejoin(rejoin)) => restore::rejoin(&rejoin),
        Some(Command::Certificates(certificates)) => certificates::run(&certificates),
    };
    done.map(|()| ExitCode::SUCCESS)
}

#[cfg(test)]
mod tests {
    use super::Arguments;
    use clap::Parser;

    #[test]
    fn version_names_the_release() {
        let output = Arguments::try_parse_from(["kvraft", "--version"]).map(drop).unwrap_err();
        assert_eq!(output.to_string(), format!("kvraft {}\n", env!("CARGO_PKG_VERSION")));
    }

    #[test]
    fn all_commands_take_addresses_in_the_same_ways() {
        let commands = "status;backup file;add host:4 data;remove 1;shrink host:1;lead 1;\
            join host:4;leave 1;move 1 --to 1;balance;import host;export host;\
            restore file --database 1;certificates --out directory";
        for command in commands.split(';') {
            let parse = |options: &[&str]| {
                let words = ["kvraft"].into_iter().chain(command.split(' '));
                Arguments::try_parse_from(words.chain(options.iter().copied())).map(drop)
            };
            for option in ["--cluster", "--store"] {
                parse(&[option, "a:1, b:2 [::1]:3,", option, "c:4"]).unwrap();
                for wrong in ["host", "7001", "redis://host:1"] {
                    let error = parse(&[option, wrong]).unwrap_err().to_string();
                    assert!(error.contains("invalid value"), "{command}: {error}");
                }
            }
        }
        assert!(Arguments::try_parse_from(["kvraft", "restore", "file", "--database=1"]).is_err());
    }

    #[test]
    fn the_manual_has_valid_command_lines() {
        support::manual::check::<Arguments>("kvraft");
    }
}
