//! `kvraft init` lets the servers of a new installation found their cluster, once.
//!
//! Servers whose volumes are all lost look like new ones. So only something that outlasts those
//! volumes can tell them apart: a Kubernetes Job, which never runs twice, or a file in another
//! volume. This command runs in such a Job, and checks such files.

use crate::access::Access;
use crate::cli::advice;
use crate::cli::client::parse_addresses;
use crate::cli::output::print_line;
use crate::serve::{Start, words};
use kvraft_host::operator::{MembershipClient, Unusable};
use std::fs::{self, File};
use std::io::{self, Write};
use std::net::{SocketAddr, TcpListener};
use std::path::{Path, PathBuf};
use std::thread;
use std::time::Duration;

/// The file that shows that a cluster has run.
const MARKER: &str = ".kvraft-has-run";

/// The time between two attempts to reach the cluster.
const PAUSE: Duration = Duration::from_millis(200);

#[derive(clap::Args)]
pub(crate) struct Init {
    /// Addresses of all servers
    #[arg(value_name = "HOST:PORT", value_delimiter = ',', value_parser = parse_addresses)]
    #[arg(required = true)]
    servers: Vec<String>,
    /// The address at which the servers ask
    #[arg(long, value_name = "IP:PORT", default_value = "0.0.0.0:7002")]
    listen: SocketAddr,
    /// Note in this directory that the cluster has run. If it has that note or a backup already,
    /// allow no new cluster. Can be repeated
    #[arg(long, value_name = "DIR")]
    remember_in: Vec<PathBuf>,
    #[command(flatten)]
    access: Access,
}

pub(crate) fn run(Init { servers, listen, remember_in, access }: &Init) -> Result<(), String> {
    let mut cluster = MembershipClient::new(words(servers));
    cluster.certificates.clone_from(&access.certificates);
    cluster.password = access.password()?;
    let unusable = |folder: &Path, error| format!("can't use {}: {error}", folder.display());
    let mut traces = Vec::new();
    for folder in remember_in {
        traces.extend(find_trace(folder).map_err(|error| unusable(folder, error))?);
    }
    let answer = if let Some(file) = traces.first() {
        print_line!(
            "{} shows that a cluster has run, so the servers get no new one. If they have lost \
             their data, restore a backup. To begin with an empty store, delete all volumes.",
            file.display()
        )?;
        Answer::Runs
    } else {
        allow_founding(&cluster, *listen)?
    };
    // A cluster that refuses this command exists too.
    for folder in remember_in {
        let marked = File::create(folder.join(MARKER)).and_then(|file| file.sync_all());
        marked.map_err(|error| unusable(folder, error))?;
    }
    match answer {
        Answer::Runs => Ok(()),
        Answer::Refuses(why) => Err(why),
    }
}

/// The answer of a cluster that has been founded.
enum Answer {
    Runs,
    Refuses(String),
}

/// Sends the permit to each server that asks for it, and returns when the cluster answers.
fn allow_founding(cluster: &MembershipClient, address: SocketAddr) -> Result<Answer, String> {
    let mut answer = ask(cluster);
    if answer.is_none() {
        let listener = TcpListener::bind(address);
        let listener = listener.map_err(|error| format!("can't listen at {address}: {error}"))?;
        print_line!("Until their cluster answers, the servers may found a new one.")?;
        // This thread ends with the process.
        thread::spawn(move || {
            for mut server in listener.incoming().flatten() {
                let _ = server.write_all(Start::PERMIT);
            }
        });
    }
    loop {
        match answer {
            Some(Answer::Runs) => return print_line!("The cluster runs.").map(|()| Answer::Runs),
            Some(refusal) => return Ok(refusal),
            None => thread::sleep(PAUSE),
        }
        answer = ask(cluster);
    }
}

fn ask(cluster: &MembershipClient) -> Option<Answer> {
    match cluster.members() {
        Ok(_) => Some(Answer::Runs),
        Err(error) if error.unusable_servers().any(Unusable::is_refusal) => {
            Some(Answer::Refuses(advice::admin(&error)))
        }
        Err(_) => None,
    }
}

/// Returns a file which shows that a cluster has run.
fn find_trace(folder: &Path) -> io::Result<Option<PathBuf>> {
    for entry in fs::read_dir(folder)? {
        let path = entry?.path();
        if path.ends_with(MARKER) || path.extension().is_some_and(|it| it == "backup") {
            return Ok(Some(path));
        }
    }
    Ok(None)
}
