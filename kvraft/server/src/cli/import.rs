//! `kvraft import` copies the keys of a running Redis into a cluster.

use crate::cli::output::warn;
use crate::cli::transfer::{self, Direction, Estimate, Options};
use std::process::ExitCode;

pub(crate) const EXIT_STATUS: &str = "\
Exit status:
  0  the cluster has the same keys and values as the source
  1  the import has failed, and can be repeated
  2  an option is wrong
  3  something is left out, the cluster has other keys too, or there is a warning, for example
     about writes to the source";

#[derive(clap::Args)]
pub(crate) struct Import {
    #[arg(
        help = "The Redis to read: HOST:PORT or redis://USER:PASSWORD@HOST:PORT, with rediss:// for TLS. With /DATABASE at the end, only that database is copied, into database 0. Its password can also be in the variable REDISCLI_AUTH, and SSL_CERT_FILE can name its authority"
    )]
    source: String,
    /// Assume that the source has this much free memory, whatever it tells. If it has less, the
    /// import's reads can make it evict keys
    #[arg(long, value_name = "BYTES", value_parser = parse_bytes)]
    free_memory: Option<u64>,
    /// Copy nothing, but print how much of --max-data the keys need. Fails if they don't fit
    #[arg(long)]
    estimate: bool,
    /// Don't check first whether the keys fit, which can mean reading them twice
    #[arg(long, conflicts_with = "estimate")]
    no_estimate: bool,
    #[command(flatten)]
    options: Options,
}

fn parse_bytes(text: &str) -> Result<u64, String> {
    parse_size::parse_size(text.trim()).map_err(|_| "write a size such as 500MB or 2GiB".into())
}

pub(crate) fn run(import: &Import) -> Result<ExitCode, String> {
    let Import { source, free_memory, options, .. } = import;
    let estimate = match import {
        Import { estimate: true, .. } => Estimate::Only,
        Import { no_estimate: true, .. } => Estimate::Skip,
        _ => Estimate::First,
    };
    let Some(redis) = options.redis(source, "source") else { return Ok(ExitCode::from(2)) };
    if let Some(number @ 1..) = redis.database {
        warn(&format!(
            "kvraft: database {number} is copied into database 0. To keep its number, write \
             --database {number} in place of /{number}"
        ));
    }
    transfer::run(Direction::Import, &[redis], options.cluster()?, *free_memory, estimate, options)
}
