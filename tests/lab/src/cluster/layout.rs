//! Which servers a cluster has.

use labrpc::NodeId;
use shardmaster::Gid;

/// How many servers share one log.
const REPLICAS: u16 = 3;

/// The groups of a sharded cluster. The scenarios use the same IDs.
pub(crate) const GROUPS: [Gid; 3] = [Gid::new(100), Gid::new(101), Gid::new(102)];

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Layout {
    /// Lab 3: the [`first_servers`] alone.
    Single,
    /// Lab 4B: the [`first_servers`] are the master, and the servers of the [`GROUPS`] follow.
    Sharded,
}

impl Layout {
    pub(crate) fn lab(self) -> &'static str {
        match self {
            Self::Single => "lab 3",
            Self::Sharded => "lab 4B",
        }
    }

    /// Returns the argument of `lab fuzz` for this lab.
    pub(crate) fn fuzzed_system(self) -> &'static str {
        match self {
            Self::Single => "kv",
            Self::Sharded => "shardkv",
        }
    }

    pub(crate) fn default_port(self) -> &'static str {
        match self {
            Self::Single => "6400",
            Self::Sharded => "6600",
        }
    }

    pub(crate) fn servers(self) -> u16 {
        match self {
            Self::Single => REPLICAS,
            Self::Sharded => REPLICAS * (1 + GROUPS.len() as u16),
        }
    }

    /// Returns the number of ports. Each server has one for clients, and one for other servers.
    pub(crate) fn ports(self) -> u16 {
        2 * self.servers()
    }

    /// Returns the server in whose process a server or a clerk runs.
    pub(crate) fn host_of(self, node: NodeId) -> NodeId {
        NodeId::new(node.index() as u16 % self.servers())
    }

    /// Returns the group of a node, if the node is a server of one of the [`GROUPS`].
    pub(crate) fn group_of(self, node: NodeId) -> Option<Gid> {
        match self {
            Self::Single => None,
            Self::Sharded => GROUPS.into_iter().find(|gid| servers_of(*gid).contains(&node)),
        }
    }

    /// Returns what messages call a server.
    pub(crate) fn name(self, server: NodeId) -> String {
        match (self, self.group_of(server)) {
            (Self::Single, _) => server.to_string(),
            (Self::Sharded, None) => format!("{server} (master)"),
            (Self::Sharded, Some(gid)) => format!("{server} (group {})", gid.get()),
        }
    }
}

/// Returns the servers that a new clerk knows.
pub(crate) fn first_servers() -> Vec<NodeId> {
    (0..REPLICAS).map(NodeId::new).collect()
}

/// Returns the servers of one of the [`GROUPS`].
pub(crate) fn servers_of(gid: Gid) -> Vec<NodeId> {
    let place = GROUPS.iter().position(|it| *it == gid).expect("the cluster has this group");
    let first = REPLICAS * (1 + place as u16);
    (first..first + REPLICAS).map(NodeId::new).collect()
}
