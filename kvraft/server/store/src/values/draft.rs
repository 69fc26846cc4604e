//! The values of a store as they will be after some effects.
//!
//! A leader must not change its store before an entry is committed. But a script has to read what
//! it has just written, and so does the next call of the same execution. So calls run on a *draft*:
//! an overlay that has the changed keys, and reads all others from the store. The draft lists each
//! change as an [`Effect`]. The leader logs these effects, and drops the draft.

mod patch;
mod victims;

use super::deadlines::{changed_deadline, rounded_down, time_left};
use super::key_map::{self, LeastRecentlyUsed};
use super::{
    Collection, Edit, ResponseBudget, Shape, Table, Value, Values, integer, numbers, size_of,
};
use crate::calls::Effect;
use crate::clock::Clock;
use crate::large::MAX_LARGE_VALUE;
use crate::rows::Garbage;
use crate::{Command, Expires, Failure, MAX_PAGE, MAX_VALUE, Response};
use kvraft::rsm::Stamp;
use labgob::Bytes;
use labrpc::Rng;
use patch::{PAGE, Patch, read_padded};
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::iter;
use std::ops::Bound;
use std::time::Duration;

pub use victims::Victims;

/// The versions of keys begin with 1.
const NO_VERSION: i64 = 0;

/// How many searches in the store a draft remembers.
const CACHED_SEARCHES: usize = 16;

/// Shows changes to the values of a store without making them, and lists their effects. Its time
/// stands still, so no key expires in the middle of a script.
pub struct Draft<'a> {
    base: &'a Values,
    clock: Clock,
    /// The time of `clock`, as a deadline.
    now: u64,
    stamp: Stamp,
    /// The overlay: each key that has changed. `None` stands for a deleted key.
    changed: BTreeMap<Bytes, Option<Entry<'a>>>,
    /// Recent searches in `base`. A command looks at its key several times, and the scripts of a
    /// queue share keys.
    cache: RefCell<[Option<Search<'a>>; CACHED_SEARCHES]>,
    /// Whether an [`Effect::Clear`] hides all keys of `base`.
    is_cleared: bool,
    is_for_reads: bool,
    max_string: usize,
    effects: Vec<Effect>,
    size: usize,
    /// The keys of `base` that eviction hasn't passed yet.
    evictable: LeastRecentlyUsed<'a, Value>,
}

/// What a key has in the overlay.
struct Entry<'a> {
    value: Contents<'a>,
    deadline: Option<u64>,
}

/// A value in the overlay.
enum Contents<'a> {
    /// The store's value, while only the deadline has changed.
    Borrowed(&'a Value),
    /// The store's string, of which parts have changed.
    Patched(Box<Patch<'a>>),
    Owned(Value),
}

impl Contents<'_> {
    #[inline]
    fn value(&self) -> &Value {
        match self {
            Self::Borrowed(value) => value,
            Self::Patched(patch) => patch.value(),
            Self::Owned(value) => value,
        }
    }

    #[inline]
    fn size(&self) -> usize {
        if let Self::Patched(patch) = self { patch.len() } else { self.value().size() }
    }

    /// Returns the value after an edit, which leaves the store's value as it is.
    #[inline]
    fn edited(old: Option<Self>, edit: Edit<'_>) -> Option<Self> {
        let old = match (old, edit) {
            (old, Edit::Keep) => return old,
            _ if !edit.needs_old() => None,
            (Some(Self::Owned(value)), _) => Some(value),
            (Some(Self::Borrowed(Value::String(old))), Edit::Write { .. }) if old.len() > PAGE => {
                return Self::edited(Some(Self::Patched(Box::new(Patch::new(old)))), edit);
            }
            (Some(Self::Borrowed(value)), _) => Some(editable_copy(value)),
            (Some(Self::Patched(mut patch)), Edit::Write { offset, part }) => {
                // If a command has needed a copy, later edits change that copy.
                let whole = patch.take_value();
                if whole.is_none() {
                    patch.write(offset, part);
                    return Some(Self::Patched(patch));
                }
                whole
            }
            // To a splice, a string counts as missing.
            (None | Some(Self::Patched(_)), _) => None,
        };
        // The store still has all large subtrees, so this garbage is quick to drop.
        edit.apply(old, &mut Garbage::default()).map(Self::Owned)
    }
}

/// The result of a search in the store. The value may have expired.
struct Search<'a> {
    key: Vec<u8>,
    found: Option<Stored<'a>>,
}

type Stored<'a> = key_map::Entry<'a, Value>;

impl<'a> Draft<'a> {
    /// Creates a draft for effects that will be logged with this stamp. Replicas advance their
    /// clocks to the stamp before they apply the effects, so the draft does that too.
    pub fn for_writes(base: &'a Values, stamp: Stamp) -> Self {
        let mut draft = Self::for_reads(base, stamp);
        draft.now = rounded_down(draft.clock.advance(stamp));
        Self { is_for_reads: false, size: draft.size_of_base(), ..draft }
    }

    /// Creates a draft whose time is that of the log. A read logs no stamp, so it must not decide
    /// that a key has expired: the next leader could show that key again.
    pub fn for_reads(base: &'a Values, stamp: Stamp) -> Self {
        let clock = base.deadlines.clock.clone();
        Self {
            base,
            now: rounded_down(clock.now()),
            clock,
            stamp,
            changed: BTreeMap::new(),
            cache: RefCell::default(),
            is_cleared: false,
            is_for_reads: true,
            max_string: MAX_VALUE,
            effects: Vec::new(),
            size: base.live_size(),
            evictable: base.map.least_recently_used(),
        }
    }

    /// Sets how long a string can get. The default is [`MAX_VALUE`].
    pub fn limit_strings(&mut self, bytes: usize) {
        self.max_string = bytes.min(MAX_LARGE_VALUE);
    }

    /// Returns whether its effects will be dropped.
    pub fn is_for_reads(&self) -> bool {
        self.is_for_reads
    }

    /// Returns the effects so far, in order.
    #[inline]
    pub fn effects(&self) -> &[Effect] {
        &self.effects
    }

    /// Ends the draft, and returns its effects.
    pub fn into_effects(self) -> Vec<Effect> {
        self.effects
    }

    /// Returns the [size](Values::live_size) that the store has after the effects.
    #[inline]
    pub fn size(&self) -> usize {
        self.size
    }

    fn size_of_base(&self) -> usize {
        self.base.size - self.base.deadlines.expired_by(self.now).bytes
    }

    /// Undoes all effects but the first `kept`. The overlay has no undo log, because this is rare:
    /// it is built again from the effects that stay.
    pub fn truncate(&mut self, kept: usize) {
        if kept >= self.effects.len() {
            return;
        }
        self.changed.clear();
        self.is_cleared = false;
        self.size = self.size_of_base();
        self.evictable = self.base.map.least_recently_used();
        for effect in std::mem::take(&mut self.effects).into_iter().take(kept) {
            self.add(effect).expect("it has been added before");
        }
    }

    /// Returns the value of a key. This copies a string of which the draft has changed a part.
    #[inline]
    pub fn get(&self, key: &[u8]) -> Option<&Value> {
        match self.changed.get(key) {
            Some(entry) => entry.as_ref().map(|it| it.value.value()),
            None => Some(self.base.read(self.in_base(key)?)),
        }
    }

    /// Like [`get`](Self::get), but isn't a use of the key, which would defer its eviction.
    pub fn inspect(&self, key: &[u8]) -> Option<&Value> {
        match self.changed.get(key) {
            Some(entry) => entry.as_ref().map(|it| it.value.value()),
            None => Some(self.in_base(key)?.value()),
        }
    }

    /// Returns whether a key has a value. That isn't a use, and copies nothing.
    #[inline]
    pub fn exists(&self, key: &[u8]) -> bool {
        match self.changed.get(key) {
            Some(entry) => entry.is_some(),
            None => self.in_base(key).is_some(),
        }
    }

    /// Returns the type and the length of a key's value, and copies nothing.
    #[inline]
    pub fn shape(&self, key: &[u8]) -> Shape {
        match self.patch(key) {
            Some(patch) => Shape::String(patch.len()),
            None => Shape::of(self.get(key)),
        }
    }

    /// Fills `part` with the bytes of a key's string from an offset on, and with zeros after its
    /// end. A key without a string counts as empty.
    pub fn read_part(&self, key: &[u8], offset: usize, part: &mut [u8]) {
        if let Some(patch) = self.patch(key) {
            return patch.read(offset, part);
        }
        read_padded(self.get(key).and_then(Value::string).unwrap_or_default(), offset, part);
    }

    #[inline]
    fn patch(&self, key: &[u8]) -> Option<&Patch<'a>> {
        match self.changed.get(key) {
            Some(Some(Entry { value: Contents::Patched(patch), .. })) => Some(patch),
            _ => None,
        }
    }

    /// Finds a key in the store, unless it has expired or was cleared.
    #[inline]
    fn in_base(&self, key: &[u8]) -> Option<Stored<'a>> {
        if self.is_cleared {
            return None;
        }
        self.search(key).filter(|it| !it.is_expired(self.now))
    }

    /// Looks for a key in the store. That can't change while the draft borrows it, so the cache is
    /// never outdated.
    #[inline]
    fn search(&self, key: &[u8]) -> Option<Stored<'a>> {
        // A cheap hash is enough: a collision only costs a search.
        let hash = key.len() + key.last().map_or(0, |it| usize::from(*it));
        let mut cache = self.cache.borrow_mut();
        let cached = cache[hash % CACHED_SEARCHES]
            .get_or_insert_with(|| Search { key: key.into(), found: self.base.map.entry(key) });
        if cached.key != key {
            key.clone_into(&mut cached.key);
            cached.found = self.base.map.entry(key);
        }
        cached.found
    }

    /// Adds an effect. Fails, and changes nothing, if a key or a string would be too long.
    #[inline]
    pub fn add(&mut self, effect: Effect) -> Result<(), Failure> {
        if let (Some(key), Some((edit, expires))) = (effect.key(), Edit::of(&effect)) {
            self.edit(key, edit, expires)?;
        } else if let Effect::Copy { from, key, .. } = &effect {
            let Some(value) = self.get(from).cloned() else { return Ok(()) };
            let deadline = self.deadline(from);
            // The edit checks the key and counts the size, but can't set an absolute deadline.
            self.edit(key, Edit::Copy(&value), Expires::Never)?;
            self.changed
                .insert(key.clone(), Some(Entry { value: Contents::Owned(value), deadline }));
        } else if let Effect::Clear = effect {
            self.changed.clear();
            self.is_cleared = true;
            self.size = 0;
        }
        self.effects.push(effect);
        Ok(())
    }

    /// Changes a key in the overlay.
    #[inline]
    fn edit(&mut self, key: &Bytes, edit: Edit<'_>, expires: Expires) -> Result<(), Failure> {
        // An old string is within the limit, so its length doesn't matter here.
        edit.check(key, None, self.max_string)?;
        let entry = if let Some(entry) = self.changed.get_mut(key) {
            entry
        } else {
            let borrowed = |it: Stored<'a>| Entry {
                value: Contents::Borrowed(it.value()),
                deadline: it.deadline(),
            };
            let entry = self.in_base(key).map(borrowed);
            self.changed.entry(key.clone()).or_insert(entry)
        };
        let (old, old_deadline) = match entry.take() {
            Some(Entry { value, deadline }) => {
                self.size -= size_of(key, value.size());
                (Some(value), deadline)
            }
            None => (None, None),
        };
        let new = Contents::edited(old, edit);
        let deadline = changed_deadline(&self.clock, || old_deadline, expires);
        if let Some(value) = new
            && is_alive(deadline, self.now)
        {
            self.size += size_of(key, value.size());
            *entry = Some(Entry { value, deadline });
        }
        Ok(())
    }

    /// Returns how long a key still lives, or `None` if it has no deadline.
    pub fn lifetime(&self, key: &[u8]) -> Option<Duration> {
        Some(time_left(&self.clock, self.deadline(key)?, self.stamp))
    }

    /// Returns whether the conditions of a [`Command::When`] are met.
    pub fn is_met(&self, expected: &[(Bytes, Option<Bytes>)], versions: &[(Bytes, i64)]) -> bool {
        let has_versions = versions.iter().all(|(key, version)| self.has_version(key, *version));
        has_versions && self.has_values(expected)
    }

    /// Returns whether a watched key still has this version. The store drops the version when a key
    /// changes or expires, but knows nothing yet of what has happened in the draft.
    fn has_version(&self, key: &Bytes, version: i64) -> bool {
        let has_changed = self.is_cleared || self.changed.contains_key(key);
        let has_expired = !is_alive(self.base.map.deadline(key), self.now);
        !has_changed && !has_expired && self.base.versions.get(key) == Some(version)
    }

    /// Does a command that contains no others.
    pub fn run(&mut self, command: &Command) -> Response {
        let result = match command {
            Command::TimeLeft { key, .. } => Ok(self.time_left(key, self.stamp)),
            Command::Clear => self.add(Effect::Clear).map(|()| Response::Stored),
            // A draft can't give versions, so servers send `WATCH` separately. Those of version
            // 0.6.0 don't if only their leader has a limit. The key then counts as changed.
            Command::Watch { .. } => Ok(Response::Integer(NO_VERSION)),
            Command::Count => Ok(integer(self.count())),
            Command::Scan { after, limit } => Ok(self.scan(after.as_deref(), *limit as usize)),
            command => self.run_single(command, &mut ResponseBudget::unlimited()),
        };
        result.unwrap_or_else(Response::Failed)
    }

    fn count(&self) -> usize {
        let in_overlay = self.changed.values().flatten().count();
        if self.is_cleared {
            return in_overlay;
        }
        let in_base = self.base.map.len() - self.base.deadlines.expired_by(self.now).keys;
        let overlaid = self.changed.keys().filter(|key| self.in_base(key).is_some()).count();
        in_overlay + in_base - overlaid
    }

    fn scan(&self, after: Option<&[u8]>, limit: usize) -> Response {
        let mut keys = Vec::new();
        let mut size = 0;
        for key in self.keys(after) {
            size += size_of(key, 0);
            if keys.len() == limit || size > MAX_PAGE {
                return Response::Keys { keys, is_last: false };
            }
            keys.push(key.clone());
        }
        Response::Keys { keys, is_last: true }
    }

    /// Iterates over the keys after this one, in order.
    pub fn keys<'b>(&'b self, after: Option<&'b [u8]>) -> impl Iterator<Item = &'b Bytes> {
        let map = &self.base.map;
        let is_visible = |key: &&Bytes| {
            !self.changed.contains_key(*key) && is_alive(map.deadline(key), self.now)
        };
        let of_base =
            if self.is_cleared { None } else { Some(map.mostly_live_keys(after, self.now)) };
        let mut of_base = of_base.into_iter().flatten().filter(is_visible).peekable();

        let start = after.map_or(Bound::Unbounded, Bound::Excluded);
        let changed = self.changed.range::<[u8], _>((start, Bound::Unbounded));
        let mut of_overlay = changed.filter(|(_, it)| it.is_some()).map(|(key, _)| key).peekable();

        // Both are sorted, and no key is in both.
        iter::from_fn(move || match (of_base.peek(), of_overlay.peek()) {
            (Some(old), Some(new)) if old < new => of_base.next(),
            (_, Some(_)) => of_overlay.next(),
            (_, None) => of_base.next(),
        })
    }

    /// Returns a key at random.
    pub fn random_key(&self, rng: &mut Rng) -> Option<&Bytes> {
        const NEIGHBOURS: usize = 32;
        let drawn = self.base.random_key(rng);
        if self.changed.is_empty() && drawn.is_some_and(|key| self.exists(key)) {
            return drawn;
        }
        // The drawn key may have expired with many others, and is never one that the draft has
        // added. So choose among the live keys that follow it.
        let after = drawn.map(|key| &**key);
        let up_to_drawn = self.keys(None).take_while(|key| Some(&***key) <= after);
        let next: Vec<_> = self.keys(after).chain(up_to_drawn).take(NEIGHBOURS).collect();
        rng.pick(&next).copied()
    }

    /// Adds two numbers as [`Command::AddFloat`] does.
    pub fn add_floats(a: &[u8], b: &[u8]) -> Result<String, Failure> {
        numbers::add_decimals(a, b)
    }
}

#[inline]
fn is_alive(deadline: Option<u64>, now: u64) -> bool {
    deadline.is_none_or(|it| it > now)
}

/// Returns a value that an edit can change without changing the store's.
#[inline]
fn editable_copy(value: &Value) -> Value {
    match value {
        Value::Collection(it) => {
            Value::Collection(Box::new(Collection { kind: it.kind, rows: it.rows.for_draft() }))
        }
        Value::String(_) => value.clone(),
    }
}

impl Table for Draft<'_> {
    fn value(&self, key: &[u8]) -> Option<&Value> {
        self.get(key)
    }

    fn exists(&self, key: &[u8]) -> bool {
        Draft::exists(self, key)
    }

    fn shape(&self, key: &[u8]) -> Shape {
        Draft::shape(self, key)
    }

    fn deadline(&self, key: &[u8]) -> Option<u64> {
        match self.changed.get(key) {
            Some(entry) => entry.as_ref()?.deadline,
            None => self.in_base(key)?.deadline(),
        }
    }

    fn clock(&self) -> &Clock {
        &self.clock
    }

    fn add_floats(&self, a: &[u8], b: &[u8]) -> Result<String, Failure> {
        numbers::add_decimals(a, b)
    }

    fn change(&mut self, name: &Bytes, edit: Edit<'_>, expires: Expires) -> Result<usize, Failure> {
        self.add(edit.to_effect(name, expires))?;
        Ok(self.changed.get(name).and_then(Option::as_ref).map_or(0, |it| it.value.size()))
    }

    fn remove(&mut self, key: &Bytes) -> bool {
        self.shape(key) != Shape::Missing && self.change(key, Edit::Delete, Expires::Never).is_ok()
    }
}
