//! Copies keys between a running Redis and a cluster, for `kvraft import` and `kvraft export`.
//!
//! Both speak the same protocol, so one [`Source`] reads either, and one [`Target`] writes either.

mod address;
pub mod backup;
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

pub use estimate::Estimate;

use crate::client::{DEFAULT_SERVERS, Servers};
use crate::output::warn;
use address::Address;
use databases::Choice;
use kvraft_server::access::Access;
use kvraft_server::serve::words;
use link::Link;
use source::Source;
use std::process::ExitCode;
use std::time::Duration;
use target::Target;

pub use direction::Direction;

// The options of both commands.
#[derive(clap::Args)]
pub struct Options {
    /// Addresses of the cluster's servers. Name several, in case one fails
    #[arg(long, alias = "store", value_name = "HOST:PORT,…", value_delimiter = ',', default_values = DEFAULT_SERVERS)]
    cluster: Vec<String>,
    /// Copy only these databases, and not all. Each keeps its number
    #[arg(long, alias = "databases", value_name = "N,…", value_delimiter = ',', value_parser = parse_number)]
    database: Vec<u32>,
    /// Replace the keys that the target has already, instead of leaving them out
    #[arg(long)]
    replace: bool,
    /// Give up if the cluster doesn't answer for this time
    #[arg(long, value_name = "TIME", default_value = "30s", value_parser = labrpc::parse_time_option)]
    wait: Duration,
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
    pub fn redis(&self, text: &str, role: &str) -> Option<Address> {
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
    pub fn cluster(&self) -> Result<Vec<Address>, String> {
        let (servers, password) = (words(&self.cluster), self.access.password()?);
        if servers.is_empty() {
            return Err("--cluster names no server".into());
        }
        Servers::new(servers.clone(), self.access.clone()).check_one_store()?;
        let certificates = &self.access.certificates;
        let address = |server| Address::of_cluster(server, certificates.clone(), password.clone());
        Ok(servers.into_iter().map(address).collect())
    }
}

/// Copies the keys, and prints the report. Redis has one address, and the cluster can have several.
pub fn run(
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
    let address = match direction {
        Direction::Import => sources[0].clone(),
        Direction::Export => Link::new(direction, sources.to_vec(), options.wait).find_server()?,
    };
    let mut source = Source::connect(address, free_memory)?;
    let mut target = Target::connect(Link::new(direction, targets, options.wait), options.replace)?;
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
