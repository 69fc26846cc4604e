//! Changes the membership of a running cluster, with the command `MEMBERS`.
//!
//! A server never waits before it answers that command. It passes the request to the leader, and
//! answers with the last outcome that it has heard. So this client polls. It repeats the request
//! with the same random token, by which any leader knows a request that has taken effect already.

#![expect(
    clippy::disallowed_types,
    clippy::disallowed_methods,
    reason = "this client waits for real servers"
)]

use super::client::{Client, ClientError};
use super::error::{AdminError, Delay, Unusable, system_error};
use super::foreign_cluster::{check_known, has_address};
use crate::addresses::{client_name, find_here, need_same_port, server_name};
use crate::data_dir::JOURNAL;
use crate::members::Description;
use crate::view::Member;
use kvraft_engine::{RefusalReason, WaitReason, is_same_address};
use runtime::Journal;
use runtime::internal::{Identity, try_fill_new_folder};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// The pause between two polls.
const PAUSE: Duration = Duration::from_millis(40);

/// After this many polls, the next server is asked, because the present one may be cut off.
const POLLS_PER_SERVER: usize = 25;

/// The shortest time between two reports of a delay. Polling one server takes that long.
const NOTICE_INTERVAL: Duration = Duration::from_secs(1);

/// For how long the reason of a leader counts. After that, the leader is taken to be gone.
const REASON_LIFETIME: Duration = Duration::from_secs(3);

/// What a request waits for, and when a server has last said so.
struct Waiting {
    delay: Delay,
    heard_at: Instant,
}

/// Does the work of `replicated::Admin`, which documents the options and the methods.
#[derive(Clone)]
pub struct MembershipClient {
    /// The addresses of some servers of the cluster.
    pub servers: Vec<String>,
    /// Whether to wait for servers that don't answer yet, up to the timeout.
    pub waits_for_servers: bool,
    /// Whether to refuse a cluster that doesn't know most of the named servers.
    pub checks_addresses: bool,
    /// If there is an id, the servers of all other clusters are refused.
    pub cluster: Option<u64>,
    /// The directory with the certificates for TLS.
    pub certificates: Option<PathBuf>,
    /// The password of an admin.
    pub password: Option<String>,
    /// How long a change may take.
    pub timeout: Duration,
    /// Learns why a change is delayed.
    pub on_wait: Arc<dyn Fn(&Delay) + Send + Sync>,
}

impl MembershipClient {
    /// Creates a client with the default options. It doesn't connect yet.
    pub fn new(servers: Vec<String>) -> Self {
        Self {
            servers,
            waits_for_servers: false,
            checks_addresses: false,
            cluster: None,
            certificates: None,
            password: None,
            timeout: Duration::from_secs(15),
            on_wait: Arc::new(|_| {}),
        }
    }

    /// Returns the current membership.
    pub fn members(&self) -> Result<Vec<Member>, AdminError> {
        Ok(self.describe()?.members)
    }

    /// Returns the addresses of the members, and of the servers with which the cluster has begun.
    pub fn known_addresses(&self) -> Result<Vec<String>, AdminError> {
        Ok(known_addresses(&self.describe()?))
    }

    /// Returns whether a committed membership lacks a server that was a member.
    pub fn has_removed(&self, id: usize) -> Result<bool, AdminError> {
        Ok(self.describe()?.has_removed(id))
    }

    /// Adds a server, and prepares its data directory.
    pub fn add(
        &self,
        address: &str,
        folder: &Path,
        replaces: Option<usize>,
    ) -> Result<usize, AdminError> {
        let address = address.trim();
        let name = server_name(address).map_err(AdminError::Address)?;
        if let Some(own) = Identity::read(folder)
            && is_same_address(own.address(), &name)
        {
            return self.check_prepared(folder, &own, replaces);
        }
        try_fill_new_folder(folder, |folder| {
            let cluster = self.describe()?;
            self.check_new_address(address, &cluster.members)?;
            // The journal comes first, so that a disk that fails leaves the cluster unchanged. It
            // is closed again, because the server may start as soon as it has its identity.
            let mut journal = Journal::open(folder, JOURNAL).map_err(system_error)?;
            journal.sync().map_err(system_error)?;
            drop(journal);
            let mut arguments = vec![address.to_string()];
            arguments.extend(replaces.map(|old| old.to_string()));
            let id = self.request(&cluster, "ADD", &arguments)?;
            let mut identity = Identity::added(cluster.id, cluster.founders, id - 1, name);
            for member in cluster.members.iter().filter(|it| it.id > 0 && it.address != address) {
                let name = server_name(&member.address).ok();
                identity.standing.contacts.extend(name.map(|it| ((member.id - 1) as u16, it)));
            }
            identity.write(folder).map_err(|error| {
                system_error(format_args!("can't write to {}: {error}", folder.display()))
            })?;
            Ok(id.into())
        })
    }

    /// Removes the server with this number.
    pub fn remove(&self, id: usize) -> Result<(), AdminError> {
        self.request(&self.describe()?, "REMOVE", &[id.to_string()])?;
        Ok(())
    }

    /// Transfers the leadership to the server with this number.
    pub fn lead(&self, id: usize) -> Result<(), AdminError> {
        self.request(&self.describe()?, "LEAD", &[id.to_string()])?;
        Ok(())
    }

    /// Refuses the address of a new server if the others could never use it.
    fn check_new_address(&self, address: &str, members: &[Member]) -> Result<(), AdminError> {
        if address.parse().is_ok_and(|it: SocketAddr| it.ip().is_unspecified()) {
            return Err(AdminError::UnspecifiedAddress);
        }
        for member in members {
            let is_replaced = is_same_address(&member.address, address);
            if !is_replaced
                && need_same_port(&member.address, address).map_err(AdminError::Address)?
            {
                return Err(AdminError::SamePort {
                    id: member.id,
                    address: member.address.clone(),
                });
            }
        }
        // With certificates, the name may be found only once its server runs.
        if self.certificates.is_none() {
            let found = find_here(address).map_err(AdminError::Address)?[0];
            if !found.ip().is_loopback() {
                return Err(AdminError::NeedsCertificates(found));
            }
        }
        Ok(())
    }

    /// Returns the number of a data directory's server, unless that server is known to be of no
    /// use. No answer of the cluster is needed: it may be down, and wait for this very server.
    fn check_prepared(
        &self,
        folder: &Path,
        own: &Identity,
        replaces: Option<usize>,
    ) -> Result<usize, AdminError> {
        let (id, folder) = (usize::from(own.me) + 1, folder.to_path_buf());
        let cluster = self.describe_at_once().ok();
        let cluster = cluster.as_ref();
        if cluster.is_some_and(|it| it.id != own.cluster()) {
            return Err(AdminError::OtherCluster(folder));
        }
        let is_removed = own.standing.is_removed || cluster.is_some_and(|it| it.has_removed(id));
        if is_removed || own.standing.is_old_copy || replaces == Some(id) {
            return Err(AdminError::OldFolder { folder, id, address: client_name(own.address()) });
        }
        if let Some(old) = replaces
            && cluster.and_then(|it| it.replaces.get(&id)) != Some(&old)
        {
            return Err(AdminError::NotReplacing { folder, id, old });
        }
        Ok(id)
    }

    /// Returns the cluster, as the first server that answers knows it.
    fn describe(&self) -> Result<Description, AdminError> {
        let began = Instant::now();
        loop {
            let result = self.describe_at_once();
            let Err(AdminError::NoUsableServer(failures)) = &result else { return result };
            let is_refused =
                failures.is_empty() || failures.iter().any(|(_, why)| why.is_refusal());
            if !self.waits_for_servers || is_refused || began.elapsed() >= self.timeout {
                return result;
            }
            std::thread::sleep(PAUSE);
        }
    }

    /// Asks all named servers, because any address may have passed to another cluster.
    fn describe_at_once(&self) -> Result<Description, AdminError> {
        let (mut answers, mut failures) = (Vec::new(), Vec::new());
        std::thread::scope(|scope| {
            let ask = |server: &str| self.connect(server).map(|it| it.1);
            let begin =
                |server| std::thread::Builder::new().spawn_scoped(scope, move || ask(server));
            let threads: Vec<_> = self.servers.iter().map(String::as_str).map(begin).collect();
            for (server, thread) in self.servers.iter().cloned().zip(threads) {
                let answer = match thread {
                    Ok(thread) => thread.join().expect("a thread has panicked"),
                    Err(_) => ask(&server),
                };
                match answer {
                    Ok(description) => answers.push((server, description)),
                    Err(why) => failures.push((server, why)),
                }
            }
        });
        let Some((server, first)) = answers.first() else {
            return Err(AdminError::NoUsableServer(failures));
        };
        if answers.iter().any(|it| it.1.id != first.id) {
            let refuse = |(server, it)| (server, Unusable::OneOfSeveral(member_addresses(&it)));
            return Err(AdminError::NoUsableServer(answers.into_iter().map(refuse).collect()));
        }
        // A list with all members may also have the servers that are about to be added.
        let names_all = first.members.iter().all(|it| has_address(&self.servers, &it.address));
        if self.checks_addresses && self.cluster.is_none() && !names_all {
            let answering: Vec<_> = answers.iter().map(|it| it.0.clone()).collect();
            check_known(&self.servers, &answering, &known_addresses(first))
                .map_err(|why| AdminError::NoUsableServer(vec![(server.clone(), why)]))?;
        }
        Ok(answers.swap_remove(0).1)
    }

    fn connect(&self, server: &str) -> Result<(Client, Description), Unusable> {
        let (certificates, password) = (self.certificates.as_deref(), self.password.as_deref());
        let mut client =
            Client::connect(server, certificates, password).map_err(Unusable::Client)?;
        let text = ask(&mut client, &["MEMBERS"])?;
        let description = Description::parse(&text).ok_or(Unusable::NoClusterId)?;
        if self.cluster.is_some_and(|id| id != description.id) {
            return Err(Unusable::OtherCluster);
        }
        Ok((client, description))
    }

    /// Repeats a request until it is done. Returns the number of the server that it is about.
    fn request(
        &self,
        cluster: &Description,
        verb: &str,
        arguments: &[String],
    ) -> Result<u16, AdminError> {
        let token = getrandom::u64()
            .map_err(|error| system_error(format_args!("no random numbers: {error}")))?
            .to_string();
        let mut command = vec!["MEMBERS", verb, &token];
        command.extend(arguments.iter().map(String::as_str));
        let began = Instant::now();
        let mut waiting = Waiting { delay: Delay::NoLeader, heard_at: began };
        let mut told_at = began;
        // The named server may be the one that is removed, so all members are asked in turn.
        let members = cluster.members.iter().map(|member| &member.address);
        for server in self.servers.iter().chain(members).cycle() {
            if began.elapsed() >= self.timeout.max(PAUSE) {
                break;
            }
            if waiting.heard_at.elapsed() >= REASON_LIFETIME {
                waiting.delay = Delay::NoLeader;
            }
            match self.connect(server) {
                Ok((client, description)) if description.id == cluster.id => {
                    if let Some(id) = Self::poll(server, client, &command, &mut waiting)? {
                        return Ok(id);
                    }
                }
                // A single server that hangs says nothing about the leader.
                _ if began.elapsed() < REASON_LIFETIME => {
                    std::thread::sleep(PAUSE);
                    continue;
                }
                _ => std::thread::sleep(PAUSE),
            }
            if told_at.elapsed() >= NOTICE_INTERVAL {
                (self.on_wait)(&waiting.delay);
                told_at = Instant::now();
            }
        }
        Err(AdminError::TimedOut { timeout: self.timeout, last: waiting.delay })
    }

    /// Repeats a request at one server, for about a second. Returns `None` if the request isn't
    /// done by then. `waiting` gets the last reason that the leader has named.
    fn poll(
        server: &str,
        mut client: Client,
        command: &[&str],
        waiting: &mut Waiting,
    ) -> Result<Option<u16>, AdminError> {
        for _ in 0..POLLS_PER_SERVER {
            let answer = match ask(&mut client, command) {
                Ok(answer) => answer,
                Err(why @ Unusable::Client(ClientError::NeedsAdmin)) => {
                    return Err(AdminError::NoUsableServer(vec![(server.into(), why)]));
                }
                Err(_) => return Ok(None),
            };
            match answer.split_once(' ') {
                Some(("done", id)) => {
                    let Ok(id @ 1..) = id.parse() else {
                        return Err(AdminError::InvalidAnswer { server: server.into(), answer });
                    };
                    return Ok(Some(id));
                }
                Some(("refused", reason)) => {
                    return Err(AdminError::Refused(RefusalReason::decode(reason)));
                }
                Some((_, reason)) => {
                    waiting.delay = Delay::Leader(WaitReason::decode(reason));
                    waiting.heard_at = Instant::now();
                }
                // The server has heard nothing from the leader yet.
                None => {}
            }
            std::thread::sleep(PAUSE);
        }
        Ok(None)
    }
}

fn member_addresses(cluster: &Description) -> Vec<String> {
    cluster.members.iter().map(|it| it.address.clone()).collect()
}

fn known_addresses(cluster: &Description) -> Vec<String> {
    let founders = cluster.founders.iter().map(|it| client_name(it));
    founders.chain(member_addresses(cluster)).collect()
}

fn ask(client: &mut Client, command: &[&str]) -> Result<String, Unusable> {
    let answer = client.command(command).map_err(Unusable::Client)?;
    Ok(String::from_utf8_lossy(&answer.unwrap_or_default()).into())
}
