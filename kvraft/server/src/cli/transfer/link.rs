//! The connection to the cluster, or to a Redis that is written to. If a server of the cluster
//! doesn't answer, commands are repeated at another one. Redis has no `ONCE`, so it gets each once.

use super::address::Address;
use super::databases::Selected;
use super::direction::Direction;
use super::wire::{Command, Reply, command, exchange, size};
use crate::admin::client::{Failure, Info, advise, wait_for_log};
use crate::admin::retry::Retry;
use crate::cli::output::warn;
use kvraft_host::operator::client::{Client, ClientError};
use kvraft_host::resp::ErrorReply;
use std::io::ErrorKind;
use std::time::Duration;

/// How long a server may take for a batch. It gets another second for each MiB of a large value.
const TIMEOUT: Duration = Duration::from_secs(10);

/// No server takes a longer value.
pub(crate) const MAX_BULK: usize = 512 << 20;

pub(crate) struct Link {
    pub direction: Direction,
    /// The first one is in use.
    servers: Vec<Address>,
    /// For how long commands are repeated.
    pub wait: Duration,
    /// Shows the reasons to wait.
    pub warn: Option<fn(&str)>,
    client: Option<Client>,
    timeout: Duration,
    /// The servers that have got strings, and haven't answered.
    pub hung: Vec<String>,
}

impl Link {
    pub(crate) fn new(direction: Direction, servers: Vec<Address>, wait: Duration) -> Self {
        let (timeout, hung) = (TIMEOUT, Vec::new());
        Self { direction, servers, wait, warn: Some(warn), client: None, timeout, hung }
    }

    pub(crate) fn server(&self) -> &str {
        &self.servers[0].server
    }

    pub(crate) fn retry(&self) -> Retry {
        Retry::new(self.wait, self.warn)
    }

    pub(crate) fn addresses(&self) -> Vec<String> {
        self.servers.iter().map(|it| it.server.clone()).collect()
    }

    /// Returns a server of the cluster that can read.
    pub(crate) fn find_server(&mut self) -> Result<Address, String> {
        self.ask(command!["EXISTS", ""])?;
        Ok(self.servers[0].clone())
    }

    /// Returns an answer to `INFO` from a server that has applied the entries of its leader.
    ///
    /// `INFO` shows the server's own replica, and a follower learns only from the next heartbeat
    /// that an entry is committed. The leader answers a read after it has sent its entries, so
    /// the follower then knows for which entry to wait.
    pub(crate) fn current_info(&mut self) -> Result<Info, String> {
        let retry = self.retry();
        let read_and_ask = |link: &mut Self| {
            let reply = link.repeat(&[command!["DBSIZE"], command!["INFO"]])?.remove(1);
            link.accepted(reply).map(|reply| reply.info())
        };
        loop {
            match wait_for_log(|| read_and_ask(self))? {
                Ok(info) => return Ok(info),
                Err(why) => self.turn_to_next_server(&retry, why)?,
            }
        }
    }

    pub(crate) fn select(&mut self, database: u32) -> Result<Selected, String> {
        if self.servers[0].database.unwrap_or(0) == database {
            return Ok(Selected::Done);
        }
        if let Reply::Error(error) = self.ask(command!["SELECT", database.to_string()])? {
            // The cluster may have left the earlier database nevertheless.
            self.client = None;
            return Ok(Selected::Refused(error));
        }
        for server in &mut self.servers {
            server.database = Some(database);
        }
        Ok(Selected::Done)
    }

    /// Fails if a reply is an error.
    pub(crate) fn accepted(&self, reply: Reply) -> Result<Reply, String> {
        match reply {
            Reply::Error(error) => Err(format!("{} answers: {error}", self.direction.target())),
            reply => Ok(reply),
        }
    }

    /// Like [`repeat`](Self::repeat), but fails if a command is refused.
    pub(crate) fn pipeline(&mut self, commands: &[Command]) -> Result<Vec<Reply>, String> {
        self.repeat(commands)?.into_iter().map(|reply| self.accepted(reply)).collect()
    }

    /// Like [`repeat`](Self::repeat), for one command.
    pub(crate) fn ask(&mut self, command: Command) -> Result<Reply, String> {
        Ok(self.repeat(&[command])?.remove(0))
    }

    /// Repeats commands until each has a result, or an error that a later attempt would give too.
    pub(crate) fn repeat(&mut self, commands: &[Command]) -> Result<Vec<Reply>, String> {
        let largest = commands.iter().map(|it| size(it)).max().unwrap_or(0);
        let is_cluster = self.servers[0].is_cluster();
        // Redis gets only one attempt.
        let usual = if is_cluster { TIMEOUT } else { self.wait.max(TIMEOUT) };
        let timeout = usual.saturating_add(Duration::from_secs(largest as u64 >> 20));
        if timeout > self.timeout {
            (self.timeout, self.client) = (timeout, None);
        }
        let retry = Retry::new(if is_cluster { self.wait } else { timeout }, self.warn);
        let mut refusals = 0;
        loop {
            let server = self.server().to_string();
            let result = retry.watch(&server, || self.attempt(commands));
            if !is_cluster {
                return result.map_err(|error| format!("can't use Redis at {server}: {error}"));
            }
            let why = match result {
                Ok(replies) => match replies.iter().find(|it| is_transient(it)) {
                    Some(reply) => reply.error().unwrap_or_default().into(),
                    None => return Ok(replies),
                },
                Err(error) => {
                    // Waiting doesn't help against a wrong password or certificate.
                    refusals = if error.is_refusal() { refusals + 1 } else { 0 };
                    let hangs = matches!(&error, ClientError::Io(error)
                        if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut));
                    if hangs && self.client.is_some() && commands.iter().any(|it| it[0] == b"SET") {
                        self.hung.push(server.clone());
                    }
                    if error.is_refusal() { advise(&error) } else { Failure::of(error).into() }
                }
            };
            if refusals == self.servers.len() {
                self.client = None;
                return Err(format!("can't use the cluster: {server}: {why}"));
            }
            self.turn_to_next_server(&retry, &why)?;
        }
    }

    /// Leaves the server for this reason, and pauses. Fails if the time for retries is over.
    fn turn_to_next_server(&mut self, retry: &Retry, why: &str) -> Result<(), String> {
        self.client = None;
        let waited = retry.wait(&format!("{}: {why}", self.server()));
        waited.map_err(|why| format!("can't use the cluster: {why}"))?;
        self.servers.rotate_left(1);
        Ok(())
    }

    fn attempt(&mut self, commands: &[Command]) -> Result<Vec<Reply>, ClientError> {
        if let Some(client) = &mut self.client {
            return Ok(exchange(client, commands, MAX_BULK)?);
        }
        let mut client = self.servers[0].open(self.timeout)?;
        for reply in exchange(&mut client, &self.servers[0].greeting(), MAX_BULK)? {
            if let Some(error) = reply.error() {
                return Err(std::io::Error::other(error).into());
            }
        }
        Ok(exchange(self.client.insert(client), commands, MAX_BULK)?)
    }

    /// Sends a command if there is a connection, whatever comes of it.
    pub(crate) fn attempt_once(&mut self, command: Command) {
        if let Some(client) = &mut self.client {
            let _ = exchange(client, &[command], MAX_BULK);
        }
    }
}

/// Pauses and returns true if a write should wait for the disks. A copy can outrun the snapshots,
/// and deleted keys leave the disks only with the next one.
pub(crate) fn pauses_for_disks(reply: &Reply, retry: &Retry) -> bool {
    reply.known_error() == Some(ErrorReply::DiskFull)
        && retry.wait(ErrorReply::DiskFull.text()).is_ok()
}

/// Returns whether a retry can succeed, later or at another server.
fn is_transient(reply: &Reply) -> bool {
    match reply.known_error() {
        Some(ErrorReply::Forgotten) => false,
        Some(ErrorReply::Crowded | ErrorReply::JustJoined | ErrorReply::Removed) => true,
        _ => matches!(reply.code(), Some("NOMAJORITY" | "LOADING" | "UNKNOWN")),
    }
}

#[test]
fn only_errors_that_can_pass_are_repeated() {
    for (line, expected) in [
        ("UNKNOWN outcome: no majority of the servers answered in time", true),
        (ErrorReply::Forgotten.text(), false),
        (ErrorReply::Crowded.text(), true),
        (ErrorReply::JustJoined.text(), true),
        ("OOM command not allowed: the store has reached --max-data", false),
        ("IMPORT the temporary key has expired or was deleted", false),
    ] {
        assert_eq!(is_transient(&Reply::Error(line.into())), expected, "{line}");
    }
}
