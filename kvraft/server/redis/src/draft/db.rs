//! The data as a command sees it, and the limits on what it does.

use super::host::Host;
use super::interrupts::Run;
use super::reply::{Done, Error, Limit, Out, ensure};
use crate::answer::{Answer, Build};
use crate::errors::WRONG_TYPE;
use crate::limits::Limits;
use crate::lua::Interpreter;
use kvraft::rsm::Stamp;
use kvraft_host::resp::Copied;
use kvraft_store::calls::{Draft, Effect, ROW_OVERHEAD, Rows, Value};
use kvraft_store::{Command, MAX_KEY, Response, Store, Values};
use labgob::Bytes;
use std::cell::Cell;
use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;
use std::{mem, vec};

/// After how many bytes of work the clock is read. Each step counts [`STEP`] more.
const WORK_PER_LOOK: usize = 64 << 10;
const STEP: usize = 256;

/// In the kind of a hash or a set, this bit says that the rows aren't sorted.
pub(crate) const UNSORTED: u8 = 0x80;

/// Runs a command on a draft, and writes its reply. The number of its words fits its arity.
pub(crate) type OnDraft = fn(&mut Db<'_>, &[Bytes], &mut Out) -> Done;

/// The types of collections, with their stored kinds.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Type {
    List = 1,
    Hash = 2,
    Set = 3,
    SortedSet = 4,
    Stream = 5,
}

impl Type {
    pub(crate) fn of(value: &Value) -> Option<Self> {
        let Value::Collection(collection) = value else { return None };
        let all = [Self::List, Self::Hash, Self::Set, Self::SortedSet, Self::Stream];
        all.into_iter().find(|it| *it as u8 == collection.kind & !UNSORTED)
    }
}

/// What a command, a script or a transaction has done so far.
#[derive(Default)]
pub(crate) struct Spent {
    pub deadline: Duration,
    pub run: Run,
    work: Cell<usize>,
    pub effect_bytes: usize,
    pub reply_bytes: usize,
    /// Whether it has written a string that is too long for servers below level 4.
    pub has_long_string: bool,
    /// Whether it has taken something out, as a worker does.
    pub has_consumed: bool,
    /// Whether its effects have no limit of their own, unless they make long strings: their size is
    /// that of the request, or they undo a pop.
    pub is_exempt: bool,
}

/// A draft of the store, for the commands of an execution.
pub(crate) struct Db<'a> {
    /// The draft of the selected database.
    pub draft: Draft<'a>,
    pub database: u8,
    store: &'a Store,
    stamp: Stamp,
    /// The drafts of the other databases that were selected.
    others: BTreeMap<u8, Draft<'a>>,
    /// The size of all other databases, after the effects of their drafts.
    size_of_others: usize,
    /// Where the draft has got the effect that clears them. It may have been undone since.
    others_cleared_at: Option<usize>,
    /// Whether a database above 0 may have keys.
    pub has_further_databases: bool,
    pub host: &'a Host<'a>,
    /// `None` while a script runs, and in a dry run, which runs no scripts.
    pub interpreter: Option<&'a mut Interpreter>,
    pub runs_script: bool,
    pub limits: Limits,
    pub spent: Spent,
    /// The time of day, which stands still during an execution.
    pub now: Duration,
}

impl<'a> Db<'a> {
    /// Begins in database 0. `draft` makes the draft of a database.
    pub(crate) fn new(
        store: &'a Store,
        draft: fn(&'a Values, Stamp) -> Draft<'a>,
        stamp: Stamp,
        limits: Limits,
        host: &'a Host<'a>,
        interpreter: Option<&'a mut Interpreter>,
    ) -> Self {
        let mut draft = draft(store.values(), stamp);
        draft.limit_strings(limits.value);
        Self {
            size_of_others: store.live_size() - store.values().live_size(),
            draft,
            database: 0,
            store,
            stamp,
            others: BTreeMap::new(),
            others_cleared_at: None,
            has_further_databases: store.has_further_databases(),
            host,
            interpreter,
            runs_script: false,
            limits,
            spent: Spent::default(),
            now: store.time_of_day(stamp).unwrap_or_else(|| host.shared.time_of_day()),
        }
    }

    /// Lets the next commands use a database, as the earlier ones have left it.
    #[inline]
    pub(crate) fn select(&mut self, database: u8) {
        if database == self.database {
            return;
        }
        let new = if self.draft.is_for_reads() { Draft::for_reads } else { Draft::for_writes };
        let values = self.store.database(database);
        let (counted, mut draft) = match self.others.remove(&database) {
            Some(draft) => (draft.size(), draft),
            None => (values.live_size(), new(values, self.stamp)),
        };
        draft.limit_strings(self.limits.value);
        self.size_of_others = self.size() - counted;
        self.others.insert(self.database, mem::replace(&mut self.draft, draft));
        self.database = database;
        self.has_further_databases = true;
    }

    /// Returns whether the log has the time of day, so that all servers know its level.
    pub(crate) fn has_logged_time(&self) -> bool {
        self.store.time_of_day(self.stamp).is_some()
    }

    pub(crate) fn has_groups(&self) -> bool {
        self.store.membership().is_some()
    }

    /// Returns the only database that has pub/sub, if the others have none.
    pub(crate) fn channel_database(&self) -> Option<u8> {
        self.store.membership()?.plan().channel_database()
    }

    /// Returns the size that all databases have after the effects.
    #[inline]
    pub(crate) fn size(&self) -> usize {
        let effect = self.others_cleared_at.and_then(|at| self.draft.effects().get(at));
        let others = if effect == Some(&Effect::ClearOthers) { 0 } else { self.size_of_others };
        others + self.draft.size()
    }

    /// Returns how much a command that takes jobs may add to a key, in a database with a limit.
    pub(crate) fn room_for_workers(&self, key: &[u8]) -> Option<usize> {
        let quota = self.host.shared.quotas.get(self.database)?;
        let size = self.draft.size_after_evictions(quota.limit.policy, key);
        Some(quota.limit_for_workers().saturating_sub(size))
    }

    /// Clears all databases but the selected one. No other request may follow in this execution.
    pub(crate) fn clear_others(&mut self) -> Done {
        self.others_cleared_at = Some(self.draft.effects().len());
        self.add(Effect::ClearOthers)
    }

    /// Ends the drafts, and returns the effects in each database.
    pub(crate) fn into_effects(mut self) -> BTreeMap<u8, vec::IntoIter<Effect>> {
        self.others.insert(self.database, self.draft);
        let drafts = self.others.into_iter();
        drafts.map(|(database, draft)| (database, draft.into_effects().into_iter())).collect()
    }

    /// Begins to count for the limits.
    pub(crate) fn begin(&mut self, deadline: Duration) {
        self.spent = Spent { deadline, ..Spent::default() };
    }

    /// Does a command of the store that contains no call.
    pub(crate) fn run(&mut self, command: &Command) -> Result<Response, Limit> {
        let response = match command {
            Command::When { expected, versions, .. } if !self.draft.is_met(expected, versions) => {
                Response::Value(None)
            }
            Command::All(commands) | Command::When { then: commands, .. } => {
                Response::All(commands.iter().map(|it| self.run(it)).collect::<Result<_, _>>()?)
            }
            Command::SetFor { stamp, .. } | Command::Expire { stamp, .. }
                if kvraft_store::counts_from(*stamp).is_some() =>
            {
                let mut stamped = command.clone();
                stamped.stamp_at(Stamp::default(), Some(self.now));
                return self.run(&stamped);
            }
            command => {
                let (effects, size) = (self.draft.effects().len(), self.draft.size());
                let response = self.draft.run(command);
                if self.draft.effects().len() > effects {
                    self.count_effect(size)?;
                }
                response
            }
        };
        let bytes = match &response {
            Response::Value(Some(value)) => value.len(),
            Response::Keys { .. } => labgob::encoded_len(&response),
            _ => 0,
        };
        if command.is_for_all_keys() {
            self.work(WORK_PER_LOOK)?;
        }
        self.count_reply(bytes)?;
        Ok(response)
    }

    /// Counts bytes that the response will have.
    pub(crate) fn count_reply(&mut self, bytes: usize) -> Result<(), Limit> {
        self.spent.reply_bytes += bytes;
        self.work(bytes)?;
        if self.spent.reply_bytes > self.limits.reply { Err(Limit::Reply) } else { Ok(()) }
    }

    /// Lets `run` do a command of Redis. If that fails, its error replaces its reply.
    #[inline]
    pub(crate) fn call(
        &mut self,
        words: &[Bytes],
        out: &mut Out,
        run: impl FnOnce(&mut Self, &mut Out) -> Done,
    ) -> Result<(), Limit> {
        for word in words {
            self.work(word.len())?;
            if word.len() > self.limits.value {
                return Err(Limit::KeyOrValue);
            }
        }
        let start = out.writer.output.len();
        // The values that the command reads on its way aren't part of the response.
        let reply_bytes = mem::take(&mut self.spent.reply_bytes);
        let result = run(self, out);
        self.spent.reply_bytes = reply_bytes;
        match result {
            Ok(()) => {}
            Err(Error::Limit(limit)) => return Err(limit),
            Err(Error::Text(text)) => {
                out.writer.output.truncate(start);
                out.writer.error(&text);
            }
        }
        self.work(out.writer.output.len() - start)
    }

    /// Does the plain form of a command, and writes its answer.
    pub(crate) fn run_plain(&mut self, build: Build, words: &[Bytes], out: &mut Out) -> Done {
        let mut commands = Vec::new();
        let answer = build(Copied::of(words).arguments(), self.host.shared, &mut commands)?;
        let mut responses = Vec::with_capacity(commands.len());
        for command in &commands {
            // `GETDEL` and `GETEX` leave a collection alone.
            if matches!(answer, Answer::First) && responses == [Response::WRONG_TYPE] {
                return Err(WRONG_TYPE.into());
            }
            responses.push(self.run(command)?);
        }
        let mut steps = 0;
        answer.write(&responses, &mut out.writer, self.host.shared, &mut steps);
        Ok(self.work(steps)?)
    }

    /// Counts a step that handles this many bytes. Each loop over rows must call this, or write to
    /// the reply.
    pub(crate) fn work(&self, bytes: usize) -> Result<(), Limit> {
        let work = self.spent.work.get() + bytes + STEP;
        self.spent.work.set(if work < WORK_PER_LOOK { work } else { 0 });
        if work < WORK_PER_LOOK || self.has_time() { Ok(()) } else { Err(Limit::Time) }
    }

    /// Returns whether a script has called the command. Also true in a dry run.
    pub(crate) fn is_in_script(&self) -> bool {
        self.interpreter.is_none()
    }

    pub(crate) fn has_time(&self) -> bool {
        let now = self.host.clock();
        now < self.spent.deadline && self.spent.run.goes_on(self.host, self.database, now)
    }

    pub(crate) fn now_ms(&self) -> i64 {
        self.now.as_millis() as i64
    }

    pub(crate) fn type_of(&self, key: &[u8]) -> Option<Type> {
        Type::of(self.draft.get(key)?)
    }

    /// Returns the rows of a key, and whether they are sorted. A missing key has none.
    pub(crate) fn collection(&self, key: &[u8], of: Type) -> Done<(&Rows, bool)> {
        match self.draft.get(key) {
            None => Ok((Rows::EMPTY, false)),
            Some(Value::Collection(it)) if it.kind & !UNSORTED == of as u8 => {
                Ok((&it.rows, it.kind == of as u8))
            }
            Some(_) => Err(WRONG_TYPE.into()),
        }
    }

    pub(crate) fn rows(&self, key: &[u8], of: Type) -> Done<&Rows> {
        Ok(self.collection(key, of)?.0)
    }

    /// Returns the first of some keys that has a value.
    pub(crate) fn first_filled<'k>(&self, keys: &'k [Bytes], of: Type) -> Done<Option<&'k Bytes>> {
        let key = keys.iter().find(|key| self.draft.get(key).is_some());
        key.map(|key| self.rows(key, of).map(|_| key)).transpose()
    }

    pub(crate) fn string(&self, key: &[u8]) -> Done<Option<&[u8]>> {
        Ok(self.draft.get(key).map(|it| it.string().ok_or(WRONG_TYPE)).transpose()?)
    }

    pub(crate) fn add(&mut self, effect: Effect) -> Done {
        // A snapshot's part has whole rows, and a stream's entry can have many values.
        if let Effect::Splice { rows, .. } = &effect {
            let limit = (2 * self.limits.value + MAX_KEY).max(Limits::FIXED.effects);
            ensure(rows.iter().all(|row| row.len() <= limit), Limit::KeyOrValue)?;
        }
        let size = self.draft.size();
        self.draft.add(effect).map_err(|_| Limit::KeyOrValue)?;
        Ok(self.count_effect(size)?)
    }

    /// Replaces some rows of a key with others.
    pub(crate) fn splice(
        &mut self,
        key: &Bytes,
        kind: u8,
        old: Range<usize>,
        rows: Vec<Bytes>,
    ) -> Done {
        if old.is_empty() && rows.is_empty() {
            return Ok(());
        }
        self.add(Effect::Splice { key: key.clone(), kind, at: old.start, remove: old.len(), rows })
    }

    /// Removes rows as a worker does. A producer that trims a log must not use the room that a full
    /// store keeps for workers.
    pub(crate) fn consume(&mut self, key: &Bytes, kind: u8, old: Range<usize>) -> Done {
        self.spent.has_consumed |= !old.is_empty();
        self.splice(key, kind, old, Vec::new())
    }

    pub(crate) fn delete(&mut self, key: &Bytes) -> Done {
        if self.draft.get(key).is_some() {
            self.add(Effect::Delete { key: key.clone() })
        } else {
            Ok(())
        }
    }

    /// Returns a number of rows that no command can store.
    pub(crate) fn too_many_rows(&self) -> usize {
        self.limits.effects / ROW_OVERHEAD + 1
    }

    /// Fails if these elements are too many for one command to store. Call this before copying
    /// them.
    pub(crate) fn check_storable<'e>(&self, elements: impl Iterator<Item = &'e [u8]>) -> Done {
        let bytes: usize = elements.map(|element| element.len() + ROW_OVERHEAD).sum();
        ensure(bytes <= self.limits.effects, Limit::Effects)
    }

    /// Counts the latest effect, before which the data had this size.
    fn count_effect(&mut self, size: usize) -> Result<(), Limit> {
        let effect = self.draft.effects().last().expect("there is an effect");
        let (bytes, string) = match effect {
            Effect::Write { offset, part, .. } => {
                (effect.size().max(self.draft.size().saturating_sub(size)), offset + part.len())
            }
            Effect::Put { value, .. } => (effect.size(), value.len()),
            Effect::Copy { bytes, .. } => (effect.size(), *bytes),
            _ => (effect.size(), 0),
        };
        self.spent.has_long_string |= string > self.store.sizes().string;
        self.spent.effect_bytes += bytes;
        match &self.spent {
            spent if spent.is_exempt && !spent.has_long_string => self.work(bytes),
            spent if spent.effect_bytes > self.limits.effects => Err(Limit::Effects),
            // The draft may have copied a long string.
            _ => self.work(if matches!(effect, Effect::Write { .. }) {
                WORK_PER_LOOK
            } else {
                bytes
            }),
        }
    }
}
