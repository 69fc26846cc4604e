//! Compares what the groups know of the slots: at most one group serves a slot, and no slot is lost.

use super::StoreReplica;
use crate::simulation::EventCounts;
use crate::{Outcome, fail};
use kvraft_engine::slots::{BySlot, Slot};
use kvraft_store::group::{Membership, Plan};
use kvraft_store::handover::Phase;
use litemap::LiteMap;
use raft::Index;
use std::ops::Range;

#[derive(Default)]
pub(crate) struct SlotMonitor {
    /// The state of each group after the last entry that any of its servers has applied.
    latest: LiteMap<usize, (Index, Membership)>,
    /// The groups whose machines the script has destroyed.
    pub destroyed: Vec<usize>,
    pub events: EventCounts,
}

impl SlotMonitor {
    /// Returns the latest state of a group, or `None` while its cluster is on its own.
    pub(crate) fn group(&self, group: usize) -> Option<&Membership> {
        self.latest.get(&group).map(|(_, it)| it)
    }

    /// Iterates over the groups that aren't destroyed.
    pub(crate) fn groups(&self) -> impl Iterator<Item = (usize, &Membership)> {
        let all = self.latest.iter().map(|(group, (_, it))| (*group, it));
        all.filter(|(group, _)| !self.destroyed.contains(group))
    }

    /// Returns the latest plan of these groups.
    pub(crate) fn plan(&self) -> Option<&Plan> {
        self.groups().map(|(_, it)| it.plan()).max_by_key(|plan| plan.version)
    }

    /// Returns the slots whose latest keys only this group has.
    pub(crate) fn only_at(&self, group: usize) -> Vec<Range<Slot>> {
        let mut only = BySlot::all(false);
        for (slots, own) in self.group(group).into_iter().flat_map(|it| it.slots().runs()) {
            only.set(slots.clone(), own.is(Phase::Serving) || own.is(Phase::Leaving));
            let others = self.latest.iter().filter(|(other, _)| **other != group);
            for (slots, it) in others.flat_map(|(_, (_, it))| it.slots().within(slots.clone())) {
                let has_arrived = it.place.number == own.place.number && it.is(Phase::Serving);
                if has_arrived || it.place.number > own.place.number {
                    only.set(slots, false);
                }
            }
        }
        only.runs().filter(|(_, is_only)| **is_only).map(|(slots, _)| slots).collect()
    }

    pub(crate) fn after_step(&mut self, group: usize, replica: &StoreReplica) -> Outcome {
        let (applied, store) = (replica.applied(), replica.service().service());
        let Some(new) = store.membership() else { return Ok(()) };
        let (index, old) = self.latest.entry(group).or_insert_with(|| (applied, new.clone()));
        if applied <= *index {
            return Ok(());
        }
        *index = applied;
        if old == new {
            return Ok(());
        }
        let awaits = new.slots().runs().any(|(_, it)| it.is(Phase::Awaited));
        for (event, occurs) in [
            ("waits for more parcels", awaits),
            ("learns of a loss", old.plan().era() < new.plan().era()),
            ("has left", old.is_living() && !new.is_living()),
        ] {
            if occurs {
                *self.events.entry(event).or_default() += 1;
            }
        }
        old.clone_from(new);
        self.check_owners()?;
        self.check_copies()
    }

    fn check_owners(&self) -> Outcome {
        let mut owners = BySlot::all(None);
        for (group, membership) in self.groups() {
            for (slots, _) in membership.slots().runs().filter(|(_, it)| it.is(Phase::Serving)) {
                let mut others = owners.within(slots.clone());
                if let Some((both, Some(other))) = others.find(|(_, it)| it.is_some()) {
                    fail!("one owner", "groups {other} and {group} both serve the slots {both:?}");
                }
                drop(others);
                owners.set(slots, Some(group));
            }
        }
        Ok(())
    }

    /// Checks that a group has all keys of each slot, as of its latest move.
    fn check_copies(&self) -> Outcome {
        let mut highest = BySlot::all((0, false));
        for (slots, it) in self.latest.values().flat_map(|(_, it)| it.slots().runs()) {
            let found = (it.place.number, it.is(Phase::Serving) || it.is(Phase::Leaving));
            highest.update(slots, |old| (*old < found).then_some(found));
        }
        if let Some((slots, (number, _))) = highest.runs().find(|(_, (_, is_kept))| !is_kept) {
            fail!("no slot is lost", "no group has the slots {slots:?} after their move {number}");
        }
        Ok(())
    }
}
