//! What a client has learned of its cluster, and of the other groups of its store. It outlasts the
//! servers that have reported it.

use super::error::{Error, ErrorKind};
use super::protocol::{Needs, Request, Service, Settings};
use super::report::{MAX_INFO, ServerReport, StoreReport};
use super::route::{GroupId, Pin, Route, Run, Target};
use kvraft_engine::slots::{BySlot, SLOTS, Slot, slot_of_database};
use raft::Members;
use std::collections::BTreeMap;

/// Reports add no groups beyond this number: one for each slot, and as many that have left.
const MAX_GROUPS: usize = 2 * SLOTS as usize;

pub(crate) struct Topology {
    service: Service,
    /// The cluster to which the client has first connected, or which the user has named.
    pub cluster: Option<u64>,
    /// The id of its store, if that has groups.
    store: Option<u64>,
    groups: BTreeMap<GroupId, Group>,
    /// The group of each cluster that has reported.
    clusters: BTreeMap<u64, GroupId>,
    plan_version: u64,
    is_split: bool,
    routes: BySlot<Option<Route>>,
    /// The highest count of writes that a server has ever reported.
    pub writes: u64,
}

#[derive(Default)]
struct Group {
    /// `None` until one of its servers has reported. Another cluster with its name is a restored
    /// copy.
    cluster: Option<u64>,
    /// Its servers, in the latest plan that has it.
    addresses: Vec<String>,
    is_in_plan: bool,
}

impl Topology {
    pub(crate) fn new(settings: &Settings) -> Self {
        Self {
            service: settings.service,
            cluster: settings.cluster,
            store: settings.store,
            groups: BTreeMap::new(),
            clusters: BTreeMap::new(),
            plan_version: 0,
            is_split: false,
            routes: BySlot::default(),
            writes: 0,
        }
    }

    /// Returns whether the client may choose the cluster of a server.
    pub(crate) fn may_choose(&self, report: &ServerReport) -> bool {
        self.store.is_none_or(|id| report.store.as_ref().is_some_and(|it| it.id == id))
    }

    /// Learns from a report. Fails if it is from another cluster.
    pub(crate) fn admit(&mut self, report: &ServerReport) -> Result<(), Error> {
        let cluster = report.cluster;
        let is_first = self.cluster == Some(cluster) && self.may_choose(report);
        if !is_first && self.group_of(cluster).is_none() && !self.is_further_group(report) {
            let message = format!(
                "it belongs to another cluster, with the id {cluster}. After a restore, connect \
                 again"
            );
            return Err(Error::new(ErrorKind::WrongServer, message));
        }
        self.writes = self.writes.max(report.writes);
        if let Some(store) = &report.store {
            if let Some(group) = self.add_group(store.group).filter(|it| it.cluster.is_none()) {
                group.cluster = Some(cluster);
                self.clusters.entry(cluster).or_insert(store.group);
            }
            self.follow_plan(store);
        }
        Ok(())
    }

    /// Returns whether a report is the first from one of the store's groups.
    fn is_further_group(&self, report: &ServerReport) -> bool {
        let Some(store) = report.store.as_ref().filter(|it| Some(it.id) == self.store) else {
            return false;
        };
        match self.groups.get(&store.group) {
            Some(Group { cluster: Some(_), .. }) => false,
            Some(group) => group.addresses.iter().any(|it| report.members.contains(it)),
            // It has joined since the last report, or has left before the first.
            None => {
                store.servers.iter().any(|(id, address)| self.addresses_of(*id).contains(address))
            }
        }
    }

    fn add_group(&mut self, id: GroupId) -> Option<&mut Group> {
        if self.groups.len() < MAX_GROUPS {
            self.groups.entry(id).or_default();
        }
        self.groups.get_mut(&id)
    }

    fn follow_plan(&mut self, store: &StoreReport) {
        self.store = Some(store.id);
        self.is_split = store.is_split;
        if store.plan_version <= self.plan_version {
            return;
        }
        self.plan_version = store.plan_version;
        for group in self.groups.values_mut() {
            group.is_in_plan = false;
        }
        for (id, address) in &store.servers {
            let Some(group) = self.add_group(*id) else { continue };
            if !group.is_in_plan {
                group.is_in_plan = true;
                group.addresses.clear();
            }
            if group.addresses.len() < Members::MAX_SERVERS {
                group.addresses.push(address.clone());
            }
        }
        // One report limits the addresses in the plan, but those of former groups add up.
        let mut bytes = 0;
        for group in self.groups.values_mut().filter(|it| !it.is_in_plan) {
            bytes += group.addresses.iter().map(String::len).sum::<usize>();
            if bytes > MAX_INFO {
                group.addresses = Vec::new();
            }
        }
    }

    pub(crate) fn learn_route(&mut self, run: Run) {
        let route = Some(run.route);
        self.routes.update(run.slots, |known| (route > *known).then_some(route));
    }

    pub(crate) fn has_groups(&self) -> bool {
        !self.groups.is_empty()
    }

    /// Returns whether the keys of the client's database are spread over the groups.
    pub(crate) fn is_split(&self) -> bool {
        self.is_split && self.service == Service::Store { database: 0 }
    }

    pub(crate) fn group_of(&self, cluster: u64) -> Option<GroupId> {
        self.clusters.get(&cluster).copied()
    }

    pub(crate) fn has_left(&self, group: GroupId) -> bool {
        self.plan_version > 0 && self.groups.get(&group).is_none_or(|it| !it.is_in_plan)
    }

    pub(crate) fn addresses_of(&self, group: GroupId) -> &[String] {
        self.groups.get(&group).map_or(&[], |it| &it.addresses)
    }

    /// Iterates over the servers of all groups, also of those that have left.
    pub(crate) fn addresses(&self) -> impl Iterator<Item = (GroupId, &String)> {
        self.groups.iter().flat_map(|(id, group)| group.addresses.iter().map(|it| (*id, it)))
    }

    /// Returns the slot of a request, or `None` if it belongs to no single group.
    pub(crate) fn slot(&self, request: &Request) -> Option<Slot> {
        let Service::Store { database } = self.service else { return None };
        match request.needs {
            Needs::Slot(_) | Needs::Database if !self.is_split() => {
                Some(slot_of_database(database))
            }
            Needs::Slot(slot) => Some(slot),
            Needs::Database | Needs::SameServer => None,
        }
    }

    /// Returns where a request belongs now, if that is known.
    pub(crate) fn pin(&self, request: &Request) -> Option<Pin> {
        if self.service == Service::Machine {
            return None;
        }
        if !self.has_groups() {
            return self.cluster.map(Pin::Cluster);
        }
        let slot = self.slot(request)?;
        Some(Pin::Slot(slot, (*self.routes.get(slot))?))
    }

    /// Names the group of a pin from before the first join, so that any server can forward it.
    pub(crate) fn resolve(&self, pin: Pin) -> Pin {
        let Pin::Cluster(cluster) = pin else { return pin };
        self.group_of(cluster).map_or(pin, |group| Pin::Slot(0, Route { number: 0, group }))
    }

    pub(crate) fn target(&self, pin: Option<Pin>) -> Target {
        match pin.map(|it| self.resolve(it)) {
            Some(Pin::Slot(_, route)) => Target::Group(route.group),
            _ => Target::Any,
        }
    }
}
