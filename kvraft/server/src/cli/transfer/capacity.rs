//! Decides whether a copy fits into a store, before an import or a restore changes anything.
//!
//! The limits are those of the group that gets the keys, whichever server the user has named. Any
//! of its servers may lead during the copy, so the lowest limit counts.

use super::address::Address;
use super::target::{RECEIPT_BYTES, Target, max_value};
use super::wire::{command, exchange};
use crate::access::Access;
use crate::admin::client::{Info, has_groups, number, part, role};
use crate::admin::links;
use crate::admin::one_store::{is_same_cluster, members};
use crate::cli::admin;
use kvraft_engine::slots::{BySlot, slot_of_database};
use kvraft_store::MAX_VALUE;
use std::collections::BTreeMap;
use std::time::Duration;

/// A server that takes longer counts as down.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(5);

/// What one server has, and what it can take.
struct Server {
    address: String,
    info: Info,
    max_value: Option<usize>,
    /// 0 if the disk is nearly full.
    free_disk: Option<u64>,
}

impl Server {
    fn ask(address: &str, access: &Access) -> Option<Self> {
        let password = access.password().ok()?;
        let server = Address::of_cluster(address, access.certificates.as_deref(), password);
        let asks = [command!["INFO"], command!["CONFIG", "GET", "proto-max-bulk-len"]];
        let replies = exchange(&mut server.open(TIMEOUT).ok()?, &asks, MAX_VALUE).ok()?;
        let info = replies[0].info();
        if !info.contains_key("max_data_bytes") {
            return None;
        }
        let address = server.server;
        let is_full = number(&info, "disk_has_room") == Some(0);
        let free_disk = if is_full { Some(0) } else { number(&info, "disk_free_bytes") };
        Some(Self { address, info, max_value: max_value(&replies[1]), free_disk })
    }
}

/// A group, or a cluster without groups.
pub(crate) struct Group {
    /// What messages call it.
    pub name: String,
    /// Those that answer.
    servers: Vec<Server>,
}

impl Group {
    fn infos(&self) -> impl Iterator<Item = &Info> {
        self.servers.iter().map(|it| &it.info)
    }

    fn latest(&self) -> Option<&Info> {
        self.infos().max_by_key(|it| number(it, "applied_index"))
    }

    fn used(&self) -> u64 {
        self.latest().and_then(|it| number(it, "data_bytes")).unwrap_or(0)
    }

    fn max_data(&self) -> u64 {
        self.infos().filter_map(|it| number(it, "max_data_bytes")).min().unwrap_or(u64::MAX)
    }

    pub(crate) fn answers(&self) -> bool {
        !self.servers.is_empty()
    }

    pub(crate) fn voter_addresses(&self) -> impl Iterator<Item = String> {
        self.voters().map(|it| it.address.clone())
    }

    /// Returns the servers that answer, and count for a commit.
    fn voters(&self) -> impl Iterator<Item = &Server> {
        let is_out = |info| matches!(role(info), "learner" | "rejoins" | "stopped");
        let is_removed = |info| number(info, "removed") == Some(1);
        self.servers.iter().filter(move |it| !is_out(&it.info) && !is_removed(&it.info))
    }

    /// Returns how many voters a commit needs.
    fn majority(&self) -> usize {
        let voters = self.latest().and_then(|it| number(it, "servers"));
        voters.map_or(self.servers.len(), |it| it as usize) / 2 + 1
    }

    pub(crate) fn has_majority(&self) -> bool {
        self.voters().count() >= self.majority()
    }

    pub(crate) fn tells_disk_space(&self) -> bool {
        self.servers.iter().any(|it| it.free_disk > Some(0))
    }

    pub(crate) fn has_database_limits(&self) -> bool {
        self.infos().flat_map(Info::values).any(|it| it.contains(",policy="))
    }

    /// Returns the bytes that are left below `--max-data`.
    pub(crate) fn free(&self) -> u64 {
        self.max_data().saturating_sub(self.used())
    }

    pub(crate) fn max_value(&self) -> usize {
        self.servers.iter().filter_map(|it| it.max_value).min().unwrap_or(usize::MAX)
    }

    /// Returns how much it has of a database.
    pub(crate) fn size_of(&self, database: u32) -> Option<u64> {
        part(self.latest()?, &format!("database{database}"), "bytes")
    }

    /// Checks `--max-data` and the disks, for `added` bytes that arrive after `deleted` bytes have
    /// gone. An error lacks its subject.
    pub(crate) fn check(&self, added: u64, deleted: u64) -> Result<(), String> {
        let needs = format!("needs about {} in {}", show(added), self.name);
        let (kept, limit) = (self.used().saturating_sub(deleted), self.max_data());
        let receipt = if self.infos().any(has_groups) { RECEIPT_BYTES } else { 0 };
        let size = kept.saturating_add(added).saturating_add(receipt);
        if size >= limit {
            return Err(format!(
                "{needs}, which has {} free. Delete other keys, or raise --max-data from {} to \
                 more than {}",
                show(limit.saturating_sub(kept)),
                show(limit),
                show(size)
            ));
        }
        // As for a move: a disk has two snapshots, and a log of up to half their size. A disk that
        // is nearly full reports no free space, and takes nothing.
        let on_disk = (added.saturating_sub(deleted) / 2).saturating_mul(5);
        let is_small = |it: &&Server| it.free_disk.is_some_and(|free| free <= on_disk);
        let small: Vec<_> = self.voters().filter(is_small).collect();
        let with_space = self.voters().count() - small.len();
        match small.first() {
            Some(server) if with_space < self.majority() => Err(format!(
                "{needs}, and {} more on its disks, but {} has {} to spare. Free some disk space",
                show(on_disk),
                server.address,
                show(server.free_disk.unwrap_or(0))
            )),
            _ => Ok(()),
        }
    }
}

/// The groups of a store, by their numbers. The number 0 stands for the whole store.
pub(crate) struct Capacity {
    pub owners: BySlot<u32>,
    pub groups: BTreeMap<u32, Group>,
}

impl Capacity {
    pub(crate) fn unknown() -> Self {
        Self::of_cluster(Vec::new())
    }

    fn of_cluster(servers: Vec<Server>) -> Self {
        let group = Group { name: "the cluster".into(), servers };
        Self { owners: BySlot::all(0), groups: [(0, group)].into() }
    }

    /// Asks all servers of the target's store. With groups, that needs an admin.
    pub(crate) fn ask(target: &Target, access: &Access) -> Result<Self, String> {
        let named = target.link.addresses();
        if !has_groups(&target.info) {
            // The members' own addresses may be out of reach, as behind a tunnel.
            let mut addresses = members(&target.info);
            addresses.retain(|it| !named.contains(it));
            let mut by_id = BTreeMap::new();
            for address in named.iter().chain(&addresses) {
                if let Some(server) = Server::ask(address, access)
                    && is_same_cluster(&server.info, &target.info)
                {
                    by_id.entry(number(&server.info, "server_id")).or_insert(server);
                }
            }
            return Ok(Self::of_cluster(by_id.into_values().collect()));
        }
        let plan = links::overview(&mut admin::connect(access)?, &named)?.plan;
        let mut groups = BTreeMap::new();
        for group in plan.living() {
            let servers = group.servers.iter().filter_map(|it| Server::ask(it, access));
            let name = format!("group {}", group.number);
            groups.insert(group.number, Group { name, servers: servers.collect() });
        }
        let owners = plan.wishes.map(|id| plan.group(*id).map_or(0, |it| it.number));
        Ok(Self { owners, groups })
    }

    /// Returns the group that has a whole database.
    pub(crate) fn owner(&self, database: u32) -> Option<&Group> {
        self.groups.get(self.owners.get(slot_of_database(database.try_into().ok()?)))
    }

    /// Fails if a database would refuse writes or evict keys, once it has grown by `added` bytes
    /// and lost `deleted` bytes. Tells the target if there is no room for a receipt then.
    pub(crate) fn fit_database(
        &self,
        target: &mut Target,
        database: u32,
        added: u64,
        deleted: u64,
    ) -> Result<(), String> {
        if target.splits(database) {
            return Ok(());
        }
        let field = format!("database{database}");
        let limit_at = |info: &Info| part(info, &field, "limit");
        let (used, limit) = match self.owner(database).filter(|it| it.answers()) {
            Some(group) => (group.size_of(database), group.infos().filter_map(limit_at).min()),
            None => (part(&target.info, &field, "bytes"), limit_at(&target.info)),
        };
        let Some(limit) = limit else { return Ok(()) };
        let size = used.unwrap_or(0).saturating_sub(deleted).saturating_add(added);
        if size > limit {
            return Err(format!(
                "database {database} would have {size} bytes: raise its --database-limit from \
                 {limit} bytes, or choose another database"
            ));
        }
        if limit - size < RECEIPT_BYTES {
            target.full_databases.insert(database);
        }
        Ok(())
    }
}

pub(crate) fn show(bytes: u64) -> String {
    if bytes < 1_000_000 {
        format!("{bytes} bytes")
    } else {
        format!("{:.1} MB", bytes as f64 / 1e6)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn group(voters: u8, disks: &[u64]) -> Group {
        let server = |free: &u64| Server {
            address: "a:1".into(),
            info: [("servers".into(), voters.to_string())].into(),
            max_value: None,
            free_disk: Some(*free),
        };
        Group { name: "group 1".into(), servers: disks.iter().map(server).collect() }
    }

    #[test]
    fn a_majority_of_the_disks_needs_space_for_the_growth() {
        assert!(group(3, &[300, 300, 0]).check(100, 0).is_ok());
        assert!(group(3, &[300, 200, 200]).check(100, 0).is_err());
        assert!(group(3, &[300, 200, 200]).check(100, 50).is_ok());
        assert!(group(3, &[300, 200]).check(100, 0).is_err(), "the third server is down");
        assert!(group(1, &[0]).check(100, 100).is_err(), "the disk is nearly full");
    }

    #[test]
    fn the_majority_is_one_of_all_voters() {
        assert!(group(5, &[300, 300, 200]).check(100, 0).is_err());
        assert!(group(5, &[300, 300, 300, 200]).check(100, 0).is_ok());
        assert!(group(5, &[300; 3]).has_majority() && !group(5, &[300; 2]).has_majority());
        for field in ["learner", "rejoining", "stopped", "removed"] {
            let mut group = group(3, &[300, 300, 200]);
            group.servers[0].info.insert(field.into(), "1".into());
            assert!(group.check(100, 0).is_err(), "{field}");
        }
    }
}
