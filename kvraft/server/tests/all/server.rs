//! A server with one client, whose store answers at once.

use crate::answers::show;
use kvraft_redis::{Connection, Shared};
use kvraft_server::{NodeInfo, Protocol};
use kvraft_store::{Command, Values};
use std::rc::Rc;
use std::time::Duration;

pub struct Node;

impl NodeInfo for Node {
    fn info(&self, section: Option<&str>) -> String {
        format!("# {}\r\nrole:master\r\n", section.unwrap_or("Everything"))
    }

    fn writes(&self) -> Option<u64> {
        Some(7)
    }
}

pub struct Server {
    pub client: Connection,
    pub store: Values,
}

impl Server {
    pub fn new(password: Option<&str>) -> Self {
        let shared = Shared::new(password.map(String::from), 0);
        shared.set_time_of_day(|| Duration::from_secs(1_000));
        Self::with(&shared)
    }

    /// Connects one of several clients. Each has a store of its own.
    pub fn with(shared: &Rc<Shared>) -> Self {
        Self { client: Connection::new(shared), store: Values::default() }
    }

    /// Sends a line, and [shows](show) the answers.
    pub fn ask(&mut self, line: &str) -> String {
        self.client.receive(format!("{line}\r\n").as_bytes());
        show(&self.run(|_| ())).concat()
    }

    /// Does commands of the client until none is left, and returns what the client gets. `observe`
    /// is called with each command for the store.
    pub fn run(&mut self, mut observe: impl FnMut(&Command)) -> Vec<u8> {
        let mut received = Vec::new();
        loop {
            let command = self.client.next_command(&Node);
            let is_idle = command.is_none() && self.client.output().is_empty();
            received.append(self.client.output());
            if let Some(command) = command {
                observe(&command);
                self.client.finish(Ok(self.store.apply(&command)));
            } else if is_idle {
                return received;
            }
        }
    }
}
