//! The connection to the source, which only reads, and keeps its pipelines within the source's free
//! memory.

use super::address::Address;
use super::changes::Counters;
use super::databases::Selected;
use super::link::Link;
use super::memory::{Memory, SETTINGS};
use super::tls;
use super::wire::{Command, Reply, command, exchange, size};
use crate::admin::client::{Info, has_groups, number};
use crate::cli::admin::retry;
use kvraft_host::operator::client::Client;
use kvraft_host::resp::ErrorReply;
use kvraft_store::{DATABASES, MAX_VALUE};
use std::collections::BTreeSet;
use std::fmt::Display;
use std::io::{self, ErrorKind};
use std::time::{Duration, Instant};

const TIMEOUT: Duration = Duration::from_secs(60);

/// The code of the error that stands for the reply to a command at which the source has closed the
/// connection.
pub(crate) const CUT_OFF: &str = "CUTOFF";

/// What Redis needs for a command with a short reply, beside the bytes of its words.
const COMMAND_BYTES: u64 = 128;

/// At the first use of a command, Redis allocates a histogram for its latencies.
const HISTOGRAM_BYTES: u64 = 28 << 10;

/// With room for such a reply, it is enough to ask for the free memory once a second.
const AMPLE: u64 = 256 << 20;

/// A command, and the largest size that its reply can have.
pub(crate) struct Read {
    pub command: Command,
    pub bytes: u64,
}

enum Connection {
    OneServer(Client),
    /// Any server of the cluster can go on with the reads.
    Cluster(Link),
}

pub(crate) struct Source {
    pub address: Address,
    connection: Connection,
    has_answered: bool,
    /// Its state before the copy.
    pub before: Counters,
    pub memory: Memory,
    memory_read_at: Instant,
    /// The names of the commands that were sent in pipelines.
    used: BTreeSet<Vec<u8>>,
    /// Longer values are cut, because the target wouldn't take them.
    pub max_value: usize,
    pub refuses_scripts: bool,
}

impl Source {
    pub(crate) fn connect(address: Address, free_memory: Option<u64>) -> Result<Self, String> {
        Self::new(open(&address)?, address, free_memory)
    }

    pub(crate) fn of_cluster(mut link: Link, free_memory: Option<u64>) -> Result<Self, String> {
        let address = link.find_server()?;
        Self::new(Connection::Cluster(link), address, free_memory)
    }

    fn new(connection: Connection, address: Address, free: Option<u64>) -> Result<Self, String> {
        let mut source = Self {
            connection,
            address,
            has_answered: false,
            before: Counters::default(),
            memory: Memory::new(&Info::new(), Info::new(), free),
            memory_read_at: Instant::now(),
            used: BTreeSet::new(),
            max_value: MAX_VALUE,
            refuses_scripts: false,
        };
        let info = source.log_in()?;
        if source.address.is_cluster() && !info.contains_key("leader_id") {
            return Err(format!("--cluster: {} isn't a kvraft server", source.address.server));
        }
        if !source.address.is_cluster() && info.contains_key("leader_id") {
            return Err(source.failure(
                "it is a kvraft server. Name Redis first, and the cluster after --cluster. To \
                 copy a cluster, use 'kvraft backup', and for one database then \
                 'kvraft restore FILE --database N'",
            ));
        }
        if info.get("redis_mode").or(info.get("server_mode")).is_some_and(|it| it == "sentinel") {
            return Err(source.failure("it is a Sentinel, which has no keys. Name its master"));
        }
        source.before.info = info;
        if source.address.is_cluster() {
            source.before.info = source.cluster_info(&Vec::from_iter(0..DATABASES.into()))?;
        }
        // Each further kind of command costs memory. Only the settings tell if a replica evicts.
        if !source.before.is_replica() {
            let memory = Memory::new(&source.before.info, Info::new(), free);
            memory.check().map_err(|why| source.failure(why))?;
        }
        source.before.calls = source.ask(command!["INFO", "commandstats"])?.info();
        let mut settings = Info::new();
        for name in SETTINGS {
            // Before Redis 7, the command takes only one name.
            let reply = source.ask(command!["CONFIG", "GET", name])?;
            if reply.error().is_some() {
                break;
            }
            settings.insert(name.into(), reply.field(name).text());
        }
        source.memory = Memory::new(&source.before.info, settings, free);
        source.read_memory()?;
        Ok(source)
    }

    /// Returns the answer to `INFO`, which is empty if the user may not ask for it.
    fn log_in(&mut self) -> Result<Info, String> {
        for command in self.address.greeting() {
            let reply = self.exchange(&[command]).map_err(|error| self.broken(&error))?.remove(0);
            if let Some(error) = reply.error() {
                return Err(self.failure(error));
            }
        }
        let reply = self.exchange(&[command!["INFO"]]).map_err(|it| self.broken(&it))?.remove(0);
        match &reply {
            Reply::Error(error) if reply.needs_login() => Err(self.failure(error)),
            _ => Ok(reply.info()),
        }
    }

    pub(crate) fn select(&mut self, database: u32) -> Result<Selected, String> {
        // Some providers refuse `SELECT`.
        if self.address.database.unwrap_or(0) == database {
            return Ok(Selected::Done);
        }
        if let Connection::Cluster(link) = &mut self.connection {
            let selected = link.select(database)?;
            if matches!(selected, Selected::Done) {
                self.address.database = Some(database);
            }
            return Ok(selected);
        }
        let reply = self.ask(command!["SELECT", database.to_string()])?;
        match (reply.error(), reply.code()) {
            (None, _) => self.address.database = Some(database),
            (Some(error), code) if code == Some("ERR") || reply.is_denied() => {
                return Ok(Selected::Refused(error.into()));
            }
            (Some(error), _) => return Err(self.failure(error)),
        }
        Ok(Selected::Done)
    }

    fn reconnect(&mut self) -> Result<(), String> {
        self.connection = open(&self.address)?;
        // A cursor means something else to another process.
        if self.log_in()?.get("run_id") != self.before.info.get("run_id") {
            return Err(self.failure("it has restarted, or another server has taken its address"));
        }
        Ok(())
    }

    fn exchange(&mut self, commands: &[Command]) -> io::Result<Vec<Reply>> {
        let replies = match &mut self.connection {
            Connection::OneServer(client) => retry(TIMEOUT)
                .watch(&self.address.server, || exchange(client, commands, self.max_value)),
            Connection::Cluster(link) => link.repeat(commands).map_err(io::Error::other),
        };
        self.has_answered |= replies.is_ok();
        replies
    }

    /// Returns `None` if the source has closed the connection, and has accepted a new one.
    fn attempt(&mut self, commands: &[Command]) -> Result<Option<Vec<Reply>>, String> {
        use ErrorKind::{BrokenPipe, ConnectionAborted, ConnectionReset, UnexpectedEof};
        let error = match self.exchange(commands) {
            Ok(replies) => return Ok(Some(replies)),
            Err(error) => error,
        };
        if !matches!(error.kind(), BrokenPipe | ConnectionAborted | ConnectionReset | UnexpectedEof)
        {
            return Err(self.broken(&error));
        }
        self.reconnect()?;
        Ok(None)
    }

    /// Sends a command whatever the free memory is. The reply may be an error.
    pub(crate) fn ask(&mut self, command: Command) -> Result<Reply, String> {
        let commands = [command];
        // The first failure may have another cause, such as the timeout for idle clients.
        for _ in 0..2 {
            if let Some(mut replies) = self.attempt(&commands)? {
                return Ok(replies.remove(0));
            }
        }
        let name = commands[0][0].escape_ascii();
        Ok(Reply::Error(format!("{CUT_OFF} it closes the connection at the command {name}")))
    }

    /// Sends a command whose reply is known to fit. The reply may be an error.
    pub(crate) fn read(&mut self, command: Command) -> Result<Reply, String> {
        Ok(self.pipeline([command])?.remove(0))
    }

    /// Sends commands with short replies, which may be errors.
    pub(crate) fn pipeline(
        &mut self,
        commands: impl IntoIterator<Item = Command>,
    ) -> Result<Vec<Reply>, String> {
        self.read_all(commands.into_iter().map(|command| Read { command, bytes: 0 }))
    }

    /// Sends as many commands together as the free memory allows. The replies may be errors.
    pub(crate) fn read_all(
        &mut self,
        reads: impl IntoIterator<Item = Read>,
    ) -> Result<Vec<Reply>, String> {
        let (commands, sizes): (Vec<_>, Vec<_>) =
            reads.into_iter().map(|it| (it.command, it.bytes)).unzip();
        let (mut replies, mut max_count) = (Vec::new(), usize::MAX);
        while replies.len() < commands.len() {
            self.memory.check().map_err(|why| self.failure(why))?;
            let (start, known_names) = (replies.len(), self.used.len());
            let count = self.take_fitting(&commands[start..], &sizes[start..]).min(max_count);
            if count == 1 {
                replies.push(self.ask(commands[start].clone())?);
            } else if let Some(more) = self.attempt(&commands[start..start + count])? {
                replies.extend(more);
            } else {
                self.memory.halve_pieces();
                max_count = count / 2;
            }
            if self.used.len() > known_names {
                self.read_memory()?;
            }
        }
        Ok(replies)
    }

    /// Returns how many commands make the next pipeline, at least one, and notes their names.
    fn take_fitting(&mut self, commands: &[Command], sizes: &[u64]) -> usize {
        let mut bytes = 0_u64;
        for (count, (command, reply)) in commands.iter().zip(sizes).enumerate() {
            let is_new = !self.used.contains(&command[0]);
            let histogram = if is_new { HISTOGRAM_BYTES } else { 0 };
            bytes = bytes.saturating_add(*reply);
            bytes = bytes.saturating_add(size(command) as u64 + COMMAND_BYTES + histogram);
            if count > 0 && bytes > self.memory.piece() {
                return count;
            }
            if is_new {
                self.used.insert(command[0].clone());
            }
        }
        commands.len()
    }

    /// Makes sure that [`memory`](Self::memory) is recent enough to plan a read.
    pub(crate) fn refresh_memory(&mut self) -> Result<(), String> {
        let is_recent = self.memory_read_at.elapsed() < Duration::from_secs(1);
        if is_recent && self.memory.max_reply() >= AMPLE { Ok(()) } else { self.read_memory() }
    }

    fn read_memory(&mut self) -> Result<(), String> {
        let mut info = Info::new();
        if self.before.info.contains_key("used_memory") {
            info = self.ask(command!["INFO", "memory"])?.info();
        } else if self.memory.has_settings() {
            let stats = self.ask(command!["MEMORY", "STATS"])?;
            info.insert("used_memory".into(), stats.field("total.allocated").text());
            info.insert("mem_clients_normal".into(), stats.field("clients.normal").text());
        }
        self.memory.update(&info);
        self.memory_read_at = Instant::now();
        self.check_evictions()
    }

    /// Fails if the source has evicted keys, because further reads may cost more of them.
    fn check_evictions(&mut self) -> Result<(), String> {
        let Some(before) = number(&self.before.info, "evicted_keys") else { return Ok(()) };
        if !self.memory.is_at_risk() {
            return Ok(());
        }
        let stats = self.ask(command!["INFO", "stats"])?.info();
        let count = number(&stats, "evicted_keys").unwrap_or(0).saturating_sub(before);
        if count > 0 {
            return Err(self.failure(format_args!(
                "it has evicted {count} keys since the import began, and further reads may cost \
                 more. Raise maxmemory, or set maxmemory-policy to noeviction. To accept the loss \
                 of keys, add --free-memory 1MB"
            )));
        }
        Ok(())
    }

    /// Returns the source's present state.
    pub(crate) fn counters(&mut self) -> Result<Counters, String> {
        let info = self.ask(command!["INFO"])?.info();
        Ok(Counters { info, calls: self.ask(command!["INFO", "commandstats"])?.info() })
    }

    /// Returns the `INFO` of a cluster. Its count of writes covers those to these databases.
    pub(crate) fn cluster_info(&mut self, databases: &[u32]) -> Result<Info, String> {
        if has_groups(&self.before.info) {
            // From the replies, the server learns how many writes the other groups have done.
            for database in databases {
                if matches!(self.select(*database)?, Selected::Done) {
                    self.ask(command!["DBSIZE"])?;
                }
            }
        }
        match &mut self.connection {
            Connection::Cluster(link) => link.current_info(),
            // A restore reads from a server that has only the backup.
            Connection::OneServer(_) => Ok(self.ask(command!["INFO"])?.info()),
        }
    }

    /// Returns the name that `INFO` has for the selected database.
    pub(crate) fn database(&self) -> String {
        format!("db{}", self.address.database.unwrap_or(0))
    }

    fn broken(&self, error: &io::Error) -> String {
        let advice = if tls::demands_certificate(error) { tls::NEEDS_TUNNEL } else { "" };
        self.failure(format_args!("{error}{advice}"))
    }

    pub(crate) fn failure(&self, why: impl Display) -> String {
        let why = why.to_string();
        let advice = match why.split(' ').next() {
            _ if ErrorReply::parse(&why).is_some_and(ErrorReply::needs_login) => {
                " Put its password into the variable REDISCLI_AUTH"
            }
            Some("MOVED" | "ASK") => {
                ". Import each master of this Redis Cluster, while no slots move"
            }
            _ if self.address.is_cluster() => "",
            _ if !self.has_answered && !self.address.has_tls => ". If it uses TLS, write rediss://",
            _ => "",
        };
        format!("the source {}: {why}{advice}", self.address.server)
    }
}

fn open(address: &Address) -> Result<Connection, String> {
    let server = &address.server;
    let client = retry(TIMEOUT).watch(server, || address.open(TIMEOUT));
    client
        .map(Connection::OneServer)
        .map_err(|error| format!("can't connect to the source {server}: {error}"))
}
