//! Whole databases in a store with groups.
//!
//! Such a database lives in [one slot](slot_of_database), as if all its keys had the same hash tag.
//! So routes and plans know only slots, and a database is served where its slot is.

use super::{Layout, Membership, Refusal, Route};
use crate::handover::Phase;
use crate::{Command, DATABASES, Store};
use kvraft::rsm::Stamp;
use kvraft_engine::slots::{Slot, slot_of_database};
use std::ops::Range;

impl Store {
    /// Returns whether all keys of a database are in one group, so that it can have collections.
    /// Only database 0 can be split.
    #[inline]
    pub fn is_whole(&self, database: u8) -> bool {
        match self.membership() {
            Some(group) if database == 0 => group.plan().layout() == Layout::Whole,
            _ => database < DATABASES,
        }
    }

    /// Returns whether this replica's group serves a database, or its own share of a split one.
    /// Otherwise the replica has nothing of it, or a copy that must not be read.
    #[inline]
    pub fn serves(&self, database: u8) -> bool {
        self.databases.is_served(database)
    }

    /// Iterates over the whole databases in some slots that this replica has, or has had.
    pub(crate) fn databases_within(&self, slots: Range<Slot>) -> impl Iterator<Item = u8> {
        let numbers = self.databases().map(|(number, _)| number);
        numbers.filter(move |it| self.is_whole(*it) && slots.contains(&slot_of_database(*it)))
    }

    pub(super) fn phase_of(&self, database: u8) -> Option<Phase> {
        self.membership()?.slots().get(slot_of_database(database)).place.phase
    }

    /// Returns why a route doesn't lead to a database, whichever group has it.
    pub(super) fn check_route(&self, route: &Route, database: u8) -> Result<(), Refusal> {
        if !self.is_whole(database) {
            return Err(Refusal::because("the database isn't whole"));
        }
        match route.slots[..] {
            [(slot, _)] if slot == slot_of_database(database) => Ok(()),
            _ => Err(Refusal::because("the route lacks the slot of the database")),
        }
    }

    /// Returns whether a request without a route can use a whole database.
    pub(crate) fn has_kept(&self, database: u8) -> bool {
        let has_kept = |group: &Membership| group.has_kept(slot_of_database(database));
        self.is_whole(database) && self.membership().is_none_or(has_kept)
    }

    /// Computes which databases the group serves.
    pub(crate) fn find_served_databases(&mut self) {
        for database in 0..DATABASES {
            let is_served = match self.membership() {
                Some(group) if self.is_whole(database) => {
                    group.is_living() && self.phase_of(database) == Some(Phase::Serving)
                }
                _ => true,
            };
            if is_served != self.serves(database) {
                self.databases.set_served(database, is_served);
                self.executor.on_move();
            }
        }
    }

    /// Lets each database follow what an operation has done to its slot.
    pub(crate) fn follow_slots(&mut self, stamp: Stamp) {
        if self.membership().is_none() {
            return;
        }
        for database in self.databases_within(0..Slot::MAX).collect::<Vec<_>>() {
            let is_copy = self.databases.extras(database).incoming.is_some();
            match self.phase_of(database) {
                Some(Phase::Leaving) if self.serves(database) => {
                    let values = self.database_for_write(database);
                    // The keys take along the time that they have left.
                    values.apply(&Command::Tick(stamp));
                    // If the database returns, its keys may have changed elsewhere.
                    values.unwatch_all();
                }
                // The sender is lost. Half of a collection's rows would give wrong answers.
                Some(Phase::Serving) if is_copy => self.drop_database(database),
                None if !is_copy && self.database(database).size() > 0 => {
                    self.drop_database(database);
                }
                _ => {}
            }
        }
        self.find_served_databases();
    }

    /// Removes all keys of a database, or of its copy.
    pub(crate) fn drop_database(&mut self, database: u8) {
        self.database_for_write(database).reset();
        self.databases.extras_mut(database).incoming = None;
    }
}
