//! `kvraft certificates`: makes the certificates for a cluster on several machines.

use crate::access::Access;
use crate::cli::advice;
use crate::cli::output::print_line;
use crate::serve::{host_and_port, words};
use kvraft_host::operator::MembershipClient;
use runtime::LAST_YEAR;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::PathBuf;

#[derive(clap::Args)]
#[command(
    group(clap::ArgGroup::new("which").args(["servers", "peers", "cluster"]).required(true)),
    mut_arg("certificates", |it| it.conflicts_with_all(["servers", "peers"])
        .help("With --cluster: the directory with the present certificates")),
    mut_arg("password_file", |it| it.conflicts_with_all(["servers", "peers"])),
)]
pub(crate) struct Certificates {
    /// How many servers the cluster has, if their hosts aren't known yet
    #[arg(long, value_name = "N")]
    servers: Option<u16>,
    /// The servers, as for `kvraft serve`. Their certificates are then valid for these hosts, which
    /// most client libraries check
    #[arg(long, value_name = "HOST:PORT,…", value_delimiter = ',', num_args = 1..)]
    peers: Vec<String>,
    /// Renew the certificates of a running cluster: ask one of these servers for the numbers and
    /// hosts of the present members
    #[arg(long, visible_alias = "store", value_name = "HOST:PORT,…", value_delimiter = ',')]
    #[arg(value_parser = crate::cli::client::parse_addresses)]
    cluster: Vec<String>,
    /// Further names by which clients reach any server, such as that of a load balancer. A name can
    /// begin with '*.'
    #[arg(long, value_name = "HOST,…", value_delimiter = ',')]
    hosts: Vec<String>,
    /// The directory to write to
    #[arg(long, value_name = "DIR")]
    out: PathBuf,
    #[command(flatten)]
    access: Access,
}

/// The addresses of the servers, by their numbers from 0. `None` if an address isn't known yet.
type Servers = BTreeMap<u16, Option<String>>;

pub(crate) fn run(arguments: &Certificates) -> Result<(), String> {
    let is_renewal = !arguments.cluster.is_empty();
    let servers = match arguments.servers {
        Some(count) => (0..count).map(|number| (number, None)).collect(),
        None if is_renewal => present_members(arguments)?,
        None => (0..u16::MAX).zip(words(&arguments.peers).into_iter().map(Some)).collect(),
    };
    let mut hosts = BTreeMap::new();
    for (&number, address) in &servers {
        let host = address.as_deref().map(host).transpose()?;
        let further = words(&arguments.hosts).into_iter().map(|it| without_port(&it));
        hosts.insert(number, host.into_iter().chain(further).collect());
    }
    runtime::Certificates::create_for(&arguments.out, &hosts)?;

    let folder = arguments.out.display();
    print_line!("Copy these files from {folder} to a directory on each machine:")?;
    for (number, address) in &servers {
        let number = number + 1;
        let place = address.as_ref().map_or_default(|it| format!("  ({it})"));
        print_line!(
            "  server {number}  authority.crt server-{number}.crt server-{number}.key{place}"
        )?;
    }
    print_line!("  clients   authority.crt")?;
    if is_renewal {
        print_line!("{RENEWAL}")?;
    } else {
        print_line!("Then start each server with --certificates DIR.")?;
    }
    print_line!(
        "The .key files are secret. The certificates are valid until the end of {LAST_YEAR}."
    )
}

const RENEWAL: &str = "\
To avoid an outage, do it in this order:
  1. Append the new authority.crt to the old one, on all servers and clients.
  2. Replace the .crt and .key files of the servers. If their names differ, restart one server at a time.
  3. Remove the old CA from authority.crt everywhere, and restart one server at a time.";

fn present_members(arguments: &Certificates) -> Result<Servers, String> {
    let mut client = MembershipClient::new(words(&arguments.cluster));
    client.certificates.clone_from(&arguments.access.certificates);
    client.password = arguments.access.password()?;
    let members = client.members().map_err(|error| {
        format!("can't ask the cluster for its members: {}", advice::admin(&error))
    })?;
    let mut servers = Servers::new();
    for member in members {
        let Ok(number @ 1..) = u16::try_from(member.id) else {
            return Err(format!("the cluster names a server {}, which can't exist", member.id));
        };
        servers.insert(number - 1, Some(member.address));
    }
    Ok(servers)
}

/// Returns the host of an address such as `db1:7001` or `[::1]:7001`.
fn host(peer: &str) -> Result<String, String> {
    let (host, _) = host_and_port(peer).map_err(|why| format!("--peers: {why}"))?;
    Ok(host.trim_start_matches('[').trim_end_matches(']').to_string())
}

/// Drops the port of an address, because a certificate has only hosts.
fn without_port(text: &str) -> String {
    match text.rsplit_once(':') {
        Some((host, _)) if text.parse::<IpAddr>().is_err() => host.replace(['[', ']'], ""),
        _ => text.into(),
    }
}

#[test]
fn further_hosts_may_have_ports() {
    for (text, host) in [("lb:7001", "lb"), ("*.db", "*.db"), ("::1", "::1"), ("[::1]:1", "::1")] {
        assert_eq!(without_port(text), host);
    }
}
