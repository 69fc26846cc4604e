//! Moves a whole database, which is served during most of its copy.
//!
//! 1. [`Mover::copy`] sends the keys, and the changes that clients make meanwhile.
//! 2. When little is left, the database's slot is given [like any other](super::slots).
//! 3. [`Mover::finish_copy`] sends the rest. Then the move of the slot goes on.

use super::lane::Step;
use super::own::{Own, Run};
use super::slots::ask;
use super::transfer::{Next, ParcelSize, Transfer};
use super::{BATCHES_PER_PARCEL, Mover, Work, ready};
use crate::Store;
use crate::group::copy::{Broken, Outgoing};
use crate::group::{GroupId, GroupOp};
use kvraft_engine::slots::slot_of_database;
use labrpc::{Context, Instant};

impl Mover {
    /// Returns the database that a lane copies, or should begin to copy.
    pub(super) fn database_to_copy(
        &self,
        own: Own<'_>,
        to: GroupId,
        has_slots: bool,
    ) -> Option<u8> {
        let lane = &self.lanes[&to];
        if let Some(transfer) = &lane.transfer {
            return Some(transfer.copy.target().0);
        }
        // Other slots come first, unless the receiver is full. An abandoned copy may be what fills
        // it, and only a new one frees that.
        if has_slots && !lane.is_full {
            return None;
        }
        own.databases_for(to).into_iter().min_by_key(|it| self.copied_at.get(it))
    }

    /// Returns the next step of copying a database that is still served.
    pub(super) fn copy(
        &mut self,
        now: Instant,
        store: &mut Store,
        to: GroupId,
        database: u8,
    ) -> Option<Work> {
        let own = Own::of(store);
        let plan = own.group.plan().clone();
        let next_number = own.number_of_move(database, to)?;
        let slots = slot_of_database(database)..slot_of_database(database) + 1;
        if self.lanes[&to].transfer.is_none() {
            self.copied_at.insert(database, now);
        }
        let is_behind = self.lanes[&to].transfer.as_ref().is_some_and(|it| it.is_behind(store));
        let must_hurry = is_behind || self.outrun.contains(&database);
        let walk_at = if must_hurry { self.may_give_at(&plan) } else { self.may_resume_at(&plan) };
        let (size, may_walk, stamp) = (self.parcel_size(), now >= walk_at, self.stamp);
        match self.transfer(store, to, database, next_number).next(store, size, may_walk, stamp) {
            Next::Send(parcel, new_bytes) => {
                self.spend(now, &plan, new_bytes);
                // Parcels that ignore the pause must not prolong it, or it might never end.
                if new_bytes > 0 && !must_hurry {
                    self.lane(to).works_since = Some(now);
                }
                Some(Work { step: Step::Copy, group: to, op: parcel })
            }
            Next::AskForSpace => {
                let op = ready(&plan, store.bytes_to_send(&slots));
                Some(Work { step: Step::AskForSpace, group: to, op })
            }
            Next::Wait => {
                self.wait_until(walk_at);
                None
            }
            Next::Give(bytes) => {
                // The copy carries the number that the slot will have at the receiver. `Give` names
                // the number that the slot still has here, and raises it by one.
                let run = Run { slots, number: next_number - 1 };
                Some(ask(store, to, run, bytes))
            }
        }
    }

    /// Lets a `Give` include the database that the lane has copied, if there is one.
    pub(super) fn with_copy(&mut self, now: Instant, to: GroupId, give: GroupOp) -> GroupOp {
        let Some(transfer) = &mut self.lane(to).transfer else { return give };
        transfer.given_at = Some(now);
        GroupOp::WithDatabases(Box::new(give))
    }

    /// Sends the next parcel of the database in slots that are given. Returns `None` if they have
    /// no database, or if the receiver has all of it.
    pub(super) fn finish_copy<M>(
        &mut self,
        cx: &mut Context<'_, M>,
        store: &mut Store,
        to: GroupId,
        run: &Run,
    ) -> Option<Work> {
        let database = *store.databases_in(run.slots.clone()).first()?;
        if self.lanes[&to].transfer.is_none() {
            cx.note("copies a database that is given", format_args!("{database}"));
        }
        let (size, stamp) = (self.parcel_size(), self.stamp);
        let transfer = self.transfer(store, to, database, run.number);
        if transfer.is_complete() {
            return None;
        }
        let op = transfer.copy.next_parcel(store, size.changes, size.keys, stamp);
        Some(Work { step: Step::Copy, group: to, op })
    }

    /// Ends the copies that are broken, or whose databases no longer move to their groups.
    pub(super) fn end_useless_copies<M>(&mut self, cx: &mut Context<'_, M>, store: &mut Store) {
        for (to, lane) in &mut self.lanes {
            let Some(transfer) = &lane.transfer else { continue };
            let (database, number) = transfer.copy.target();
            let own = Own::of(store);
            let is_wanted = own.number_of_move(database, *to) == Some(number)
                && own.group.plan().group(*to).is_some()
                && lane.step != Step::Abandon;
            // A receiver can't have a database that is still served here.
            let is_confused = transfer.is_complete() && store.serves(database);
            let state = transfer.copy.check(store);
            if state == Err(Broken::Outrun) {
                cx.note("database is written too fast", format_args!("{database}"));
                self.outrun.insert(database);
            }
            if !is_wanted || is_confused || state.is_err() {
                lane.end_transfer(store);
            }
        }
        let group = Own::of(store).group;
        self.outrun.retain(|database| {
            let target = *group.plan().wishes.get(slot_of_database(*database));
            store.serves(*database) && target != group.me()
        });
    }

    /// Returns the copy for a move. Begins it if the lane has none, or another one.
    fn transfer(
        &mut self,
        store: &mut Store,
        to: GroupId,
        database: u8,
        number: u64,
    ) -> &mut Transfer {
        let id = self.new_id();
        let lane = self.lane(to);
        if lane.transfer.as_ref().is_some_and(|it| it.copy.target() != (database, number)) {
            lane.end_transfer(store);
        }
        let size = store.database(database).size();
        let begin = || Transfer::new(Outgoing::begin(store, database, number, id), size);
        lane.transfer.get_or_insert_with(begin)
    }

    fn parcel_size(&self) -> ParcelSize {
        let changes = self.parcel_bytes.max(1);
        ParcelSize { changes, keys: changes.div_ceil(BATCHES_PER_PARCEL) }
    }
}
