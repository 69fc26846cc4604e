//! The replicated state of a group, and the commands that change it.

use super::mistakes::{
    DELETES_ANY_PARCEL, FORGETS_IDLE_CLERKS, INSTALLS_UNCHECKED, PACKS_SOME_CLERKS, READS_PARCELS,
};
use crate::harmless::SENDS_IN_PARTS;
use crate::lab4a::RequestId;
use crate::lab4b::Reply;
use lab::GroupStatus;
use lab::kvraft::kv::Op;
use lab::kvraft::rsm::{ClientId, Seq};
use lab::shardkv::{Phase, shard_of};
use lab::shardmaster::{Config, ConfigNum, Gid, Shard};
use serde::{Deserialize, Serialize};
use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

type Values = BTreeMap<String, String>;

/// The last write of a clerk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
struct Session {
    seq: Seq,
    shard: Shard,
    num: ConfigNum,
}

/// Names a parcel.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::lab4b) struct Label {
    pub num: ConfigNum,
    first_shard: Shard,
    is_last_part: bool,
}

/// The shards for one new owner.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(in crate::lab4b) struct Parcel {
    pub label: Label,
    pub to: Gid,
    /// The values are [packed](pack).
    shards: BTreeMap<Shard, Values>,
    table: BTreeMap<ClientId, Session>,
}

/// Turns values into another form and back, as compression would.
fn pack(values: Values) -> Values {
    values.into_iter().map(|(key, value)| (key, value.chars().rev().collect())).collect()
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Command {
    Noop,
    Client(RequestId, Op),
    Configure(Config),
    Install(Parcel),
    Delete(Label),
}

#[derive(Serialize, Deserialize)]
pub(super) struct State {
    gid: Gid,
    pub config: Config,
    /// The shards that the group serves or keeps, and the first parts of those that it awaits.
    shards: BTreeMap<Shard, Values>,
    awaited: BTreeSet<Shard>,
    parcels: Vec<Parcel>,
    table: BTreeMap<ClientId, Session>,
}

impl State {
    pub(crate) fn new(gid: Gid, shards: u16) -> Self {
        Self {
            gid,
            config: Config::first(shards),
            shards: BTreeMap::new(),
            awaited: BTreeSet::new(),
            parcels: Vec::new(),
            table: BTreeMap::new(),
        }
    }

    pub(crate) fn is_settled(&self) -> bool {
        self.awaited.is_empty() && self.parcels.is_empty()
    }

    pub(crate) fn serves(&self, key: &str) -> bool {
        let shard = shard_of(key, self.config.shards.len());
        self.config.owner(shard) == Some(self.gid) && !self.awaited.contains(&shard)
    }

    /// Returns the first parcel for each new owner.
    pub(crate) fn due_parcels(&self) -> impl Iterator<Item = &Parcel> {
        self.parcels.chunk_by(|a, b| a.to == b.to).map(|parts| &parts[0])
    }

    pub(crate) fn has_installed(&self, label: Label) -> bool {
        let has_part = !label.is_last_part && self.shards.contains_key(&label.first_shard);
        let has_arrived = has_part || !self.awaited.contains(&label.first_shard);
        label.num < self.config.num || label.num == self.config.num && has_arrived
    }

    /// Returns whether a command can take effect now.
    pub(crate) fn accepts(&self, command: &Command) -> bool {
        match command {
            Command::Noop => true,
            Command::Client(_, op) => self.serves(op.key()) || self.read_parcel(op).is_some(),
            Command::Configure(next) => next.num == self.config.num.next() && self.is_settled(),
            Command::Install(Parcel { label, .. }) => {
                label.num == self.config.num && !self.has_installed(*label)
            }
            Command::Delete(label) => self.parcels.iter().any(|it| it.label == *label),
        }
    }

    pub(crate) fn apply(&mut self, mut command: Command) -> Reply {
        if let Command::Delete(label) = &mut command
            && DELETES_ANY_PARCEL.is_active()
        {
            label.num = self.config.num;
        }
        let is_unchecked = matches!(command, Command::Install(_)) && INSTALLS_UNCHECKED.is_active();
        if !self.accepts(&command) && !is_unchecked {
            return Reply::WrongGroup;
        }
        match command {
            Command::Noop => {}
            Command::Client(id, op) => return Reply::Done(self.execute(id, op)),
            Command::Configure(next) => self.configure(next),
            Command::Install(parcel) => self.install(parcel),
            Command::Delete(label) => self.parcels.retain(|it| it.label != label),
        }
        Reply::Done(String::new())
    }

    fn read_parcel(&self, op: &Op) -> Option<String> {
        if !READS_PARCELS.is_active() || !matches!(op, Op::Get { .. }) {
            return None;
        }
        let shard = shard_of(op.key(), self.config.shards.len());
        let values = self.parcels.iter().find_map(|it| it.shards.get(&shard))?;
        Some(pack(values.clone()).remove(op.key()).unwrap_or_default())
    }

    fn execute(&mut self, id: RequestId, op: Op) -> String {
        if let Some(value) = self.read_parcel(&op) {
            return value;
        }
        let shard = shard_of(op.key(), self.config.shards.len());
        let values = self.shards.entry(shard).or_default();
        let is_repeat = self.table.get(&id.client).is_some_and(|last| id.seq <= last.seq);
        match op {
            Op::Get { key } => return values.get(&key).cloned().unwrap_or_default(),
            _ if is_repeat => return String::new(),
            Op::Put { key, value } => drop(values.insert(key, value)),
            Op::Append { key, value } => values.entry(key).or_default().push_str(&value),
        }
        self.table.insert(id.client, Session { seq: id.seq, shard, num: self.config.num });
        String::new()
    }

    fn configure(&mut self, next: Config) {
        let mut leaving: BTreeMap<Gid, BTreeMap<Shard, Values>> = BTreeMap::new();
        for shard in next.all_shards() {
            let (Some(holder), Some(owner)) =
                (self.config.holders[shard.index()], next.owner(shard))
            else {
                continue;
            };
            if holder == self.gid && owner != self.gid {
                let values = self.shards.remove(&shard).unwrap_or_default();
                leaving.entry(owner).or_default().insert(shard, pack(values));
            } else if holder != self.gid && owner == self.gid {
                self.awaited.insert(shard);
            }
        }
        for (to, mut shards) in leaving {
            let first_shard = *shards.keys().next().expect("a parcel has a shard");
            let label = Label { num: next.num, first_shard, is_last_part: true };
            if SENDS_IN_PARTS.is_active() {
                let first_key = |(shard, values): (&Shard, &mut Values)| {
                    (*shard, values.pop_first().into_iter().collect())
                };
                let shards = shards.iter_mut().map(first_key).collect();
                let label = Label { is_last_part: false, ..label };
                self.parcels.push(Parcel { label, to, shards, table: BTreeMap::new() });
            }
            let mut table = self.table.clone();
            if PACKS_SOME_CLERKS.is_active() {
                table.retain(|_, last| shards.contains_key(&last.shard));
            }
            self.parcels.push(Parcel { label, to, shards, table });
        }
        if FORGETS_IDLE_CLERKS.is_active() {
            self.table.retain(|_, last| next.num.get() < last.num.get() + 30);
        }
        self.config = next;
    }

    fn install(&mut self, parcel: Parcel) {
        for (shard, values) in parcel.shards {
            self.shards.entry(shard).or_default().extend(pack(values));
            if parcel.label.is_last_part {
                self.awaited.remove(&shard);
            }
        }
        for (client, session) in parcel.table {
            let last = self.table.entry(client).or_insert(session);
            *last = session.max(*last);
        }
    }

    pub(crate) fn group_status(&self, applied: u64) -> GroupStatus<'_> {
        let mut phases = Vec::new();
        for shard in self.config.all_shards() {
            if self.awaited.contains(&shard) {
                phases.push((shard, Phase::Awaited));
            } else if self.parcels.iter().any(|it| it.shards.contains_key(&shard)) {
                phases.push((shard, Phase::Leaving));
            } else if self.config.owner(shard) == Some(self.gid) {
                phases.push((shard, Phase::Serving));
            } else if self.config.holders[shard.index()] == Some(self.gid) {
                phases.push((shard, Phase::Parked));
            }
        }
        let keys = self.shards.iter().filter(|(_, it)| !it.is_empty()).map(|(it, _)| *it).collect();
        GroupStatus { gid: self.gid, applied, config: Cow::Borrowed(&self.config), phases, keys }
    }
}
