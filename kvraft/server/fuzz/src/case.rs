//! Everything that decides a run, and its file.

use crate::history::Failure;
use crate::planted::Planted;
use kvraft_store::large::Sizes;
use kvraft_store::{DATABASES, DatabaseLimit, Policy};
use labrpc::{Fault, Network, NodeId, Plan};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};
use std::time::Duration;

/// A sync of this length hangs: it ends only when its server is restarted.
pub(crate) const HANG: Duration = Duration::from_secs(36_000);

/// What the random cases of a campaign have.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Kind {
    /// Only strings, in one group or in several.
    #[default]
    Strings,
    /// Also collections, Lua and pub/sub, in one group.
    Types,
    /// All of these, in databases that move between groups.
    Moves,
    /// Any of these, with large commands, long steps, and disks that are small or hang.
    Combined,
    /// The stores and faults of all other kinds, with the clerks of `replicated` as clients.
    Clerks,
    /// Caches, and cases of the first four kinds, in which a database has a limit.
    Eviction,
    /// Keys with deadlines, through outages, restores and moves.
    Time,
}

impl From<bool> for Kind {
    fn from(has_types: bool) -> Self {
        if has_types { Self::Types } else { Self::Strings }
    }
}

/// A store, its clients and its faults. The same case always gives the same run.
///
/// Times count from the moment at which the store is ready.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Case {
    /// Why the case was written to a file. A run ignores it.
    #[serde(default)]
    pub(crate) failure: Vec<String>,
    /// Decides delays, and the random numbers of servers.
    pub(crate) seed: u64,
    /// Whether clients use collections, Lua and pub/sub.
    #[serde(default)]
    pub(crate) has_types: bool,
    pub(crate) groups: u16,
    /// How many of them belong to the store at the start.
    pub(crate) joined: u16,
    /// How many servers each group has.
    pub(crate) servers: u16,
    pub(crate) limits: Limits,
    /// The network within groups.
    #[serde(serialize_with = "write_network", deserialize_with = "read_network")]
    pub(crate) network: Network,
    pub(crate) streams: Streams,
    pub(crate) fault_phase_ms: u64,
    #[serde(serialize_with = "write_plan", deserialize_with = "read_plan")]
    pub(crate) faults: Plan,
    /// Each begins at its time, or when the one before has ended.
    pub(crate) changes: Vec<(u64, Change)>,
    /// The outages after which the only group is a new cluster, with a backup of its disks. Each
    /// is the time of a fault that restarts the first server.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) restores_ms: Vec<u64>,
    pub(crate) clients: Vec<Vec<Pipeline>>,
    /// The clients take these in turn, and select them on each connection. If there are any, the
    /// store gets further databases at its start.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) databases: Vec<u8>,
    /// What the first join makes of the databases.
    #[serde(default)]
    pub(crate) layout: Layout,
    /// Whether only one database has channels after the first join.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) has_one_channel_database: bool,
    /// The timeout of each clerk. A case with clerks has no other clients.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) clerk_timeouts_ms: Vec<u64>,
    #[serde(default, skip_serializing_if = "ClerkOptions::is_default")]
    pub(crate) clerks: ClerkOptions,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) planted: Option<Planted>,
}

/// What else happens in a case with clerks. Chances are in 1,000.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct ClerkOptions {
    /// Whether calls aim at changes, have timeouts of their own, are cancelled, resumed or
    /// released, and include scripts that fail.
    pub varies_calls: bool,
    pub reach: Reach,
    /// Has no effect. Saved cases contain it.
    #[serde(skip_serializing)]
    pub old_servers: Vec<u16>,
    /// The chance that the reply to a write is lost.
    pub lost_replies: u32,
    /// The chance that a write of a clerk is delivered again.
    pub repeated_writes: u32,
    /// The chance that a request between groups is delivered again.
    pub repeated_between_groups: u32,
}

impl ClerkOptions {
    fn is_default(&self) -> bool {
        *self == Self::default()
    }
}

/// Whether a clerk reaches other servers than those whose addresses it has got.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Reach {
    #[default]
    All,
    OthersRefuse,
    OthersAreSilent,
}

/// See [`kvraft_store::group::Layout`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Layout {
    #[default]
    Strings,
    Split,
    Whole,
}

/// The settings of all servers. `None` means that no case reaches the limit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Limits {
    pub max_data: Option<usize>,
    pub max_input: Option<usize>,
    pub log_limit: Option<u64>,
    /// How many sessions the servers remember.
    pub sessions: Option<usize>,
    /// How far each server's time of day is ahead of that of the server before it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub clock_skew_ms: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub wrong_clock: Option<WrongClock>,
    /// Whether the servers are built without the feature `types`, and so have the fixed limits.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub lacks_types: bool,
    /// The size of the parcels in which slots and databases move.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub parcel_bytes: Option<usize>,
    /// The size of the pieces of large commands, which is 1 MiB on real servers. The
    /// [other sizes](Self::sizes) shrink with it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub piece_bytes: Option<usize>,
    /// How long it takes to sync or to send each piece of a large batch or reply.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub piece_ms: Option<u64>,
    /// How many bytes of replies the servers remember.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reply_bytes: Option<usize>,
    /// How long a slow script keeps its server busy.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub script_ms: Option<u64>,
    /// The sizes of the disks beside their reserves. The servers of a group take these in turn.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub disk_bytes: Option<[usize; 3]>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub quota: Option<Quota>,
    /// The CPU time of each request. Only measurements set it.
    #[serde(skip)]
    pub request_micros: Option<u32>,
}

/// The one server of each group whose time of day is wrong.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct WrongClock {
    /// Its place in the group.
    pub server: u16,
    /// Negative if it is behind.
    pub ahead_ms: i32,
    /// When it is set wrong, counted from the boot of the servers.
    pub from_ms: u32,
}

/// The `--database-limit` of one database.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Quota {
    pub database: u8,
    /// The servers of a group take these in turn. With `None`, a server lacks the option.
    pub bytes: [Option<usize>; 3],
    pub evicts: Evicts,
}

impl Quota {
    /// Returns the limit at a server.
    pub(crate) fn bytes_at(&self, server: NodeId) -> Option<usize> {
        self.bytes[server.index() % self.bytes.len()]
    }
}

/// The keys that a database may lose.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Evicts {
    #[default]
    Nothing,
    AllKeys,
    Volatile,
}

impl Limits {
    /// Returns the `--database-limit` of a server.
    pub(crate) fn database_limit(&self, server: NodeId) -> Option<DatabaseLimit> {
        let quota @ Quota { database, evicts, .. } = self.quota?;
        let policy = match evicts {
            Evicts::Nothing => Policy::NoEviction,
            Evicts::AllKeys => Policy::AllKeysLru,
            Evicts::Volatile => Policy::VolatileLru,
        };
        Some(DatabaseLimit { database, bytes: quota.bytes_at(server)?, policy })
    }

    /// Returns the sizes above which commands are large.
    pub(crate) fn sizes(&self) -> Sizes {
        let Some(piece) = self.piece_bytes else { return Sizes::REAL };
        let effects = 4 * piece;
        Sizes { piece, string: 2 * piece, message: 8 * piece, effects, deletion: effects }
    }

    /// Returns whether steps can take long.
    pub(crate) fn has_long_steps(&self) -> bool {
        self.script_ms.is_some() || self.piece_bytes.is_some()
    }

    /// Returns how long it takes to sync or to send this many bytes.
    pub(crate) fn time_for(&self, bytes: usize) -> Duration {
        Duration::from_millis(self.piece_ms.unwrap_or(0)) * (bytes / self.sizes().piece) as u32
    }

    /// Returns how many times as long a phase may take because of slow disks and links.
    pub(crate) fn slowness(&self) -> u32 {
        1 + self.piece_ms.unwrap_or(0) as u32 / 5
    }

    /// Returns whether a message of this length delays those behind it.
    pub(crate) fn is_slow_message(&self, bytes: usize) -> bool {
        self.piece_ms.is_some() && bytes > 4 * self.sizes().piece
    }
}

/// What happens to the connections of clients, and to the links between groups. Each number is a
/// chance in 1,000.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Streams {
    /// That bytes arrive in one more piece.
    pub cuts: u32,
    /// That a piece is late, and all that follow it.
    pub stalls: u32,
    /// That a link breaks. For clients, it is a quarter of this.
    pub breaks: u32,
}

/// What a person asks the store for. Groups count from 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Change {
    Join(u16),
    Leave(u16),
    Move {
        slot: u16,
        to: u16,
    },
    MoveDatabase {
        database: u8,
        to: u16,
    },
    Balance,
    /// If the group was the last one told to leave, waits for its moves and cuts it off for good.
    SwitchOff(u16),
}

/// Commands that a client sends together.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Pipeline {
    /// The client also waits until its last pipeline is answered.
    pub at_ms: u64,
    /// The server to which the client connects anew, modulo the number of those that have joined.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub server: Option<usize>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_inline: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ending: Option<Ending>,
    /// As [text](crate::words::words). `$session` and `$cursor` stand for the latest ones that the
    /// client has got.
    pub commands: Vec<String>,
}

/// How a client ends its connection after a pipeline.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Ending {
    /// It closes its direction, and reads the answers.
    HalfClose,
    /// It does so after this time, unless it has all answers.
    HalfCloseAfterMs(u64),
    /// It leaves after this time, unless it has all answers.
    LeaveAfterMs(u64),
}

impl Case {
    /// Returns the servers of a group.
    pub(crate) fn group(&self, group: u16) -> Vec<NodeId> {
        (group * self.servers..(group + 1) * self.servers).map(NodeId::new).collect()
    }

    /// Returns the database of a client.
    pub(crate) fn database_of(&self, client: usize) -> u8 {
        self.databases.iter().cycle().nth(client).copied().unwrap_or(0)
    }

    /// Returns whether groups may split a database.
    pub(crate) fn may_split(&self, database: u8) -> bool {
        self.groups > 1 && database == 0 && self.layout != Layout::Whole
    }

    /// Returns whether a server, a disk or a connection fails. Moves, long work and small disks
    /// aren't faults.
    pub(crate) fn has_faults(&self) -> bool {
        let Streams { stalls, breaks, .. } = self.streams;
        !self.faults.0.is_empty() || stalls > 0 || breaks > 0
    }

    /// Returns whether a message from one server to another can arrive twice.
    pub(crate) fn repeats_between_servers(&self) -> bool {
        let repeats = |it: &Fault| matches!(it, Fault::Network(it) if it.duplicate.num > 0);
        self.network.duplicate.num > 0
            || self.faults.0.iter().any(|(_, fault)| repeats(fault))
            || self.groups > 1 && self.clerks.repeated_between_groups > 0
    }

    /// Returns whether a fault or a documented limit can leave a command without an answer.
    pub(crate) fn may_time_out(&self) -> bool {
        // No other server can say that such a group is busy.
        let has_lone_server = self.groups > 1 && self.servers == 1;
        self.has_faults() || has_lone_server && self.limits.has_long_steps()
    }

    /// Returns whether nothing keeps the servers from answering each command at once.
    pub(crate) fn is_quiet(&self) -> bool {
        let may_wait = self.limits.has_long_steps() || self.limits.disk_bytes.is_some();
        !self.has_faults() && self.changes.is_empty() && !may_wait
    }

    /// Returns the text of a file with this case, which has failed in this way.
    pub fn to_json(&self, failure: &Failure) -> String {
        let failure = failure.to_string().lines().map(String::from).collect();
        let text = serde_json::to_string_pretty(&Self { failure, ..self.clone() });
        text.expect("a case has no maps") + "\n"
    }

    /// Reads the text of a file. Fails if it isn't a case that can run.
    pub fn from_json(text: &str) -> Result<Self, String> {
        let case: Self = serde_json::from_str(text).map_err(|error| error.to_string())?;
        case.check()?;
        Ok(Self { failure: Vec::new(), ..case })
    }

    pub(crate) fn check(&self) -> Result<(), String> {
        let Self { groups, joined, servers, .. } = *self;
        if !(1..=9).contains(&servers) || groups > 9 || !(1..=groups).contains(&joined) {
            return Err(format!(
                "{joined} of {groups} groups with {servers} servers have joined: each number must be from 1 to 9"
            ));
        }
        if !self.databases.is_empty() && !self.has_types {
            return Err("a case with databases needs types".into());
        }
        if self.limits.piece_bytes.is_some_and(|it| !(1..=Sizes::REAL.piece).contains(&it)) {
            return Err(format!("piece_bytes must be from 1 to {}", Sizes::REAL.piece));
        }
        if self.limits.wrong_clock.is_some() && servers < 3 {
            return Err("a wrong clock needs three servers, so that a majority is right".into());
        }
        if !self.restores_ms.is_empty() && groups > 1 {
            return Err("a case with restores has one group".into());
        }
        let has_clerks = !self.clerk_timeouts_ms.is_empty();
        if !has_clerks && !self.clerks.is_default() {
            return Err("a case with `clerks` needs `clerk_timeouts_ms`".into());
        }
        if self.changes.iter().any(|(_, change)| *change == Change::SwitchOff(0)) {
            return Err("group 0 must stay on, because all changes begin there".into());
        }
        if has_clerks && !self.clients.is_empty() {
            return Err("a case can have clerks or clients, but not both".into());
        }
        if self.limits.quota.is_some_and(|it| it.database >= DATABASES) {
            return Err(format!("the database of the quota must be below {DATABASES}"));
        }
        let mut has_lost_disk = false;
        for (_, fault) in &self.faults.0 {
            let why = match fault {
                _ if fault.nodes().iter().any(|it| it.index() >= (groups * servers).into()) => {
                    "it names a server that doesn't exist"
                }
                Fault::Drift { .. } => "the model has only exact clocks",
                Fault::Network(network) if network.duplicate.num > 0 && !has_clerks => {
                    "TCP makes no duplicates"
                }
                Fault::SyncTime { each: HANG, .. } if servers < 3 => "no majority would be left",
                Fault::LoseDisk { .. } if servers < 3 || has_lost_disk => "data may be lost",
                _ => {
                    has_lost_disk |= matches!(fault, Fault::LoseDisk { .. });
                    continue;
                }
            };
            return Err(format!("remove the fault `{fault}`: {why}"));
        }
        let is_invalid = |change: &Change| match *change {
            Change::Join(group) | Change::Leave(group) | Change::SwitchOff(group) => {
                group >= groups
            }
            Change::Move { slot, to } => to >= groups || slot >= kvraft_engine::slots::SLOTS,
            Change::MoveDatabase { database, to } => to >= groups || database >= DATABASES,
            Change::Balance => false,
        };
        match self.changes.iter().find(|(_, change)| is_invalid(change)) {
            Some((_, it)) => Err(format!("{it:?} names a group or a slot that doesn't exist")),
            None => Ok(()),
        }
    }
}

fn write_network<S: Serializer>(network: &Network, to: S) -> Result<S::Ok, S::Error> {
    to.collect_str(network)
}

fn read_network<'de, D: Deserializer<'de>>(from: D) -> Result<Network, D::Error> {
    String::deserialize(from)?.parse().map_err(de::Error::custom)
}

fn write_plan<S: Serializer>(plan: &Plan, to: S) -> Result<S::Ok, S::Error> {
    to.collect_seq(plan.to_string().lines().map(str::trim))
}

fn read_plan<'de, D: Deserializer<'de>>(from: D) -> Result<Plan, D::Error> {
    Vec::<String>::deserialize(from)?.join("\n").parse().map_err(de::Error::custom)
}
