//! `kvraft export` copies the keys of a cluster into a running Redis.

use crate::cli::transfer::{self, Direction, Estimate, Options};
use std::process::ExitCode;

/// The cluster evicts nothing, so only the memory of this program limits what it reads at a time.
const FREE_MEMORY: u64 = 2 << 30;

pub(crate) const EXIT_STATUS: &str = "\
Exit status:
  0  Redis has the same keys and values as the cluster
  1  the export has failed, and can be repeated
  2  an option is wrong
  3  something is left out, Redis has other keys too, or there is a warning, for example about
     writes to the cluster";

#[derive(clap::Args)]
pub(crate) struct Export {
    #[arg(
        help = "The Redis to write to: HOST:PORT or redis://USER:PASSWORD@HOST:PORT, with rediss:// for TLS. With /DATABASE at the end, only database 0 is copied, into that database. Its password can also be in the variable REDISCLI_AUTH, and SSL_CERT_FILE can name its authority"
    )]
    target: String,
    #[command(flatten)]
    options: Options,
}

pub(crate) fn run(Export { target, options }: &Export) -> Result<ExitCode, String> {
    let Some(redis) = options.redis(target, "target") else { return Ok(ExitCode::from(2)) };
    let (sources, free_memory) = (options.cluster()?, Some(FREE_MEMORY));
    transfer::run(Direction::Export, &sources, vec![redis], free_memory, Estimate::Skip, options)
}
