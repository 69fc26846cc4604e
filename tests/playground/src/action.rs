//! What one click does, and its text.

use labrpc::NodeId;
use std::fmt;

/// The names of the clients.
pub(crate) const CLIENTS: [&str; 2] = ["A", "B"];

/// The longest key or value.
const MAX_TEXT: usize = 12;

/// Something that a person or a story does to a cluster. If it makes no sense at its time, it changes nothing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Action {
    Crash(NodeId),
    Restart(NodeId),
    Pause(NodeId),
    Resume(NodeId),
    /// Fires the election timer.
    Timeout(NodeId),
    /// Cuts a link in both directions.
    Cut(NodeId, NodeId),
    /// Cuts a link in one direction.
    Drop(NodeId, NodeId),
    Mend(NodeId, NodeId),
    /// Mends all links.
    Heal,
    /// Lets a client give up its operation, and begin a put, or a get if there is no value.
    Ask {
        client: usize,
        key: String,
        value: Option<String>,
        only: Option<NodeId>,
    },
    /// Lets a client give up its operation.
    Cancel(usize),
    /// Lets all groups join the sharded store.
    Join,
    Move {
        shard: u16,
        group: u64,
    },
}

impl Action {
    /// Parses the words of an action in a cluster with this number of servers.
    pub(crate) fn parse(words: &[&str], servers: usize) -> Result<Self, String> {
        let server = |word: &str| {
            let number = word.strip_prefix('n').and_then(|it| it.parse::<u16>().ok());
            let number = number.filter(|it| usize::from(*it) < servers);
            number.map(NodeId::new).ok_or(format!("the servers are n0 to n{}", servers - 1))
        };
        let link = |make: fn(NodeId, NodeId) -> Self, a, b| match (server(a)?, server(b)?) {
            (a, b) if a == b => Err("a link needs two servers".to_string()),
            (a, b) => Ok(make(a, b)),
        };
        let ask = |name, key, value: Option<&str>, only: &[&str]| {
            let (client, key, value) = (client(name)?, text(key)?, value.map(text).transpose()?);
            let only = only.first().map(|it| server(it)).transpose()?;
            Ok(Self::Ask { client, key, value, only })
        };
        match *words {
            ["crash", node] => server(node).map(Self::Crash),
            ["restart", node] => server(node).map(Self::Restart),
            ["pause", node] => server(node).map(Self::Pause),
            ["resume", node] => server(node).map(Self::Resume),
            ["timeout", node] => server(node).map(Self::Timeout),
            ["cut", a, b] => link(Self::Cut, a, b),
            ["drop", a, b] => link(Self::Drop, a, b),
            ["mend", a, b] => link(Self::Mend, a, b),
            ["heal"] => Ok(Self::Heal),
            ["put", name, key, value, ref only @ ..] if only.len() < 2 => {
                ask(name, key, Some(value), only)
            }
            ["get", name, key, ref only @ ..] if only.len() < 2 => ask(name, key, None, only),
            ["cancel", name] => client(name).map(Self::Cancel),
            ["join"] => Ok(Self::Join),
            ["move", shard, group] => match (shard.parse(), group.parse()) {
                (Ok(shard), Ok(group)) => Ok(Self::Move { shard, group }),
                _ => Err("expected the numbers of a shard and a group, as in `move 0 2`".into()),
            },
            _ => Err("expected an action such as `crash n0`, `cut n0 n1` or `put A x 1`".into()),
        }
    }
}

fn client(name: &str) -> Result<usize, String> {
    CLIENTS
        .iter()
        .position(|it| *it == name)
        .ok_or(format!("the clients are {}", CLIENTS.join(" and ")))
}

/// Checks a key or a value. It must need no escapes in a link, a shell or a Rust string.
fn text(word: &str) -> Result<String, String> {
    if word.len() <= MAX_TEXT
        && word.bytes().all(|it| it.is_ascii_alphanumeric() || it == b'_' || it == b'-')
    {
        return Ok(word.into());
    }
    Err(format!("keys and values have at most {MAX_TEXT} of the characters a-z, A-Z, 0-9, - and _"))
}

impl fmt::Display for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Crash(node) => write!(f, "crash {node}"),
            Self::Restart(node) => write!(f, "restart {node}"),
            Self::Pause(node) => write!(f, "pause {node}"),
            Self::Resume(node) => write!(f, "resume {node}"),
            Self::Timeout(node) => write!(f, "timeout {node}"),
            Self::Cut(a, b) => write!(f, "cut {a} {b}"),
            Self::Drop(a, b) => write!(f, "drop {a} {b}"),
            Self::Mend(a, b) => write!(f, "mend {a} {b}"),
            Self::Heal => write!(f, "heal"),
            Self::Ask { client, key, value, only } => {
                match value {
                    Some(value) => write!(f, "put {} {key} {value}", CLIENTS[*client]),
                    None => write!(f, "get {} {key}", CLIENTS[*client]),
                }?;
                only.map_or(Ok(()), |server| write!(f, " {server}"))
            }
            Self::Cancel(client) => write!(f, "cancel {}", CLIENTS[*client]),
            Self::Join => write!(f, "join"),
            Self::Move { shard, group } => write!(f, "move {shard} {group}"),
        }
    }
}
