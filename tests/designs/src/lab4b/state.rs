//! The replicated state of a group, and the commands that change it.

use super::Reply;
use super::mistakes::{
    FINISH_OLD_CONFIG, INSTALL_OLD_CONFIG, INSTALL_TWICE, OWNER_CHECKED_ON_ARRIVAL,
    PARKED_AS_LEAVING, SAVES_NO_CONFIRMING, SAVES_NO_PARKED_DATA, SAVES_ONLY_CURRENT_SERVERS,
    SERVE_AFTER_DELETE, SESSIONS_PRUNED, SESSIONS_STAY_BEHIND, SKIPS_ONLY_LAST,
    UNOWNED_STARTS_EMPTY,
};
use super::push_mistakes::{
    IDLE_GROUP_LOADS_NO_TABLE, INSTALLS_NO_AWAITED, INSTALLS_NO_PARKED, KEEPS_OLDER_SESSIONS,
    KEEPS_OWN_TABLE, KEEPS_SHARDS_THAT_LEFT, PARKS_NO_SESSIONS, REMEMBERS_REFUSALS,
    SAVES_NO_LEAVING, SHARD_OVERWRITES_SESSIONS,
};
use crate::lab4a::RequestId;
use lab::GroupStatus;
use lab::kvraft::kv::Op;
use lab::kvraft::rsm::{ClientId, Seq};
use lab::labrpc::NodeId;
use lab::shardkv::{Phase, shard_of};
use lab::shardmaster::{Config, ConfigNum, Gid, Shard};
use serde::{Deserialize, Serialize};
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::mem;

/// The last write of each clerk. A repeated get reads again.
type Sessions = BTreeMap<ClientId, Seq>;

/// A shard, and the configuration that gives it a new owner.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Move {
    pub shard: Shard,
    pub num: ConfigNum,
}

/// The contents of a shard.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Data {
    values: BTreeMap<String, String>,
    sessions: Sessions,
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Command {
    Noop,
    Client(RequestId, Op),
    Configure(Config),
    Install(Move, Data),
    Delete(Move),
    Finish(Move),
}

#[derive(Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Status {
    #[default]
    Absent,
    Pulling,
    /// The group serves the shard, and tells the old owner to delete it.
    Confirming,
    Serving,
    Leaving,
    Parked,
}

#[derive(Clone, Default, Serialize, Deserialize)]
struct Slot {
    status: Status,
    /// The shard's holder in the previous configuration.
    source: Option<Gid>,
    data: Data,
}

impl Slot {
    fn is_served(&self) -> bool {
        match self.status {
            Status::Serving => true,
            Status::Confirming => !SERVE_AFTER_DELETE.is_active(),
            _ => false,
        }
    }
}

#[derive(Serialize, Deserialize)]
pub(super) struct State {
    gid: Gid,
    pub config: Config,
    slots: Vec<Slot>,
    /// The servers of all groups so far. No recent configuration may list a parked shard's holder.
    servers: BTreeMap<Gid, Vec<NodeId>>,
    /// The sessions of all shards, in the variant that pushes. Otherwise each shard has its own.
    table: Option<Sessions>,
}

impl State {
    pub(crate) fn new(gid: Gid, shards: u16, has_table: bool) -> Self {
        let slots = vec![Slot::default(); usize::from(shards)];
        let table = has_table.then(Sessions::new);
        Self { gid, config: Config::first(shards), slots, servers: BTreeMap::new(), table }
    }

    /// Loads a snapshot: the server's own at boot, or else the leader's.
    pub(crate) fn load(&mut self, snapshot: Self, is_boot: bool) {
        let old = mem::replace(self, snapshot);
        self.forget_unsaved();
        if !is_boot {
            self.keep_parts_of(old);
        } else if IDLE_GROUP_LOADS_NO_TABLE.is_active() && !self.slots.iter().any(Slot::is_served) {
            self.table = Some(Sessions::new());
        }
    }

    /// Restores what a mistake doesn't take from the leader's snapshot.
    fn keep_parts_of(&mut self, old: Self) {
        if let (Some(table), Some(old)) = (&mut self.table, old.table) {
            if KEEPS_OWN_TABLE.is_active() {
                *table = old;
            } else if KEEPS_OLDER_SESSIONS.is_active() {
                table.extend(old);
            }
        }
        for (slot, old) in self.slots.iter_mut().zip(old.slots) {
            match slot.status {
                Status::Absent if KEEPS_SHARDS_THAT_LEFT.is_active() && old.is_served() => {
                    *slot = old;
                }
                Status::Pulling if INSTALLS_NO_AWAITED.is_active() => *slot = Slot::default(),
                Status::Parked if INSTALLS_NO_PARKED.is_active() => *slot = Slot::default(),
                _ => {}
            }
        }
    }

    /// Drops from a loaded snapshot what a mistake leaves out of it.
    fn forget_unsaved(&mut self) {
        if SAVES_ONLY_CURRENT_SERVERS.is_active() {
            self.servers.clone_from(&self.config.groups);
        }
        for slot in &mut self.slots {
            match slot.status {
                Status::Confirming if SAVES_NO_CONFIRMING.is_active() => {
                    slot.status = Status::Serving;
                }
                Status::Parked if SAVES_NO_PARKED_DATA.is_active() => slot.data = Data::default(),
                Status::Leaving if SAVES_NO_LEAVING.is_active() => *slot = Slot::default(),
                _ => {}
            }
        }
    }

    pub(crate) fn status(&self, shard: Shard) -> Status {
        self.slots[shard.index()].status
    }

    pub(crate) fn current_move(&self, shard: Shard) -> Move {
        Move { shard, num: self.config.num }
    }

    /// Returns whether the move belongs to the current configuration, and has this status.
    pub(crate) fn is_at(&self, transfer: Move, status: Status) -> bool {
        transfer.num == self.config.num && self.status(transfer.shard) == status
    }

    pub(crate) fn is_settled(&self) -> bool {
        let settled = [Status::Absent, Status::Serving, Status::Parked];
        self.slots.iter().all(|slot| settled.contains(&slot.status))
    }

    pub(crate) fn has_deleted(&self, transfer: Move) -> bool {
        transfer.num < self.config.num || self.is_at(transfer, Status::Absent)
    }

    /// Returns the servers from which the group gets a shard.
    pub(crate) fn source(&self, shard: Shard) -> &[NodeId] {
        &self.servers[&self.slots[shard.index()].source.expect("the shard had a holder")]
    }

    pub(crate) fn export(&self, shard: Shard) -> Data {
        let mut data = self.slots[shard.index()].data.clone();
        if let Some(table) = &self.table {
            data.sessions.clone_from(table);
        }
        if SESSIONS_STAY_BEHIND.is_active() {
            data.sessions.clear();
        }
        data
    }

    fn index_of(&self, key: &str) -> usize {
        shard_of(key, self.slots.len()).index()
    }

    pub(crate) fn serves(&self, key: &str) -> bool {
        self.slots[self.index_of(key)].is_served()
    }

    pub(crate) fn get(&self, key: &str) -> String {
        self.slots[self.index_of(key)].data.values.get(key).cloned().unwrap_or_default()
    }

    /// Returns whether a command can take effect now. A server asks this before it proposes the
    /// command, and again when it applies it.
    pub(crate) fn accepts(&self, command: &Command) -> bool {
        match command {
            Command::Noop => true,
            Command::Client(_, op) => self.serves(op.key()) || OWNER_CHECKED_ON_ARRIVAL.is_active(),
            Command::Configure(next) => next.num == self.config.num.next() && self.is_settled(),
            Command::Install(transfer, _) if INSTALL_TWICE.is_active() => {
                transfer.num == self.config.num
            }
            Command::Install(transfer, _) if INSTALL_OLD_CONFIG.is_active() => {
                self.status(transfer.shard) == Status::Pulling
            }
            Command::Install(transfer, _) => self.is_at(*transfer, Status::Pulling),
            Command::Delete(transfer) => self.is_at(*transfer, Status::Leaving),
            Command::Finish(transfer) if FINISH_OLD_CONFIG.is_active() => {
                self.status(transfer.shard) == Status::Confirming
            }
            Command::Finish(transfer) => self.is_at(*transfer, Status::Confirming),
        }
    }

    pub(crate) fn apply(&mut self, command: Command) -> Reply {
        if !self.accepts(&command) {
            if REMEMBERS_REFUSALS.is_active()
                && let Command::Client(id, _) = command
            {
                self.merge(Sessions::from([(id.client, id.seq)]));
            }
            return Reply::WrongGroup;
        }
        match command {
            Command::Noop => {}
            Command::Client(_, Op::Get { key }) => return Reply::Done(self.get(&key)),
            Command::Client(id, Op::Put { key, value }) => {
                if let Some(stored) = self.begin_write(id, key) {
                    *stored = value;
                }
            }
            Command::Client(id, Op::Append { key, value }) => {
                if let Some(stored) = self.begin_write(id, key) {
                    stored.push_str(&value);
                }
            }
            Command::Configure(next) => self.configure(next),
            Command::Install(transfer, mut data) => {
                if self.table.is_some() {
                    self.merge(mem::take(&mut data.sessions));
                }
                let slot = &mut self.slots[transfer.shard.index()];
                slot.status = Status::Confirming;
                slot.data = data;
            }
            Command::Delete(transfer) => self.slots[transfer.shard.index()] = Slot::default(),
            Command::Finish(transfer) => {
                self.slots[transfer.shard.index()].status = Status::Serving;
            }
        }
        Reply::Done(String::new())
    }

    /// Adds sessions to the group's table.
    fn merge(&mut self, sessions: Sessions) {
        let table = self.table.as_mut().expect("the group has one table");
        for (client, seq) in sessions {
            let last = table.entry(client).or_default();
            if seq > *last || SHARD_OVERWRITES_SESSIONS.is_active() {
                *last = seq;
            }
        }
    }

    /// Records a write in its session, and returns the value to change, or `None` for a repeat.
    fn begin_write(&mut self, id: RequestId, key: String) -> Option<&mut String> {
        let index = self.index_of(&key);
        let sessions = self.table.as_ref().unwrap_or(&self.slots[index].data.sessions);
        let last = sessions.get(&id.client).copied().unwrap_or_default();
        let is_repeat = if SKIPS_ONLY_LAST.is_active() { id.seq == last } else { id.seq <= last };
        if is_repeat {
            return None;
        }
        if SESSIONS_PRUNED.is_active() {
            for slot in &mut self.slots {
                slot.data.sessions.remove(&id.client);
            }
        }
        let data = &mut self.slots[index].data;
        self.table.as_mut().unwrap_or(&mut data.sessions).insert(id.client, id.seq);
        Some(data.values.entry(key).or_default())
    }

    fn configure(&mut self, next: Config) {
        let Config { shards, holders, .. } = &self.config;
        let holders = if UNOWNED_STARTS_EMPTY.is_active() { shards } else { holders };
        for (index, slot) in self.slots.iter_mut().enumerate() {
            slot.source = holders[index];
            let holds = slot.source == Some(self.gid) && slot.status != Status::Absent;
            let owns = next.shards[index] == Some(self.gid);
            let is_wanted = next.shards[index].is_some() || PARKED_AS_LEAVING.is_active();
            slot.status = match (holds, owns) {
                (false, false) => Status::Absent,
                (false, true) if slot.source.is_some() => Status::Pulling,
                (_, true) => Status::Serving,
                (true, false) if is_wanted => Status::Leaving,
                (true, false) => Status::Parked,
            };
        }
        if PARKS_NO_SESSIONS.is_active() && next.groups.is_empty() {
            self.table = Some(Sessions::new());
        }
        self.servers.extend(next.groups.clone());
        self.config = next;
    }

    pub(crate) fn group_status(&self, applied: u64) -> GroupStatus<'_> {
        let mut phases = Vec::new();
        let mut keys = Vec::new();
        for (shard, slot) in self.config.all_shards().zip(&self.slots) {
            if !slot.data.values.is_empty() {
                keys.push(shard);
            }
            let phase = match slot.status {
                Status::Absent => continue,
                Status::Pulling => Phase::Awaited,
                Status::Confirming | Status::Serving => Phase::Serving,
                Status::Leaving => Phase::Leaving,
                Status::Parked => Phase::Parked,
            };
            phases.push((shard, phase));
        }
        GroupStatus { gid: self.gid, applied, config: Cow::Borrowed(&self.config), phases, keys }
    }
}
