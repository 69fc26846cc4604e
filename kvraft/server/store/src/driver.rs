//! What the server around a store can ask and tell it, beside commands.

use super::calls::{ExecutorLink, Notifications};
use super::group::{GroupId, Plan, UNANSWERED};
use super::{Command, Response, SlotSize, Store, large};
use kvraft::rsm::Stamp;
use kvraft_engine::slots::{BySlot, SLOTS, Slot, slot_of_database};
use labgob::Bytes;
use std::ops::Range;

impl Store {
    /// Creates a [large](Self::large) store whose server executes calls. Other stores refuse them.
    pub fn with_executor(max_data: usize) -> Self {
        Self { executor: ExecutorLink::present(), ..Self::large(max_data) }
    }

    /// Lets short commands take the path of large ones, in a simulation.
    #[must_use]
    pub fn with_sizes(mut self, sizes: large::Sizes) -> Self {
        self.executor.sizes = sizes;
        self
    }

    /// Returns from which sizes on this server takes a command for large.
    #[inline]
    pub fn sizes(&self) -> &large::Sizes {
        &self.executor.sizes
    }

    /// Returns whether a database above 0 has ever been written to.
    #[inline]
    pub fn has_further_databases(&self) -> bool {
        !self.databases.is_empty()
    }

    /// Returns the [live size](crate::Values::live_size) of all databases.
    #[inline]
    pub fn live_size(&self) -> usize {
        if self.databases.is_empty() {
            return self.values.live_size();
        }
        self.databases().map(|(_, values)| values.live_size()).sum()
    }

    /// Panics if the sizes, the deadlines or the order of use of a database don't match its keys.
    pub fn check_invariants(&self) {
        for (_, values) in self.databases() {
            values.check_invariants();
        }
    }

    /// Returns how many keys have expired since this replica was started.
    pub fn expiries(&self) -> u64 {
        self.databases().map(|(_, values)| values.expiries).sum()
    }

    /// Frees some removed rows, on which no response depends. Returns false if there were none.
    /// Each command frees a few, too.
    #[inline]
    pub fn free_garbage(&mut self) -> bool {
        self.values.free_garbage() || self.databases.free_garbage()
    }

    /// Returns what has been applied since the last call. `wants_keys` decides whether the next
    /// notifications name the collections that have changed.
    #[inline]
    pub fn take_notifications(&mut self, wants_keys: bool) -> Option<Box<Notifications>> {
        self.executor.take_notifications(wants_keys)
    }

    /// Makes this group agree with the other groups of a backup. `owners` has the number and the
    /// owner of each slot. Deletes the keys of other owners, and those of incomplete slots.
    pub fn settle_slots(&mut self, plan: &Plan, owners: &BySlot<(u64, GroupId)>) {
        if self.membership().is_none() {
            return;
        }
        for database in self.databases_in(0..SLOTS) {
            if self.databases.extras(database).incoming.is_some() {
                self.drop_database(database);
            }
        }
        self.with_split_keys(|membership, values| membership.settle(values, plan, owners));
        self.follow_slots(Stamp::default());
    }

    /// Returns why the leader must not run a request. An execution never reaches `apply`, which
    /// checks the route of other commands.
    #[inline]
    pub fn refuses_to_run(&self, request: &Command) -> Option<Response> {
        match request {
            Command::Group { op, .. } => self.group_refusal(op).map(Response::from),
            _ if self.has_kept(request.split_database().0) => None,
            _ => Some(UNANSWERED),
        }
    }

    /// Returns how many messages were published in a database since the store has had groups.
    pub fn messages(&self, database: u8) -> u64 {
        self.databases.extras(database).messages
    }

    /// Returns the whole databases in some slots. Each must be copied before its slot moves.
    pub fn databases_in(&self, slots: Range<Slot>) -> Vec<u8> {
        self.databases_within(slots).collect()
    }

    /// Returns the size of some slots with their databases, without what a copy has sent already.
    pub fn bytes_to_send(&self, slots: &Range<Slot>) -> usize {
        let mut bytes = self.values.slot_sizes(slots).map(|(_, size)| size).sum();
        for database in self.databases_within(slots.clone()) {
            let values = self.database(database);
            let sent = values.backlog.as_ref().map_or(0, |it| it.walked_bytes);
            bytes += values.size().saturating_sub(sent);
        }
        bytes
    }

    /// Returns the slots that have keys, with their databases, in order.
    pub fn describe_slots(&self) -> Vec<SlotSize> {
        let mut slots: Vec<SlotSize> = self.values.slots_with_keys().collect();
        for database in self.databases_within(0..SLOTS) {
            let (values, slot) = (self.database(database), slot_of_database(database));
            if values.size() == 0 || self.membership().is_none() && database == 0 {
                continue;
            }
            let at = slots.partition_point(|it| it.slot < slot);
            if slots.get(at).is_none_or(|it| it.slot != slot) {
                slots.insert(at, SlotSize { slot, keys: 0, bytes: 0, example: Bytes::default() });
            }
            slots[at].keys += values.len() as u64;
            slots[at].bytes += values.size() as u64;
            slots[at].example = format!("(database {database})").as_str().into();
        }
        slots
    }
}
