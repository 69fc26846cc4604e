//! What a leader finds to do in its own replica.

use crate::Store;
use crate::group::copy;
use crate::group::{GroupId, GroupOp, Membership, Standing};
use crate::handover::Phase;
use crate::sharding::view::{View, is_fulfilled};
use kvraft_engine::slots::{BySlot, Slot, slot_of_database};
use std::ops::Range;

/// Deletes some keys of the slots that the group has forgotten.
const DELETE_LEFTOVERS: GroupOp = GroupOp::Forget { slots: 0..0, number: 0 };

/// Neighbouring slots with the same number, which move together.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Run {
    pub slots: Range<Slot>,
    /// Their number in this replica. `Give` raises it by one.
    pub number: u64,
}

/// The latest that a living group knows of a slot.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Sighting {
    number: u64,
    /// Whether a living group has the slot under that number.
    is_owned: bool,
    /// The group that knows this.
    heir: GroupId,
}

/// The state of this leader's replica.
#[derive(Clone, Copy)]
pub(crate) struct Own<'a> {
    pub group: &'a Membership,
    pub store: &'a Store,
}

impl<'a> Own<'a> {
    pub(crate) fn of(store: &'a Store) -> Self {
        Self { group: store.membership().expect("only a group moves slots"), store }
    }

    /// Returns the slots that are given to a group but not forgotten yet, and their new number.
    pub(crate) fn leaving_for(self, to: GroupId) -> Option<Run> {
        let mut runs = self.group.slots().runs();
        let (slots, it) = runs.find(|(_, it)| it.is(Phase::Leaving) && it.group == to)?;
        Some(Run { slots, number: it.place.number })
    }

    /// Iterates over the slots that are served here but wanted at a group, with their numbers.
    fn wished_for(self, to: GroupId) -> impl Iterator<Item = (Range<Slot>, u64)> {
        let assigned = self.group.plan().wishes.runs().filter(move |(_, target)| **target == to);
        let here = assigned.flat_map(move |(slots, _)| self.group.slots().within(slots));
        here.filter(|(_, it)| it.is(Phase::Serving)).map(|(slots, it)| (slots, it.place.number))
    }

    /// Returns the next slots without databases for a group, and their number: one slot, or as many
    /// as have `bytes` together.
    pub(crate) fn next_slots(self, to: GroupId, bytes: usize) -> Option<Run> {
        let (slots, number) =
            self.wished_for(to).find_map(|(run, it)| Some((self.without_databases(run)?, it)))?;
        let mut total = 0;
        let too_much = self.store.values().slot_sizes(&slots).find(|(_, size)| {
            total += size;
            total > bytes && total > *size
        });
        Some(Run { slots: slots.start..too_much.map_or(slots.end, |(slot, _)| slot), number })
    }

    /// Returns the first of some slots that have no database, up to the next one that has.
    fn without_databases(self, slots: Range<Slot>) -> Option<Range<Slot>> {
        let databases = self.store.databases_in(slots.clone());
        let taken: Vec<Slot> = databases.into_iter().map(slot_of_database).collect();
        let start = slots.clone().find(|slot| !taken.contains(slot))?;
        Some(start..taken.into_iter().filter(|slot| *slot > start).min().unwrap_or(slots.end))
    }

    /// Returns the databases that are served here but wanted at a group.
    pub(crate) fn databases_for(self, to: GroupId) -> Vec<u8> {
        self.wished_for(to).flat_map(|(slots, _)| self.store.databases_in(slots)).collect()
    }

    /// Returns the number that the present or the next move of a database to a group gives its
    /// slot. Returns `None` if the database doesn't move there.
    pub(crate) fn number_of_move(self, database: u8, to: GroupId) -> Option<u64> {
        let slot = slot_of_database(database);
        let here = self.group.slots().get(slot);
        if here.is(Phase::Leaving) && here.group == to {
            return Some(here.place.number);
        }
        let is_assigned = here.is(Phase::Serving) && *self.group.plan().wishes.get(slot) == to;
        if is_assigned { here.place.number.checked_add(1) } else { None }
    }

    /// Returns how many groups still have slots for a group, including this one.
    pub(crate) fn senders_to(self, to: GroupId, view: &View) -> u32 {
        let others = view.groups.values().filter(|it| it.me() != to && it.me() != self.group.me());
        let sends = |group| Own { group, store: self.store }.wished_for(to).next().is_some();
        1 + others.filter(|group| sends(group)).count() as u32
    }

    /// Returns whether no client waits for an operation of this group. The slots of a lost group
    /// can be revived only after all leftovers are deleted.
    pub(crate) fn can_wait(self, op: &GroupOp) -> bool {
        let has_loss = self.group.plan().groups.iter().any(|it| it.standing == Standing::Lost);
        *op == DELETE_LEFTOVERS && !has_loss
    }

    /// Returns what the group has to do in its own log, apart from moves.
    pub(crate) fn next_own_op(self, view: &mut View) -> Option<GroupOp> {
        let (plan, me) = (self.group.plan(), self.group.me());
        if let Some(later) = view.plan.as_ref().filter(|it| it.version > plan.version) {
            return Some(GroupOp::Adopt(later.clone()));
        }
        if self.group.leftovers(self.store.values()).is_some() {
            return Some(DELETE_LEFTOVERS);
        }
        if !self.is_back()
            && let Some(op) = self.forget_replaced(view)
        {
            return Some(op);
        }
        if !self.group.is_living() {
            return None;
        }
        view.groups.insert(me, self.group.clone());
        let revival = copy::unfinished_revival(self.group, view.writes);
        if let Some(op) = revival.or_else(|| self.after_loss(view)) {
            return Some(op);
        }
        let is_first = plan.living().next().is_some_and(|first| first.id == me);
        if !is_first || plan.groups.iter().all(|it| it.standing == Standing::Stays) {
            return None;
        }
        view.is_urgent = true;
        let mut next = plan.clone();
        next.groups.retain(|it| it.standing == Standing::Stays);
        next.version += 1;
        is_fulfilled(plan, &view.groups)
            .then_some(GroupOp::Change { previous: plan.version, plan: next })
    }

    /// Returns what to do about slots that a lost group had, or was about to get or to give.
    ///
    /// Once all other groups know of the loss, none gives a slot to the lost group or takes one
    /// from it. So the numbers of such slots stay as they are, and all groups agree on an heir: the
    /// one that knows the highest number. It may still have the keys.
    ///
    /// All surveys must have the present plan, not only its era:
    ///
    /// 1. Long after a loss, B gives a slot to C. C gives it to D, and leaves the store.
    /// 2. B gets the plan without C, but its survey of D is older than the move. It would serve the
    ///    slot beside D.
    fn after_loss(self, view: &View) -> Option<GroupOp> {
        let (plan, me) = (self.group.plan(), self.group.me());
        if plan.era() == 0 {
            return None;
        }
        let mut latest = BySlot::<Option<Sighting>>::default();
        for id in plan.living().map(|it| it.id) {
            let group = view.groups.get(&id).filter(|it| it.plan().version == plan.version)?;
            for (slots, it) in group.slots().runs() {
                let is_owned = plan.group(it.group).is_some();
                let found = Sighting { number: it.place.number, is_owned, heir: id };
                latest.update(slots, |old| {
                    let is_later =
                        |old: Sighting| (found.number, is_owned) > (old.number, old.is_owned);
                    old.is_none_or(is_later).then_some(Some(found))
                });
            }
        }
        let (slots, _) =
            latest.runs().find(|(_, it)| it.is_some_and(|it| !it.is_owned && it.heir == me))?;
        Some(copy::revival(self.store, slots, view.writes))
    }

    /// Returns whether the group is lost, and back. It keeps what it has, for people to look at.
    pub(crate) fn is_back(self) -> bool {
        !self.group.is_living() && self.group.slots().runs().any(|(_, it)| it.is(Phase::Serving))
    }

    /// Forgets a copy whose receiver has left or is lost, once a group of the plan knows a later
    /// move. No confirmation will come.
    fn forget_replaced(self, view: &View) -> Option<GroupOp> {
        let plan = self.group.plan();
        let runs = self.group.slots().runs();
        let mut unconfirmed =
            runs.filter(|(_, it)| it.is(Phase::Leaving) && plan.group(it.group).is_none());
        unconfirmed.find_map(|(slots, it)| {
            let number = it.place.number;
            let groups = plan.living().filter_map(|it| view.groups.get(&it.id));
            let mut known = groups.flat_map(|group| group.slots().within(slots.clone()));
            let (slots, _) = known.find(|(_, it)| it.place.number > number)?;
            Some(GroupOp::Forget { slots, number })
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::group::{Parcel, Plan};
    use kvraft_engine::Hosted;

    #[test]
    fn a_group_repeats_its_own_take_until_it_serves_the_slot() {
        let (mut store, me) = (Store::large(usize::MAX), GroupId::new(2));
        let mut plan = Plan::new(GroupId::new(1), vec!["a".into()]);
        store.apply(&GroupOp::Enter { me, plan: plan.clone() }.into());
        plan.add(me, vec!["b".into()]);
        plan.version += 1;
        store.apply(&GroupOp::Adopt(plan).into());
        // This leaves the same state as a last parcel that finds too many old keys.
        let unfinished = Parcel {
            from: me,
            slots: 7..8,
            number: 1,
            after: None,
            entries: Vec::new(),
            is_last: false,
            writes: 0,
            last_version: 0,
        };
        store.apply(&GroupOp::Take(unfinished).into());
        assert!(Own::of(&store).group.slots().get(7).is(Phase::Awaited));

        let op = Own::of(&store).next_own_op(&mut View::default()).unwrap();
        store.apply(&op.into());
        assert!(Own::of(&store).group.slots().get(7).is(Phase::Serving));
    }
}
