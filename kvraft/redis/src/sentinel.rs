//! What a server remembers of the clients that take it for a Sentinel.
//!
//! Such a client asks any server for the address of its master, which is usually the leader. It
//! asks again when its connection breaks.

mod choice;
mod replies;

pub use choice::{Choice, Report};
pub use replies::{Question, other_voters};

use choice::Reports;
use kvraft_host::host_and_port;
use kvraft_resp::Arguments;
use labrpc::Instant;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The channel on which a Sentinel announces a new master.
pub const SWITCH_MASTER: &str = "+switch-master";

/// The channel on which it says that the old master is down. node-redis listens only for this.
pub const MASTER_DOWN: &str = "+sdown";

/// The channels and patterns with which libraries hear of a failover.
pub const FAILOVER_TOPICS: [&[u8]; 3] =
    [SWITCH_MASTER.as_bytes(), MASTER_DOWN.as_bytes(), b"[-+]sdown"];

/// A server that was full gets no new clients for this long. Otherwise the master could change
/// with each client that leaves.
const FULL_PAUSE: Duration = Duration::from_secs(10);

/// How many names a server learns from its clients, and how long each can be.
const MAX_NAMES: usize = 1_000;
const MAX_NAME_BYTES: usize = 256;

/// With this many names, a server learns no more from clients that haven't logged in.
const MAX_NAMES_WITHOUT_LOGIN: usize = 100;

#[derive(Default)]
pub struct Sentinel {
    /// The names that `SENTINEL MASTERS` lists. Any other name means the same cluster.
    pub names: BTreeSet<String>,
    /// The names for which clients have asked any server.
    pub learned: BTreeSet<String>,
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
    /// Returns the condition of this server, which has this many connections at both ports.
    pub fn report(&mut self, connections: usize, now: Instant) -> Report {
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
    /// If the learned names follow the report, they follow the choice too.
    pub fn on_report(&mut self, report: &[u8], connections: usize, now: Instant) -> Vec<u8> {
        self.is_used = true;
        let mut own_names = Vec::new();
        if let Ok((report, names)) = labgob::decode_prefix(report) {
            self.reports.add(report, now);
            if !names.is_empty() {
                self.learn_all(names);
                own_names = labgob::encode(&self.learned);
            }
        }
        let own = self.report(connections, now);
        [labgob::encode(&self.reports.choose(own, now)), own_names].concat()
    }

    /// Learns the ports of the other servers from a choice, and returns its master.
    pub fn follow(&mut self, choice: &Choice) -> usize {
        self.ports.extend(choice.reports.iter().map(|it| (it.server, it.sentinel_port)));
        self.alive = choice.reports.iter().map(|it| it.server).collect();
        choice.master
    }

    /// Remembers the name that a client has for its master, to announce changes under it. Returns
    /// false if that is impossible, so that the client would miss a failover.
    pub fn learn(&mut self, name: &[u8], has_logged_in: bool) -> bool {
        let Ok(name) = str::from_utf8(name) else { return false };
        let limit = if has_logged_in { MAX_NAMES } else { MAX_NAMES_WITHOUT_LOGIN };
        // Clients split an announcement at its spaces.
        let is_word = (1..=MAX_NAME_BYTES).contains(&name.len())
            && !name.contains(|it: char| it.is_whitespace() || it.is_control());
        if is_word && self.learned.len() < limit {
            self.learned.insert(name.into());
        }
        self.names.contains(name) || self.learned.contains(name)
    }

    /// Learns the encoded names of another server. A client asks one server for its master, but
    /// must hear from the others if that one fails.
    pub fn learn_all(&mut self, names: &[u8]) {
        for name in labgob::decode::<BTreeSet<String>>(names).unwrap_or_default() {
            self.learn(name.as_bytes(), true);
        }
    }
}

/// Returns the host and the port of a server as Sentinel writes them: IPv6 has no brackets.
pub fn ip_and_port(address: &str) -> [String; 2] {
    let (host, port) = host_and_port(address).unwrap_or((address, 0));
    [host.trim_matches(['[', ']']).into(), port.to_string()]
}

/// Returns whether a command subscribes only to what a Sentinel announces. Its client selects no
/// database.
pub fn is_for_sentinel(arguments: Arguments<'_>) -> bool {
    let beginnings: [&[u8]; 4] = [b"+", b"-", b"[-+]", b"switch-master"];
    let is_event = |name: &[u8]| beginnings.iter().any(|it| name.starts_with(it));
    arguments.from(1).all(is_event) && arguments.from(1).any(|it| FAILOVER_TOPICS.contains(&it))
}
