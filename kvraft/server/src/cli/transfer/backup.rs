//! `kvraft restore --database` copies one database of a backup into a running store.
//!
//! A temporary server in this process serves that database, and the code of the import copies it.

mod checks;
mod share;

use super::address::Address;
use super::copy::Copier;
use super::databases::Selected;
use super::direction::Direction;
use super::link::Link;
use super::seen::Seen;
use super::target::Target;
use super::wire::command;
use crate::access::Access;
use crate::cli::client::{Addresses, Timeout};
use crate::cli::groups::parse_database;
use share::Share;
use std::path::Path;
use std::process::ExitCode;

#[derive(clap::Args)]
#[command(next_help_heading = "One database, into a running store")]
#[command(mut_arg("cluster", |it| it.default_value(None)))]
pub(crate) struct OneDatabase {
    /// Copy this database of the backup into the store of --cluster. Stop its clients first
    #[arg(long, value_name = "N", value_parser = parse_database, requires = "cluster")]
    pub database: Option<u8>,
    /// Give it this number in the store
    #[arg(long, value_name = "N", value_parser = parse_database)]
    into: Option<u8>,
    #[command(flatten)]
    servers: Addresses,
    /// If the store's database has keys, DELETE them all first
    #[arg(long)]
    replace: bool,
    #[command(flatten)]
    timeout: Timeout,
    #[command(flatten)]
    access: Access,
}

impl OneDatabase {
    pub(crate) fn restore(&self, file: &Path, database: u8) -> Result<ExitCode, String> {
        let unchanged =
            |why| format!("can't restore {}: {why}. Nothing has changed", file.display());
        let into = self.into.unwrap_or(database);
        let shares = share::extract(file, database).map_err(unchanged)?;
        let mut target = self.connect(into).map_err(unchanged)?;
        self.check(&shares, &mut target, into).map_err(unchanged)?;
        let result = self.copy(&shares, &mut target);
        let report = target.close();
        report.print()?;
        result.map_err(|why| {
            format!("{why}\nDatabase {into} may be incomplete. Repeat the command with --replace.")
        })?;
        Ok(ExitCode::from(if report.is_complete() { 0 } else { 3 }))
    }

    fn connect(&self, into: u8) -> Result<Target, String> {
        let servers = Address::all_of_cluster(&self.servers, &self.access)?;
        let link = Link::new(Direction::Import, servers, self.timeout.time);
        // A key that a client writes meanwhile is kept, and reported.
        let mut target = Target::connect(link, false)?;
        match target.select(into.into())? {
            Selected::Done => Ok(target),
            Selected::Refused(error) => Err(format!("the store refuses database {into} ({error})")),
        }
    }

    fn check(&self, shares: &[Share], target: &mut Target, into: u8) -> Result<(), String> {
        let keys = count_keys(target)?;
        if keys > 0 && !self.replace {
            return Err(format!(
                "database {into} of the store isn't empty (keys: {keys}). Choose an empty one with \
                 --into N, or delete these keys with --replace"
            ));
        }
        checks::check(shares, target, into, keys > 0, &self.access)
    }

    fn copy(&self, shares: &[Share], target: &mut Target) -> Result<(), String> {
        let mut seen = Seen::default();
        for (at, share) in shares.iter().enumerate() {
            let (_server, mut source) = share.open()?;
            if at == 0 && self.replace {
                clear(target)?;
            }
            seen.append(Copier::new(&mut source, target).copy_all(Some(share.keys))?);
            if at + 1 == shares.len() {
                return seen.compare(&mut source, target);
            }
        }
        Ok(())
    }
}

/// Deletes the keys of the selected database. A `FLUSHDB` that waits at a frozen server must not
/// take effect after the copy. So it has a session, or it goes to only one server.
fn clear(target: &mut Target) -> Result<(), String> {
    let flush = command!["FLUSHDB"];
    let reply = if target.is_split {
        let wait = std::mem::take(&mut target.link.wait);
        let reply = target.link.ask(flush);
        target.link.wait = wait;
        reply.map_err(|why| format!("{why}. That server may still flush: restart it first"))?
    } else {
        target.run_once(&flush)?
    };
    target.link.accepted(reply).map(drop)
}

fn count_keys(target: &mut Target) -> Result<u64, String> {
    let count = target.link.pipeline(&[command!["DBSIZE"]])?[0].number();
    count.ok_or_else(|| "the store's answer to DBSIZE isn't a number".into())
}
