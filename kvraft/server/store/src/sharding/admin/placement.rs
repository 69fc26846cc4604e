//! Places whole databases by their sizes. Nothing here asks a server.
//!
//! A plan with equal numbers of slots is the start. Each step moves a database or swaps two, first
//! so that all fit, and then so that the groups are about equally full.
//!
//! A database only goes from a group that gives slots away to a group that gets some. So two full
//! groups never wait for each other.

use super::capacity::{RangeSize, planned_size};
use crate::DATABASES;
use crate::group::{GroupId, Plan};
use kvraft_engine::slots::{SLOTS, Slot, slot_of_database};
use std::collections::{BTreeMap, BTreeSet};

/// A step must relieve the fuller group by this part of the databases that it moves.
const MIN_GAIN: f64 = 0.1;

#[derive(Clone, Copy)]
struct Load {
    bytes: i128,
    /// The size up to which the group takes slots.
    limit: u64,
    gets_slots: bool,
}

impl Load {
    fn plus(self, bytes: i128) -> Self {
        Self { bytes: self.bytes + bytes, ..self }
    }

    /// Returns the bytes that don't fit. A group can always keep what it has.
    fn excess(self) -> i128 {
        if self.gets_slots { (self.bytes - i128::from(self.limit)).max(0) } else { 0 }
    }

    fn fullness(self) -> f64 {
        self.bytes as f64 / self.limit.max(1) as f64
    }
}

struct Database {
    slot: Slot,
    bytes: i128,
    /// Its group in the previous plan.
    home: GroupId,
    group: GroupId,
}

/// Moves a database, perhaps in exchange for another. Both are indexes.
#[derive(Clone, Copy)]
struct Step {
    database: usize,
    to: GroupId,
    back: Option<usize>,
}

/// What a step improves. The first field counts first.
#[derive(Default, PartialEq, PartialOrd)]
struct Gain {
    excess: i128,
    fullness: f64,
}

struct Placement {
    loads: BTreeMap<GroupId, Load>,
    databases: Vec<Database>,
}

/// Changes where `plan` wants the databases. Each group keeps its number of slots. `limits` has the
/// groups that stay and answer.
pub(super) fn place(
    previous: &Plan,
    plan: &mut Plan,
    sizes: &[RangeSize],
    limits: &BTreeMap<GroupId, u64>,
) {
    let mut placement = Placement { loads: BTreeMap::new(), databases: Vec::new() };
    for (&id, &limit) in limits {
        let gets_slots = slots_of(plan, id).count() > slots_of(previous, id).count();
        let bytes = planned_size(plan, id, sizes).into();
        placement.loads.insert(id, Load { bytes, limit, gets_slots });
    }
    // Both groups may report a database that is on its way.
    let databases = sizes.iter().filter(|it| it.has_database);
    let databases: BTreeMap<_, _> = databases.map(|it| (it.slots.start, it.bytes)).collect();
    for (slot, bytes) in databases.into_iter().rev() {
        let (home, group) = (*previous.wishes.get(slot), *plan.wishes.get(slot));
        let is_settled = placement.loads.get(&home).is_some_and(|it| it.gets_slots);
        if !is_settled && limits.contains_key(&group) {
            placement.databases.push(Database { slot, bytes: bytes.into(), home, group });
        }
    }
    while let Some(step) = placement.best_step() {
        let from = placement.databases[step.database].group;
        placement.assign(step.database, step.to);
        if let Some(back) = step.back {
            placement.assign(back, from);
        }
    }
    for Database { slot, group, .. } in placement.databases {
        if *plan.wishes.get(slot) != group {
            trade(previous, plan, sizes, slot, group);
        }
    }
}

impl Placement {
    fn best_step(&self) -> Option<Step> {
        let (mut best, mut best_gain) = (None, Gain::default());
        for database in 0..self.databases.len() {
            let moves = self.loads.keys().map(|&to| Step { database, to, back: None });
            let others = self.databases.iter().enumerate();
            let swaps = others.map(|(at, it)| Step { database, to: it.group, back: Some(at) });
            for step in moves.chain(swaps) {
                if let Some(gain) = self.gain(step)
                    && gain > best_gain
                {
                    (best, best_gain) = (Some(step), gain);
                }
            }
        }
        best
    }

    fn may_go(&self, database: &Database, to: GroupId) -> bool {
        to != database.group && (to == database.home || self.loads[&to].gets_slots)
    }

    /// Returns `None` if the step isn't allowed.
    fn gain(&self, step: Step) -> Option<Gain> {
        let database = &self.databases[step.database];
        let back = step.back.map(|it| &self.databases[it]);
        let may_return = back.is_none_or(|it| self.may_go(it, database.group));
        if !self.may_go(database, step.to) || !may_return {
            return None;
        }
        let (sent, returned) = (database.bytes, back.map_or(0, |it| it.bytes));
        let (from, to) = (self.loads[&database.group], self.loads[&step.to]);
        let (new_from, new_to) = (from.plus(returned - sent), to.plus(sent - returned));
        let before = from.fullness().max(to.fullness());
        let after = new_from.fullness().max(new_to.fullness());
        let price = MIN_GAIN * (sent + returned) as f64 / from.limit.max(to.limit).max(1) as f64;
        Some(Gain {
            excess: from.excess() + to.excess() - new_from.excess() - new_to.excess(),
            fullness: before - after - price,
        })
    }

    fn assign(&mut self, database: usize, to: GroupId) {
        let Database { bytes, group, .. } = &mut self.databases[database];
        self.loads.insert(*group, self.loads[group].plus(-*bytes));
        self.loads.insert(to, self.loads[&to].plus(*bytes));
        *group = to;
    }
}

fn slots_of(plan: &Plan, id: GroupId) -> impl Iterator<Item = Slot> {
    plan.wishes.runs().filter(move |(_, it)| **it == id).flat_map(|(run, _)| run)
}

/// Gives a slot to a group, in exchange for a small slot without a database. With unequal numbers
/// of slots, the next `balance` would move the database again.
fn trade(previous: &Plan, plan: &mut Plan, sizes: &[RangeSize], slot: Slot, to: GroupId) {
    let from = *plan.wishes.get(slot);
    let reserved: BTreeSet<_> = (0..DATABASES).map(slot_of_database).collect();
    let bytes: BTreeMap<_, _> = sizes.iter().map(|it| (it.slots.start, it.bytes)).collect();
    let spare = slots_of(plan, to).filter(|it| !reserved.contains(it)).min_by_key(|it| {
        // Prefer a slot that then needn't move, and next a slot that moves anyway.
        let home = *previous.wishes.get(*it);
        (home != from, home == to, bytes.get(it), SLOTS - it)
    });
    plan.wishes.set(slot..slot + 1, to);
    if let Some(spare) = spare {
        plan.wishes.set(spare..spare + 1, from);
    }
}

#[cfg(test)]
mod tests {
    use super::super::plans::{spread, with_group, without};
    use super::*;
    use crate::group::Standing;

    fn store(groups: u64) -> Plan {
        let first = Plan::new(GroupId::new(1), Vec::new());
        (2..=groups).fold(first, |plan, id| with_group(&plan, GroupId::new(id), &[]))
    }

    /// Returns the sizes of the first groups, which have these limits.
    fn placed(old: &Plan, mut plan: Plan, databases: &[(u8, u64)], limits: &[u64]) -> Vec<u64> {
        let sizes: Vec<_> = databases.iter().map(|it| RangeSize::of_database(it.0, it.1)).collect();
        let limits = (1..).map(GroupId::new).zip(limits.iter().copied()).collect();
        place(old, &mut plan, &sizes, &limits);
        let mut balanced = plan.clone();
        spread(&mut balanced);
        assert_eq!(balanced, plan);
        limits.keys().map(|id| planned_size(&plan, *id, &sizes)).collect()
    }

    #[test]
    fn a_join_shares_the_data_as_far_as_it_fits() {
        let join = |all: &[(u8, u64)], limit| placed(&store(1), store(2), all, &[90, limit]);
        assert_eq!(join(&[(1, 46), (3, 46)], 90), [46, 46]);
        assert_eq!(join(&[(2, 46), (4, 46)], 90), [46, 46]);
        assert_eq!(join(&[(1, 95)], 90), [95, 0]);
        assert_eq!(join(&[(1, 80), (2, 15)], 20), [80, 15]);
        assert_eq!(join(&[(0, 30), (2, 30), (4, 30)], 180), [30, 60]);
    }

    #[test]
    fn a_join_moves_nothing_between_the_old_groups() {
        let databases = [(0, 30), (2, 30), (4, 30), (8, 30)];
        assert_eq!(placed(&store(2), store(3), &databases, &[200; 3]), [60, 0, 60]);
    }

    #[test]
    fn a_leave_gives_databases_to_the_group_with_room() {
        let old = store(3);
        let plan = without(&old, &[&old.groups[2]], Standing::Leaves).unwrap();
        assert_eq!(placed(&old, plan, &[(0, 80), (6, 40), (7, 40)], &[90; 2]), [80, 80]);
    }

    #[test]
    fn a_new_group_never_gets_more_than_fits() {
        let mut rng = labrpc::Rng::new(1);
        for _ in 0..30 {
            let databases: Vec<_> = (0..12).map(|it| (it, rng.next_u64() % 100)).collect();
            let limits = [0; 3].map(|_| rng.next_u64() % 300);
            let sizes = placed(&store(2), store(3), &databases, &limits);
            assert!(sizes[2] <= limits[2], "{databases:?} in {limits:?}: {sizes:?}");
        }
    }
}
