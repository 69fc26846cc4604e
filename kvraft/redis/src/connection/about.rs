//! Commands that describe the server and the connection.

use super::Connection;
use crate::errors::{
    NO_SUCH_DATABASE, NOT_AN_INTEGER, SYNTAX_ERROR, too_long_pattern, wrong_arity,
};
use crate::glob::Pattern;
use crate::shared::Client;
use kvraft::slots::slot_of;
use replicated::host::{NodeInfo, inspector};
use replicated::resp::{Arguments, parse_integer};
use std::collections::BTreeSet;
use std::fmt::Write;

/// The maximum length of a connection's name. The server keeps it as long as the client is
/// connected.
const MAX_NAME: usize = 1 << 10;

/// It begins with the words of Redis, by which libraries recognise a server for ordinary clients.
const NO_CLUSTER: &str = "ERR This instance has cluster support disabled: every server takes every \
    command, and passes it to the group that has its keys. Use an ordinary client, with the \
    address of any server";

const ONLY_ONE_GROUP: &str = "ERR this store has several groups, and a backup of this server would \
    lack the keys of the others. Use 'kvraft backup' of version 0.3.0 or later";

impl Connection {
    pub(crate) fn cluster(&mut self, arguments: Arguments<'_>) {
        match arguments.len() {
            3 if arguments[1].eq_ignore_ascii_case(b"keyslot") => {
                self.writer.count(slot_of(&arguments[2]).into());
            }
            _ => self.writer.error(NO_CLUSTER),
        }
    }

    pub(crate) fn link(&mut self, node: &dyn NodeInfo) {
        if node.link() {
            self.writer.status("OK");
        } else {
            self.writer.error("ERR this server can't be part of a store with several groups");
        }
    }

    pub(crate) fn ping(&mut self, arguments: Arguments<'_>) {
        match arguments.len() {
            1 => self.writer.status("PONG"),
            2 => self.writer.bulk(&arguments[1]),
            _ => self.writer.error(&wrong_arity(b"ping")),
        }
    }

    pub(crate) fn select(&mut self, arguments: Arguments<'_>) {
        match parse_integer(&arguments[1]) {
            Some(0) => self.writer.status("OK"),
            Some(_) => self.writer.error(NO_SUCH_DATABASE),
            None => self.writer.error(NOT_AN_INTEGER),
        }
    }

    /// Answers with a part of the saved state, unless the client would take it for all groups.
    pub(crate) fn snapshot_part(&mut self, arguments: Arguments<'_>, node: &dyn NodeInfo) {
        match arguments.get(3) {
            Some(option) if arguments.len() > 4 || !option.eq_ignore_ascii_case(b"group") => {
                return self.writer.error(SYNTAX_ERROR);
            }
            None if self.shared.has_groups() => return self.writer.error(ONLY_ONE_GROUP),
            _ => {}
        }
        inspector::snapshot_part(arguments, node, &mut self.writer);
    }

    /// Answers as a primary without replicas, because clients can send any command to any server.
    pub(crate) fn role(&mut self, node: &dyn NodeInfo) {
        self.writer.array(3);
        self.writer.bulk(b"master");
        self.writer.count(node.writes().unwrap_or(0) as usize);
        self.writer.array(0);
    }

    pub(crate) fn config(&mut self, arguments: Arguments<'_>) {
        let max_value = self.shared.limits().value.to_string();
        // Tools such as `redis-benchmark` ask for some of these.
        let settings = [
            ("appendfsync", "always"),
            ("appendonly", "yes"),
            ("databases", "1"),
            ("maxmemory-policy", "noeviction"),
            ("proto-max-bulk-len", &max_value),
            ("save", ""),
        ];
        let lower_case = |argument: &[u8]| Pattern::new(&argument.to_ascii_lowercase());
        let patterns = arguments.from(2).map(|argument| Some((argument, lower_case(argument)?)));
        let Some(patterns) = patterns.collect::<Option<Vec<_>>>() else {
            return self.writer.error(&too_long_pattern());
        };
        let found = settings.iter().filter_map(|&(name, value)| {
            let name = name.as_bytes();
            let (argument, _) = patterns.iter().find(|(_, pattern)| pattern.matches(name))?;
            // As in Redis, a name in the answer has the letter case that the client has sent.
            let is_name = !argument.iter().any(|byte| b"*?[".contains(byte));
            Some((if is_name { argument } else { name }, value))
        });
        let found: Vec<_> = found.collect();
        self.writer.map(found.len());
        for (name, value) in found {
            self.writer.bulk(name);
            self.writer.bulk(value.as_bytes());
        }
    }

    pub(crate) fn get_name(&mut self) {
        match self.shared.clients.borrow().get(&self.id) {
            Some(client) if !client.name.is_empty() => self.writer.bulk(&client.name),
            _ => self.writer.null(),
        }
    }

    pub(crate) fn rename(&mut self, name: &[u8]) {
        if self.check_name(name) {
            self.set_name(name);
            self.writer.status("OK");
        }
    }

    /// This server never removes keys or clients to save memory, so there is nothing to change.
    pub(crate) fn ignore_switch(&mut self, arguments: Arguments<'_>, _: &dyn NodeInfo) {
        match arguments[2].to_ascii_lowercase().as_slice() {
            b"on" | b"off" => self.writer.status("OK"),
            _ => self.writer.error(SYNTAX_ERROR),
        }
    }

    pub(crate) fn set_name(&self, name: &[u8]) {
        self.shared.change_client(self.id, |client| client.name = name.to_vec());
    }

    /// CLIENT LIST [TYPE type] [ID id ...]
    pub(crate) fn list_clients(&mut self, arguments: Arguments<'_>) {
        let option = arguments.get(2).map(<[u8]>::to_ascii_lowercase);
        let text = match (option.as_deref(), arguments.len()) {
            (None, _) => self.describe_clients(|_, _| true),
            (Some(b"type"), 4) => {
                let kind = arguments[3].to_ascii_lowercase();
                if !matches!(&kind[..], b"normal" | b"pubsub" | b"master" | b"replica" | b"slave") {
                    return self.writer.error("ERR Unknown client type: use normal or pubsub");
                }
                self.describe_clients(|_, client| {
                    kind == if client.is_subscribed() { b"pubsub" } else { b"normal" }
                })
            }
            (Some(b"id"), 4..) => {
                let parse = |id| usize::try_from(parse_integer(id)?).ok();
                let ids: BTreeSet<usize> = arguments.from(3).filter_map(parse).collect();
                self.describe_clients(|id, _| ids.contains(&id))
            }
            _ => return self.writer.error(SYNTAX_ERROR),
        };
        self.writer.text(&text);
    }

    /// CLIENT INFO
    pub(crate) fn describe_self(&mut self) {
        self.writer.text(&self.describe_clients(|id, _| id == self.id));
    }

    /// Returns a line for each of these connections.
    fn describe_clients(&self, is_wanted: impl Fn(usize, &Client) -> bool) -> String {
        // The server doesn't keep these figures, but redis-py up to version 5 fails without them.
        const UNCOUNTED: &str = "multi=-1 qbuf=0 qbuf-free=0 argv-mem=0 obl=0 oll=0";
        let mut text = String::new();
        for (id, client) in &*self.shared.clients.borrow() {
            if is_wanted(*id, client) {
                let Client { address, name, library, subscriptions, unsent } = client;
                let flags = if client.is_subscribed() { 'P' } else { 'N' };
                let channels = subscriptions.channels + subscriptions.shard_channels;
                let patterns = subscriptions.patterns;
                let address = address.map(|it| it.to_string()).unwrap_or_default();
                let [name, library, version] =
                    [name, &library[0], &library[1]].map(|it| String::from_utf8_lossy(it));
                let _ = writeln!(
                    text,
                    "id={id} addr={address} name={name} flags={flags} db=0 age=0 idle=0 \
                     sub={channels} psub={patterns} {UNCOUNTED} omem={unsent} tot-mem={unsent} \
                     user=default lib-name={library} lib-ver={version}"
                );
            }
        }
        text
    }

    /// Keeps the name and the version of the client's library for `CLIENT LIST`.
    pub(crate) fn set_info(&mut self, option: &[u8], value: &[u8]) {
        let name = String::from_utf8_lossy(option);
        if !matches!(option.to_ascii_lowercase().as_slice(), b"lib-name" | b"lib-ver") {
            self.writer.error(&format!("ERR Unrecognized option '{name}'"));
        } else if value.len() > MAX_NAME {
            self.writer.error(&format!("ERR {name} is too long: the limit is {MAX_NAME} bytes"));
        } else if value.iter().all(u8::is_ascii_graphic) {
            let which = usize::from(option.eq_ignore_ascii_case(b"lib-ver"));
            self.shared.change_client(self.id, |it| it.library[which] = value.to_vec());
            self.writer.status("OK");
        } else {
            let why = "cannot contain spaces, newlines or special characters.";
            self.writer.error(&format!("ERR {name} {why}"));
        }
    }

    /// Returns whether this can be the name of a connection. If not, writes an error.
    pub(crate) fn check_name(&mut self, name: &[u8]) -> bool {
        let error = if name.len() > MAX_NAME {
            format!("ERR the name has {} bytes, but the limit is {MAX_NAME}", name.len())
        } else if !name.iter().all(u8::is_ascii_graphic) {
            "ERR Client names cannot contain spaces, newlines or special characters.".into()
        } else {
            return true;
        };
        self.writer.error(&error);
        false
    }
}
