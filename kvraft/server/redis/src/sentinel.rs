//! What a server remembers of the clients that take it for a Sentinel.
//!
//! Such a client asks any server for the address of its master, which is usually the leader. It
//! asks again when its connection breaks.

mod choice;
mod replies;

pub(crate) use choice::{Choice, Report};
pub(crate) use replies::{Question, other_voters};

use crate::errors::shown;
use choice::Reports;
use kvraft_host::host_and_port;
use kvraft_host::resp::Arguments;
use labrpc::Instant;
use std::collections::{BTreeMap, BTreeSet};
use std::mem;
use std::time::Duration;

/// The channel on which a Sentinel announces a new master.
pub(crate) const SWITCH_MASTER: &str = "+switch-master";

/// The channel on which it says that the old master is down. node-redis listens only for this.
pub(crate) const MASTER_DOWN: &str = "+sdown";

/// The channels and patterns with which libraries hear of a failover.
pub(crate) const FAILOVER_TOPICS: [&[u8]; 3] =
    [SWITCH_MASTER.as_bytes(), MASTER_DOWN.as_bytes(), b"[-+]sdown"];

/// The name of the master, unless the operator gives others.
const DEFAULT_NAME: &str = "mymaster";

/// A server that was full gets no new clients for this long. Otherwise the master could change
/// with each client that leaves.
const FULL_PAUSE: Duration = Duration::from_secs(10);

#[derive(Default)]
pub(crate) struct Sentinel {
    /// The names of the master. Only the operator adds any, because all lead to the same keys.
    pub names: BTreeSet<String>,
    /// Whether the log says that a client has asked for another name.
    has_warned: bool,
    /// Whether a client has asked this server, or was sent here by another one.
    pub is_used: bool,
    /// The number of the server to name, from 1. `None` while clients should wait.
    pub master: Option<usize>,
    /// The number of this server, from 0.
    pub me: u16,
    /// Whether this server can't serve clients, although it may have room for them.
    pub is_unable: bool,
    pub max_clients: Option<usize>,
    full_at: Option<Instant>,
    pub own_port: Option<u16>,
    pub clients_at_port: usize,
    /// The Sentinel port of each server that has reported.
    ports: BTreeMap<usize, Option<u16>>,
    /// The servers whose reports the latest choice had.
    pub alive: Vec<usize>,
    pub reports: Reports,
}

impl Sentinel {
    pub(crate) fn new() -> Self {
        Self { names: [DEFAULT_NAME.into()].into(), ..Self::default() }
    }

    /// Returns the condition of this server, which has this many connections at both ports.
    pub(crate) fn report(&mut self, connections: usize, now: Instant) -> Report {
        if self.max_clients.is_some_and(|max| connections - self.clients_at_port >= max) {
            self.full_at = Some(now);
        }
        let has_room = self.full_at.is_none_or(|at| now >= at + FULL_PAUSE);
        Report {
            server: usize::from(self.me) + 1,
            takes_clients: has_room && !self.is_unable,
            sentinel_port: self.own_port,
        }
    }

    /// Takes the encoded [`Report`] of a follower, and returns this leader's encoded [`Choice`].
    /// Servers up to version 0.8.0 append names to a report, which are ignored.
    pub(crate) fn on_report(&mut self, report: &[u8], connections: usize, now: Instant) -> Vec<u8> {
        self.is_used = true;
        if let Ok((report, _)) = labgob::decode_prefix(report) {
            self.reports.add(report, now);
        }
        let own = self.report(connections, now);
        labgob::encode(&self.reports.choose(own, now))
    }

    /// Learns the ports of the other servers from a choice, and returns its master.
    pub(crate) fn follow(&mut self, choice: &Choice) -> usize {
        self.ports.extend(choice.reports.iter().map(|it| (it.server, it.sentinel_port)));
        self.alive = choice.reports.iter().map(|it| it.server).collect();
        choice.master
    }

    /// Returns whether the master has this name. Logs the first name that it doesn't have.
    pub(crate) fn check_name(&mut self, name: &[u8]) -> bool {
        let is_known = self.names.iter().any(|it| it.as_bytes() == name);
        if !is_known && !mem::replace(&mut self.has_warned, true) {
            log::warn!(
                "a client has asked for the unknown master '{}'. Correct its settings, or add \
                 the name to --master-names",
                shown(name).escape_debug()
            );
        }
        is_known
    }
}

/// Returns the host and the port of a server as Sentinel writes them: IPv6 has no brackets.
pub(crate) fn ip_and_port(address: &str) -> [String; 2] {
    let (host, port) = host_and_port(address).unwrap_or((address, 0));
    [host.trim_matches(['[', ']']).into(), port.to_string()]
}

/// Returns whether a command subscribes only to what a Sentinel announces. Its client selects no
/// database.
pub(crate) fn is_for_sentinel(arguments: Arguments<'_>) -> bool {
    let beginnings: [&[u8]; 4] = [b"+", b"-", b"[-+]", b"switch-master"];
    let is_event = |name: &[u8]| beginnings.iter().any(|it| name.starts_with(it));
    arguments.from(1).all(is_event) && arguments.from(1).any(|it| FAILOVER_TOPICS.contains(&it))
}
