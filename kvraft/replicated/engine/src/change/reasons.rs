//! Why a membership change is refused, or isn't done yet.
//!
//! The encoding of a reason, in messages and in recordings, is its sentence. So **the sentences in
//! this file never change**. A program that wants other words matches on the variant.
//!
//! To decode a sentence, this file builds each variant from the numbers in the sentence, and takes
//! the variant that has this encoding. So there is no parser that could disagree with the encoder.

use labrpc::NodeId;
use raft::{ChangeError, NotLeader};
use serde::{Deserialize, Serialize};
use std::fmt;

const FIXED_ADDRESSES: &str =
    "a group keeps its addresses, and only replaces a server by one at the same address";

/// Follows [`FIXED_ADDRESSES`] in the encoding.
const FIXED_ADDRESSES_END: &str =
    ". To take it to other machines, use 'kvraft join' and 'kvraft leave'";

/// The words around the address in [`WaitReason::AddressInUse`].
const ANSWERED_AT: &str = " has just answered at ";
const STOP_IT: &str = ". If it still runs, stop it, or choose another address";

/// The words after the address in [`RefusalReason::AddressOfVoter`].
const IS_ADDRESS_OF: &str = " is the address of server ";

/// Why a leader refuses a [request](super::ChangeRequest) for good.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "String", into = "String")]
pub enum RefusalReason {
    /// Other clusters know this one by its addresses, so a server can only be replaced in place.
    FixedAddresses,
    /// The request names a server that isn't a voter.
    NotAVoter {
        /// The server in the request.
        server: NodeId,
        /// The present voters.
        voters: Vec<NodeId>,
    },
    /// This server is the only voter.
    LastVoter(NodeId),
    /// The new server has the address of a voter, but should replace another voter.
    AddressOfVoter {
        /// The address of the new server.
        address: String,
        /// The voter at that address.
        server: NodeId,
    },
    /// The membership is full, or the ids are used up.
    TooManyServers,
    /// A reason that this version doesn't know, in the leader's words.
    Other(String),
}

/// What a [request](super::ChangeRequest) or an added server waits for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "String", into = "String")]
pub enum WaitReason {
    /// The change, or an earlier one, isn't committed yet.
    Uncommitted,
    /// The added server is at none of the [fixed addresses](RefusalReason::FixedAddresses).
    FixedAddresses,
    /// Another server seems to run at the address of the new one.
    AddressInUse {
        /// The server that has answered lately.
        server: NodeId,
        /// Its address.
        address: String,
    },
    /// This server doesn't answer the leader's probes.
    Unreachable(NodeId),
    /// This server's program lacks the level of the log.
    Outdated(NodeId),
    /// This server's disk is full.
    DiskFull(NodeId),
    /// A server fetches or loads the state.
    Loading {
        /// The server.
        server: NodeId,
        /// How many committed entries it lacks.
        lacks: u64,
    },
    /// A learner doesn't keep up with the log yet.
    CatchingUp {
        /// The learner.
        server: NodeId,
        /// How many committed entries it lacks.
        lacks: u64,
    },
    /// A learner reaches the leader, but not all other voters.
    CannotReach {
        /// The learner.
        server: NodeId,
        /// A voter that doesn't answer the learner.
        other: NodeId,
    },
    /// After the change, there would be no majority without these voters, which are down or behind.
    TooFewUp(Vec<NodeId>),
    /// After the change, no majority would have room on its disks.
    TooFewWithRoom,
    /// The first change waits for these voters. They are down, or their programs know no changes.
    SilentVoters(Vec<NodeId>),
    /// The leader transfers its leadership, or loads its state.
    LeaderBusy,
    /// This server should lead, but is a learner.
    StillLearner(NodeId),
    /// The leader should step down, but is the only voter.
    NoOtherVoter,
    /// The server that should lead lacks committed entries.
    SuccessorBehind {
        /// The server.
        server: NodeId,
        /// How many committed entries it lacks.
        lacks: u64,
    },
    /// The leader has just begun to transfer its leadership to this server.
    TransferBegun(NodeId),
    /// The leader has asked this server to take over, and still leads.
    TransferPending(NodeId),
    /// Raft doesn't allow the change now.
    Raft(ChangeError),
    /// A reason that this version doesn't know, in the leader's words.
    Other(String),
}

impl fmt::Display for RefusalReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::FixedAddresses => f.write_str(FIXED_ADDRESSES),
            Self::NotAVoter { server, voters } => {
                let (server, voters) = (number(*server), numbers(voters));
                write!(f, "the cluster has no voter {server}, but only {voters}")
            }
            Self::LastVoter(id) => {
                write!(f, "server {} is the last voter: add another one first", number(*id))
            }
            Self::AddressOfVoter { address, server } => {
                let server = number(*server);
                write!(f, "{address}{IS_ADDRESS_OF}{server}, so it can replace only that one")
            }
            Self::TooManyServers => ChangeError::TooMany.fmt(f),
            Self::Other(text) => f.write_str(text),
        }
    }
}

impl fmt::Display for WaitReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let about = |id: &NodeId, rest: &str| format!("server {}{rest}", number(*id));
        f.write_str(&match self {
            Self::Uncommitted => "no majority has stored the change yet".into(),
            Self::FixedAddresses => FIXED_ADDRESSES.into(),
            Self::AddressInUse { server, address } => {
                about(server, &format!("{ANSWERED_AT}{address}{STOP_IT}"))
            }
            Self::Unreachable(id) => {
                about(id, " doesn't answer: start it, update it, or see its log")
            }
            Self::Outdated(id) => about(id, " needs a later version of the program"),
            Self::DiskFull(id) => about(id, " has a full disk"),
            Self::Loading { server, lacks } => {
                about(server, &format!(" fetches or loads the state, and lacks {lacks} entries"))
            }
            Self::CatchingUp { server, lacks } => {
                about(server, &format!(" catches up, and lacks {lacks} entries"))
            }
            Self::CannotReach { server, other } => {
                let other = number(*other);
                about(server, &format!(" gets no answer from server {other}: see their logs"))
            }
            Self::TooFewUp(missing) => format!(
                "too few voters would be up. First start, replace or remove those that are down \
                 or behind: server {}",
                numbers(missing)
            ),
            Self::TooFewWithRoom => "too few voters would have room on their disks".into(),
            Self::SilentVoters(silent) => format!(
                "no answer from server {}. If it is down, this takes a few seconds. If it runs, \
                 update its program",
                numbers(silent)
            ),
            Self::LeaderBusy => "the leader hands over, or loads its state".into(),
            Self::StillLearner(id) => about(id, " is still a learner"),
            Self::NoOtherVoter => "there is no other voter".into(),
            Self::SuccessorBehind { server, lacks } => {
                about(server, &format!(" lacks {lacks} entries"))
            }
            Self::TransferBegun(id) => about(id, " takes the lead"),
            Self::TransferPending(id) => about(id, " hasn't taken the lead yet"),
            Self::Raft(error) => error.to_string(),
            Self::Other(text) => text.clone(),
        })
    }
}

impl std::error::Error for RefusalReason {}

impl std::error::Error for WaitReason {}

impl RefusalReason {
    /// Returns the sentence that stands for this reason between programs. To show the reason to a
    /// person, use `Display`.
    pub fn encode(&self) -> String {
        match self {
            Self::FixedAddresses => format!("{self}{FIXED_ADDRESSES_END}"),
            _ => self.to_string(),
        }
    }

    /// Returns the reason with this [encoding](Self::encode), or else [`Other`](Self::Other).
    pub fn decode(text: &str) -> Self {
        let mut candidates = vec![Self::FixedAddresses, Self::TooManyServers];
        if let [server, ref voters @ ..] = servers_in(text)[..] {
            candidates.push(Self::LastVoter(server));
            candidates.push(Self::NotAVoter { server, voters: voters.to_vec() });
        }
        if let Some((address, rest)) = text.rsplit_once(IS_ADDRESS_OF)
            && let [server] = servers_in(rest)[..]
        {
            candidates.push(Self::AddressOfVoter { address: address.into(), server });
        }
        let known = candidates.into_iter().find(|reason| reason.encode() == text);
        known.unwrap_or_else(|| Self::Other(text.into()))
    }
}

impl WaitReason {
    /// Returns the sentence that stands for this reason between programs. To show the reason to a
    /// person, use `Display`.
    pub fn encode(&self) -> String {
        match self {
            Self::FixedAddresses => format!("{self}{FIXED_ADDRESSES_END}"),
            _ => self.to_string(),
        }
    }

    /// Returns the reason with this [encoding](Self::encode), or else [`Other`](Self::Other).
    pub fn decode(text: &str) -> Self {
        let servers = servers_in(text);
        let mut candidates = vec![
            Self::Uncommitted,
            Self::FixedAddresses,
            Self::TooFewUp(servers.clone()),
            Self::TooFewWithRoom,
            Self::SilentVoters(servers.clone()),
            Self::LeaderBusy,
            Self::NoOtherVoter,
        ];
        if let Some(&server) = servers.first() {
            let lacks = numbers_in(text).nth(1).unwrap_or(0);
            let other = servers.get(1).copied().unwrap_or(server);
            let (_, rest) = text.split_once(ANSWERED_AT).unwrap_or_default();
            let address = rest.strip_suffix(STOP_IT).unwrap_or_default().into();
            candidates.extend([
                Self::AddressInUse { server, address },
                Self::Unreachable(server),
                Self::Outdated(server),
                Self::DiskFull(server),
                Self::Loading { server, lacks },
                Self::CatchingUp { server, lacks },
                Self::CannotReach { server, other },
                Self::StillLearner(server),
                Self::SuccessorBehind { server, lacks },
                Self::TransferBegun(server),
                Self::TransferPending(server),
            ]);
        }
        candidates.extend(RAFT_ERRORS.map(Self::Raft));
        let known = candidates.into_iter().find(|reason| reason.encode() == text);
        known.unwrap_or_else(|| Self::Other(text.into()))
    }
}

/// The errors that [`WaitReason::Raft`] can have. Their sentences name no leader.
const RAFT_ERRORS: [ChangeError; 8] = [
    ChangeError::Unsupported,
    ChangeError::NotLeader(NotLeader { leader: None }),
    ChangeError::Outdated,
    ChangeError::NoSuchServer,
    ChangeError::IsLeader,
    ChangeError::Behind,
    ChangeError::NoMajority,
    ChangeError::TooMany,
];

impl From<ChangeError> for WaitReason {
    fn from(error: ChangeError) -> Self {
        match error {
            ChangeError::Uncommitted => Self::Uncommitted,
            _ => Self::Raft(error),
        }
    }
}

impl From<String> for RefusalReason {
    fn from(text: String) -> Self {
        Self::decode(&text)
    }
}

impl From<RefusalReason> for String {
    fn from(reason: RefusalReason) -> Self {
        reason.encode()
    }
}

impl From<String> for WaitReason {
    fn from(text: String) -> Self {
        Self::decode(&text)
    }
}

impl From<WaitReason> for String {
    fn from(reason: WaitReason) -> Self {
        reason.encode()
    }
}

/// Returns the number by which people know a server. They count from 1.
fn number(id: NodeId) -> usize {
    id.index() + 1
}

fn numbers(ids: &[NodeId]) -> String {
    let numbers: Vec<_> = ids.iter().map(|id| number(*id).to_string()).collect();
    numbers.join(", ")
}

fn numbers_in(text: &str) -> impl Iterator<Item = u64> {
    text.split(|c: char| !c.is_ascii_digit()).filter_map(|digits| digits.parse().ok())
}

/// Returns the servers for which the numbers in a text may stand.
fn servers_in(text: &str) -> Vec<NodeId> {
    let indexes = numbers_in(text).filter_map(|number| u16::try_from(number.checked_sub(1)?).ok());
    indexes.map(NodeId::new).collect()
}
