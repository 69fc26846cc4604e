//! The clients that append during the faults.

use crate::Result;
use crate::history::Call;
use crate::machine::Texts;
use redis::aio::{ConnectionManager, ConnectionManagerConfig};
use redis::{AsyncCommands, RedisResult};
use replicated::{Clerk, Client};
use std::sync::Mutex;
use std::thread::sleep;
use std::time::{Duration, Instant};
use support::appends::Outcome;
use tokio::runtime::Runtime;

/// As long as a clerk waits for a silent server.
const REPLY_TIMEOUT: Duration = Duration::from_secs(1);
/// As long as a clerk repeats a call.
const CALL_TIMEOUT: Duration = Duration::from_secs(30);

pub trait Appender: Send {
    fn append(&mut self, call: &Call) -> Outcome;
}

/// A client of the package `replicated`.
pub enum Replicated {
    Clerk(Clerk),
    Client(Client<Texts>),
}

impl Replicated {
    pub fn read(&self, key: &str) -> Result<String> {
        Ok(match self {
            Self::Clerk(clerk) => String::from_utf8(clerk.get(key).wait()?.unwrap_or_default())?,
            Self::Client(client) => client.query(key.into()).wait()?,
        })
    }
}

impl Appender for Replicated {
    fn append(&mut self, call: &Call) -> Outcome {
        let pending = match self {
            Self::Clerk(clerk) => clerk.append(&call.key, &call.word),
            Self::Client(client) => client.call((call.key.clone(), call.word.clone())),
        };
        match pending.wait() {
            Ok(length) => Outcome::Length(length),
            Err(error) => {
                eprintln!("{:?}: {error}", error.kind());
                if error.may_be_done() { Outcome::Unknown } else { Outcome::NotDone }
            }
        }
    }
}

/// An application with a `ConnectionManager` of redis-rs, which reconnects to its one server, and
/// repeats no command. The library's clients for Sentinel and Redis Cluster refuse the store.
pub struct RedisRs<'a> {
    pub runtime: &'a Runtime,
    /// The current addresses, as service discovery would provide them.
    pub members: &'a Mutex<Vec<String>>,
    /// Whether the application repeats a failed command at the next server.
    pub retries: bool,
    /// Selects the member for the next connection.
    pub turn: usize,
    pub connection: Option<(String, ConnectionManager)>,
}

impl RedisRs<'_> {
    fn connect(&mut self) -> RedisResult<ConnectionManager> {
        let members = self.members.lock().unwrap().clone();
        if let Some((address, manager)) = &self.connection
            && members.contains(address)
        {
            return Ok(manager.clone());
        }
        self.turn += 1;
        let address = &members[self.turn % members.len()];
        let mut config = ConnectionManagerConfig::new().set_response_timeout(Some(REPLY_TIMEOUT));
        if self.retries {
            // The next server is a better choice than the library's backoff.
            config = config.set_number_of_retries(0);
        }
        let client = redis::Client::open(format!("redis://{address}"))?;
        let manager = self.runtime.block_on(ConnectionManager::new_with_config(client, config))?;
        self.connection = Some((address.clone(), manager.clone()));
        Ok(manager)
    }
}

impl Appender for RedisRs<'_> {
    fn append(&mut self, call: &Call) -> Outcome {
        let began = Instant::now();
        let mut failure = Outcome::NotDone;
        loop {
            if let Ok(mut manager) = self.connect() {
                match self.runtime.block_on(manager.append(&call.key, &call.word)) {
                    Ok(length) => return Outcome::Length(length),
                    Err(error) if error.is_connection_refusal() => {}
                    Err(error) if error.code().is_some_and(|it| it != "UNKNOWN") => {}
                    Err(_) => failure = Outcome::Unknown,
                }
            }
            if !self.retries || began.elapsed() > CALL_TIMEOUT {
                return failure;
            }
            self.connection = None;
            sleep(Duration::from_millis(10));
        }
    }
}
