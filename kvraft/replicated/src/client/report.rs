//! What a server says about itself and its cluster.

use kvraft_host::host_and_port;
use kvraft_resp::Value;
use kvraft_rsm::SessionId;
use labrpc::Instant;

/// The replies to `INFO raft groups` and `SESSION`.
pub struct ServerReport {
    pub asked_at: Instant,
    pub cluster: u64,
    /// The addresses of its cluster.
    members: Vec<String>,
    pub group: Option<String>,
    /// The servers of all groups of its store, as `group=address`. Version 0.5.0 names none.
    group_servers: Vec<String>,
    pub term: u64,
    pub leads: bool,
    /// How many writes it knows of.
    pub writes: u64,
    /// Why it can't serve calls now.
    pub trouble: Option<&'static str>,
}

impl ServerReport {
    /// Returns `None` if the replies aren't those of a server of this workspace.
    pub fn parse(info: &Value, session: &Value, asked_at: Instant) -> Option<Self> {
        let lines = info.as_str()?.lines();
        let fields: Vec<_> = lines.filter_map(|line| line.split_once(':')).collect();
        let field = |name: &str| fields.iter().find(|it| it.0 == name).map(|it| it.1);
        let number = |name| field(name)?.parse::<u64>().ok();
        let list = |name| field(name).unwrap_or_default().split(',');
        let session = session.as_str().and_then(|it| it.parse::<SessionId>().ok());
        let leader = number("leader_id")?;
        let trouble = if number("removed") == Some(1) || number("stopped") == Some(1) {
            Some("it takes no part in its cluster any more")
        } else if leader == 0 {
            Some("it hears no leader")
        } else if session.is_none() {
            Some("it has no data yet")
        } else {
            None
        };
        let members = list("members").filter_map(|it| Some(it.split_once('=')?.1));
        Some(Self {
            asked_at,
            cluster: number("cluster_id")?,
            members: members.map(String::from).collect(),
            group: field("group_id").map(String::from),
            group_servers: list("group_servers").map(String::from).collect(),
            term: number("term")?,
            leads: leader == number("server_id")?,
            writes: session.map_or(0, |it| it.since),
            trouble,
        })
    }

    fn group_servers(&self) -> impl Iterator<Item = (&str, &str)> {
        self.group_servers.iter().filter_map(|it| it.split_once('='))
    }

    /// Returns the addresses of its cluster, and those of the other groups.
    pub fn addresses(&self) -> impl Iterator<Item = &str> {
        let of_groups = self.group_servers().map(|(_, address)| address);
        let all = self.members.iter().map(String::as_str).chain(of_groups);
        all.filter(|it| host_and_port(it).is_ok())
    }

    /// Returns whether another server belongs to the same cluster, or to the same store. The name
    /// of its group isn't enough, because a restored copy has it too.
    pub fn vouches_for(&self, other: &Self) -> bool {
        let names_other = |(group, address): (&str, &str)| {
            other.group.as_deref() == Some(group) && other.members.iter().any(|it| it == address)
        };
        self.cluster == other.cluster
            || self.group != other.group && self.group_servers().any(names_other)
    }
}
