//! Records what clients can't see: who leads, when slots move, and what data the servers have.

use super::server::Node;
use crate::case::Case;
use crate::model::sightings::Sighting;
use kvraft::rsm::Stamp;
use kvraft_store::Values;
use kvraft_store::calls::{Draft, Value};
use kvraft_store::group::Membership;
use labgob::Bytes;
use labrpc::{NodeId, SimTime, World};
use std::collections::BTreeMap;
use std::ops::Range;

/// Only directed cases have larger databases, and copies of them would take long.
const MAX_SIGHTED: usize = 256 << 10;

#[derive(Default)]
pub(crate) struct Gauges {
    /// From when to when each server has led, with any pauses between.
    reigns: BTreeMap<NodeId, Range<SimTime>>,
    /// The size of the data at the fullest server, after each change.
    sizes: Vec<(SimTime, usize)>,
    /// The last entry that any server of each group has applied, and what it knew of slots then.
    applied: BTreeMap<usize, raft::Index>,
    memberships: BTreeMap<usize, Membership>,
    /// When the slots of a group have last changed.
    pub moved_at: Option<SimTime>,
    /// The states of each database, in a case with types.
    pub sightings: BTreeMap<u8, Vec<Sighting>>,
}

impl Gauges {
    pub(super) fn read(&mut self, world: &World<Node>, case: &Case) {
        let group_size = usize::from(case.servers);
        if case.limits.quota.is_some() || case.limits.max_data.is_some() {
            self.read_for_limits(world, group_size);
        }
        for id in world.ids() {
            let group = id.index() / group_size;
            if let Some(node) = world.node(id)
                && let Some(applied) = node.applied()
                && self.applied.get(&group) < Some(&applied)
            {
                self.applied.insert(group, applied);
                self.on_new_entries(world.now(), group, node, case);
            }
        }
    }

    fn on_new_entries(&mut self, now: SimTime, group: usize, node: &Node, case: &Case) {
        let store = node.store();
        if let Some(membership) = store.membership()
            && self.memberships.get(&group).is_none_or(|it| it.slots() != membership.slots())
        {
            self.memberships.insert(group, membership.clone());
            self.moved_at = Some(now);
        }
        let has_joined = group == 0 || store.membership().is_some();
        if !has_joined || !case.has_types || case.clients.is_empty() {
            return;
        }
        for (database, values) in store.databases() {
            let is_split = store.membership().is_some() && !store.is_whole(database);
            if store.serves(database) && !is_split && values.size() <= MAX_SIGHTED {
                let keys = rows_of(values);
                let sightings = self.sightings.entry(database).or_default();
                if sightings.last().is_none_or(|last| last.keys != keys) {
                    sightings.push(Sighting { at: now, keys });
                }
            }
        }
    }

    fn read_for_limits(&mut self, world: &World<Node>, group_size: usize) {
        let now = world.now();
        let mut size = 0;
        for id in world.ids() {
            let Some(node) = world.node(id) else { continue };
            size = size.max(node.store().data_size());
            let me = NodeId::new((id.index() % group_size) as u16);
            if node.replica().leader(me) == Some(me) {
                self.reigns.entry(id).or_insert(now..now).end = now;
            }
        }
        if self.sizes.last().is_none_or(|(_, last)| *last != size) {
            self.sizes.push((now, size));
        }
    }

    /// Iterates over the servers that may have led a group between two times.
    pub(crate) fn leaders(&self, from: SimTime, to: SimTime) -> impl Iterator<Item = NodeId> {
        let reigns = self.reigns.iter().filter(move |(_, it)| it.start <= to && from <= it.end);
        reigns.map(|(id, _)| *id)
    }

    /// Returns the most data that a server has had between two times.
    pub(crate) fn peak(&self, from: SimTime, to: SimTime) -> usize {
        let first = self.sizes.partition_point(|(at, _)| *at < from).saturating_sub(1);
        let during = self.sizes[first..].iter().take_while(|(at, _)| *at <= to);
        during.map(|(_, size)| *size).max().unwrap_or(0)
    }
}

fn rows_of(values: &Values) -> BTreeMap<Bytes, Vec<Bytes>> {
    // A read of the original would count as a use of its key.
    let copy = values.clone();
    let draft = Draft::for_reads(&copy, Stamp::default());
    let mut keys = BTreeMap::new();
    for key in copy.keys() {
        let rows = match draft.get(key) {
            Some(Value::Collection(it)) => it.rows.iter().map(Bytes::from).collect(),
            string => string.and_then(Value::string).into_iter().map(Bytes::from).collect(),
        };
        keys.insert(key.clone(), rows);
    }
    keys
}
