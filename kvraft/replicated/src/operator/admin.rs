//! Changes the servers of a running cluster, from any program.

#![expect(
    clippy::disallowed_types,
    clippy::disallowed_methods,
    reason = "this client waits for real servers"
)]

use crate::host::addresses::{check_new_address, client_name, server_name};
use crate::host::folder::JOURNAL;
use crate::host::members::Member;
use crate::operator::client::Client;
use crate::replica::error::ServerError;
use kvraft::rsm::is_same_address;
use runtime::{Identity, Journal, fill_new_folder};
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

/// The pause between two questions.
const PAUSE: Duration = Duration::from_millis(40);

/// After this many questions, the next server is asked: this one may be cut off.
const QUESTIONS: usize = 25;

const NO_LEADER: &str = "no leader answers: no majority is up, or the leader's program is too old. If the majority is gone for \
    good, use 'kvraft backup --folder'";

/// Adds and removes the servers of a running cluster. It does what `kvraft add`, `remove` and `lead` do.
///
/// Its methods block, and can be repeated after an error.
///
/// ```no_run
/// let admin = replicated::Admin::new(["127.0.0.1:7001", "127.0.0.1:7002"]);
/// let id = admin.add("127.0.0.1:7004", "data-4", Some(3))?;
/// // Now start `Replica::builder(id, ["127.0.0.1:7004"]).data("data-4")`. It takes the place of server 3 by itself.
/// # Ok::<_, replicated::ServerError>(())
/// ```
#[must_use]
pub struct Admin {
    servers: Vec<String>,
    cluster: Option<u64>,
    certificates: Option<PathBuf>,
    password: Option<String>,
    timeout: Duration,
    on_wait: Box<dyn Fn(&str) + Send + Sync>,
}

/// What a server answers to `MEMBERS`.
struct Description {
    /// The id of the cluster, and its first servers.
    name: (u64, Vec<String>),
    members: Vec<Member>,
    text: String,
}

impl Description {
    /// Returns the number in the line that begins with these words.
    fn number(&self, words: &str) -> Option<usize> {
        self.text.lines().find_map(|it| it.strip_prefix(words)?.strip_prefix(' ')?.parse().ok())
    }

    fn has_removed(&self, id: usize) -> bool {
        Some(id) <= self.number("highest") && self.members.iter().all(|it| it.id != id)
    }
}

impl Admin {
    /// Names some servers of the cluster. One member that runs is enough.
    pub fn new(servers: impl IntoIterator<Item: ToString>) -> Self {
        let servers = servers.into_iter().map(|it| it.to_string().trim().into()).collect();
        Self {
            servers,
            cluster: None,
            certificates: None,
            password: None,
            timeout: Duration::from_secs(15),
            on_wait: Box::new(|_| {}),
        }
    }

    /// Refuses the servers of all clusters but the one with this id.
    #[doc(hidden)]
    pub fn only_cluster(self, id: u64) -> Self {
        Self { cluster: Some(id), ..self }
    }

    /// Uses TLS. The folder needs only `authority.crt`.
    pub fn certificates(self, folder: impl Into<PathBuf>) -> Self {
        Self { certificates: Some(folder.into()), ..self }
    }

    /// Logs in with the [password](crate::Builder::password) of the servers. Without one, they answer only on their own machine.
    pub fn password(self, password: impl Into<String>) -> Self {
        Self { password: Some(password.into()), ..self }
    }

    /// Sets how long a change may wait until it is possible. The default is 15 s.
    pub fn timeout(self, timeout: Duration) -> Self {
        Self { timeout, ..self }
    }

    /// Calls a function with the reason, about once a second while a change waits.
    pub fn on_wait(self, on_wait: impl Fn(&str) + Send + Sync + 'static) -> Self {
        Self { on_wait: Box::new(on_wait), ..self }
    }

    /// Returns the servers, as the first one that answers knows them.
    pub fn members(&self) -> Result<Vec<Member>, ServerError> {
        self.describe().map(|it| it.members).map_err(ServerError)
    }

    /// Prepares an empty folder for a new server at this address, and returns its number. Once it runs and has caught up, it
    /// votes, and the server that it `replaces` is removed, be that alive or dead. A server with the same address is replaced in any case.
    ///
    /// If the folder is already that of a server at this address, only returns its number.
    pub fn add(
        &self,
        address: &str,
        folder: impl AsRef<Path>,
        replaces: Option<usize>,
    ) -> Result<usize, ServerError> {
        let (folder, address) = (folder.as_ref(), address.trim());
        let name = server_name(address).map_err(ServerError)?;
        if let Some(own) = Identity::read(folder).filter(|it| is_same_address(it.address(), &name))
        {
            return self
                .check_prepared(&own, replaces)
                .map_err(|why| ServerError(format!("{} {why}", folder.display())));
        }
        let mut id = 0;
        let fill = |folder: &Path| {
            let cluster = self.describe()?;
            let members: Vec<_> = cluster.members.iter().map(|it| (it.id, &*it.address)).collect();
            check_new_address(address, &members, self.certificates.is_some())?;
            let mut journal = Journal::open(folder, JOURNAL).map_err(|error| error.to_string())?;
            journal.sync().map_err(|error| error.to_string())?;
            // The server may be started as soon as the folder has its number.
            drop(journal);
            let arguments: Vec<_> =
                [address.into()].into_iter().chain(replaces.map(|it| it.to_string())).collect();
            id = self.pursue(&cluster, "ADD", &arguments)?;
            let identity = Identity::added(cluster.name.0, cluster.name.1, id - 1, name);
            identity
                .write(folder)
                .map_err(|error| format!("can't write to {}: {error}", folder.display()))
        };
        fill_new_folder(folder, fill).map(|()| id.into()).map_err(ServerError)
    }

    /// Returns the number of a folder's server, unless that is known to be of no use. The cluster may be down, and wait for it.
    fn check_prepared(&self, own: &Identity, replaces: Option<usize>) -> Result<usize, String> {
        let (id, cluster) = (usize::from(own.me) + 1, self.describe().ok());
        let is_replaced = |old| {
            cluster.as_ref().is_some_and(|it| it.number(&format!("replaces {id}")) == Some(old))
        };
        if cluster.as_ref().is_some_and(|it| it.name.0 != own.cluster()) {
            Err("belongs to another cluster: name an empty folder".into())
        } else if own.standing.is_removed
            || own.standing.is_old_copy
            || replaces == Some(id)
            || cluster.as_ref().is_some_and(|it| it.has_removed(id))
        {
            Err(format!(
                "is the old folder of server {id} at {}: name an empty one",
                client_name(own.address())
            ))
        } else if let Some(old) = replaces.filter(|it| !is_replaced(*it)) {
            Err(format!(
                "is the folder of server {id}, but the cluster doesn't confirm that it replaces server {old}. If it has never run, empty the folder, and repeat this. Otherwise remove server {old}"
            ))
        } else {
            Ok(id)
        }
    }

    /// Removes a server, alive or dead, if enough others are up. A leader hands over first. A `Replica` ends when it learns of that.
    pub fn remove(&self, id: usize) -> Result<(), ServerError> {
        self.change("REMOVE", id)
    }

    /// Lets a server lead, without an election timeout.
    pub fn lead(&self, id: usize) -> Result<(), ServerError> {
        self.change("LEAD", id)
    }

    fn change(&self, verb: &str, id: usize) -> Result<(), ServerError> {
        self.describe()
            .and_then(|it| self.pursue(&it, verb, &[id.to_string()]))
            .map(drop)
            .map_err(ServerError)
    }

    fn describe(&self) -> Result<Description, String> {
        let mut errors = Vec::new();
        for server in &self.servers {
            match self.connect(server) {
                Ok((_, description)) => return Ok(description),
                Err(why) => errors.push(format!("{server}: {why}")),
            }
        }
        Err(format!("none of the named servers can be used. {}", errors.join("; ")))
    }

    fn connect(&self, server: &str) -> Result<(Client, Description), String> {
        let client =
            Client::connect(server, self.certificates.as_deref(), self.password.as_deref());
        let mut client = client.map_err(|error| error.to_string())?;
        let text = ask(&mut client, &["MEMBERS"])?;
        let mut words = text.lines().next().unwrap_or_default().split(' ').skip(1);
        let id = words
            .next()
            .and_then(|it| u64::from_str_radix(it, 16).ok())
            .ok_or("it doesn't name its cluster")?;
        if self.cluster.is_some_and(|it| it != id) {
            return Err("it runs another cluster, with other folders".into());
        }
        let members = text.lines().filter_map(Member::parse).collect();
        let name = (id, words.map(String::from).collect());
        Ok((client, Description { name, members, text }))
    }

    /// Repeats a wish until it is done. Returns the number of its server.
    fn pursue(
        &self,
        cluster: &Description,
        verb: &str,
        arguments: &[String],
    ) -> Result<u16, String> {
        let token =
            getrandom::u64().map_err(|error| format!("no random numbers: {error}"))?.to_string();
        let command: Vec<_> = ["MEMBERS", verb, &token]
            .into_iter()
            .chain(arguments.iter().map(String::as_str))
            .collect();
        let (began, mut why) = (Instant::now(), NO_LEADER.to_string());
        // The named server may be the one that is removed.
        let servers = self.servers.iter().chain(cluster.members.iter().map(|it| &it.address));
        for server in servers.cycle().take_while(|_| began.elapsed() < self.timeout.max(PAUSE)) {
            let Some((mut client, _)) =
                self.connect(server).ok().filter(|it| it.1.name.0 == cluster.name.0)
            else {
                std::thread::sleep(PAUSE);
                continue;
            };
            for question in 1..=QUESTIONS {
                let Ok(answer) = ask(&mut client, &command) else { break };
                match answer.split_once(' ') {
                    Some(("done", id)) => {
                        return id
                            .parse()
                            .ok()
                            .filter(|it| *it > 0)
                            .ok_or_else(|| format!("{server} answers {answer:?}"));
                    }
                    Some(("refused", why)) => return Err(why.into()),
                    Some((_, reason)) => why = reason.into(),
                    None => {}
                }
                std::thread::sleep(PAUSE);
                if question == QUESTIONS {
                    (self.on_wait)(&why);
                }
            }
        }
        Err(format!("not confirmed within {:?}: {why}", self.timeout))
    }
}

fn ask(client: &mut Client, command: &[&str]) -> Result<String, String> {
    match client.command(command) {
        Ok(answer) => Ok(String::from_utf8_lossy(&answer.unwrap_or_default()).into()),
        Err(error) if error.to_string().starts_with("-ERR unknown command") => {
            Err("its program can't change the servers: update it".into())
        }
        Err(error) if error.kind() == ErrorKind::WouldBlock => {
            Err("no answer within a second".into())
        }
        Err(error) => Err(error.to_string()),
    }
}
