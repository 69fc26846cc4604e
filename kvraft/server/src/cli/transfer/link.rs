//! The connection to the target. If a server of the cluster doesn't answer, commands are repeated
//! at another one. Redis has no `ONCE`, so nothing is repeated there.

use super::address::Address;
use super::databases::Selected;
use super::direction::Direction;
use super::wire::{Command, Reply, command, exchange, size};
use crate::advice;
use kvraft_host::operator::client::{Client, ClientError};
use kvraft_resp::ErrorReply;
use std::io::ErrorKind;
use std::time::{Duration, Instant};

/// How long a server may take for a batch. It gets another second for each MiB of a large value.
const TIMEOUT: Duration = Duration::from_secs(10);
pub const PAUSE: Duration = Duration::from_millis(100);

/// No server takes a longer value.
pub const MAX_BULK: usize = 512 << 20;

pub struct Link {
    pub direction: Direction,
    /// The first one is in use.
    servers: Vec<Address>,
    /// For how long commands are repeated.
    pub wait: Duration,
    client: Option<Client>,
    timeout: Duration,
    /// The servers that have got strings, and haven't answered.
    pub hung: Vec<String>,
}

impl Link {
    pub fn new(direction: Direction, servers: Vec<Address>, wait: Duration) -> Self {
        Self { direction, servers, wait, client: None, timeout: TIMEOUT, hung: Vec::new() }
    }

    pub fn server(&self) -> &str {
        &self.servers[0].server
    }

    pub fn addresses(&self) -> Vec<String> {
        self.servers.iter().map(|it| it.server.clone()).collect()
    }

    /// Returns a server of the cluster that can read.
    pub fn find_server(mut self) -> Result<Address, String> {
        self.ask(command!["EXISTS", ""])?;
        Ok(self.servers.swap_remove(0))
    }

    pub fn select(&mut self, database: u32) -> Result<Selected, String> {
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
    pub fn accepted(&self, reply: Reply) -> Result<Reply, String> {
        match reply {
            Reply::Error(error) => Err(format!("{} answers: {error}", self.direction.target())),
            reply => Ok(reply),
        }
    }

    /// Like [`repeat`](Self::repeat), but fails if a command is refused.
    pub fn pipeline(&mut self, commands: &[Command]) -> Result<Vec<Reply>, String> {
        self.repeat(commands)?.into_iter().map(|reply| self.accepted(reply)).collect()
    }

    /// Like [`repeat`](Self::repeat), for one command.
    pub fn ask(&mut self, command: Command) -> Result<Reply, String> {
        Ok(self.repeat(&[command])?.remove(0))
    }

    /// Repeats commands until each has a result, or an error that a later attempt would give too.
    pub fn repeat(&mut self, commands: &[Command]) -> Result<Vec<Reply>, String> {
        let largest = commands.iter().map(|it| size(it)).max().unwrap_or(0);
        let timeout = TIMEOUT + Duration::from_secs(largest as u64 >> 20);
        if timeout > self.timeout {
            (self.timeout, self.client) = (timeout, None);
        }
        if !self.servers[0].is_cluster() {
            let result = self.attempt(commands);
            return result
                .map_err(|error| format!("can't use Redis at {}: {error}", self.server()));
        }
        let (start, mut refusals) = (Instant::now(), 0);
        loop {
            let why = match self.attempt(commands) {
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
                        self.hung.push(self.server().into());
                    }
                    advice::client(&error)
                }
            };
            self.client = None;
            if start.elapsed() > self.wait || refusals == self.servers.len() {
                return Err(format!("can't use the cluster: {}: {why}", self.server()));
            }
            self.servers.rotate_left(1);
            std::thread::sleep(PAUSE);
        }
    }

    /// Pauses and returns true if a write, first sent at `start`, should wait for the disks. A copy
    /// can outrun the snapshots, and deleted keys leave the disks only with the next one.
    pub fn pauses_for_disks(&self, reply: &Reply, start: Instant) -> bool {
        let waits =
            reply.known_error() == Some(ErrorReply::DiskFull) && start.elapsed() <= self.wait;
        if waits {
            std::thread::sleep(PAUSE);
        }
        waits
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
    pub fn attempt_once(&mut self, command: Command) {
        if let Some(client) = &mut self.client {
            let _ = exchange(client, &[command], MAX_BULK);
        }
    }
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
