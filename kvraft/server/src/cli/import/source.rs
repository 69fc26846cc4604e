//! The connection to Redis, which only reads.

use super::address::Address;
use super::report::Report;
use super::tls;
use super::wire::{Command, Reply, command, exchange};
use crate::client::{Info, number};
use crate::output::warn;
use replicated::operator::client::{Client, ClientError};
use std::fmt::Display;
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_secs(60);

pub struct Source {
    address: Address,
    client: Client,
    has_answered: bool,
    /// Its state before the import. Empty if the user may not ask for it.
    before: Info,
}

impl Source {
    pub fn connect(address: Address) -> Result<Self, String> {
        let Address { server, user, password, database, has_tls } = &address;
        let client = if *has_tls {
            tls::connect(server, TIMEOUT).map_err(ClientError::Io)
        } else {
            Client::with_timeout(server, None, None, TIMEOUT)
        };
        let client =
            client.map_err(|error| format!("can't connect to the source {server}: {error}"))?;
        let variable = std::env::var_os("REDISCLI_AUTH").unwrap_or_default().into_encoded_bytes();
        let mut login =
            command!["AUTH", user, if password.is_empty() { &variable } else { password }];
        let has_password = !login[2].is_empty();
        login.retain(|word| !word.is_empty());
        let select = database.filter(|it| *it > 0).map(|it| command!["SELECT", it.to_string()]);
        let mut source = Self { address, client, has_answered: false, before: Info::new() };
        for command in has_password.then_some(login).into_iter().chain(select) {
            source.ask(command)?;
        }
        source.before = source.info()?;
        if source.before.contains_key("leader_id") {
            return Err(source.failure("it is a kvraft server. Name Redis first, and the cluster after --cluster. To copy a cluster, use 'kvraft backup'"));
        }
        if source.before.get("redis_mode").is_some_and(|it| it == "sentinel") {
            return Err(source.failure("it is a Sentinel, which has no keys. Name its master"));
        }
        Ok(source)
    }

    /// Returns the replies, which may be errors.
    pub fn pipeline(&mut self, commands: &[Command]) -> Result<Vec<Reply>, String> {
        let replies = exchange(&mut self.client, commands);
        self.has_answered |= replies.is_ok();
        replies.map_err(|error| {
            if tls::demands_certificate(&error) {
                self.failure(format_args!("{error}{}", tls::NEEDS_TUNNEL))
            } else {
                self.failure(error)
            }
        })
    }

    pub fn ask(&mut self, command: Command) -> Result<Reply, String> {
        let reply = self.pipeline(&[command])?.remove(0);
        reply.error().map(|error| self.failure(error)).map_or(Ok(reply), Err)
    }

    pub fn failure(&self, why: impl Display) -> String {
        let why = why.to_string();
        let advice = match why.split(' ').next() {
            Some("NOAUTH") => " Put its password into the variable REDISCLI_AUTH",
            Some("MOVED" | "ASK") => {
                ". Import each master of this Redis Cluster, while no slots move"
            }
            _ if !self.has_answered && !self.address.has_tls => ". If it uses TLS, write rediss://",
            _ => "",
        };
        format!("the source {}: {why}{advice}", self.address.server)
    }

    fn info(&mut self) -> Result<Info, String> {
        let reply = self.pipeline(&[command!["INFO"]])?.remove(0);
        match &reply {
            Reply::Error(error) if reply.code() == Some("NOAUTH") => Err(self.failure(error)),
            _ => Ok(reply.info()),
        }
    }

    /// Adds what a scan of one database can't have copied.
    pub fn add_warnings(&mut self, Report { warnings, .. }: &mut Report) -> Result<(), String> {
        let (after, before) = (self.info()?, &self.before);
        if after.is_empty() {
            warnings.push("The source refuses INFO, so it may have other databases, or may have been written to.".into());
        }
        for (name, figures) in &after {
            let other = name.strip_prefix("db").and_then(|it| it.parse::<u32>().ok());
            if let Some(other) = other.filter(|it| *it != self.address.database.unwrap_or(0)) {
                let keys = figures.split([',', '=']).nth(1).unwrap_or("?");
                let line = format!(
                    "left out: keys of database {other} (add /{other} to the source to copy them): {keys}"
                );
                if self.address.database.is_some() { warn(&line) } else { warnings.push(line) }
            }
        }
        if let Some(count @ 1..) = number(&after, "number_of_functions") {
            warnings.push(format!("left out: functions, which the store can't run: {count}"));
        }
        if number(&after, "cluster_enabled") == Some(1) {
            warnings.push(
                "left out: the keys of the other nodes of this Redis Cluster. Import each master"
                    .into(),
            );
        }
        if after.get("master_link_status").is_some_and(|it| it != "up") {
            warnings.push(
                "The source is a replica that has lost its master, so its keys may be out of date."
                    .into(),
            );
        }
        // Saving resets the count of changes.
        let has_saved =
            ["rdb_saves", "rdb_last_save_time"].iter().any(|it| before.get(*it) != after.get(*it));
        let changes = |info| number(info, "rdb_changes_since_last_save").unwrap_or(0);
        if changes(&after) != if has_saved { 0 } else { changes(before) } {
            warnings.push("The source was written to meanwhile, so the copy may miss or double data. Stop its clients, and import again into an empty cluster.".into());
        } else if has_saved {
            warn(
                "The source has saved its data meanwhile, which hides whether it was written to before that.",
            );
        }
        Ok(())
    }
}
