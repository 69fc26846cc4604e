//! What a group knows of the slots, and what each operation does to that.

use super::op::{Receipt, Walked};
use super::{GroupId, GroupOp, KEYS_AT_ONCE, Parcel, Plan, Refusal, Route, Standing};
use crate::handover::{Install, Phase, Place};
use crate::values::ResponseBudget;
use crate::{Command, Expires, Response, Values};
use kvraft::rsm::Stamp;
use kvraft_engine::slots::{BySlot, SLOTS, Slot};
use labgob::Bytes;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::ops::Range;

/// An era has 2^32 numbers for plans and slots, and this many times more versions for watched keys.
const VERSIONS_PER_NUMBER: u64 = 1 << 16;

type Applied = Result<Response, Refusal>;

/// What a group knows of a slot.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Whereabouts {
    /// The highest number of the slot that the group has seen, and what it does with the slot.
    pub place: Place<u64>,
    /// The group that has got the slot with this number. While the slot is awaited, it is the
    /// sender.
    pub group: GroupId,
}

impl Whereabouts {
    fn new(number: u64, phase: Phase, group: GroupId) -> Self {
        Self { place: Place { number, phase: Some(phase) }, group }
    }

    /// Returns the number of the slot, and the group that serves it under this number, now or soon.
    /// `me` is the group that knows this.
    pub fn route(self, me: GroupId) -> (u64, GroupId) {
        (self.place.number, if self.is(Phase::Awaited) { me } else { self.group })
    }

    /// Returns whether the slot has this phase.
    pub fn is(self, phase: Phase) -> bool {
        self.place.phase == Some(phase)
    }
}

/// The part of a group's state that is about all groups.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Membership {
    me: GroupId,
    plan: Plan,
    slots: BySlot<Whereabouts>,
    /// The [count of writes](Parcel::writes) with which each slot has arrived.
    arrived_at: BySlot<u64>,
    /// The last key so far of the slots that are awaited together, by the first of them.
    last_keys: BTreeMap<Slot, Bytes>,
}

impl Membership {
    pub(super) fn new(me: GroupId, plan: Plan) -> Self {
        let (slots, arrived_at, last_keys) = Default::default();
        Self { me, plan, slots, arrived_at, last_keys }
    }

    pub(super) fn first(plan: &Plan) -> Result<Self, Refusal> {
        let [first] = &plan.groups[..] else { return Err(Refusal::because("the plan is invalid")) };
        let slots = BySlot::all(Whereabouts::new(0, Phase::Serving, first.id));
        Ok(Self { slots, ..Self::new(first.id, plan.clone()) })
    }

    /// Returns the name of this group.
    pub fn me(&self) -> GroupId {
        self.me
    }

    /// Returns the latest plan in this group's log.
    pub fn plan(&self) -> &Plan {
        &self.plan
    }

    /// Returns what this group knows of each slot.
    pub fn slots(&self) -> &BySlot<Whereabouts> {
        &self.slots
    }

    /// Returns whether the plan has this group, and doesn't say that it is lost. Otherwise, it
    /// serves nothing.
    pub fn is_living(&self) -> bool {
        self.plan.group(self.me).is_some()
    }

    pub(crate) fn detach(&mut self) {
        self.plan.detach();
    }

    /// See [`Store::settle_slots`](crate::Store::settle_slots).
    pub(crate) fn settle(
        &mut self,
        values: &mut Values,
        plan: &Plan,
        owners: &BySlot<(u64, GroupId)>,
    ) {
        let known = std::mem::take(&mut self.slots);
        for (slots, &(number, group)) in owners.runs() {
            let is_own = group == self.me;
            for (run, it) in known.within(slots.clone()) {
                let is_complete = it.is(Phase::Serving) || it.is(Phase::Leaving);
                if !is_own || !is_complete {
                    values.delete_slots(&run, usize::MAX);
                }
            }
            let place = Place { number, phase: is_own.then_some(Phase::Serving) };
            self.slots.set(slots, Whereabouts { place, group });
        }
        self.plan = plan.clone();
        self.last_keys.clear();
    }

    /// Returns whether this group has served a slot ever since the slots were created.
    pub(super) fn has_kept(&self, slot: Slot) -> bool {
        *self.slots.get(slot) == Whereabouts::new(0, Phase::Serving, self.me) && self.is_living()
    }

    /// Returns a version for watched keys that is above all of the groups that were given up. A
    /// client may still watch a key with one of those.
    pub(crate) fn versions_of_lost_groups(&self) -> i64 {
        self.plan.era().saturating_mul(VERSIONS_PER_NUMBER).try_into().unwrap_or(i64::MAX)
    }

    /// Notes that the database of a slot has arrived. The slot's own keys follow.
    pub(super) fn await_slot(&mut self, slot: Slot, number: u64, from: GroupId) {
        self.slots.set(slot..slot + 1, Whereabouts::new(number, Phase::Awaited, from));
        self.last_keys.remove(&slot);
    }

    /// Returns why a client's command can't be done under a route.
    ///
    /// It isn't enough that the group serves the slot:
    ///
    /// 1. A copy of an append to A is delayed. A refuses the original, and B does it.
    /// 2. The slot returns to A, and the copy arrives.
    ///
    /// And only a higher number makes a refusal final:
    ///
    /// 1. A deposed leader hasn't applied the arrival of a slot. The next leader has, and does an
    ///    append. Its reply is lost.
    /// 2. The sender asks the deposed leader, which refuses.
    /// 3. The slot moves on. If the sender went to the next owner, the append would be done twice.
    pub(super) fn refusal(&self, route: &Route) -> Option<Refusal> {
        let (is_living, mut moved, mut refusal) = (self.is_living(), Vec::new(), None);
        for &(slot, number) in &route.slots {
            let here = *self.slots.get(slot);
            let is_served = is_living && here.is(Phase::Serving);
            if let Some(since) = route.own_since.filter(|_| is_served) {
                if since < *self.arrived_at.get(slot) {
                    return Some(Refusal::OldSession);
                }
            } else if here.place.number > number {
                let (number, owner) = here.route(self.me);
                moved.push((self.slots.run(slot).0, number, owner));
            } else if !is_served || here.place.number < number {
                refusal = Some(Refusal::NotYet);
            }
        }
        moved.dedup();
        if moved.is_empty() { refusal } else { Some(Refusal::Moved(moved)) }
    }

    /// Does a [`GroupOp::Client`] in a split database 0, whose route is right.
    pub(super) fn serve(
        &self,
        values: &mut Values,
        route: &Route,
        command: &Command,
        budget: &mut ResponseBudget<'_>,
    ) -> Applied {
        if let (Some(walk), &[(first @ ..SLOTS, _)]) = (command.walk(), &route.slots[..]) {
            let served =
                self.slots.within(first..SLOTS).take_while(|(_, it)| it.is(Phase::Serving));
            let end = served.last().map_or(first, |(run, _)| run.end);
            let (result, next) = values.walk(first..end, walk);
            return Ok(Walked { result, next }.encode());
        }
        if !command
            .all_slots(&mut |slot| route.slots.binary_search_by_key(&slot, |it| it.0).is_ok())
        {
            return Err(Refusal::because("the route lacks a slot of the command"));
        }
        Ok(values.apply_within(command, budget))
    }

    /// Does an operation that no client has sent. `values` has the keys that are split by slot.
    pub(super) fn apply(&mut self, values: &mut Values, op: &GroupOp, stamp: Stamp) -> Applied {
        let require = |is_met, why| if is_met { Ok(()) } else { Err(Refusal::because(why)) };
        match op {
            GroupOp::Found(plan) | GroupOp::Enter { plan, .. } | GroupOp::Adopt(plan) => {
                require(plan.store == self.plan.store, "it belongs to another store")?;
                if plan.version > self.plan.version {
                    self.plan = plan.clone();
                }
            }
            GroupOp::Change { plan, .. } if *plan == self.plan => {}
            GroupOp::Change { previous, plan } => {
                let is_lost =
                    |id| plan.groups.iter().any(|it| it.id == id && it.standing == Standing::Lost);
                let first = self.plan.living().map(|it| it.id).find(|id| !is_lost(*id));
                let is_next = *previous == self.plan.version && plan.version > *previous;
                require(
                    is_next && plan.store == self.plan.store,
                    "the plan has changed meanwhile",
                )?;
                require(first == Some(self.me), "it isn't the first group")?;
                self.plan = plan.clone();
            }
            GroupOp::Ready { version, .. } if *version == self.plan.version => {}
            GroupOp::Give { slots, number, to } => self.give(values, slots, *number, *to, stamp)?,
            GroupOp::Take(parcel) => return self.take(values, parcel, stamp).map(Receipt::encode),
            GroupOp::Forget { slots, number } => self.forget(values, slots, *number),
            GroupOp::Revive { slots, era } if *era == self.plan.era() => {
                self.revive(values, slots, *era)?;
            }
            _ => return Err(Refusal::NotYet),
        }
        Ok(Response::Stored)
    }

    fn give(
        &mut self,
        values: &mut Values,
        slots: &Range<Slot>,
        number: u64,
        to: GroupId,
        stamp: Stamp,
    ) -> Result<(), Refusal> {
        let is_served = |it: &Whereabouts| it.is(Phase::Serving) && it.place.number == number;
        // Neighbours that leave for the same group would be one run, and the receiver may have only
        // some of them.
        let is_busy = self.slots.runs().any(|(_, it)| it.is(Phase::Leaving) && it.group == to);
        let is_allowed = self.is_living()
            && to != self.me
            && self.plan.group(to).is_some()
            && self.plan.wishes.within(slots.clone()).all(|(_, wish)| *wish == to)
            && self.slots.within(slots.clone()).all(|(_, it)| is_served(it));
        let next = number.checked_add(1).filter(|_| is_allowed && !is_busy);
        let next = next.ok_or(Refusal::NotYet)?;
        self.slots.set(slots.clone(), Whereabouts::new(next, Phase::Leaving, to));
        // The keys take along the time that they have left.
        values.apply(&Command::Tick(stamp));
        values.unwatch(slots);
        Ok(())
    }

    fn take(
        &mut self,
        values: &mut Values,
        parcel: &Parcel,
        stamp: Stamp,
    ) -> Result<Receipt, Refusal> {
        let &Parcel { from, ref slots, number, .. } = parcel;
        let are_all = |install| {
            self.slots.within(slots.clone()).all(|(_, it)| it.place.on_install(number) == install)
        };
        if are_all(Install::Repeated) {
            return Ok(Receipt::Complete);
        }
        if !are_all(Install::New) || self.plan.group(from).is_none() {
            return Err(Refusal::because("the slots can't come from this group"));
        }
        let awaited = Whereabouts::new(number, Phase::Awaited, from);
        if *self.slots.get(slots.start) != awaited {
            self.slots.set(slots.clone(), awaited);
            self.last_keys.remove(&slots.start);
        }
        let last_key = self.last_keys.get(&slots.start).cloned();
        // The group may have had these slots before, and not have deleted all their keys yet.
        let is_clean = last_key.is_some() || values.delete_slots(slots, KEYS_AT_ONCE) == slots.end;
        if !is_clean || parcel.after != last_key {
            return Ok(Receipt::ContinueAfter(last_key));
        }
        for (key, value, left) in &parcel.entries {
            let (key, value) = (key.clone(), value.clone());
            let (only_if, returns_old, expires) =
                (None, false, left.map_or(Expires::Never, Expires::In));
            let set = Command::SetFor { key, value, only_if, returns_old, expires, stamp };
            let is_inside = set.all_slots(&mut |slot| slots.contains(&slot));
            if !is_inside || values.apply(&set) != Response::Stored {
                return Err(Refusal::because("a key of the parcel can't be stored"));
            }
        }
        values.skip_versions(parcel.last_version);
        self.arrived_at.set(slots.clone(), parcel.writes);
        if parcel.is_last {
            self.slots.set(slots.clone(), Whereabouts::new(number, Phase::Serving, self.me));
            self.last_keys.remove(&slots.start);
            return Ok(Receipt::Complete);
        }
        self.last_keys.extend(parcel.entries.last().map(|(key, ..)| (slots.start, key.clone())));
        Ok(Receipt::ContinueAfter(self.last_keys.get(&slots.start).cloned()))
    }

    fn forget(&mut self, values: &mut Values, slots: &Range<Slot>, number: u64) {
        let place = Place { number, phase: None };
        let forgotten = |it: &Whereabouts| Whereabouts { place, ..*it };
        self.slots.update(slots.clone(), |it| it.place.may_drop(number).then(|| forgotten(it)));
        if let Some(leftovers) = self.leftovers(values) {
            values.delete_slots(&leftovers, KEYS_AT_ONCE);
        }
    }

    /// Returns slots that this group has forgotten, but whose keys it hasn't all deleted yet.
    pub fn leftovers(&self, values: &Values) -> Option<Range<Slot>> {
        let forgotten = self.slots.runs().filter(|(_, it)| it.place.phase.is_none());
        forgotten.map(|(run, _)| run).find(|run| values.slot_sizes(run).next().is_some())
    }

    fn revive(
        &mut self,
        values: &mut Values,
        slots: &Range<Slot>,
        era: u64,
    ) -> Result<(), Refusal> {
        let is_orphan =
            |it: &Whereabouts| it.place.number < era && self.plan.group(it.group).is_none();
        let are_orphans = self.slots.within(slots.clone()).all(|(_, it)| is_orphan(it));
        if !are_orphans || !self.is_living() || self.leftovers(values).is_some() {
            return Err(Refusal::NotYet);
        }
        // Until a parcel is stored, awaited slots can have some outdated keys from their last stay
        // here.
        let mut unclean = self
            .slots
            .within(slots.clone())
            .filter(|(run, it)| it.is(Phase::Awaited) && !self.last_keys.contains_key(&run.start));
        if let Some((run, _)) = unclean.find(|(run, _)| values.slot_sizes(run).next().is_some()) {
            values.delete_slots(&run, KEYS_AT_ONCE);
            return Ok(());
        }
        drop(unclean);
        self.slots.set(slots.clone(), Whereabouts::new(era, Phase::Serving, self.me));
        self.last_keys.retain(|first, _| !slots.contains(first));
        values.skip_versions(self.versions_of_lost_groups());
        Ok(())
    }

    /// Returns an empty last parcel for a slot that is awaited, and has got no parcel.
    pub(super) fn missing_parcel(&self, slot: Slot, writes: u64) -> Option<Parcel> {
        let (run, here) = self.slots.run(slot);
        if !here.is(Phase::Awaited) || self.last_keys.contains_key(&run.start) {
            return None;
        }
        Some(Parcel {
            from: self.me,
            slots: slot..slot + 1,
            number: here.place.number,
            after: None,
            entries: Vec::new(),
            is_last: true,
            writes,
            last_version: self.versions_of_lost_groups(),
        })
    }

    /// Returns the next keys of the slots that are leaving together with this one: about `bytes` of
    /// them, and at least one. `writes` is the group's present count.
    pub fn parcel(
        &self,
        values: &Values,
        slot: Slot,
        after: Option<Bytes>,
        (bytes, writes): (usize, u64),
        now: Stamp,
    ) -> Parcel {
        let (slots, it) = self.slots.run(slot);
        let (entries, is_last) = values.entries(&slots, after.as_deref(), bytes, now);
        let (from, number, last_version) = (self.me, it.place.number, values.last_version());
        Parcel { from, slots, number, after, entries, is_last, writes, last_version }
    }
}
