//! `kvraft start` runs a server whose options are the same at every start, as in a container. It
//! first does what the data directory needs:
//!
//! | data directory | a listed server answers | none answers |
//! |---|---|---|
//! | of a member | serve | serve |
//! | of a removed server | discard it, and join | wait |
//! | from `restore` or `rejoin` | serve, as at a first start | the same |
//! | half filled | join | wait |
//! | empty | join, in place of a member with the same address | offer to found a cluster |
//!
//! Silence never decides that the cluster is new. A server that offers to found one only listens,
//! and the runtime founds it when *all* of `--peers` have said that they are empty too. The spare
//! servers are fewer. So if all of `--peers` were members of an earlier cluster, they were its
//! majority, and it can't serve beside the new one.
//!
//! If all of them have lost their data, the new cluster would serve an empty store. With
//! `--init-at`, a server therefore makes its offer only while `kvraft init` allows it.

use super::{Serve, advice, host_and_port, logger, on_stop_request, position, variables, words};
use kvraft_engine::is_same_address;
use kvraft_host::operator::{AdminError, MembershipClient, Unusable};
use kvraft_host::thread::lock;
use kvraft_host::{HostError, client_name};
use runtime::internal::{FolderState, Identity, discard_folder};
use runtime::{Remedy, Stopper};
use std::io::Read;
use std::net::ToSocketAddrs;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::Duration;

/// The time between two attempts to reach the cluster.
const PAUSE: Duration = Duration::from_secs(1);

const KNOWS_CLUSTER: &str = "a cluster has answered before";

/// The options of `kvraft start`.
#[derive(clap::Parser, Debug)]
#[command(
    mut_arg("id", |it| it.required(true).value_name("HOST")
        .help("This server's host name in --peers or --spare-peers, or its number there, from 1")),
    mut_arg("peers", |it| it.required(true).long_help(None)
        .help("Addresses of the servers that the cluster should have, always in the same order")),
)]
pub(crate) struct Start {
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
    /// Found an empty cluster only while 'kvraft init' runs at this address.
    ///
    /// That command runs once, at the first installation. At all other times, the server behaves
    /// as with --never-empty. This option overrides that one.
    #[arg(long, value_name = "HOST:PORT")]
    init_at: Option<String>,
}

impl Start {
    /// What `kvraft init` sends to each server that connects. A connection alone would prove
    /// nothing, because a proxy can accept it.
    pub(crate) const PERMIT: &[u8; 26] = b"kvraft may found a cluster";

    /// Runs the server until it is told to stop. `explain` puts an error of the cluster into words.
    pub(crate) fn run(self, explain: fn(&AdminError) -> String) -> Result<(), String> {
        logger::install();
        variables::warn_of_unknown(&<Self as clap::CommandFactory>::command());
        let mut starter = Starter::new(self, explain)?;
        let shutdown = starter.shutdown.clone();
        on_stop_request(&starter.serve, move || lock(&shutdown).request())?;
        while !lock(&starter.shutdown).is_requested {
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
    fn request(&mut self) {
        self.is_requested = true;
        if let Some(server) = &self.server {
            server.stop();
        } else {
            // Each step on the data directory survives a crash.
            log::info!("stopped");
            std::process::exit(0);
        }
    }
}

/// How the run of a server has ended.
enum End {
    Stopped,
    /// A member of a cluster has refused the data directory. This is the runtime's advice.
    Refused(String),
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
    /// Why a server with an empty data directory must not found a cluster.
    obstacle: Option<&'static str>,
    /// The address of `kvraft init`, if the server needs its permit to found a cluster.
    init_at: Option<String>,
    shutdown: Arc<Mutex<Shutdown>>,
    explain: fn(&AdminError) -> String,
    /// The last reason to wait that the log has.
    logged: String,
}

impl Starter {
    fn new(start: Start, explain: fn(&AdminError) -> String) -> Result<Self, String> {
        let Start { serve, spare_peers, never_empty, init_at } = start;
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
        for (option, addresses) in [("--peers", &peers), ("--spare-peers", &spares)] {
            for address in addresses {
                host_and_port(address).map_err(|why| format!("{option}: {why}"))?;
            }
        }
        if let Some(address) = &init_at {
            host_and_port(address).map_err(|why| format!("--init-at: {why}"))?;
        }
        let mut others = [&peers[..], &spares].concat();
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
            Some(_) if never_empty && init_at.is_none() => {
                Some("it has --never-empty. 'kvraft restore' can fill the directory")
            }
            Some(_) => None,
        };
        Ok(Self {
            serve,
            peers,
            address,
            number,
            cluster,
            obstacle,
            init_at,
            shutdown: Arc::default(),
            explain,
            logged: String::new(),
        })
    }

    /// Does the next thing that the data directory needs. That can be to run the server.
    fn step(&mut self) -> Result<(), String> {
        let folder = self.serve.data.display().to_string();
        let state = FolderState::of(&self.serve.data);
        match state.map_err(|error| advice::explain_runtime(&error))? {
            FolderState::Used(own) => self.continue_with(&own),
            FolderState::Empty => self.begin_empty(),
            FolderState::Unfinished => {
                let Err(error) = self.cluster.members() else { return self.join() };
                let event = format!(
                    "for the cluster, or for a restore, to fill the rest of {folder}. If neither \
                     will come, delete that directory"
                );
                self.wait(&event, &(self.explain)(&error));
                Ok(())
            }
            FolderState::Restored | FolderState::Rejoining if self.number.is_none() => {
                Err(format!(
                    "{folder} is prepared, but a spare server joins only with an empty data \
                     directory. Delete that directory"
                ))
            }
            FolderState::Restored => match self.run_listed(|_| ())? {
                End::Stopped => Ok(()),
                End::Refused(_) => Err(format!(
                    "{folder} has a backup, but a cluster runs at the other addresses. To join \
                     it, delete that directory. To restore, stop its servers, and restore all"
                )),
            },
            FolderState::Rejoining => match self.run_listed(|_| ())? {
                End::Stopped => Ok(()),
                End::Refused(advice) => Err(advice),
            },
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
        let doubt = match cluster.has_removed(id) {
            Ok(true) => {
                log::warn!("discards {folder}, because the cluster has removed its server {id}");
                return discard_folder(&self.serve.data).map_err(|error| error.to_string());
            }
            Ok(false) => "the server that answers lags".into(),
            Err(error)
                if error.unusable_servers().any(|it| matches!(it, Unusable::OtherCluster)) =>
            {
                log::warn!(
                    "the servers that answer are of another cluster than {folder}, as after a \
                     restore. To join them, stop this server, and delete that directory"
                );
                (self.explain)(&error)
            }
            Err(error) => (self.explain)(&error),
        };
        if own.standing.is_removed {
            self.wait(&format!("for its cluster to confirm the removal of server {id}"), &doubt);
            return Ok(());
        }
        // The data directory has the server's number, which may differ from its place in the list.
        (self.serve.id, self.serve.peers) = (None, Vec::new());
        match self.run_server(|_| ())? {
            End::Stopped => Ok(()),
            End::Refused(advice) => Err(advice),
        }
    }

    fn begin_empty(&mut self) -> Result<(), String> {
        let Err(error) = self.cluster.members() else { return self.join() };
        let reasons = (self.explain)(&error);
        if error.unusable_servers().any(Unusable::is_refusal) {
            self.wait("for a server that runs, but refuses it", &reasons);
        } else if let Some(obstacle) = self.obstacle {
            let event = format!("for the cluster, because it has no data, and {obstacle}");
            self.wait(&event, &reasons);
        } else if let Some(address) = self.init_at.as_ref().filter(|it| !has_permit(it)) {
            let event = format!(
                "for the cluster, because it has no data, and no 'kvraft init' at {address} allows \
                 a new one. If all servers have lost their data, restore a backup"
            );
            self.wait(&event, &reasons);
        } else {
            log::info!("has no data, and founds a new cluster if all of --peers have none");
            log::debug!("{reasons}");
            self.offer_to_found()?;
        }
        Ok(())
    }

    /// Adds this server to the cluster, which replaces a member with the same address.
    fn join(&mut self) -> Result<(), String> {
        self.obstacle.get_or_insert(KNOWS_CLUSTER);
        if self.is_address_taken() {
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

    /// A second container with the same options must not replace the first, even if that hangs.
    fn is_address_taken(&self) -> bool {
        let mut client = MembershipClient::new(vec![self.address.clone()]);
        client.certificates.clone_from(&self.cluster.certificates);
        client.password.clone_from(&self.cluster.password);
        match client.members() {
            Ok(_) => true,
            Err(error) => error.unusable_servers().any(Unusable::is_listening),
        }
    }

    /// Runs the server with an empty data directory, and stops it again if a cluster turns up.
    fn offer_to_found(&mut self) -> Result<(), String> {
        let (cluster, folder) = (self.cluster.clone(), self.serve.data.clone());
        let watch = move |server: Stopper| {
            while !server.is_stopping() && is_empty(&folder) {
                // A new cluster answers only when all its servers have filled their directories.
                if cluster.members().is_ok() && is_empty(&folder) {
                    server.stop();
                }
                thread::sleep(PAUSE);
            }
        };
        match self.run_listed(|server| drop(thread::spawn(move || watch(server))))? {
            End::Stopped => {}
            // A member has reached this server before `watch` has reached the member.
            End::Refused(_) if is_empty(&self.serve.data) => {
                self.obstacle = Some(KNOWS_CLUSTER);
            }
            End::Refused(advice) => return Err(advice),
        }
        Ok(())
    }

    /// Runs a server whose data directory doesn't say yet which one it is.
    fn run_listed(&mut self, on_start: impl FnOnce(Stopper)) -> Result<End, String> {
        self.serve.id = self.number.map(|number| number.to_string());
        self.serve.peers.clone_from(&self.peers);
        self.run_server(on_start)
    }

    fn run_server(&self, on_start: impl FnOnce(Stopper)) -> Result<End, String> {
        let (prepared, protocol, store) = self.serve.prepare_store(true)?;
        let server = prepared.node.stopper();
        lock(&self.shutdown).server = Some(server.clone());
        on_start(server.clone());
        let result = prepared.run(store, protocol());
        server.stop();
        lock(&self.shutdown).server = None;
        let Err(error) = result else { return Ok(End::Stopped) };
        let remedy = if let HostError::Runtime(error) = &error { error.remedy() } else { None };
        match remedy {
            Some(Remedy::Rejoin(_) | Remedy::AddServer) => {
                Ok(End::Refused(advice::explain(&error)))
            }
            _ => Err(advice::explain(&error)),
        }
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

/// Returns whether `kvraft init` answers at an address.
#[expect(clippy::disallowed_types, reason = "it asks a real process")]
fn has_permit(address: &str) -> bool {
    let mut answer = [0; Start::PERMIT.len()];
    for address in address.to_socket_addrs().into_iter().flatten() {
        if let Ok(mut init) = std::net::TcpStream::connect_timeout(&address, PAUSE)
            && init.set_read_timeout(Some(PAUSE)).is_ok()
            && init.read_exact(&mut answer).is_ok()
        {
            return answer == *Start::PERMIT;
        }
    }
    false
}

fn is_empty(folder: &Path) -> bool {
    matches!(FolderState::of(folder), Ok(FolderState::Empty))
}
