//! Copies a whole database to another group, while its clients go on.
//!
//! ```text
//!  A: serves ── an empty parcel ── the keys, and their changes ── Give ── the rest ── Take
//!  B:           clears its copy    applies each parcel once               Awaited     Serving
//! ```
//!
//! No group serves the database only between `Give` and `Take`. The progress of a copy is in the
//! memory of A's leader. The next leader begins a new copy, also after `Give`.

use super::database_parcel::{DatabaseParcel, End};
use super::op::Receipt;
use super::{GroupId, GroupOp, Membership, Refusal, Stage};
use crate::Store;
use crate::handover::Phase;
use crate::values::Backlog;
use kvraft::rsm::Stamp;
use kvraft_engine::slots::{Slot, slot_of_database};
use serde::{Deserialize, Serialize};
use std::ops::Range;

pub use crate::values::MAX_BACKLOG;

/// A copy that a group has begun to receive.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Incoming {
    from: GroupId,
    id: u64,
    /// How many parcels it has.
    parcels: u64,
    is_given: bool,
}

/// A copy that the leader of a group sends. [`end`](Self::end) frees its memory in the store.
pub struct Outgoing {
    /// The parcel that the receiver must confirm next.
    parcel: DatabaseParcel,
    /// Whether `parcel` has its changes. It must be repeated with the same ones.
    is_packed: bool,
    has_caught_up: bool,
    /// How much it has sent since the end of the walk.
    late_bytes: usize,
    /// The largest size that the database has had meanwhile.
    max_size: usize,
    /// Whether it has sent so much that it will hardly catch up.
    is_outrun: bool,
}

/// Why a copy can't go on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Broken {
    /// Clients write faster than the copy proceeds. Either the changes that wait take too much
    /// memory, or they fit, but the copy has sent the database several times over.
    Outrun,
    /// The replica has loaded a snapshot, or another copy has begun.
    Replaced,
}

impl Outgoing {
    /// Begins a copy for the move that gives the slot this number. `id` must be random.
    pub fn begin(store: &mut Store, database: u8, number: u64, id: u64) -> Self {
        if let Some(values) = store.existing_database(database) {
            values.backlog = Some(Box::new(Backlog::new(id)));
        }
        let parcel = DatabaseParcel::first(store, database, number, id);
        Self {
            parcel,
            is_packed: true,
            has_caught_up: false,
            late_bytes: 0,
            max_size: 0,
            is_outrun: false,
        }
    }

    /// Stops collecting changes.
    pub fn end(self, store: &mut Store) {
        if let Some(values) = store.existing_database(self.parcel.database) {
            values.backlog.take_if(|it| it.id == self.parcel.id);
        }
    }

    /// Returns the database, and the number that the move gives its slot.
    pub fn target(&self) -> (u8, u64) {
        (self.parcel.database, self.parcel.number)
    }

    /// Checks that the store has collected all changes since the copy began.
    ///
    /// # Errors
    /// If it hasn't. No further parcel may be sent then.
    pub fn check(&self, store: &Store) -> Result<(), Broken> {
        match self.backlog(store) {
            None => Err(Broken::Replaced),
            Some(backlog) if backlog.has_overflowed || self.is_outrun => Err(Broken::Outrun),
            Some(_) => Ok(()),
        }
    }

    fn backlog<'a>(&self, store: &'a Store) -> Option<&'a Backlog> {
        let backlog = store.database(self.parcel.database).backlog.as_deref();
        backlog.filter(|it| it.id == self.parcel.id)
    }

    /// Returns whether the receiver hasn't confirmed the latest parcel.
    pub fn is_unconfirmed(&self) -> bool {
        self.is_packed
    }

    /// Returns the size of the keys that have been sent, without their later changes.
    pub fn walked_bytes(&self, store: &Store) -> usize {
        self.backlog(store).map_or(0, |it| it.walked_bytes)
    }

    /// Returns whether the latest parcel had all that was left when it was packed.
    pub fn has_caught_up(&self) -> bool {
        self.has_caught_up
    }

    /// Returns the size of the changes that wait.
    pub fn queued_bytes(&self, store: &Store) -> usize {
        self.backlog(store).map_or(0, |it| it.queued_bytes)
    }

    /// Returns that size, with the keys that must be sent again.
    pub fn waiting_bytes(&self, store: &Store) -> usize {
        store.database(self.parcel.database).waiting_bytes()
    }

    /// Returns the next parcel, with about `queued` bytes of changes and `walked` bytes of keys at
    /// most. Until it is [confirmed](Self::on_confirmed), returns the same changes again.
    pub fn next_parcel(
        &mut self,
        store: &mut Store,
        queued: usize,
        walked: usize,
        now: Stamp,
    ) -> GroupOp {
        let database = self.parcel.database;
        // Only a replica that has applied `Give` has all writes.
        self.parcel.is_given = store.phase_of(database) == Some(Phase::Leaving);
        let messages = store.messages(database);
        if !self.is_packed
            && let Some(values) = store.existing_database(database)
        {
            self.is_packed = true;
            let is_late = values.backlog.as_deref().is_some_and(Backlog::has_walked);
            self.parcel.changes = values.take_changes(queued, walked);
            if is_late {
                self.late_bytes +=
                    self.parcel.changes.iter().map(|it| it.effect.size()).sum::<usize>();
            }
            self.max_size = self.max_size.max(values.size());
            // The walk never ends if clients keep renaming a large collection.
            let sent = self.late_bytes + values.backlog.as_ref().map_or(0, |it| it.walked_bytes);
            self.is_outrun = !self.parcel.is_given && sent > MAX_BACKLOG + 3 * self.max_size;
            self.has_caught_up = values.backlog.as_deref().is_some_and(Backlog::is_empty);
            if self.parcel.is_given && self.has_caught_up {
                let (time, last_version) = (values.time(now), values.last_version());
                self.parcel.end = Some(End { time, last_version, messages });
            }
        }
        // The last parcel may be repeated for hours, while the receiver is down.
        if let Some(end) = &mut self.parcel.end {
            end.time = store.database(database).time(now);
        }
        GroupOp::Receive(self.parcel.clone())
    }

    /// Notes that the receiver has stored the latest parcel.
    pub fn on_confirmed(&mut self) {
        self.parcel.position += 1;
        self.parcel.changes = Vec::new();
        self.is_packed = false;
    }
}

impl DatabaseParcel {
    /// Returns the empty parcel with which a copy begins.
    fn first(store: &Store, database: u8, number: u64, id: u64) -> Self {
        let from = store.membership().map_or_default(Membership::me);
        let changes = Vec::new();
        Self { from, database, number, id, position: 0, is_given: false, changes, end: None }
    }

    /// Returns about how much it adds to the receiver's data.
    pub(crate) fn growth(&self, receiver: &Store) -> usize {
        receiver.database(self.database).growth(&self.changes)
    }
}

impl Store {
    /// Does a [`GroupOp::Receive`].
    pub(super) fn receive(
        &mut self,
        parcel: &DatabaseParcel,
        stamp: Stamp,
    ) -> Result<Receipt, Refusal> {
        let &DatabaseParcel { from, database, number, id, position, is_given, .. } = parcel;
        let group = self.membership().ok_or(Refusal::NotYet)?;
        if !self.is_whole(database) {
            return Err(Refusal::because("the database isn't whole"));
        }
        let place = group.slots().get(slot_of_database(database)).place;
        // The first parcel of an abandoned copy must not clear a database that has arrived.
        if number <= place.number {
            return Ok(Receipt::Complete);
        }
        // A sender that has left the store must get `Complete` above, or it keeps its copy.
        if from != group.me() && group.plan().group(from).is_none() {
            return Err(Refusal::because("the database can't come from this group"));
        }
        // The database is coming back, and this group hasn't forgotten its last stay yet.
        if matches!(place.phase, Some(Phase::Serving | Phase::Leaving)) {
            return Err(Refusal::NotYet);
        }

        let known = self.databases.extras(database).incoming.filter(|it| it.id == id);
        match known {
            None if position == 0 => self.database_for_write(database).reset(),
            Some(known) if position < known.parcels => return Ok(Receipt::ContinueAfter(None)),
            Some(known) if position == known.parcels => {}
            _ => return Err(Refusal::because("the copy must begin again")),
        }
        let incoming = Incoming { from, id, parcels: position + 1, is_given };
        self.databases.extras_mut(database).incoming = Some(incoming);
        let values = self.database_for_write(database);
        if parcel.changes.iter().try_for_each(|it| values.receive(it)).is_err() {
            self.drop_database(database);
            return Err(Refusal::because("a key of the parcel can't be stored"));
        }

        let Some(end) = parcel.end else { return Ok(Receipt::ContinueAfter(None)) };
        values.resume_clock(end.time, stamp);
        values.skip_versions(end.last_version);
        let extras = self.databases.extras_mut(database);
        extras.incoming = None;
        extras.messages = end.messages;
        if let Stage::Member(group) = &mut self.stage {
            group.await_slot(slot_of_database(database), number, from);
        }
        Ok(Receipt::Complete)
    }
}

/// Returns an operation that empties a copy which the plan no longer wants. `id` must be random.
/// The copy of a given database stays, because its sender can't take it back.
pub fn drop_unwanted_copy(store: &Store, id: u64) -> Option<GroupOp> {
    let group = store.membership()?;
    for (database, values) in store.databases() {
        let Some(copy) = store.databases.extras(database).incoming else { continue };
        let slot = slot_of_database(database);
        let is_wanted = *group.plan().wishes.get(slot) == group.me();
        let must_arrive = copy.is_given && group.plan().group(copy.from).is_some();
        if values.size() > 0 && !is_wanted && !must_arrive {
            let number = group.slots().get(slot).place.number.saturating_add(1);
            return Some(GroupOp::Receive(DatabaseParcel::first(store, database, number, id)));
        }
    }
    None
}

/// Returns the next operation with which a group takes over slots of a lost one. `writes` is its
/// present count.
///
/// If a whole database has arrived, the group ends that move itself. After a plain `Revive`:
///
/// 1. A client's write with `ONCE` is done at the sender, and comes along with the database.
/// 2. The sender is lost before its `Take`, which says what sessions are too old.
/// 3. The client repeats the write here, and it is done again.
pub fn revival(store: &Store, slots: Range<Slot>, writes: u64) -> GroupOp {
    let group = store.membership().expect("only a group takes over slots");
    let mut of_databases = store.databases_within(slots.clone()).map(slot_of_database);
    match of_databases.find_map(|slot| group.missing_parcel(slot, writes)) {
        Some(parcel) => GroupOp::Take(parcel),
        None => GroupOp::Revive { slots, era: group.plan().era() },
    }
}

/// Returns the `Take` of a [`revival`] again, if it has only deleted some old keys of its slot.
pub fn unfinished_revival(group: &Membership, writes: u64) -> Option<GroupOp> {
    let mut runs = group.slots().runs();
    let (slots, _) = runs.find(|(_, it)| it.is(Phase::Awaited) && it.group == group.me())?;
    group.missing_parcel(slots.start, writes).map(GroupOp::Take)
}
