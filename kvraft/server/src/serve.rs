//! `kvraft serve`: one server.

pub(crate) mod advice;
pub(crate) mod config_file;
mod database_limits;
pub(crate) mod folders;
mod limits;
mod logger;
mod paths;
mod sentinel;
mod signals;
mod sizes;
#[expect(clippy::disallowed_methods, reason = "it waits for real servers")]
mod start;
#[cfg(test)]
mod tests;
mod users_file;
pub(crate) mod variables;

pub use folders::prepare_to_rejoin;
#[doc(inline)]
pub use kvraft_host::host_and_port;
pub use paths::expand_paths;
pub use signals::on_stop;
pub use sizes::size;
pub(crate) use start::Start;

use crate::access::Access;
use crate::dispatch::StoreDispatch;
use database_limits::DatabaseLimits;
use kvraft_engine::Hosted;
use kvraft_host::dispatch::Direct;
use kvraft_host::operator::check_ignored;
use kvraft_host::{Options, Prepared, Protocol, UserLogins, client_name};
use kvraft_redis::users::CurrentUsers;
use kvraft_redis::{Connection, Driver, Shared};
use kvraft_store::Store;
use limits::CommandLimits;
use logger::time_of_day;
use runtime::internal::{Identity, allow_plain_clients, name_unsent_limit, plain_host};
use sizes::Size;
use std::io::Read;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

/// Run one server of a cluster
#[derive(clap::Parser, Debug)]
#[command(mut_args(|it| if it.get_id() == "data" { expand_paths(it) } else { it }))]
pub struct Serve {
    /// TOML file with these options.
    ///
    /// For example, the line 'max-data = 1000' stands for '--max-data 1000'. So does the
    /// environment variable `KVRAFT_MAX_DATA=1000`. The command line wins over variables, and these
    /// win over the file.
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// This server's number in the list of servers, from 1, or its host name there. A directory
    /// that is in use knows it
    #[arg(long, value_name = "N")]
    id: Option<String>,
    /// Addresses of all servers, this one included, in the same order everywhere.
    ///
    /// These are the addresses for clients. The servers reach each other on ports that are higher
    /// by 10000. Only the first start needs them, and the first one after 'rejoin' or 'restore'.
    #[arg(long, value_name = "HOST:PORT,…", value_delimiter = ',', num_args = 1..)]
    peers: Vec<String>,
    /// This server's data directory
    #[arg(long, value_name = "DIR", default_value = "kvraft-data")]
    data: PathBuf,
    /// Address for monitoring, which serves /metrics in the format of Prometheus, and /health.
    ///
    /// GET /health is answered with status 200 if this server can serve clients now, and otherwise
    /// with 503 and the reason. Other machines can use an address such as 0.0.0.0:9001 if the
    /// server has certificates and a password. The metrics then need HTTPS and the password.
    #[arg(long, value_name = "HOST:PORT")]
    metrics: Option<String>,
    /// Take a snapshot when the log exceeds about BYTES, and a quarter of the data
    #[arg(
        long,
        value_name = "BYTES",
        default_value = "64MiB",
        value_parser = |text: &str| size(text, 64 << 10..=1 << 30)
    )]
    log_limit: u64,
    /// Begin an election after the leader has been silent for this long, or up to twice as long.
    ///
    /// Use the same time on all servers. It should be several times that of a round trip with a
    /// sync of the disk.
    #[arg(long, value_name = "TIME", default_value = "500ms", value_parser = labrpc::parse_time_option)]
    election_timeout: Duration,
    /// Refuse all but short commands while the commands that clients have sent take more memory
    /// than this
    #[arg(long, value_name = "BYTES", default_value = "1GiB", value_parser = Size::parse)]
    max_input: Size,
    /// Disconnect the client with the most unread answers while those of all clients take more
    /// memory than this
    #[arg(long, value_name = "BYTES", default_value = "1GiB", value_parser = Size::parse)]
    max_output: Size,
    /// Maximum size of all keys and values. Once it is reached, writes that need space are refused.
    ///
    /// Plan for four times as much memory, plus 8 times --log-limit, plus 128MiB.
    /// Sizes can have a unit, as in 4GB or 512MiB.
    #[arg(long, value_name = "BYTES", default_value = "4GiB", value_parser = Size::parse)]
    max_data: Size,
    #[command(flatten)]
    database_limits: DatabaseLimits,
    #[command(flatten)]
    limits: CommandLimits,
    /// The size of the parts in which a snapshot is saved and sent. Longer parts would delay
    /// commands.
    #[arg(long, value_name = "BYTES", default_value_t = 256 << 10, hide = true)]
    part_bytes: usize,
    /// Address at which to listen, if it isn't the one that the others use.
    ///
    /// For example 0.0.0.0:7001 for all addresses of this machine.
    #[arg(long, value_name = "HOST:PORT")]
    listen: Option<String>,
    #[command(flatten)]
    record: Record,
    #[command(flatten)]
    pub(crate) access: Access,
    /// TOML file with the users, their passwords and their permissions, in place of one password.
    ///
    /// The server reads it again whenever it changes. Give all servers the same one.
    #[arg(long, value_name = "FILE")]
    users_file: Option<PathBuf>,
    #[command(flatten)]
    failover: sentinel::FailoverOptions,
    /// Let clients connect without TLS although the server has certificates. It needs a password.
    ///
    /// Such clients send the password and all data in plain text, so use this only on a network that
    /// you trust. Clients with TLS use the same port, and the servers use TLS among each other.
    #[arg(long)]
    plain_clients: bool,
    /// Start with less protection than last time: without the password, the users file or the
    /// certificates.
    ///
    /// While it is set, the server also accepts other servers that don't prove the password, such
    /// as those of version 0.8.0.
    #[arg(long)]
    allow_weaker_access: bool,
    /// How many clients may be connected at a time
    #[arg(long, value_name = "N", default_value_t = 10_000)]
    max_clients: usize,
    /// Addresses at which this server reaches the others, if a proxy is between them.
    ///
    /// There must be one for each server, in the order of --peers. Host names are not allowed in
    /// --peers then, because they are looked up again when a connection breaks.
    #[arg(long, value_name = "HOST:PORT,…", value_delimiter = ',', hide = true)]
    through: Vec<SocketAddr>,
    /// Stop when standard input ends
    #[arg(long, hide = true)]
    stop_with_input: bool,
}

/// Whether a server records its run.
#[derive(clap::Args, Clone, Copy, Debug)]
pub struct Record {
    /// Record what happens to a server, in its data directory, so that 'lab replay' can show it.
    ///
    /// Recordings contain all keys and values that clients send. The limit is for all recordings of
    /// a server: old ones are deleted.
    #[arg(
        long,
        value_name = "BYTES",
        num_args = 0..=1,
        require_equals = true,
        default_missing_value = "1073741824",
        value_parser = |text: &str| size(text, 1_000_000..=u64::MAX)
    )]
    pub record: Option<u64>,
}

/// Returns the words of a list in which people may have put commas, spaces and line breaks.
pub fn words(list: &[String]) -> Vec<String> {
    list.iter().flat_map(|it| it.split_whitespace()).map(String::from).collect()
}

impl Serve {
    /// Returns the options of server `number`, from 1, with the default for all others. `peers` are
    /// the addresses of all servers, and `data` is the folder of this one.
    ///
    /// ```
    /// use clap::Parser;
    /// use kvraft_server::serve::Serve;
    /// let peers = ["127.0.0.1:7001", "127.0.0.1:7002", "127.0.0.1:7003"];
    /// let first = Serve::new(1, &peers, "data/1");
    /// // For more options, write them as on the command line:
    /// let args = ["", "--id", "1", "--peers", &peers.join(","), "--data", "data/1", "--max-clients", "9"];
    /// let with_limit = Serve::try_parse_from(args)?;
    /// # let expected = format!("{first:?}").replace("max_clients: 10000", "max_clients: 9");
    /// # assert_eq!(format!("{with_limit:?}"), expected);
    /// # Ok::<_, clap::Error>(())
    /// ```
    pub fn new(number: usize, peers: &[&str], data: impl Into<PathBuf>) -> Self {
        let defaults = <Self as clap::Parser>::parse_from(["", "--id=1", "--peers=host:1"]);
        let peers = peers.iter().map(ToString::to_string).collect();
        Self { id: Some(number.to_string()), peers, data: data.into(), ..defaults }
    }

    /// Returns the index of this server, and the addresses of all. The folder has what the options
    /// lack.
    fn place(&self) -> Result<(u16, Vec<String>), String> {
        let mut peers = words(&self.peers);
        let Some(own) = Identity::read(&self.data) else {
            let Some(id) = self.id.as_ref().filter(|_| !peers.is_empty()) else {
                Identity::check(&self.data).map_err(|error| advice::explain_runtime(&error))?;
                return Err(format!(
                    "{} names no server. The first start needs --id and --peers, also that after \
                     'kvraft rejoin' or 'kvraft restore'. For a cluster that exists, mount the \
                     disk, or prepare the directory with 'kvraft add'",
                    self.data.display()
                ));
            };
            return Ok((position(id, &peers)?, peers));
        };
        if peers.is_empty() {
            peers.extend(own.founders.iter().map(|it| client_name(it)));
        }
        let is_own = |id: &str| {
            id.parse::<usize>().map_or_else(
                |_| own.standing.has_list && position(id, &[own.address().into()]).is_ok(),
                |it| it == usize::from(own.me) + 1,
            )
        };
        let id = self.id.as_deref().filter(|it| !is_own(it));
        match id.map_or(Ok(own.me), |id| position(id, &peers))? {
            me if usize::from(me) < peers.len() || own.standing.has_list => Ok((me, peers)),
            me => Err(format!(
                "{} belongs to server {}, which --peers lacks",
                self.data.display(),
                me + 1
            )),
        }
    }

    /// Returns the plain options. `checks_password` is [`Protocol::CHECKS_PASSWORD`].
    fn options(&self, checks_password: bool, users: Option<UserLogins>) -> Result<Options, String> {
        if self.users_file.is_some() && users.is_none() {
            return Err("--users-file: only the key/value store has users".into());
        }
        if self.config.is_some() {
            return Err(
                "--config: this program doesn't pass its arguments to with_config_file".into()
            );
        }
        if !checks_password && self.access.password_file.is_some() {
            return Err("--password-file: this service has no passwords".into());
        }
        let (me, peers) = self.place()?;
        Ok(Options {
            me,
            peers,
            through: self.through.clone(),
            listen: self.listen.clone(),
            metrics: self.metrics.clone(),
            certificates: self.access.certificates.clone(),
            password: if checks_password && users.is_none() {
                self.access.password()?
            } else {
                None
            },
            users,
            allows_weaker_access: self.allow_weaker_access,
            data: self.data.clone(),
            has_machine: false,
            record: self.record.record.map(|limit| (limit, kvraft_store::recorded::program())),
            log_limit: self.log_limit,
            segment_bytes: self.log_limit,
            election_timeout: self.election_timeout,
            part_bytes: self.part_bytes,
            max_data: self.max_data.bytes,
            max_output: self.max_output.bytes,
            max_clients: self.max_clients,
        })
    }

    /// Opens the sockets and the folder of a server.
    pub(crate) fn prepare<S: Hosted, C: Protocol<S>>(&self) -> Result<Prepared, String> {
        if self.database_limits.bits() != 0 {
            return Err("--database-limit: only the key/value store has databases".into());
        }
        if self.failover.sentinel_port.is_some() {
            return Err("--sentinel-port: only the key/value store has this port".into());
        }
        self.open::<S, C>(self.options(C::CHECKS_PASSWORD, None)?)
    }

    fn open<S: Hosted, C: Protocol<S>>(&self, options: Options) -> Result<Prepared, String> {
        if self.plain_clients && options.password.is_none() && options.users.is_none() {
            return Err(
                "--plain-clients needs a password, because nothing else would protect the \
                        data: use --password-file or --users-file"
                    .into(),
            );
        }
        self.warn_of_likely_mistakes();
        let limited = self.database_limits.bits();
        let prepared = Prepared::with_service_flags::<S, C>(options, advice::WORDING, limited);
        let mut prepared = prepared.map_err(|error| advice::explain(&error))?;
        name_unsent_limit(&mut prepared.node, "--max-output");
        if self.plain_clients {
            allow_plain_clients(&mut prepared.node);
            log::warn!(
                "clients may connect without TLS, and then send their password in plain text"
            );
        }
        Ok(prepared)
    }

    fn warn_of_likely_mistakes(&self) {
        self.max_data.warn_if_doubtful("--max-data");
        self.max_input.warn_if_doubtful("--max-input");
        self.max_output.warn_if_doubtful("--max-output");
        self.database_limits.warn_of_likely_mistakes(self.max_data.bytes);
        if self.max_clients == 0 {
            log::warn!("--max-clients 0 doesn't turn the limit off: write a number such as 10000");
        }
    }

    /// Starts to follow the file with the users, if there is one.
    fn users(&self) -> Result<Option<Arc<CurrentUsers>>, String> {
        let Some(file) = &self.users_file else { return Ok(None) };
        if !matches!(self.access.password(), Ok(None)) {
            log::info!("clients log in by --users-file, not by --password-file or KVRAFT_PASSWORD");
        }
        users_file::watch(file).map(Some)
    }

    /// Opens the sockets and the folder of a server of the store. Also returns what makes its
    /// frontend on the server's thread, and the initial state of the store.
    pub(crate) fn prepare_store(
        &self,
        owns_process: bool,
    ) -> Result<(Prepared, impl FnOnce() -> (Connect, StoreDispatch) + Send + use<>, Store), String>
    {
        if let Some(warning) = check_ignored(&self.data, std::slice::from_ref(&self.data))? {
            log::warn!("{warning}");
        }
        let database_limits = self.database_limits.get(self.max_data.bytes)?;
        let store = Driver::store(self.max_data.bytes).with_limits(&database_limits);
        let users = self.users()?;
        let options = self.options(true, users.as_ref().map(users_file::logins))?;
        let password = options.password.clone();
        if owns_process && password.is_none() && users.is_none() {
            variables::check_no_lost_login(&<Start as clap::CommandFactory>::command())?;
        }
        let mut prepared = self.open::<Store, Connection>(options)?;
        let random = getrandom::u64().map_err(|error| format!("no random numbers: {error}"))?;
        let (me, max_input) = (prepared.me, self.max_input.bytes);
        let set_up_failover = self.failover.prepare(&mut prepared.node)?;
        let links = prepared.node.links(self.access.certificates.clone());
        let links = links.map_err(|error| format!("can't wait for events: {error}"))?;
        let servers = prepared.figures.servers.clone();
        let limits = self.limits.get();
        prepared.send_keepalives(limits.max_execution());
        let directory = self.data.clone();
        let protocol = move || {
            let shared = match users {
                Some(users) => Shared::with_users(users, random),
                None => Shared::new(password, random),
            };
            shared.set_time_of_day(time_of_day);
            shared.limit_input(max_input);
            let mut dispatch = StoreDispatch::new(shared, links, servers);
            dispatch.use_data_directory(&directory);
            dispatch.driver.set_limits(limits);
            dispatch.driver.limit_databases(&database_limits);
            dispatch.driver.set_server(me);
            set_up_failover(&mut dispatch.driver);
            dispatch.driver.use_real_time(owns_process);
            (Box::new(dispatch.connector()) as Connect, dispatch)
        };
        Ok((prepared, protocol, store))
    }
}

/// Creates the state for a Redis client that has just connected.
type Connect = Box<dyn FnMut() -> Connection>;

/// Runs one server of the key/value store, as [`run_service`] does.
///
/// # Errors
/// As [`run_service`].
pub fn run(arguments: &Serve) -> Result<(), String> {
    logger::install();
    variables::warn_of_unknown(&<Start as clap::CommandFactory>::command());
    let (prepared, protocol, store) = arguments.prepare_store(true)?;
    stop_on_request(&prepared, arguments)?;
    prepared.run(store, protocol()).map_err(|error| advice::explain(&error))?;
    log::info!("stopped");
    Ok(())
}

/// Runs one server of a replicated service, until it is told to stop by a signal or by the end of
/// its input. `service` is the initial state of a new cluster. `connect` creates the state for a
/// client that has just connected.
///
/// This is for programs that do nothing else. It handles signals, and prints the log unless the
/// program has a logger. A program with more tasks uses [`Running`](crate::Running).
///
/// # Errors
/// If the server can't start, or if its disk fails. The text is meant for the user.
pub fn run_service<S: Hosted, C: Protocol<S>>(
    arguments: &Serve,
    service: S,
    connect: impl FnMut() -> C + 'static,
) -> Result<(), String> {
    logger::install();
    let prepared = arguments.prepare::<S, C>()?;
    stop_on_request(&prepared, arguments)?;
    prepared.run(service, (connect, Direct)).map_err(|error| advice::explain(&error))?;
    log::info!("stopped");
    Ok(())
}

/// Lets signals stop a server that has its process for itself, and perhaps the end of its input.
fn stop_on_request(prepared: &Prepared, arguments: &Serve) -> Result<(), String> {
    let stopper = prepared.node.stopper();
    on_stop_request(arguments, move || stopper.stop())
}

/// Calls `stop` at each signal that asks for it, and perhaps at the end of the input.
fn on_stop_request(
    arguments: &Serve,
    stop: impl Fn() + Clone + Send + 'static,
) -> Result<(), String> {
    let signals = on_stop(stop.clone());
    #[cfg(unix)]
    let signals = signals.and_then(|()| signals::ignore_hangups());
    signals.map_err(|error| format!("can't handle signals: {error}"))?;
    if arguments.stop_with_input {
        #[expect(clippy::disallowed_methods, reason = "reading may block for ever")]
        std::thread::spawn(move || {
            let _ = std::io::stdin().read_to_end(&mut Vec::new());
            stop();
        });
    }
    Ok(())
}

/// Returns the index of a server in the list of all. `id` is its number there, from 1, or its host
/// name. That can be with or without its domain, and in any case.
fn position(id: &str, peers: &[String]) -> Result<u16, String> {
    let is_host = |peer: &String| {
        let host = plain_host(host_and_port(peer).map_or("", |(host, _)| host));
        let id = plain_host(id);
        let (short, long) = if id.len() < host.len() { (id, host) } else { (host, id) };
        long.strip_prefix(&short).is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
    };
    let count = peers.len();
    let is_named = |at: &usize| match id.parse::<usize>() {
        Ok(number) => number == at + 1,
        Err(_) => is_host(&peers[*at]),
    };
    let found: Vec<usize> = (0..count).filter(is_named).collect();
    match found[..] {
        [at] => Ok(at as u16),
        [] => Err(format!(
            "--id: '{id}' is neither a number from 1 to {count} nor the host of one server in \
             --peers"
        )),
        _ => Err(format!(
            "--id: '{id}' is the host of {} servers. List each host only once, or give this \
             server's number in --peers",
            found.len()
        )),
    }
}
