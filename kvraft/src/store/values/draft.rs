//! The values of a store as they will be after some effects.

use super::deadlines::{changed_deadline, rounded_down};
use super::{Collection, Edit, Room, Table, Value, Values, integer, numbers, size_of};
use crate::rsm::{ClusterClock, Stamp};
use crate::store::calls::Effect;
use crate::store::rows::Garbage;
use crate::store::{Command, Expires, Failure, MAX_PAGE, Response};
use labgob::Bytes;
use labrpc::Rng;
use std::borrow::Cow;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::iter;
use std::ops::Bound;

/// Shows changes to the values of a store without making them, and lists their effects. Its time stands still.
#[doc(hidden)]
pub struct Draft<'a> {
    base: &'a Values,
    clock: ClusterClock,
    /// The time of `clock`, as a deadline.
    now: u64,
    stamp: Stamp,
    /// The value and the deadline of each key that has changed; `None` if it is deleted.
    changed: BTreeMap<Bytes, Option<Held<'a>>>,
    /// Recent searches in `base`. A command looks at its key several times, and the scripts of a queue share keys.
    found: RefCell<[Option<Found<'a>>; RECENT_KEYS]>,
    is_cleared: bool,
    effects: Vec<Effect>,
    size: usize,
}

type Held<'a> = (Cow<'a, Value>, Option<u64>);
type Found<'a> = (Vec<u8>, Option<&'a Value>);

const RECENT_KEYS: usize = 16;

#[doc(hidden)]
impl<'a> Draft<'a> {
    /// Creates a draft for effects that will be logged with this stamp.
    pub fn for_writes(base: &'a Values, stamp: Stamp) -> Self {
        let mut draft = Self::for_reads(base, stamp);
        draft.now = rounded_down(draft.clock.advance(stamp));
        draft
    }

    /// Creates a draft in which only the log has let keys expire.
    pub fn for_reads(base: &'a Values, stamp: Stamp) -> Self {
        let (clock, (changed, found, effects)) = (base.deadlines.clock.clone(), Default::default());
        let now = rounded_down(clock.now());
        Self {
            base,
            clock,
            now,
            stamp,
            changed,
            found,
            is_cleared: false,
            effects,
            size: base.size,
        }
    }

    #[inline]
    pub fn effects(&self) -> &[Effect] {
        &self.effects
    }

    pub fn into_effects(self) -> Vec<Effect> {
        self.effects
    }

    /// See [`Values::size`].
    #[inline]
    pub fn size(&self) -> usize {
        self.size
    }

    /// Undoes all but the first effects.
    pub fn truncate(&mut self, effects: usize) {
        if effects < self.effects.len() {
            (self.is_cleared, self.size) = (false, self.base.size);
            self.changed.clear();
            for effect in std::mem::take(&mut self.effects).into_iter().take(effects) {
                self.add(effect).expect("it has been added before");
            }
        }
    }

    /// Returns the value of a key.
    #[inline]
    pub fn get(&self, key: &[u8]) -> Option<&Value> {
        match self.changed.get(key) {
            Some(held) => held.as_ref().map(|(value, _)| &**value),
            None => self.in_base(key).map(|(value, _)| value),
        }
    }

    #[inline]
    fn in_base(&self, key: &[u8]) -> Option<(&'a Value, Option<u64>)> {
        let value = self.search(key).filter(|_| !self.is_cleared)?;
        let deadline = self.base.deadlines.get(key);
        deadline.is_none_or(|it| it > self.now).then_some((value, deadline))
    }

    #[inline]
    fn search(&self, key: &[u8]) -> Option<&'a Value> {
        let mut found = self.found.borrow_mut();
        let place = (key.len() + key.last().map_or(0, |it| usize::from(*it))) % RECENT_KEYS;
        let (last, value) =
            found[place].get_or_insert_with(|| (key.into(), self.base.map.get(key)));
        if last != key {
            key.clone_into(last);
            *value = self.base.map.get(key);
        }
        *value
    }

    /// Adds an effect. Fails, and changes nothing, if a key or a string would be too long.
    #[inline]
    pub fn add(&mut self, effect: Effect) -> Result<(), Failure> {
        match (&effect, effect.key().zip(Edit::of(&effect))) {
            (_, Some((key, (edit, expires)))) => self.edit(key, edit, expires)?,
            (Effect::Copy { from, key, .. }, _) => {
                let Some(value) = self.get(from).cloned() else { return Ok(()) };
                let deadline = self.deadline(from);
                self.edit(key, Edit::Copy(&value), Expires::Never)?;
                self.changed.insert(key.clone(), Some((Cow::Owned(value), deadline)));
            }
            (Effect::Clear, _) => {
                (self.is_cleared, self.size) = (true, 0);
                self.changed.clear();
            }
            _ => {}
        }
        self.effects.push(effect);
        Ok(())
    }

    #[inline]
    fn edit(&mut self, key: &Bytes, edit: Edit<'_>, expires: Expires) -> Result<(), Failure> {
        edit.check(key, None)?;
        let held = if let Some(held) = self.changed.get_mut(key) {
            held
        } else {
            let held = self.in_base(key).map(|(value, deadline)| (Cow::Borrowed(value), deadline));
            self.changed.entry(key.clone()).or_insert(held)
        };
        let size =
            |held: &Option<Held<'_>>| held.as_ref().map_or(0, |it| size_of(key, it.0.size()));
        self.size -= size(held);
        let (mut value, deadline) = held.take().unzip();
        if !matches!(edit, Edit::Keep) {
            let old = value.filter(|_| edit.needs_old()).map(|value| match value {
                Cow::Borrowed(Value::Collection(it)) => {
                    Value::Collection(Collection { rows: it.rows.for_draft(), ..**it }.into())
                }
                value => value.into_owned(),
            });
            // The store still has all large subtrees.
            value = edit.apply(old, &mut Garbage::default()).map(Cow::Owned);
        }
        let deadline = changed_deadline(&self.clock, || deadline.flatten(), expires);
        *held = value.zip(deadline.is_none_or(|it| it > self.now).then_some(deadline));
        self.size += size(held);
        Ok(())
    }

    /// Returns whether the conditions of a [`Command::When`] are met.
    pub fn is_met(&self, expected: &[(Bytes, Option<Bytes>)], versions: &[(Bytes, i64)]) -> bool {
        let has_version = |(key, version): &(Bytes, i64)| {
            !self.is_cleared
                && !self.changed.contains_key(key)
                && self.base.versions.get(key) == Some(*version)
                && self.base.deadlines.get(key).is_none_or(|it| it > self.now)
        };
        versions.iter().all(has_version) && self.has_values(expected)
    }

    /// Does a command that contains no others. A draft can't give versions, so `Watch` fails.
    pub fn run(&mut self, command: &Command) -> Response {
        let result = match command {
            Command::TimeLeft { key, .. } => Ok(self.time_left(key, self.stamp)),
            Command::Clear => self.add(Effect::Clear).map(|()| Response::Stored),
            Command::Count => Ok(integer(self.count())),
            Command::Scan { after, limit } => {
                let (mut rest, mut size) = (self.keys(after.as_deref()).peekable(), 0);
                let mut fits = |key: &&Bytes| {
                    size += size_of(key, 0);
                    size <= MAX_PAGE
                };
                let keys = iter::from_fn(|| rest.next_if(&mut fits)).take(*limit as usize);
                Ok(Response::Keys { keys: keys.cloned().collect(), is_last: rest.peek().is_none() })
            }
            command => self.run_single(command, &mut Room::new(None)),
        };
        result.unwrap_or_else(Response::Failed)
    }

    fn count(&self) -> usize {
        let hidden = self.changed.keys().filter(|key| self.in_base(key).is_some()).count();
        let alive = || self.base.len() - self.base.deadlines.expiring_by(self.now) - hidden;
        self.changed.values().flatten().count() + if self.is_cleared { 0 } else { alive() }
    }

    /// Iterates over the keys after this one, in order.
    pub fn keys<'b>(&'b self, after: Option<&'b [u8]>) -> impl Iterator<Item = &'b Bytes> {
        let Values { blocks, map, deadlines, .. } = self.base;
        let is_visible = |key: &&Bytes| {
            !self.changed.contains_key(*key) && deadlines.get(key).is_none_or(|it| it > self.now)
        };
        let old = blocks.keys(map, after, self.now).take_while(|_| !self.is_cleared);
        let mut old = old.filter(is_visible).peekable();
        let start = after.map_or(Bound::Unbounded, Bound::Excluded);
        let new = self.changed.range::<[u8], _>((start, Bound::Unbounded));
        let mut new = new.filter_map(|(key, held)| held.as_ref().map(|_| key)).peekable();
        iter::from_fn(move || {
            old.next_if(|old| new.peek().is_none_or(|new| old < new)).or_else(|| new.next())
        })
    }

    /// Returns a key at random.
    pub fn random_key(&self, rng: &mut Rng) -> Option<&Bytes> {
        let after = self.base.random_key(rng).map(|key| &**key);
        self.keys(after).next().or_else(|| self.keys(None).next())
    }

    /// Adds two numbers as [`Command::AddFloat`] does.
    pub fn add_floats(a: &[u8], b: &[u8]) -> Result<String, Failure> {
        numbers::add_floats(a, b)
    }
}

impl Table for Draft<'_> {
    fn value(&self, key: &[u8]) -> Option<&Value> {
        self.get(key)
    }

    fn deadline(&self, key: &[u8]) -> Option<u64> {
        match self.changed.get(key) {
            Some(held) => held.as_ref()?.1,
            None => self.in_base(key)?.1,
        }
    }

    fn clock(&self) -> &ClusterClock {
        &self.clock
    }

    fn change(&mut self, name: &Bytes, edit: Edit<'_>, expires: Expires) -> Result<usize, Failure> {
        let key = name.clone();
        self.add(match edit {
            Edit::Put(value) => Effect::Put { key, value: value.into(), expires },
            Edit::Write { offset, part } => Effect::Write { key, offset, part: part.into() },
            Edit::Keep => Effect::Expire { key, expires },
            Edit::Delete => Effect::Delete { key },
            Edit::Splice { .. } | Edit::Copy(_) => unreachable!("only effects make these edits"),
        })?;
        Ok(self.get(name).map_or(0, Value::size))
    }

    fn remove(&mut self, key: &Bytes) -> bool {
        self.get(key).is_some() && self.change(key, Edit::Delete, Expires::Never).is_ok()
    }
}
