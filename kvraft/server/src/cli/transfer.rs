//! Copies keys between a running Redis and a cluster, for `kvraft import` and `kvraft export`.
//!
//! Both speak the same protocol, so one [`Source`] reads either, and one [`Target`] writes either.

mod address;
pub(crate) mod backup;
mod capacity;
mod changes;
mod cluster_mode;
mod copy;
mod databases;
mod direction;
mod estimate;
mod key;
mod link;
mod memory;
mod pieces;
mod report;
mod seen;
mod source;
mod streams;
mod tally;
mod target;
mod tls;
mod warnings;
mod wire;

pub(crate) use estimate::Estimate;

use crate::access::Access;
use crate::cli::client::{Addresses, Timeout};
use crate::cli::output::warn;
use address::Address;
use databases::Choice;
use link::Link;
use source::Source;
use std::process::ExitCode;
use target::Target;

pub(crate) use direction::Direction;

// The options of both commands.
#[derive(clap::Args)]
pub(crate) struct Options {
    #[command(flatten)]
    servers: Addresses,
    /// Copy only these databases, and not all. Each keeps its number
    #[arg(long, alias = "databases", value_name = "N,…", value_delimiter = ',', value_parser = parse_number)]
    database: Vec<u32>,
    /// Replace the keys that the target has already, instead of leaving them out
    #[arg(long)]
    replace: bool,
    #[command(flatten)]
    timeout: Timeout,
    #[command(flatten)]
    access: Access,
}

fn parse_number(text: &str) -> Result<u32, String> {
    let text = text.trim().to_ascii_lowercase();
    text.trim_start_matches("db")
        .parse()
        .map_err(|_| "write the numbers of databases, such as 0,3".into())
}

impl Options {
    /// Reads the address of Redis, which is the source or the target. Prints an error itself,
    /// because one of clap would repeat the password.
    pub(crate) fn redis(&self, text: &str, role: &str) -> Option<Address> {
        match Address::parse(text) {
            Ok(address) if address.database.is_some() && !self.database.is_empty() => {
                warn(&format!("kvraft: the {role} ends with a database, so leave out --database"));
            }
            Ok(address) => return Some(address.with_password_of_variable()),
            Err(why) => warn(&format!("kvraft: the {role} {why}")),
        }
        None
    }

    /// Returns the addresses of the cluster's servers.
    pub(crate) fn cluster(&self) -> Result<Vec<Address>, String> {
        Address::all_of_cluster(&self.servers, &self.access)
    }
}

/// Copies the keys, and prints the report. Redis has one address, and the cluster can have several.
pub(crate) fn run(
    direction: Direction,
    sources: &[Address],
    mut targets: Vec<Address>,
    free_memory: Option<u64>,
    estimate: Estimate,
    options: &Options,
) -> Result<ExitCode, String> {
    let choice = match (sources[0].database, targets[0].database.take()) {
        (None, None) if options.database.is_empty() => Choice::All,
        (None, None) => Choice::Listed(options.database.iter().copied().collect()),
        (from, to) => Choice::Renumbered { from: from.unwrap_or(0), to: to.unwrap_or(0) },
    };
    let link = |servers| Link::new(direction, servers, options.timeout.time);
    let mut source = match direction {
        Direction::Import => Source::connect(sources[0].clone(), free_memory)?,
        Direction::Export => Source::of_cluster(link(sources.to_vec()), free_memory)?,
    };
    let mut target = Target::connect(link(targets), options.replace)?;
    estimate::check(estimate, &choice, &mut source, &mut target, &options.access)
        .map_err(|why| format!("{why}\nNothing was copied."))?;
    if estimate == Estimate::Only {
        return Ok(ExitCode::SUCCESS);
    }
    let result = databases::copy(&choice, &mut source, &mut target).and_then(|copied| {
        let mut warnings = warnings::collect(&mut source, &copied)?;
        warnings.extend(target.evictions()?);
        Ok(warnings)
    });
    let mut report = target.close();
    report.warnings.extend(result.iter().flatten().cloned());
    report.print()?;
    result.map_err(|why| {
        let name = direction.name();
        format!("{why}\nThe {name} is incomplete. Each copied key is whole, so you can repeat it.")
    })?;
    Ok(ExitCode::from(if report.is_complete() { 0 } else { 3 }))
}
