//! What a server says about itself and its cluster.

use super::route::GroupId;
use kvraft_engine::{MIN_SESSIONS, SessionId};
use kvraft_host::host_and_port;
use kvraft_host::resp::Value;
use raft::Members;

/// The memory for a reply to `INFO`, in bytes. It lists the servers of the plan, which the groups
/// send each other in one command of at most this size.
pub(crate) const MAX_INFO: usize = 16 << 20;

/// Further lines of `INFO` are ignored. A server sends far fewer.
const MAX_FIELDS: usize = 1_024;

/// A server gets no calls while it has more entries to apply, as after a restart. They could drop
/// sessions that are younger than its count of writes, and a new write would seem to be forgotten.
const MAX_UNAPPLIED: u64 = MIN_SESSIONS as u64 / 2;

/// The replies to `INFO raft groups` and `SESSION`.
pub(crate) struct ServerReport {
    pub cluster: u64,
    /// The addresses of its cluster.
    pub members: Vec<String>,
    /// `None` if its cluster is on its own.
    pub store: Option<StoreReport>,
    /// Changes with the reply to `ROUTES`. It is 0 without groups, and `None` for a `Replica`.
    pub routes_version: Option<u64>,
    pub term: u64,
    pub leads: bool,
    /// How many writes it knows of.
    pub writes: u64,
    /// Why it can't serve calls now.
    pub trouble: Option<&'static str>,
}

/// What a server knows of its store with groups.
pub(crate) struct StoreReport {
    pub id: u64,
    /// The group of the server.
    pub group: GroupId,
    pub plan_version: u64,
    /// The servers of all groups.
    pub servers: Vec<(GroupId, String)>,
    /// Whether database 0 is split over the groups.
    pub is_split: bool,
}

/// The lines of `INFO`.
struct Fields<'a>(Vec<(&'a str, &'a str)>);

impl<'a> Fields<'a> {
    fn text(&self, name: &str) -> Option<&'a str> {
        self.0.iter().find(|it| it.0 == name).map(|it| it.1)
    }

    fn number(&self, name: &str) -> Option<u64> {
        self.text(name)?.parse().ok()
    }

    /// Iterates over a list such as `1=db1:7001,2=db2:7001`.
    fn addresses(&self, name: &str) -> impl Iterator<Item = (&'a str, &'a str)> + use<'a> {
        let pairs = self.text(name).unwrap_or_default().split(',');
        pairs.filter_map(|it| it.split_once('=')).filter(|it| host_and_port(it.1).is_ok())
    }
}

impl StoreReport {
    fn parse(fields: &Fields<'_>) -> Option<Self> {
        let server = |(group, address): (_, &str)| Some((GroupId::parse(group)?, address.into()));
        Some(Self {
            id: fields.number("store_id")?,
            group: GroupId::parse(fields.text("group_id")?)?,
            plan_version: fields.number("plan_version")?,
            servers: fields.addresses("group_servers").filter_map(server).collect(),
            is_split: fields.text("database_0") != Some("whole"),
        })
    }

    /// Returns whether its plan has a group at one of these addresses. The name of the group isn't
    /// enough, because a restored copy has it too.
    fn names(&self, group: GroupId, addresses: &[String]) -> bool {
        self.servers.iter().any(|(of, address)| *of == group && addresses.contains(address))
    }
}

impl ServerReport {
    /// Returns `None` if the replies aren't those of a server of this workspace.
    pub(crate) fn parse(info: &Value, session: &Value) -> Option<Self> {
        let lines = info.as_str()?.lines().filter_map(|it| it.split_once(':'));
        let fields = Fields(lines.take(MAX_FIELDS).collect());
        let members = fields.addresses("members").take(Members::MAX_SERVERS);
        let count = |name| fields.number(name).unwrap_or(0);
        let session = session.as_str().and_then(|it| it.parse::<SessionId>().ok());
        let leader = fields.number("leader_id")?;
        let unapplied = count("last_index").saturating_sub(count("applied_index"));
        let trouble = if count("removed") == 1 || count("stopped") == 1 {
            Some("it takes no part in its cluster any more")
        } else if leader == 0 {
            Some("it hears no leader")
        } else if session.is_none() {
            Some("it has no data yet")
        } else if unapplied.saturating_add(count("catch_up_entries")) > MAX_UNAPPLIED {
            Some("it is still catching up with the log")
        } else {
            None
        };
        Some(Self {
            cluster: fields.number("cluster_id")?,
            members: members.map(|it| it.1.into()).collect(),
            store: StoreReport::parse(&fields),
            routes_version: fields.number("routes_version"),
            term: fields.number("term")?,
            leads: leader == fields.number("server_id")?,
            writes: session.map_or(0, |it| it.since),
            trouble,
        })
    }

    /// Returns whether another server belongs to the same cluster, or to the same store.
    pub(crate) fn vouches_for(&self, other: &Self) -> bool {
        match (&self.store, &other.store) {
            _ if self.cluster == other.cluster => true,
            (Some(own), Some(store)) if own.id == store.id && own.group != store.group => {
                own.names(store.group, &other.members)
            }
            _ => false,
        }
    }
}
