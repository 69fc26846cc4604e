//! Commands that describe the server.

use super::Connection;
use crate::errors::{SYNTAX_ERROR, too_long_pattern, wrong_arity};
use crate::glob::Pattern;
use crate::stats::{MAX_SLOW_COMMANDS, SLOW};
use kvraft_engine::slots::slot_of;
use kvraft_host::resp::{Arguments, parse_integer};
use kvraft_host::{NodeInfo, inspector};
use kvraft_store::{DATABASES, Policy};

/// It begins with the words of Redis, by which libraries recognise a server for ordinary clients.
const NO_CLUSTER: &str = "ERR This instance has cluster support disabled: every server takes every \
    command, and passes it to the group that has its keys. Use an ordinary client, with the \
    address of any server";

const ONLY_ONE_GROUP: &str = "ERR this store has several groups, and a backup of this server would \
    lack the keys of the others. Use 'kvraft backup'";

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

    /// Returns the policy of the selected database. Job queues warn if it can evict their keys.
    fn policy(&self) -> Policy {
        self.shared.selected_quota().map_or(Policy::NoEviction, |it| it.limit.policy)
    }

    pub(crate) fn info(&mut self, arguments: Arguments<'_>, node: &dyn NodeInfo) {
        let line = |policy: Policy| format!("\nmaxmemory_policy:{}", policy.name());
        let of_store = inspector::info(arguments, node);
        self.writer.text(&of_store.replace(&line(Policy::NoEviction), &line(self.policy())));
    }

    pub(crate) fn config(&mut self, arguments: Arguments<'_>, node: &dyn NodeInfo) {
        let databases = if self.has_databases(node) { DATABASES } else { 1 }.to_string();
        let (slow, max_slow) = (SLOW.as_micros().to_string(), MAX_SLOW_COMMANDS.to_string());
        let max_value = self.shared.limits().value.to_string();
        let memory = node.info(Some("memory"));
        let max_data = memory.lines().find_map(|line| line.strip_prefix("maxmemory:"));
        // Tools such as `redis-benchmark` ask for some of these.
        let settings = [
            ("appendfsync", "always"),
            ("appendonly", "yes"),
            ("databases", &databases),
            ("maxmemory", max_data.unwrap_or("0")),
            ("maxmemory-policy", self.policy().name()),
            ("proto-max-bulk-len", &max_value),
            ("save", ""),
            ("slowlog-log-slower-than", &slow),
            ("slowlog-max-len", &max_slow),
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

    /// `SLOWLOG GET [count]`
    pub(crate) fn slow_commands(&mut self, arguments: Arguments<'_>, _: &dyn NodeInfo) {
        let count = match arguments.get(2).map(parse_integer) {
            _ if arguments.len() > 3 => return self.writer.error(&wrong_arity(b"slowlog|get")),
            None => 10,
            Some(Some(-1)) => usize::MAX,
            Some(Some(count @ 0..)) => count as usize,
            Some(_) => return self.writer.error("ERR count should be greater than or equal to -1"),
        };
        self.shared.slow_log.borrow().write(count, &mut self.writer);
    }
}
