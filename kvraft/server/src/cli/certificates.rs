//! `kvraft certificates`: makes the certificates for a cluster on several machines.

use crate::output::print_line;
use kvraft_server::serve::{host_and_port, words};
use runtime::{LAST_YEAR, create_certificates};
use std::path::PathBuf;

#[derive(clap::Args)]
pub struct Certificates {
    /// How many servers the cluster has, if their hosts aren't known yet
    #[arg(long, value_name = "N", required_unless_present = "peers", conflicts_with = "peers")]
    servers: Option<u16>,
    /// The servers, as for `kvraft serve`. Their certificates are then valid for these hosts, which
    /// most client libraries check
    #[arg(long, value_name = "HOST:PORT,…", value_delimiter = ',', num_args = 1..)]
    peers: Vec<String>,
    /// The folder to write to
    #[arg(long, value_name = "FOLDER")]
    out: PathBuf,
}

pub fn run(arguments: &Certificates) -> Result<(), String> {
    let hosts: Vec<Vec<String>> = match arguments.servers {
        Some(servers) => vec![Vec::new(); usize::from(servers)],
        None => words(&arguments.peers).iter().map(|peer| host(peer)).collect::<Result<_, _>>()?,
    };
    create_certificates(&arguments.out, &hosts)?;
    let folder = arguments.out.display();
    print_line!("Copy these files from {folder} to a folder on each machine:")?;
    for number in 1..=hosts.len() {
        print_line!("  server {number}  authority.crt server-{number}.crt server-{number}.key")?;
    }
    print_line!("  clients   authority.crt")?;
    print_line!("Then start each server with --certificates FOLDER.")?;
    print_line!(
        "The .key files are secret. The certificates are valid until the end of {LAST_YEAR}."
    )
}

/// Returns the host of an address such as `db1:7001` or `[::1]:7001`.
fn host(peer: &str) -> Result<Vec<String>, String> {
    let (host, _) = host_and_port(peer).map_err(|why| format!("--peers: {why}"))?;
    Ok(vec![host.trim_start_matches('[').trim_end_matches(']').to_string()])
}
