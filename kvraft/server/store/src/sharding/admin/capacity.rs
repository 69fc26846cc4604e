//! Checks that a plan fits into the groups, before it is made. Otherwise its moves would stop
//! halfway.
//!
//! This is an estimate that saves the operator trouble. Safety doesn't depend on it: a receiver
//! checks its room again before each move.

use super::placement::place;
use super::plans::with_group;
use super::{Admin, Error, ErrorKind, Overview, Transport};
use crate::group::{GroupId, Layout, Plan, Standing};
use crate::handover::Phase;
use crate::sharding::message::Sizes;
use crate::sharding::{Answer, Ask, Name, Survey};
use crate::{DATABASES, SlotSize, limit_for_moves};
use kvraft_engine::slots::{SLOTS, Slot, slot_of_database};
use std::collections::BTreeMap;
use std::ops::Range;

/// Some slots, and their size together.
pub(super) struct RangeSize {
    pub slots: Range<Slot>,
    pub bytes: u64,
    /// Whether this is one slot, with a whole database that has keys.
    pub has_database: bool,
}

impl RangeSize {
    pub(crate) fn of_database(number: u8, bytes: u64) -> Self {
        let slot = slot_of_database(number);
        Self { slots: slot..slot + 1, bytes, has_database: bytes > 0 }
    }
}

impl From<&SlotSize> for RangeSize {
    fn from(size: &SlotSize) -> Self {
        // A server names a database in place of a key.
        let has_database = size.example.starts_with(b"(database ")
            && (0..DATABASES).any(|it| slot_of_database(it) == size.slot);
        Self { slots: size.slot..size.slot.saturating_add(1), bytes: size.bytes, has_database }
    }
}

impl<T: Transport> Admin<T> {
    /// Returns the sizes of a group with those of its slots, from the first server that tells them.
    pub async fn sizes_with_slots(
        &mut self,
        servers: &[String],
        to: Option<Name>,
    ) -> Option<Sizes> {
        for server in servers {
            if let Some(sizes) = self.ask_for_sizes(server, to, true).await {
                return Some(sizes);
            }
        }
        None
    }

    async fn ask_for_sizes(
        &mut self,
        server: &str,
        to: Option<Name>,
        with_slots: bool,
    ) -> Option<Sizes> {
        match self.ask(server, to, Ask::Sizes { with_slots }).await.ok()?.answer {
            Answer::Sizes(sizes) => Some(*sizes),
            _ => None,
        }
    }

    /// Changes the plan if each group has room for what `plan` adds to the present one. Groups that
    /// don't answer count as empty, and aren't checked.
    pub(super) async fn change_if_it_fits(
        &mut self,
        now: &Overview,
        plan: Plan,
    ) -> Result<Plan, Error> {
        if plan.wishes != now.plan.wishes {
            let sizes = self.sizes_of_store(now).await;
            self.check_growth(now, &plan, &sizes).await?;
        }
        self.change(&now.plan, plan).await
    }

    /// Places the databases of a plan by size, and then [checks the room](Self::check_growth).
    pub(super) async fn fit(&mut self, now: &Overview, mut plan: Plan) -> Result<Plan, Error> {
        if plan.wishes != now.plan.wishes {
            let sizes = self.sizes_of_store(now).await;
            self.place_databases(now, &mut plan, &sizes).await;
            self.check_growth(now, &plan, &sizes).await?;
        }
        Ok(plan)
    }

    async fn place_databases(&mut self, now: &Overview, plan: &mut Plan, sizes: &[RangeSize]) {
        if !sizes.iter().any(|it| it.has_database) {
            return;
        }
        let mut limits = BTreeMap::new();
        for group in plan.living() {
            if group.standing != Standing::Stays || is_down(now, group.id) {
                continue;
            }
            for server in &group.servers {
                if let Some(sizes) = self.ask_for_sizes(server, None, false).await {
                    let lowest = limits.entry(group.id).or_insert(u64::MAX);
                    *lowest = limit_for_moves(sizes.max_data).min(*lowest);
                }
            }
        }
        place(&now.plan, plan, sizes, &limits);
    }

    async fn sizes_of_store(&mut self, now: &Overview) -> Vec<RangeSize> {
        let mut sizes = Vec::new();
        for (id, survey) in &now.surveys {
            if let Ok(survey) = survey {
                sizes.extend(self.sizes_of_own_slots(survey, (now.plan.store, *id)).await);
            }
        }
        sizes
    }

    async fn check_growth(
        &mut self,
        now: &Overview,
        plan: &Plan,
        sizes: &[RangeSize],
    ) -> Result<(), Error> {
        for group in plan.living() {
            let before = planned_size(&now.plan, group.id, sizes);
            let after = planned_size(plan, group.id, sizes);
            if after > before && !is_down(now, group.id) {
                let name = format!("group {}", group.number);
                self.check_size(&name, &group.servers, after).await?;
            }
        }
        self.check_databases(now, plan, sizes)
    }

    /// Checks that no database moves to a lower limit that it exceeds. The next writes there would
    /// evict its keys, or be refused.
    fn check_databases(
        &mut self,
        now: &Overview,
        plan: &Plan,
        sizes: &[RangeSize],
    ) -> Result<(), Error> {
        let mut limits = BTreeMap::new();
        let mut lowest_limit = |id, database| {
            let group = plan.group(id).filter(|it| !is_down(now, it.id))?;
            let of_servers: &Vec<_> = limits.entry(id).or_insert_with(|| {
                group.servers.iter().map(|it| self.transport.database_limits(it)).collect()
            });
            of_servers.iter().filter_map(|it| it.get(&database).copied()).min()
        };
        // The limit of a split database has no effect.
        for database in u8::from(plan.layout() != Layout::Whole)..DATABASES {
            let slot = slot_of_database(database);
            let (from, to) = (*now.plan.wishes.get(slot), *plan.wishes.get(slot));
            let size = sizes.iter().find(|it| it.has_database && it.slots.start == slot);
            let Some(&RangeSize { bytes, .. }) = size else { continue };
            if from != to
                && let Some(limit) = lowest_limit(to, database)
                && limit < bytes.min(lowest_limit(from, database).unwrap_or(u64::MAX))
            {
                let message = format!(
                    "database {database} has {}, but its --database-limit in group {} is {}. No \
                     slot has moved. Give the servers of all groups the same limit",
                    show(bytes),
                    plan.group(to).map_or(0, |it| it.number),
                    show(limit)
                );
                return Err(Error::new(ErrorKind::NoRoom, message));
            }
        }
        Ok(())
    }

    /// Returns the size of database 0 in a cluster without groups.
    pub(super) async fn size_to_split(&mut self, cluster: &Survey) -> u64 {
        if self.layout == Layout::Split
            && let Some(sizes) = self.sizes_with_slots(&cluster.servers, None).await
        {
            return size_of_database_0(&sizes);
        }
        cluster.bytes
    }

    /// Does what [`fit`](Self::fit) does, for a cluster that has just sorted its keys by slot, or
    /// keeps database 0 whole. In the returned plan, the new group has the default name.
    pub(super) async fn fit_first_share(
        &mut self,
        first: &Plan,
        new: &[String],
    ) -> Result<Plan, Error> {
        let id = GroupId::default();
        let mut plan = with_group(first, id, new);
        let Some(all) = self.sizes_with_slots(&first.groups[0].servers, None).await else {
            return Ok(plan);
        };
        let mut sizes: Vec<_> = all.slots.iter().map(RangeSize::from).collect();
        if first.layout() == Layout::Whole {
            sizes.retain(|it| it.has_database);
            sizes.push(RangeSize::of_database(0, size_of_database_0(&all)));
        }
        let now = Overview { plan: first.clone(), surveys: BTreeMap::new() };
        self.place_databases(&now, &mut plan, &sizes).await;
        let size = planned_size(&plan, id, &sizes);
        self.check_size("the new group", new, size).await?;
        self.check_databases(&now, &plan, &sizes)?;
        Ok(plan)
    }

    /// Returns the sizes of the slots that a group serves or sends.
    async fn sizes_of_own_slots(&mut self, survey: &Survey, name: Name) -> Vec<RangeSize> {
        let Some(group) = &survey.membership else { return Vec::new() };
        let is_own = group.slots().map(|it| it.is(Phase::Serving) || it.is(Phase::Leaving));
        if let Some(Sizes { slots, .. }) = self.sizes_with_slots(&survey.servers, Some(name)).await
        {
            let own = slots.iter().filter(|it| it.slot < SLOTS && *is_own.get(it.slot));
            return own.map(RangeSize::from).collect();
        }
        // The group tells only its total size, so assume that all its slots are equally large.
        let runs: Vec<_> = is_own.runs().filter(|(_, own)| **own).map(|(run, _)| run).collect();
        let all = runs.iter().map(ExactSizeIterator::len).sum();
        let estimate = |slots: Range<Slot>| {
            let bytes = part_of(survey.bytes, slots.len(), all);
            RangeSize { slots, bytes, has_database: false }
        };
        runs.into_iter().map(estimate).collect()
    }

    /// Checks that a cluster can grow to this size. Each server's limit for data counts, because
    /// any server may lead. Of the disks, a majority is enough.
    pub(super) async fn check_size(
        &mut self,
        name: &str,
        servers: &[String],
        size: u64,
    ) -> Result<(), Error> {
        let mut small_disks = Vec::new();
        for server in servers {
            let Some(sizes) = self.ask_for_sizes(server, None, false).await else { continue };
            let (from, to) = (show(sizes.bytes), show(size));
            let growth = format!("{name} has no room: it would grow from {from} to {to}");
            let limit = limit_for_moves(sizes.max_data);
            if size > limit {
                let message = format!(
                    "{growth}, but {server} has --max-data {}, and takes slots only up to {}. No \
                     slot has moved. Raise the limit, delete keys, or let another group join",
                    show(sizes.max_data),
                    show(limit)
                );
                return Err(Error::new(ErrorKind::NoRoom, message));
            }
            // A disk has two snapshots, and a log of up to half their size: 2.5 times the data.
            let needed = (size.saturating_sub(sizes.bytes) / 2).saturating_mul(5);
            if needed > sizes.free_bytes {
                small_disks.push(format!(
                    "{growth}, which needs {} more on disk, but {server} has {} free",
                    show(needed),
                    show(sizes.free_bytes)
                ));
            }
        }
        if let Some(first) = small_disks.first()
            && 2 * small_disks.len() >= servers.len()
        {
            let message =
                format!("{first}. No slot has moved. Make room, or let another group join");
            return Err(Error::new(ErrorKind::NoRoom, message));
        }
        Ok(())
    }
}

/// A cluster without groups lists only its other databases.
fn size_of_database_0(sizes: &Sizes) -> u64 {
    let others = sizes.slots.iter().map(RangeSize::from).filter(|it| it.has_database);
    others.fold(sizes.bytes, |rest, it| rest.saturating_sub(it.bytes))
}

fn is_down(now: &Overview, id: GroupId) -> bool {
    now.surveys.get(&id).is_some_and(Result::is_err)
}

/// Returns the size that a group has when all slots are where a plan wants them.
pub(super) fn planned_size(plan: &Plan, id: GroupId, sizes: &[RangeSize]) -> u64 {
    let mut total: u64 = 0;
    for RangeSize { slots, bytes, .. } in sizes {
        let planned = plan.wishes.within(slots.clone()).filter(|(_, owner)| **owner == id);
        let count = planned.map(|(run, _)| run.len()).sum();
        total = total.saturating_add(part_of(*bytes, count, slots.len()));
    }
    total
}

/// Returns `bytes * part / all`, without an overflow.
fn part_of(bytes: u64, part: usize, all: usize) -> u64 {
    (u128::from(bytes) * part as u128 / all.max(1) as u128) as u64
}

fn show(bytes: u64) -> String {
    if bytes < 1_000_000 {
        format!("{bytes} bytes")
    } else {
        format!("{:.1} MB", bytes as f64 / 1e6)
    }
}
