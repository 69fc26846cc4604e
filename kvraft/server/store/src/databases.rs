//! Numbered databases. Each has its own keys, versions and clock.
//!
//! A database above 0 exists from its first write on. It is cleared, but never removed. Otherwise:
//!
//! 1. A snapshot begins, and its first part names the database.
//! 2. The database is removed, and with it the frozen keys that the snapshot still lacks.
//! 3. A server loads the snapshot, and applies the writes before the removal to an empty database.
//!
//! A store without such a database saves what version 0.4.0 does.

use super::calendar::{self, Calendar};
use super::calls::{Effect, ExecutorLink};
use super::group::{Incoming, Membership};
use super::values::{DATABASE_MARK, Head, ResponseBudget};
use super::{Command, Response, Store, Values};
use kvraft::rsm::Stamp;
use labgob::internal::NO_NUMBER;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::iter;
use std::sync::LazyLock;
use std::time::Duration;

/// How many databases a store can have. Their numbers begin with 0.
pub const DATABASES: u8 = 64;

/// Stands for a database that was never written to.
static EMPTY: LazyLock<Values> = LazyLock::new(Values::default);

impl Store {
    /// Returns the keys and values of a database, as [`values`](Self::values) does for number 0.
    #[inline]
    pub fn database(&self, number: u8) -> &Values {
        if number == 0 {
            &self.values
        } else {
            self.databases.further.get(&number).unwrap_or(&EMPTY)
        }
    }

    /// Iterates over database 0 and all that were ever written to, each after its number. With
    /// groups, that includes those which this one doesn't [serve](Self::serves).
    pub fn databases(&self) -> impl Iterator<Item = (u8, &Values)> {
        let further = self.databases.further.iter().map(|(number, values)| (*number, values));
        iter::once((0, &self.values)).chain(further)
    }

    /// Returns the [size](Values::size) of all databases.
    #[inline]
    pub fn data_size(&self) -> usize {
        self.values.size() + if self.databases.is_empty() { 0 } else { self.databases.size() }
    }

    /// Returns how long the leader can wait before it tells the time. Returns `None` if it needn't.
    ///
    /// Ticks reach only the databases that the group serves. For a key that has expired in another
    /// one, the leader would tick for ever.
    pub(super) fn wait_of_all(&self, now: Stamp) -> Option<Duration> {
        let served = self.databases().filter(|(number, _)| self.serves(*number));
        served.filter_map(|(_, values)| values.wait(now)).min()
    }

    pub(super) fn existing_database(&mut self, number: u8) -> Option<&mut Values> {
        if number == 0 { Some(&mut self.values) } else { self.databases.further.get_mut(&number) }
    }

    /// Returns a database, and creates it if necessary.
    pub(super) fn database_for_write(&mut self, number: u8) -> &mut Values {
        self.databases.for_write(number, &mut self.values, &self.executor)
    }

    /// Does a command in a database that the group serves.
    pub(super) fn apply_in(&mut self, database: u8, command: &Command) -> Response {
        if command.is_read() {
            // A read has no entry in the log, so it must not create the database.
            let budget = &mut ResponseBudget::new(None);
            return match self.existing_database(database) {
                Some(values) => values.apply_within(command, budget),
                None => Values::default().apply_within(command, budget),
            };
        }
        if let Some(effects) = command.effects() {
            self.on_effects(database, effects);
            if effects.contains(&Effect::ClearOthers) {
                self.clear_all_but(database);
            }
        }
        let used_versions = self.membership().map_or(0, Membership::versions_of_lost_groups);
        let values = self.databases.for_write(database, &mut self.values, &self.executor);
        values.skip_versions(used_versions);
        values.apply_within(command, &mut ResponseBudget::new(Some(&self.sessions)))
    }

    /// Tells the server of some effects. With groups, also counts their messages.
    pub(super) fn on_effects(&mut self, database: u8, effects: &[Effect]) {
        let mut earlier_messages = None;
        if self.membership().is_some() {
            earlier_messages = Some(self.messages(database));
            let new = effects.iter().filter(|it| matches!(it, Effect::Message(_))).count();
            if new > 0 {
                let messages = &mut self.databases.extras_mut(database).messages;
                *messages = messages.saturating_add(new as u64);
            }
        }
        self.executor.on_effects(database, effects, earlier_messages);
    }

    fn clear_all_but(&mut self, kept: u8) {
        let further = self.databases.further.iter_mut().map(|(number, values)| (*number, values));
        for (number, values) in iter::once((0, &mut self.values)).chain(further) {
            if number != kept {
                values.apply(&Command::Clear);
            }
        }
    }

    /// Begins to save all databases as they are now.
    pub(super) fn freeze_databases(&mut self) -> Heads {
        self.values.freeze();
        let mut heads = Heads { calendar: self.calendar, ..Heads::default() };
        for (number, values) in &mut self.databases.further {
            values.freeze();
            heads.further.insert(*number, values.head().unwrap_or_default());
        }
        for (number, extras) in &self.databases.extras {
            heads.extras.insert(*number, (*extras, self.database(*number).clock_offset()));
        }
        heads
    }

    /// Replaces all databases with empty ones, so that the parts of a snapshot can fill them.
    pub(super) fn begin_to_load_databases(&mut self, first: Head, heads: Heads) {
        self.values.begin_to_load(first);
        self.databases.further.retain(|number, _| heads.further.contains_key(number));
        for (number, head) in heads.further {
            self.database_for_write(number).begin_to_load(head);
        }
        self.databases.extras.clear();
        for (number, (extras, clock_offset)) in heads.extras {
            self.databases.extras.insert(number, extras);
            self.database_for_write(number).set_clock_offset(clock_offset);
        }
        self.set_calendar(heads.calendar);
    }
}

/// The databases above 0, and what groups need to know of all.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Databases {
    further: BTreeMap<u8, Values>,
    extras: BTreeMap<u8, Extras>,
    /// A bit for each database that the group doesn't serve. It follows from the slots.
    unserved: u64,
}

/// What a group knows of a whole database, beside its values.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Extras {
    /// How many messages were published in it since the store has had groups.
    pub messages: u64,
    /// Says that the values are an incomplete copy.
    pub incoming: Option<Incoming>,
}

impl Databases {
    #[inline]
    pub(crate) fn is_empty(&self) -> bool {
        self.further.is_empty()
    }

    #[inline(never)]
    pub(crate) fn size(&self) -> usize {
        self.further.values().map(Values::size).sum()
    }

    #[inline]
    pub(crate) fn is_served(&self, number: u8) -> bool {
        number < DATABASES && self.unserved & (1 << number) == 0
    }

    pub(crate) fn set_served(&mut self, number: u8, is_served: bool) {
        self.unserved &= !(1 << number);
        self.unserved |= u64::from(!is_served) << number;
    }

    pub(crate) fn extras(&self, number: u8) -> Extras {
        self.extras.get(&number).copied().unwrap_or_default()
    }

    pub(crate) fn extras_mut(&mut self, number: u8) -> &mut Extras {
        self.extras.entry(number).or_default()
    }

    /// Returns a database. A new one gets the limit of `first`, which is database 0.
    fn for_write<'a>(
        &'a mut self,
        number: u8,
        first: &'a mut Values,
        executor: &ExecutorLink,
    ) -> &'a mut Values {
        if number == 0 {
            return first;
        }
        self.further.entry(number).or_insert_with(|| {
            let mut values = first.emptied();
            values.set_policy(executor.policy(number));
            values
        })
    }

    /// Tells the time to the databases that the group serves.
    pub(crate) fn tick(&mut self, tick: &Command) {
        for (number, values) in &mut self.further {
            if self.unserved & (1 << number) == 0 {
                values.apply(tick);
            }
        }
    }

    /// Frees some removed keys and rows. Returns false if there were none.
    pub(crate) fn free_garbage(&mut self) -> bool {
        self.further.values_mut().any(Values::free_garbage)
    }

    /// Returns the next part of the first database that isn't wholly saved.
    pub(crate) fn next_part(&mut self, min_bytes: usize) -> Option<Vec<u8>> {
        self.further.iter_mut().find_map(|(number, values)| {
            Some([&DATABASE_MARK[..], &[*number], &values.next_part(min_bytes)?].concat())
        })
    }

    /// Loads what follows the mark of a part.
    pub(crate) fn load_part(&mut self, part: &[u8]) -> Result<(), labgob::Error> {
        let invalid = || labgob::Error::Invalid("a part belongs to an unknown database".into());
        let (number, part) = part.split_first().ok_or_else(invalid)?;
        self.further.get_mut(number).ok_or_else(invalid)?.load_part(part)
    }
}

/// What the first part of a snapshot has of the databases. It comes before all else. Each table is
/// left out if it is empty:
///
/// ```text
/// | 255, 255, 255, calendar | 255, 255, extras | 255, further |
/// ```
#[derive(Default)]
pub(super) struct Heads {
    calendar: Option<Calendar>,
    /// Each with the offset of its database's clock.
    extras: BTreeMap<u8, (Extras, Duration)>,
    further: BTreeMap<u8, Head>,
}

impl Heads {
    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        if let Some(calendar) = &self.calendar {
            labgob::encode_into(&([NO_NUMBER; 3], calendar), &mut bytes);
        }
        if !self.extras.is_empty() {
            labgob::encode_into(&(NO_NUMBER, NO_NUMBER, &self.extras), &mut bytes);
        }
        if !self.further.is_empty() {
            labgob::encode_into(&(NO_NUMBER, &self.further), &mut bytes);
        }
        bytes
    }

    /// Returns the heads at the beginning of a first part, and the bytes after them.
    pub(crate) fn decode(mut part: &[u8]) -> Result<(Self, &[u8]), labgob::Error> {
        let mut heads = Self::default();
        if let [NO_NUMBER, NO_NUMBER, NO_NUMBER, rest @ ..] = part {
            let calendar;
            (calendar, part) = labgob::decode_prefix(rest)?;
            heads.calendar = Some(calendar);
        }
        if let [NO_NUMBER, NO_NUMBER, rest @ ..] = part {
            (heads.extras, part) = labgob::decode_prefix(rest)?;
        }
        if let [NO_NUMBER, rest @ ..] = part {
            (heads.further, part) = labgob::decode_prefix(rest)?;
        }
        let mut numbers = heads.further.keys().chain(heads.extras.keys());
        if numbers.any(|it| *it >= DATABASES) || heads.further.contains_key(&0) {
            return Err(labgob::Error::Invalid("invalid database".into()));
        }
        Ok((heads, part))
    }

    /// Adds database 1, unless there are further databases or groups with whole ones.
    pub(crate) fn enable_databases(&mut self) {
        if self.further.is_empty() && self.extras.is_empty() {
            self.further.insert(1, Head::default());
        }
    }

    /// Detaches the clocks from the cluster that saved them. `first` is the head of database 0.
    pub(crate) fn detach(&mut self, first: Option<&mut Head>) {
        let further = self.further.iter_mut().map(|(number, head)| (*number, head));
        let mut clocks = Vec::new();
        for (number, head) in first.map(|head| (0, head)).into_iter().chain(further) {
            if let Some((_, offset)) = self.extras.get(&number) {
                head.clock.offset = *offset;
            }
            clocks.push(&mut head.clock);
        }
        calendar::detach(&mut self.calendar, &mut clocks);
        for (_, clock_offset) in self.extras.values_mut() {
            *clock_offset = Duration::ZERO;
        }
    }
}
