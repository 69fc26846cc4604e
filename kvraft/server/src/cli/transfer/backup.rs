//! `kvraft restore --database` copies one database of a backup into a running store.
//!
//! A temporary server in this process serves that database, and the code of the import copies it.

mod capacity;
mod share;

use super::Direction;
use super::address::Address;
use super::copy::Copier;
use super::databases::Selected;
use super::link::Link;
use super::report::{Named, TransferReport};
use super::source::Source;
use super::tally::Tally;
use super::target::Target;
use super::wire::command;
use crate::client::Servers;
use crate::groups::parse_database;
use kvraft_server::Running;
use kvraft_server::access::Access;
use kvraft_server::serve::words;
use kvraft_store::Store;
use share::Share;
use std::path::Path;
use std::process::ExitCode;
use std::time::Duration;

/// The temporary server evicts nothing, so this limits only how much is read at a time.
const FREE_MEMORY: u64 = 2 << 30;

#[derive(clap::Args)]
#[command(next_help_heading = "One database, into a running store")]
pub struct OneDatabase {
    /// Copy this database of the backup into the store of --cluster. Stop its clients first
    #[arg(long, value_name = "N", value_parser = parse_database, requires = "cluster")]
    pub database: Option<u8>,
    /// Give it this number in the store
    #[arg(long, value_name = "N", value_parser = parse_database)]
    into: Option<u8>,
    /// Addresses of the store's servers. Name several, in case one fails
    #[arg(long, alias = "store", value_name = "HOST:PORT,…", value_delimiter = ',')]
    cluster: Vec<String>,
    /// If the store's database has keys, DELETE them all first
    #[arg(long)]
    replace: bool,
    /// Give up if the store doesn't answer for this time
    #[arg(long, value_name = "TIME", default_value = "30s")]
    #[arg(value_parser = labrpc::parse_time_option)]
    wait: Duration,
    #[command(flatten)]
    access: Access,
}

impl OneDatabase {
    pub fn restore(&self, file: &Path, database: u8) -> Result<ExitCode, String> {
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
        let (servers, password) = (words(&self.cluster), self.access.password()?);
        if servers.is_empty() {
            return Err("--cluster names no server".into());
        }
        Servers::new(servers.clone(), self.access.clone()).check_one_store()?;
        let certificates = &self.access.certificates;
        let address = |server| Address::of_cluster(server, certificates.clone(), password.clone());
        let link =
            Link::new(Direction::Import, servers.into_iter().map(address).collect(), self.wait);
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
        if target.is_split && shares.iter().any(|it| it.has_collections) {
            return Err(
                "it has collections, but groups have split database 0 of the store, which \
                        has only strings. Choose another one with --into N"
                    .into(),
            );
        }
        if let Some(share) = shares.iter().find(|it| it.longest_string > target.max_value) {
            return Err(format!(
                "it has a string of {} bytes, but database {into} takes only {}: see --max-value",
                share.longest_string, target.max_value
            ));
        }
        target.check_limit(into.into(), shares.iter().map(|it| it.bytes).sum())?;
        capacity::check(shares, target, into, &self.access)?;
        if keys > 0 {
            for share in shares.iter().filter(|it| it.has_collections) {
                check_elements(share, target)?;
            }
        }
        Ok(())
    }

    fn copy(&self, shares: &[Share], target: &mut Target) -> Result<(), String> {
        for (at, share) in shares.iter().enumerate() {
            let (_server, mut source) = open(share)?;
            if at == 0 && self.replace {
                clear(target)?;
            }
            Copier::new(&mut source, target).copy_all(Some(share.keys))?;
        }
        if shares.len() > 1 {
            // Each share has taken the keys of the earlier ones for those of clients.
            let heading = target.report.only_at_target();
            *target.report.under(&heading) = Named::default();
        }
        let all: u64 = shares.iter().map(|it| it.keys).sum();
        let expiring: u64 = shares.iter().map(|it| it.expiring_keys).sum();
        let keys = count_keys(target)?;
        if !(all - expiring..=all).contains(&keys) {
            let line = format!("The database has {keys} keys, but the backup has {all}.");
            target.report.warnings.push(line);
        }
        Ok(())
    }
}

/// Returns a source with the keys of a share, which works until its server is dropped.
fn open(share: &Share) -> Result<(Running<Store>, Source), String> {
    let (server, address) = share.serve()?;
    let link = Link::new(Direction::Export, vec![address], share::MAX_START);
    Ok((server, Source::connect(link.find_server()?, Some(FREE_MEMORY))?))
}

/// Fails if the target would refuse an element. It only counts the writes of a copy.
fn check_elements(share: &Share, target: &mut Target) -> Result<(), String> {
    let (_server, mut source) = open(share)?;
    let report = std::mem::replace(&mut target.report, TransferReport::new(Direction::Import));
    target.tally = Some(Tally::default());
    target.replace = true;
    Copier::new(&mut source, target).copy_all(Some(share.keys))?;
    target.tally = None;
    target.replace = false;
    let mut trial = std::mem::replace(&mut target.report, report);
    *trial.under(&trial.only_at_target()) = Named::default();
    if trial.is_complete() {
        return Ok(());
    }
    trial.print_left_out()?;
    Err("the store wouldn't take all of its keys".into())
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
