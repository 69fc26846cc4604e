//! The servers that a command asks, and the options by which all commands name them.

use crate::access::Access;
use crate::admin::client::{Answer, Client, DEFAULT_SERVERS, Info, State};
use crate::admin::one_store;
use crate::cli::admin::operator;
use crate::serve::words;
use kvraft_host::host_and_port;
use std::time::Duration;

#[derive(clap::Args)]
pub(crate) struct Addresses {
    /// Addresses of servers of the cluster, or of any group of its store. Name several, in case one
    /// fails
    #[arg(long, visible_alias = "store", value_name = "HOST:PORT,…", value_delimiter = ',')]
    #[arg(value_parser = parse_addresses, default_values = DEFAULT_SERVERS)]
    cluster: Vec<String>,
}

impl Addresses {
    pub(crate) fn list(&self) -> Vec<String> {
        words(&self.cluster)
    }
}

/// Checks the text between two commas. It may be empty, or have several addresses with spaces.
pub(crate) fn parse_addresses(text: &str) -> Result<String, String> {
    text.split_whitespace().try_for_each(|it| host_and_port(it).map(drop))?;
    Ok(text.into())
}

#[derive(clap::Args, Clone, Copy)]
pub(crate) struct Timeout {
    /// Give up after waiting for this time, as for servers that are busy, frozen or in an election
    #[arg(id = "wait_time", long = "wait", visible_alias = "timeout", value_name = "TIME")]
    #[arg(default_value = "30s", value_parser = labrpc::parse_time_option)]
    pub time: Duration,
}

/// The servers of a command that also takes their addresses as its last arguments.
#[derive(clap::Args)]
pub(crate) struct Servers {
    /// Addresses of all servers, in place of --cluster
    #[arg(value_name = "HOST:PORT", value_delimiter = ',', value_parser = parse_addresses)]
    #[arg(conflicts_with = "cluster")]
    named: Vec<String>,
    #[command(flatten)]
    option: Addresses,
    #[command(flatten)]
    pub access: Access,
}

impl Servers {
    pub(crate) fn new(cluster: Vec<String>, access: Access) -> Self {
        Self { named: Vec::new(), option: Addresses { cluster }, access }
    }

    fn addresses(&self) -> Vec<String> {
        if self.named.is_empty() { self.option.list() } else { words(&self.named) }
    }

    /// Connects to each server in turn, and asks for its state. Returns each address with the
    /// result.
    ///
    /// # Errors
    /// If the password can't be read.
    pub(crate) fn ask(&self) -> Result<impl Iterator<Item = (String, Answer)>, String> {
        let operator = operator(&self.access)?;
        let ask = move |server: String| {
            let answer = operator.ask(&server);
            (server, answer)
        };
        Ok(self.addresses().into_iter().map(ask))
    }

    /// Asks all servers for their states, at the same time.
    pub(crate) fn states(&self) -> Result<Vec<State>, String> {
        Ok(operator(&self.access)?.states(&self.addresses()))
    }

    /// Asks all servers for their states, at the same time, and calls a function with each answer.
    pub(crate) fn each<T: Send>(
        &self,
        then: impl Fn(Answer) -> T + Sync,
    ) -> Result<Vec<(String, T)>, String> {
        Ok(operator(&self.access)?.each(&self.addresses(), then))
    }

    /// Asks the leader for its state. `info` is the state of a server, which names the leader.
    pub(crate) fn ask_leader(&self, info: &Info) -> Option<(Info, Client)> {
        let leader = info.get("leader_address").filter(|it| !it.is_empty())?;
        let answer = operator(&self.access).ok()?.ask(leader).ok()?;
        one_store::is_same_cluster(info, &answer.0).then_some(answer)
    }

    pub(crate) fn compare<'a>(
        &self,
        answers: impl Iterator<Item = (&'a String, &'a Info)>,
    ) -> Result<(), String> {
        one_store::compare(&operator(&self.access)?, &self.addresses(), answers)
    }
}
