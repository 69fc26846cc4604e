//! Numbered databases. Each has its own keys, versions and clock.
//!
//! A database above 0 exists from its first write on. It is cleared, but never removed. Otherwise:
//!
//! 1. A snapshot begins, and its first part names the database.
//! 2. The database is removed, and with it the frozen keys that the snapshot still lacks.
//! 3. A server loads the snapshot, and applies the writes before the removal to an empty database.
//!
//! A store without such a database saves what version 0.4.0 does.

use super::calls::Effect;
use super::group::UNANSWERED;
use super::values::{DATABASE_MARK, Head, ResponseBudget};
use super::{Command, Response, Store, Values};
use crate::rsm::{Outcome, Stamp};
use labgob::internal::NO_NUMBER;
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
        if number == 0 { &self.values } else { self.databases.0.get(&number).unwrap_or(&EMPTY) }
    }

    /// Iterates over database 0 and all that were ever written to, each after its number.
    pub fn databases(&self) -> impl Iterator<Item = (u8, &Values)> {
        let further = self.databases.0.iter().map(|(number, values)| (*number, values));
        iter::once((0, &self.values)).chain(further)
    }

    /// Returns the [size](Values::size) of all databases.
    #[inline]
    pub fn data_size(&self) -> usize {
        self.values.size() + if self.databases.is_empty() { 0 } else { self.databases.size() }
    }

    /// Returns how long the leader can wait before it tells the time. Returns `None` if it needn't.
    pub(super) fn wait_of_all(&self, now: Stamp) -> Option<Duration> {
        self.databases().filter_map(|(_, values)| values.wait(now)).min()
    }

    pub(super) fn apply_in(&mut self, database: u8, command: &Command) -> Outcome<Response> {
        if database >= DATABASES || self.membership().is_some() {
            return Outcome::Refused(UNANSWERED);
        }
        if let Some(effects) = command.effects() {
            self.executor.on_effects(database, effects);
            if effects.contains(&Effect::ClearOthers) {
                self.clear_all_but(database);
            }
        }
        let is_read = command.is_read();
        let budget = &mut ResponseBudget::new((!is_read).then_some(&self.sessions));
        if database == 0 {
            return Outcome::Done(self.values.apply_within(command, budget));
        }
        let values = match self.databases.0.get_mut(&database) {
            Some(values) => values,
            // A read has no entry in the log, so it must not create the database.
            None if is_read => &mut self.values.emptied(),
            None => self.databases.0.entry(database).or_insert(self.values.emptied()),
        };
        Outcome::Done(values.apply_within(command, budget))
    }

    fn clear_all_but(&mut self, kept: u8) {
        let further = self.databases.0.iter_mut().map(|(number, values)| (*number, values));
        for (number, values) in iter::once((0, &mut self.values)).chain(further) {
            if number != kept {
                values.apply(&Command::Clear);
            }
        }
    }
}

/// The databases above 0.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Databases(BTreeMap<u8, Values>);

impl Databases {
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    #[inline(never)]
    pub fn size(&self) -> usize {
        self.0.values().map(Values::size).sum()
    }

    pub fn apply_to_all(&mut self, command: &Command) {
        for values in self.0.values_mut() {
            values.apply(command);
        }
    }

    /// Frees some removed keys and rows. Returns false if there were none.
    pub fn free_garbage(&mut self) -> bool {
        self.0.values_mut().any(Values::free_garbage)
    }

    /// Begins to save all databases as they are now.
    pub fn freeze(&mut self) -> Heads {
        let mut heads = Heads::default();
        for (number, values) in &mut self.0 {
            values.freeze();
            heads.0.insert(*number, values.head().unwrap_or_default());
        }
        heads
    }

    /// Returns the next part of the first database that isn't wholly saved.
    pub fn next_part(&mut self, min_bytes: usize) -> Option<Vec<u8>> {
        self.0.iter_mut().find_map(|(number, values)| {
            Some([&DATABASE_MARK[..], &[*number], &values.next_part(min_bytes)?].concat())
        })
    }

    /// Replaces the databases with empty ones, which have the limit of `first`.
    pub fn begin_to_load(&mut self, heads: Heads, first: &Values) {
        self.0.retain(|number, _| heads.0.contains_key(number));
        for (number, head) in heads.0 {
            self.0.entry(number).or_insert_with(|| first.emptied()).begin_to_load(head);
        }
    }

    /// Loads what follows the mark of a part.
    pub fn load_part(&mut self, part: &[u8]) -> Result<(), labgob::Error> {
        let invalid = || labgob::Error::Invalid("a part belongs to an unknown database".into());
        let (number, part) = part.split_first().ok_or_else(invalid)?;
        self.0.get_mut(number).ok_or_else(invalid)?.load_part(part)
    }
}

/// What the first part of a snapshot has of the databases above 0. It comes before all else.
#[derive(Default)]
pub(super) struct Heads(BTreeMap<u8, Head>);

impl Heads {
    pub fn encode(&self) -> Vec<u8> {
        if self.0.is_empty() { Vec::new() } else { labgob::encode(&(NO_NUMBER, &self.0)) }
    }

    /// Returns the heads at the beginning of a first part, and the bytes after them.
    pub fn decode(part: &[u8]) -> Result<(Self, &[u8]), labgob::Error> {
        let [NO_NUMBER, rest @ ..] = part else { return Ok((Self::default(), part)) };
        let (heads, rest) = labgob::decode_prefix::<BTreeMap<u8, Head>>(rest)?;
        if let Some(number) = heads.keys().find(|it| !(1..DATABASES).contains(it)) {
            return Err(labgob::Error::Invalid(format!("invalid database {number}")));
        }
        Ok((Self(heads), rest))
    }

    pub fn for_new_cluster(mut self) -> Self {
        for head in self.0.values_mut() {
            head.clock = head.clock.for_new_cluster();
        }
        self
    }
}
