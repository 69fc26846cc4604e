//! What a server remembers of the clients that take it for a Sentinel.
//!
//! Such a client asks any server for the address of its master, and gets that of the leader. It
//! asks again when its connection breaks.

use replicated::host::host_and_port;
use replicated::resp::Arguments;
use std::collections::BTreeSet;

/// The channel on which a Sentinel announces a new master.
pub const SWITCH_MASTER: &str = "+switch-master";

/// How many names a server learns from its clients, and how long each can be.
const MAX_NAMES: usize = 100;
const MAX_NAME_BYTES: usize = 256;

#[derive(Default)]
pub struct Sentinel {
    /// The names that `SENTINEL MASTERS` lists. Any other name means the same cluster.
    pub names: BTreeSet<String>,
    /// Whether a client has asked this server, or was sent here by another one.
    pub is_used: bool,
    /// Whether this server has named the leader since it last told the leader of that.
    pub has_named_leader: bool,
}

impl Sentinel {
    /// Remembers the name that a client has for its master, to announce changes under it.
    pub fn learn(&mut self, name: &[u8]) {
        let is_word = name.len() <= MAX_NAME_BYTES && name.iter().all(u8::is_ascii_graphic);
        if is_word && !name.is_empty() && self.names.len() < MAX_NAMES {
            self.names.insert(String::from_utf8_lossy(name).into());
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
    let is_event = |channel: &[u8]| channel.starts_with(b"+") || channel.starts_with(b"-");
    arguments.from(1).all(is_event) && arguments.from(1).any(|it| it == SWITCH_MASTER.as_bytes())
}
