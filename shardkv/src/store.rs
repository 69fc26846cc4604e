//! A group's part of the store, as a replicated service.

use crate::lab::{Phase, shard_of};
use crate::shard::{Contents, State};
use crate::values::Failure;
use kvraft::kv;
use kvraft::rsm::{Outcome, Service, Sessions};
use labgob::Bytes;
use serde::{Deserialize, Serialize};
use shardmaster::{Config, ConfigNum, Gid, Shard};
use std::collections::BTreeMap;

/// An operation in a group's log.
///
/// Only the group itself proposes [`Configure`](StoreOp::Configure) and [`Drop`](StoreOp::Drop). An
/// [`Install`](StoreOp::Install) is a request from another group.
///
/// ```
/// use kvraft::kv;
/// use kvraft::rsm::Service;
/// use shardkv::{Store, StoreOp};
/// assert!(Store::is_read(&StoreOp::Client(kv::Op::Get { key: "x".into() })));
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum StoreOp {
    /// Does a client's operation.
    Client(kv::Op),
    /// Goes on to the next configuration.
    Configure(Config),
    /// Installs a shard that another group has given away.
    Install {
        /// The configuration that has made this group the owner.
        since: ConfigNum,
        /// The shard.
        shard: Shard,
        /// Its [`Contents`], encoded.
        contents: Bytes,
    },
    /// Deletes a shard that its new owner has installed.
    Drop {
        /// The configuration that has made the other group the owner.
        since: ConfigNum,
        /// The shard.
        shard: Shard,
    },
}

/// A group's reply to an operation.
///
/// ```
/// use kvraft::rsm::{Outcome, Service};
/// use shardkv::{Store, StoreOp, StoreReply};
/// use shardmaster::{ConfigNum, Gid, Shard};
/// let mut store = Store::new(Gid::new(100), 10);
/// let (since, shard, contents) = (ConfigNum::new(1), Shard::new(0), b"".into());
/// let install = StoreOp::Install { since, shard, contents };
/// assert_eq!(store.apply(&install), Outcome::Refused(StoreReply::Behind));
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum StoreReply {
    /// To a client: the result of its operation.
    Client(kv::Reply),
    /// To a client: this group doesn't own the key's shard. The number is that of the group's
    /// latest configuration. The client should ask the master.
    #[doc(alias = "ErrWrongGroup")]
    WrongGroup(ConfigNum),
    /// To a client: the key's shard hasn't arrived yet. The client should try again.
    NotYet,
    /// To another group: the shard is installed, so the sender can drop it.
    Installed,
    /// To another group: this group hasn't reached the configuration that the install names.
    Behind,
    /// To the group itself: the entry has been applied.
    Applied,
    /// To another group: this group doesn't await the shard in that configuration, or the contents
    /// are invalid.
    Invalid,
    /// To a client: the shard's [`Values`](crate::Values) can't do the operation, because something
    /// is too large.
    Failed(Failure),
}

/// A group's part of the store: the state of one replica.
///
/// ```
/// use kvraft::kv;
/// use kvraft::rsm::{Outcome, Service};
/// use labrpc::NodeId;
/// use shardkv::{Store, StoreOp, StoreReply};
/// use shardmaster::{ConfigNum, Gid, Master};
///
/// let (mut master, mut store) = (Master::new(10), Store::new(Gid::new(100), 10));
/// let get = StoreOp::Client(kv::Op::Get { key: "x".into() });
/// assert_eq!(store.apply(&get), Outcome::Refused(StoreReply::WrongGroup(ConfigNum::FIRST)));
///
/// let groups = [(Gid::new(100), vec![NodeId::new(7)])].into();
/// master.apply(&shardmaster::Op::Join { groups });
/// store.apply(&StoreOp::Configure(master.latest().clone()));
/// assert_eq!(store.apply(&get), Outcome::Done(StoreReply::Client(kv::Reply::Value(None))));
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Store {
    gid: Gid,
    config: Config,
    shards: BTreeMap<Shard, State>,
}

impl Store {
    /// Creates the store of a group before its first configuration. `shards` is the number of
    /// shards in the whole store.
    ///
    /// # Panics
    /// If `shards` is 0.
    pub fn new(gid: Gid, shards: u16) -> Self {
        assert!(shards > 0, "a store needs at least one shard");
        Self { gid, config: Config::first(shards), shards: BTreeMap::new() }
    }

    /// Returns the group's id.
    pub fn gid(&self) -> Gid {
        self.gid
    }

    /// Returns the configuration that the group has reached.
    pub fn config(&self) -> &Config {
        &self.config
    }

    /// Returns the state of each shard that the group owns, or whose contents it has.
    pub fn shards(&self) -> &BTreeMap<Shard, State> {
        &self.shards
    }

    /// Returns the phase of a shard, or `None` if the group neither owns the shard nor has its
    /// contents.
    pub fn phase(&self, shard: Shard) -> Option<Phase> {
        self.shards.get(&shard).map(State::phase)
    }

    /// Returns whether no shard is awaited or leaving, so that the group can go on to the next
    /// configuration.
    pub fn is_settled(&self) -> bool {
        self.shards.values().all(State::is_settled)
    }

    /// Iterates over the shards in state [`Leaving`](State::Leaving), each with the fields of that
    /// state.
    pub fn leaving(&self) -> impl Iterator<Item = (Shard, Gid, ConfigNum, &Bytes)> {
        self.shards.iter().filter_map(|(shard, state)| match state {
            State::Leaving { to, since, contents } => Some((*shard, *to, *since, contents)),
            _ => None,
        })
    }

    fn shard_of(&self, key: impl AsRef<[u8]>) -> Shard {
        shard_of(key, self.config.shards.len())
    }

    /// Returns the refusal of a client's operation on a shard that this group doesn't serve.
    fn refusal_to_client(&self, shard: Shard) -> StoreReply {
        match self.shards.get(&shard) {
            Some(State::Awaited { .. }) => StoreReply::NotYet,
            _ => StoreReply::WrongGroup(self.config.num),
        }
    }

    // ---- log entries -------------------------------------------------------------------------

    fn configure(&mut self, next: &Config) {
        // A configuration can be in the log twice:
        //
        // 1. a leader proposes it, and is deposed;
        // 2. the next leader hasn't applied that entry yet, and proposes the configuration again;
        // 3. both entries are committed.
        if !next.follows(&self.config) || !self.is_settled() {
            return;
        }
        for shard in self.config.all_shards() {
            let state = self.shards.remove(&shard);
            let state = self.transition(next, shard, state);
            self.shards.extend(state.map(|state| (shard, state)));
        }
        self.config = next.clone();
    }

    /// Returns the state of a shard in the next configuration, as in the diagram in `shard`.
    fn transition(&self, next: &Config, shard: Shard, state: Option<State>) -> Option<State> {
        let (owner, holder) = (next.owner(shard), self.config.holders[shard.index()]);
        assert!(state.is_some() || holder != Some(self.gid), "{} has lost {shard}", self.gid);
        match state {
            None if owner != Some(self.gid) => None,
            None => Some(match holder {
                Some(from) => State::Awaited { from },
                // No group ever had the shard, so it starts empty.
                None => State::Serving(Contents::default()),
            }),
            Some(State::Serving(contents) | State::Parked(contents)) => Some(match owner {
                None => State::Parked(contents),
                Some(owner) if owner == self.gid => State::Serving(contents),
                Some(to) => {
                    let contents = Bytes::from(labgob::encode(&contents));
                    State::Leaving { to, since: next.num, contents }
                }
            }),
            Some(State::Awaited { .. } | State::Leaving { .. }) => {
                unreachable!("{shard} of {} is still moving in {}", self.gid, self.config.num)
            }
        }
    }

    /// Installs a shard, unless that has been done before.
    fn install(&mut self, since: ConfigNum, shard: Shard, contents: &Bytes) -> Outcome<StoreReply> {
        if let Some(reply) = self.refusal_to_install(since, shard) {
            return Outcome::Refused(reply);
        }
        match self.decode_contents(shard, contents) {
            Some(contents) => {
                self.shards.insert(shard, State::Serving(contents));
                Outcome::Done(StoreReply::Installed)
            }
            None => Outcome::Refused(StoreReply::Invalid),
        }
    }

    /// Returns the refusal of an install request, or `None` if this group awaits the shard. The
    /// leader can send the refusal without a log entry, because the leader's state is committed.
    /// Only [`StoreReply::Behind`] can change later, and then the sender tries again.
    ///
    /// A shard must be installed only once:
    ///
    /// 1. B installs a shard from A, and its answer gets lost;
    /// 2. a client writes to the shard at B;
    /// 3. A sends the shard again. Installing it now would undo the write.
    ///
    /// So B refuses to do it again, and gives [`StoreReply::Installed`] as the reason.
    fn refusal_to_install(&self, since: ConfigNum, shard: Shard) -> Option<StoreReply> {
        if since > self.config.num {
            return Some(StoreReply::Behind);
        }
        // The group can't have got beyond that configuration without the shard.
        if since < self.config.num {
            return Some(StoreReply::Installed);
        }
        match self.phase(shard) {
            Some(Phase::Awaited) => None,
            Some(Phase::Serving) => Some(StoreReply::Installed),
            Some(Phase::Leaving | Phase::Parked) | None => Some(StoreReply::Invalid),
        }
    }

    /// Decodes the contents of a shard, unless they are invalid or have keys of another shard.
    fn decode_contents(&self, shard: Shard, contents: &[u8]) -> Option<Contents> {
        labgob::decode(contents).ok().filter(|contents| self.has_only_keys_of(shard, contents))
    }

    fn has_only_keys_of(&self, shard: Shard, contents: &Contents) -> bool {
        contents.values.by_key().keys().all(|key| self.shard_of(key) == shard)
    }

    /// Deletes a shard that the new owner has installed. A late drop must not delete a shard that
    /// is leaving again:
    ///
    /// 1. two successive leaders propose to drop the shard;
    /// 2. between the two entries, the shard comes back and leaves again.
    fn drop_shard(&mut self, since: ConfigNum, shard: Shard) {
        if since == self.config.num && self.phase(shard) == Some(Phase::Leaving) {
            self.shards.remove(&shard);
        }
    }

    /// Returns whether the group's log can have led to this state.
    fn is_valid(&self) -> bool {
        let shards = self.config.shards.len();
        self.config.is_valid()
            && self.shards.keys().all(|shard| shard.index() < shards)
            && self.config.all_shards().all(|shard| self.matches_config(shard))
    }

    /// Returns whether the state of a shard is possible in the group's configuration.
    fn matches_config(&self, shard: Shard) -> bool {
        let (me, holder) = (Some(self.gid), self.config.holders[shard.index()]);
        let owner = self.config.owner(shard);
        match self.shards.get(&shard) {
            None => holder != me,
            Some(State::Serving(contents)) => owner == me && self.has_only_keys_of(shard, contents),
            Some(State::Awaited { from }) => owner == me && *from != self.gid,
            Some(State::Leaving { to, since, contents }) => {
                owner == Some(*to)
                    && owner != me
                    && *since == self.config.num
                    && self.decode_contents(shard, contents).is_some()
            }
            Some(State::Parked(contents)) => {
                owner.is_none() && holder == me && self.has_only_keys_of(shard, contents)
            }
        }
    }
}

impl Service for Store {
    type Op = StoreOp;
    type Reply = StoreReply;

    fn apply(&mut self, op: &StoreOp) -> Outcome<StoreReply> {
        match op {
            StoreOp::Client(op) => {
                let shard = self.shard_of(op.key());
                match self.shards.get_mut(&shard) {
                    Some(State::Serving(contents)) => match contents.values.apply(op) {
                        Ok(reply) => Outcome::Done(StoreReply::Client(reply)),
                        Err(failure) => Outcome::Done(StoreReply::Failed(failure)),
                    },
                    _ => Outcome::Refused(self.refusal_to_client(shard)),
                }
            }
            StoreOp::Configure(config) => {
                self.configure(config);
                Outcome::Done(StoreReply::Applied)
            }
            StoreOp::Install { since, shard, contents } => self.install(*since, *shard, contents),
            StoreOp::Drop { since, shard } => {
                self.drop_shard(*since, *shard);
                Outcome::Done(StoreReply::Applied)
            }
        }
    }

    fn sessions(&mut self, op: &StoreOp) -> Option<&mut Sessions<StoreReply>> {
        // The other operations are safe to repeat, because they name their configuration.
        let StoreOp::Client(op) = op else { return None };
        let shard = self.shard_of(op.key());
        match self.shards.get_mut(&shard) {
            Some(State::Serving(contents)) => Some(&mut contents.sessions),
            _ => None,
        }
    }

    fn is_read(op: &StoreOp) -> bool {
        matches!(op, StoreOp::Client(kv::Op::Get { .. }))
    }

    fn refuses(&self, op: &StoreOp) -> Option<StoreReply> {
        match op {
            StoreOp::Client(op) => {
                let shard = self.shard_of(op.key());
                let is_served = self.phase(shard) == Some(Phase::Serving);
                (!is_served).then(|| self.refusal_to_client(shard))
            }
            StoreOp::Install { since, shard, .. } => self.refusal_to_install(*since, *shard),
            StoreOp::Configure(_) | StoreOp::Drop { .. } => None,
        }
    }

    fn save(&self) -> Vec<u8> {
        labgob::encode(self)
    }

    fn load(&mut self, state: &[u8]) -> Result<(), labgob::Error> {
        let loaded: Self = labgob::decode(state)?;
        let shards = loaded.config.shards.len();
        let is_mine = (loaded.gid, shards) == (self.gid, self.config.shards.len());
        if !is_mine || !loaded.is_valid() {
            return Err(labgob::Error::Invalid(format!("a state that {} can't have", self.gid)));
        }
        *self = loaded;
        Ok(())
    }
}
