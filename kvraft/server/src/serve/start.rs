//! `kvraft start` runs a server whose options are the same at every start, as in a container. It
//! first does what the data directory needs:
//!
//! | data directory | a listed server answers | none answers |
//! |---|---|---|
//! | of a member | serve | serve |
//! | of a removed server | discard it, and join | wait |
//! | restored | found the cluster | found the cluster |
//! | empty | join, in place of a member with the same address | offer to found a cluster |
//!
//! Silence never decides that the cluster is new. A server that offers to found one only listens,
//! and the runtime founds it when *all* of `--peers` have said that they are empty too. These
//! servers are a majority of any earlier cluster, because the spare servers are fewer. So no earlier
//! cluster can serve beside the new one.

use super::{Serve, advice, logger, on_stop_request, position, words};
use kvraft::rsm::internal::is_same_address;
use replicated::host::{HostError, client_name};
use replicated::operator::{AdminError, MembershipClient};
use runtime::internal::{FolderState, Identity, discard_folder};
use runtime::{Remedy, Stopper};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread;
use std::time::Duration;

/// The time between two attempts to reach the cluster.
const PAUSE: Duration = Duration::from_secs(1);

/// The options of `kvraft start`.
#[derive(clap::Parser, Debug)]
#[command(
    mut_arg("id", |it| it.required(true).value_name("HOST")
        .help("This server's host name in --peers or --spare-peers, or its number there, from 1")),
    mut_arg("peers", |it| it.required(true).long_help(None)
        .help("Addresses of the servers that the cluster should have, in the same order everywhere")),
)]
pub struct Start {
    #[command(flatten)]
    serve: Serve,
    /// Addresses of further servers, which join the cluster if they are ever started.
    ///
    /// They must be fewer than --peers. A new cluster doesn't wait for them.
    #[arg(long, value_name = "HOST:PORT,…", value_delimiter = ',', num_args = 1..)]
    spare_peers: Vec<String>,
    /// Never found an empty cluster, even if all servers have lost their data.
    ///
    /// A server without data then waits until the cluster answers, or until 'kvraft restore' has
    /// filled its data directory.
    #[arg(long)]
    never_empty: bool,
}

impl Start {
    /// Runs the server until it is told to stop. `explain` puts an error of the cluster into words.
    pub fn run(self, explain: fn(&AdminError) -> String) -> Result<(), String> {
        logger::install();
        let mut starter = Starter::new(self, explain)?;
        let shutdown = Arc::clone(&starter.shutdown);
        on_stop_request(&starter.serve, move || Shutdown::request(&shutdown))?;
        while !starter.shutdown.lock().unwrap_or_else(PoisonError::into_inner).is_requested {
            starter.step()?;
        }
        log::info!("stopped");
        Ok(())
    }
}

/// Stops whatever runs when a signal arrives. Process 1 ignores a signal that it doesn't handle.
#[derive(Default)]
struct Shutdown {
    is_requested: bool,
    server: Option<Stopper>,
}

impl Shutdown {
    fn request(shutdown: &Mutex<Self>) {
        let mut shutdown = shutdown.lock().unwrap_or_else(PoisonError::into_inner);
        shutdown.is_requested = true;
        if let Some(server) = &shutdown.server {
            server.stop();
        } else {
            // The next start repeats a step that is interrupted.
            log::info!("stopped");
            std::process::exit(0);
        }
    }
}

struct Starter {
    serve: Serve,
    peers: Vec<String>,
    /// This server's address.
    address: String,
    /// This server's number in `peers`, from 1. `None` for a spare server.
    number: Option<usize>,
    /// Asks the other listed servers.
    cluster: MembershipClient,
    /// Why this server must not found an empty cluster.
    obstacle: Option<&'static str>,
    shutdown: Arc<Mutex<Shutdown>>,
    explain: fn(&AdminError) -> String,
    /// The last reason to wait that the log has.
    logged: String,
}

impl Starter {
    fn new(start: Start, explain: fn(&AdminError) -> String) -> Result<Self, String> {
        let Start { serve, spare_peers, never_empty } = start;
        let (peers, spares) = (words(&serve.peers), words(&spare_peers));
        if spares.len() >= peers.len() {
            return Err(format!(
                "--spare-peers has {} servers, and --peers {}. The spare servers must be fewer, or \
                 they could keep a cluster alive while the others found a second one. Move some to \
                 --peers",
                spares.len(),
                peers.len()
            ));
        }
        let mut others = [&peers[..], &spares].concat();
        for address in &others {
            super::host_and_port(address).map_err(|why| format!("--peers: {why}"))?;
        }
        let id = serve.id.as_deref().unwrap_or_default();
        let index = position(id, &others).map_err(|why| format!("{why} or --spare-peers"))?;
        let index = usize::from(index);
        let address = others.remove(index);
        let number = (index < peers.len()).then_some(index + 1);
        let mut cluster = MembershipClient::new(others);
        cluster.certificates.clone_from(&serve.access.certificates);
        cluster.password = serve.access.password()?;
        if serve.users_file.is_some() && cluster.password.is_none() {
            return Err("with --users-file, this command needs the password of an admin, to join \
                        the cluster: add --password-file FILE"
                .into());
        }
        let obstacle = match number {
            None => Some("it is a spare server"),
            Some(_) if never_empty => Some("it has --never-empty. 'kvraft restore' can fill it"),
            Some(_) => None,
        };
        let (shutdown, logged) = (Arc::default(), String::new());
        Ok(Self { serve, peers, address, number, cluster, obstacle, shutdown, explain, logged })
    }

    /// Does the next thing that the data directory needs. That can be to run the server.
    fn step(&mut self) -> Result<(), String> {
        match FolderState::of(&self.serve.data).map_err(|it| advice::explain_runtime(&it))? {
            FolderState::Used(own) => self.continue_with(&own),
            FolderState::Restored | FolderState::Rejoining => self.begin_prepared(),
            state => {
                let silence = match self.cluster.members() {
                    Ok(_) => return self.join(),
                    Err(error) => (self.explain)(&error),
                };
                let is_unfinished = matches!(state, FolderState::Unfinished);
                match self.obstacle {
                    None if !is_unfinished => return self.offer_to_found(&silence),
                    None => self.wait("for the cluster, or for 'kvraft restore' to end", &silence),
                    Some(why) => self.wait(
                        &format!("for the cluster, because its data directory is empty, and {why}"),
                        &silence,
                    ),
                }
                Ok(())
            }
        }
    }

    /// Runs the server of a data directory, unless the cluster has removed it.
    fn continue_with(&mut self, own: &Identity) -> Result<(), String> {
        let (folder, address) = (self.serve.data.display().to_string(), client_name(own.address()));
        if !is_same_address(&address, &self.address) {
            return Err(format!(
                "{folder} belongs to the server at {address}, but --id names {}. Give each server \
                 its own data directory, and keep its address",
                self.address
            ));
        }
        let id = usize::from(own.me) + 1;
        let mut cluster = self.cluster.clone();
        cluster.cluster = Some(own.cluster());
        let silence = match cluster.has_removed(id) {
            Ok(true) => {
                log::warn!("discards {folder}, because the cluster has removed its server {id}");
                return discard_folder(&self.serve.data).map_err(|error| error.to_string());
            }
            Ok(false) => "the server that answers lags".into(),
            Err(error) => (self.explain)(&error),
        };
        if own.standing.is_removed {
            let event = format!(
                "for its cluster to confirm that {folder} is of a removed server. If that cluster \
                 is gone, delete the directory"
            );
            self.wait(&event, &silence);
            return Ok(());
        }
        // The data directory knows both, and its numbers differ from the positions in the list.
        (self.serve.id, self.serve.peers) = (None, Vec::new());
        self.run_server(|_| ())?.map_err(|error| advice::explain(&error))
    }

    fn begin_prepared(&mut self) -> Result<(), String> {
        if self.number.is_none() {
            return Err(format!(
                "{} is prepared, but a spare server joins only with an empty data directory. \
                 Delete its files",
                self.serve.data.display()
            ));
        }
        self.use_peers();
        self.run_server(|_| ())?.map_err(|error| advice::explain(&error))
    }

    /// Adds this server to the cluster, which replaces a member with the same address.
    fn join(&mut self) -> Result<(), String> {
        self.obstacle = Some("a cluster has answered");
        // A second container with the same options must not replace the first.
        let mut predecessor = MembershipClient::new(vec![self.address.clone()]);
        predecessor.certificates.clone_from(&self.cluster.certificates);
        predecessor.password.clone_from(&self.cluster.password);
        if predecessor.members().is_ok() {
            self.wait("for its address", &format!("another server runs at {}", self.address));
            return Ok(());
        }
        match self.cluster.add(&self.address, &self.serve.data, None) {
            Ok(id) => log::info!("has no data, and joins the cluster as server {id}"),
            Err(error @ (AdminError::TimedOut { .. } | AdminError::NoUsableServer(_))) => {
                self.wait("to join the cluster", &(self.explain)(&error));
            }
            Err(error) => {
                return Err(format!("can't join the cluster: {}", (self.explain)(&error)));
            }
        }
        Ok(())
    }

    /// Runs the server with an empty data directory, and stops it again if a cluster turns up.
    fn offer_to_found(&mut self, silence: &str) -> Result<(), String> {
        log::info!(
            "has no data, and founds a new cluster if all of --peers have none. No cluster \
             answers: {silence}"
        );
        self.use_peers();
        let (cluster, folder) = (self.cluster.clone(), self.serve.data.clone());
        let is_empty = move || matches!(FolderState::of(&folder), Ok(FolderState::Empty));
        let is_still_empty = is_empty.clone();
        let watch = move |server: Stopper| {
            while !server.is_stopping() && is_empty() {
                // A new cluster answers only when all its servers have filled their directories.
                if cluster.members().is_ok() && is_empty() {
                    server.stop();
                }
                thread::sleep(PAUSE);
            }
        };
        match self.run_server(|server| drop(thread::spawn(move || watch(server))))? {
            // The server was greeted by a member before the cluster has answered.
            Err(HostError::Runtime(error))
                if is_still_empty()
                    && matches!(error.remedy(), Some(Remedy::Rejoin(_) | Remedy::AddServer)) =>
            {
                self.obstacle = Some("a cluster has answered");
                Ok(())
            }
            result => result.map_err(|error| advice::explain(&error)),
        }
    }

    fn use_peers(&mut self) {
        self.serve.id = self.number.map(|number| number.to_string());
        self.serve.peers.clone_from(&self.peers);
    }

    /// Runs the server until it ends. The outer error says why it can't start.
    fn run_server(&self, on_start: impl FnOnce(Stopper)) -> Result<Result<(), HostError>, String> {
        let (prepared, protocol, store) = self.serve.prepare_store(true)?;
        let server = prepared.node.stopper();
        let set_server = |server| {
            self.shutdown.lock().unwrap_or_else(PoisonError::into_inner).server = server;
        };
        set_server(Some(server.clone()));
        on_start(server.clone());
        let result = prepared.run(store, protocol());
        server.stop();
        set_server(None);
        Ok(result)
    }

    /// Pauses, and logs why if that has changed.
    fn wait(&mut self, event: &str, why: &str) {
        let line = format!("waits {event}: {why}");
        if line != self.logged {
            log::warn!("{line}");
            self.logged = line;
        }
        thread::sleep(PAUSE);
    }
}
