//! The servers that a command such as `kvraft status` asks.

pub use kvraft_server::admin::client::*;
pub use kvraft_server::admin::one_store::{is_same_cluster, members};

use crate::admin::operator;
use kvraft_server::access::Access;
use kvraft_server::admin::one_store;
use kvraft_server::serve::words;

/// The servers that a command asks.
#[derive(clap::Args)]
pub struct Servers {
    /// Addresses of all servers
    #[arg(value_name = "HOST:PORT", value_delimiter = ',', default_values = DEFAULT_SERVERS)]
    named: Vec<String>,
    /// The same, as other commands name them
    #[arg(
        long,
        value_name = "HOST:PORT,…",
        value_delimiter = ',',
        conflicts_with = "named",
        hide = true
    )]
    store: Vec<String>,
    #[command(flatten)]
    pub access: Access,
}

impl Servers {
    pub fn new(servers: Vec<String>, access: Access) -> Self {
        Self { named: servers, store: Vec::new(), access }
    }

    fn addresses(&self) -> Vec<String> {
        words(if self.store.is_empty() { &self.named } else { &self.store })
    }

    /// Connects to each server in turn, and asks for its state. Returns each address with the
    /// result.
    ///
    /// # Errors
    /// If the password can't be read.
    pub fn ask(&self) -> Result<impl Iterator<Item = (String, Answer)>, String> {
        let operator = operator(&self.access)?;
        let ask = move |server: String| {
            let answer = operator.ask(&server);
            (server, answer)
        };
        Ok(self.addresses().into_iter().map(ask))
    }

    /// Asks all servers for their states, at the same time.
    pub fn states(&self) -> Result<Vec<State>, String> {
        Ok(operator(&self.access)?.states(&self.addresses()))
    }

    /// Asks all servers for their states, at the same time, and calls a function with each answer.
    pub fn each<T: Send>(
        &self,
        then: impl Fn(Answer) -> T + Sync,
    ) -> Result<Vec<(String, T)>, String> {
        Ok(operator(&self.access)?.each(&self.addresses(), then))
    }

    /// Asks the leader for its state. `info` is the state of a server, which names the leader.
    pub fn ask_leader(&self, info: &Info) -> Option<(Info, Client)> {
        let leader = info.get("leader_address").filter(|it| !it.is_empty())?;
        let answer = operator(&self.access).ok()?.ask(leader).ok()?;
        is_same_cluster(info, &answer.0).then_some(answer)
    }

    pub fn check_one_store(&self) -> Result<(), String> {
        one_store::check(&operator(&self.access)?, &self.addresses())
    }

    pub fn compare<'a>(
        &self,
        answers: impl Iterator<Item = (&'a String, &'a Info)>,
    ) -> Result<(), String> {
        one_store::compare(&operator(&self.access)?, &self.addresses(), answers)
    }
}
