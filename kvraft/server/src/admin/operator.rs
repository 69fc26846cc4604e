//! How a program or the command line reaches servers, and how long it waits for them.

use super::client::{Answer, Client, Failure, State};
use super::retry::Retry;
use std::net::{SocketAddr, ToSocketAddrs};
use std::path::PathBuf;
use std::thread;
use std::time::{Duration, Instant};

/// Shows how far long work is, until it is dropped.
pub(crate) type Progress = Box<dyn FnMut(&str)>;

/// The terminal of the program `kvraft`.
#[derive(Clone, Copy)]
pub(crate) struct Console {
    pub warn: fn(&str),
    pub progress: fn() -> Progress,
}

#[derive(Clone, Default)]
pub(crate) struct Operator {
    pub certificates: Option<PathBuf>,
    pub password: Option<String>,
    /// Whether other hosts may be reached without certificates.
    pub allows_plain: bool,
    /// No request begins after this time.
    pub deadline: Option<Instant>,
    /// For how long a command waits for servers that don't answer. Programs have the deadline.
    pub timeout: Duration,
    /// Without it, warnings go to the log, and errors name no options of `kvraft`.
    pub console: Option<Console>,
}

impl Operator {
    pub(super) fn is_late(&self) -> bool {
        self.deadline.is_some_and(|it| Instant::now() >= it)
    }

    pub(super) fn retry(&self, timeout: Duration) -> Retry {
        Retry::new(timeout, self.console.map(|it| it.warn))
    }

    pub(super) fn warn(&self, text: &str) {
        match self.console {
            Some(console) => (console.warn)(&format!("kvraft: {text}")),
            None => log::warn!("{text}"),
        }
    }

    pub(super) fn progress(&self) -> Progress {
        self.console.map_or_else(|| Box::new(|_: &str| {}) as Progress, |it| (it.progress)())
    }

    /// Returns the words for the reader of an error.
    pub(super) fn words<'a>(&self, for_program: &'a str, for_command_line: &'a str) -> &'a str {
        if self.console.is_some() { for_command_line } else { for_program }
    }

    pub(super) fn connect(&self, server: &str) -> Result<Client, Failure> {
        if self.is_late() {
            // Silence would count as a sign that the server is dead.
            return Err(Failure::Refusal("the timeout has passed".into()));
        }
        if self.certificates.is_none() && !self.allows_plain {
            let found = server.to_socket_addrs();
            check_this_host(found.map_err(|why| Failure::Silence(format!("no answer: {why}")))?)?;
        }
        let mut client =
            Client::connect(server, self.certificates.as_deref(), self.password.as_deref())?;
        client.deadline = self.deadline;
        Ok(client)
    }

    /// Asks a server for its state.
    pub(crate) fn ask(&self, server: &str) -> Answer {
        let mut client = self.connect(server)?;
        Ok((client.info()?, client))
    }

    /// Asks servers for their states, at the same time.
    pub(crate) fn states(&self, servers: &[String]) -> Vec<State> {
        self.each(servers, |answer| answer.map(|(info, _)| info))
    }

    /// Asks servers for their states, at the same time, and calls a function with each answer.
    pub(crate) fn each<T: Send>(
        &self,
        servers: &[String],
        then: impl Fn(Answer) -> T + Sync,
    ) -> Vec<(String, T)> {
        let ask = |server: &String| (server.clone(), then(self.ask(server)));
        thread::scope(|scope| {
            let start = |server| thread::Builder::new().spawn_scoped(scope, move || ask(server));
            let threads: Vec<_> = servers.iter().map(start).collect();
            let mut results = Vec::new();
            for (server, thread) in servers.iter().zip(threads) {
                results.push(match thread {
                    Ok(thread) => thread.join().expect("a thread has panicked"),
                    // A program that lacks threads must not panic.
                    Err(_) => ask(server),
                });
            }
            results
        })
    }
}

/// Keeps the password from crossing the network in plain text.
fn check_this_host(mut addresses: impl Iterator<Item = SocketAddr>) -> Result<(), Failure> {
    if addresses.all(|it| it.ip().is_loopback()) {
        return Ok(());
    }
    let cause = "it is on another machine, which needs `certificates` or `allow_plain`";
    Err(Failure::Denied { text: cause.into(), cause: cause.into() })
}

#[test]
fn only_loopback_addresses_are_on_this_host() {
    let check = |all: &[&str]| check_this_host(all.iter().map(|it| it.parse().unwrap()));
    assert!(check(&["127.0.0.1:1", "[::1]:1"]).is_ok());
    assert!(matches!(check(&["127.0.0.1:1", "192.0.2.1:1"]), Err(Failure::Denied { .. })));
}
