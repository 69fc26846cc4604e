//! What commands do in a single Redis server, with the limits of `docs/use/LIMITS.md`. It shares no
//! code with the store.
//!
//! Clients don't know when exactly a command was done, so they don't know exact deadlines either.
//! Where that leaves several results, a command [chooses](Call::choose), and [`outcomes`] tries
//! every choice.

mod collections;
mod expiry;
mod keys;
mod limits;
pub(crate) mod lua;
pub(crate) mod messages;
mod scripts;
pub(crate) mod sightings;
mod sizes;
mod strings;
mod table;

pub(crate) use collections::{ORPHANED, TYPED};
pub(crate) use keys::matches;
pub(crate) use limits::{LastUse, Limit, PipelineId};
pub(crate) use scripts::{RELEASE_TEXT, SCRIPTS};
pub(crate) use table::{COMMANDS, Effect, Keys, Spec, Split};

use crate::reply::Reply;
use crate::words::{show, show_all};
use expiry::{Deadline, Expiry};
use labgob::Bytes;
use limits::{Database, Writes};
use sizes::Size;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

pub(crate) const MAX_KEY: usize = 64 << 10;
pub(crate) const MAX_VALUE: usize = 8 << 20;

/// The values in the answer to a command or a transaction always fit up to this size. The limit
/// depends on whether it writes.
const SURELY_RETURNED: usize = 11 << 20;

const TOO_LARGE: &str = "ERR too large…16777216";
const STRING: &str = "string";
const SYNTAX: &str = "ERR syntax error";
const NOT_AN_INTEGER: &str = "ERR value is not an integer or out of range";

/// The error of a step that can't happen in this state, even if its answer is unknown.
const IMPOSSIBLE: &str = "impossible";

/// An answer, or the [text](Reply::Error) of an error.
type Done = Result<Reply, &'static str>;

/// A watched key, and a number that no other `WATCH` has.
pub(crate) type Mark = (Bytes, usize);

#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct State {
    entries: BTreeMap<Bytes, Entry>,
    /// The watched keys that haven't changed.
    unchanged: BTreeSet<Mark>,
    /// The answers of [orphaned](ORPHANED) pops and the deadlines of their keys, until they are
    /// put back.
    taken: BTreeMap<Bytes, (Vec<Bytes>, Option<Deadline>)>,
    /// The [messages] that each subscription will still get.
    due: BTreeMap<[Bytes; 2], Vec<Bytes>>,
    /// A [unit](limits) that exceeds the limit, and must go on with its pipeline.
    unit: Option<(PipelineId, Writes)>,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Entry {
    /// The answer to `TYPE`.
    kind: &'static str,
    value: Bytes,
    deadline: Option<Deadline>,
    /// Zero in a database without a limit.
    size: Size,
}

/// What happens at one moment.
#[derive(Clone)]
pub(crate) enum Action {
    Watch(Mark),
    /// An `EXEC` that does nothing, because one of these keys has changed.
    Prevented(Vec<Mark>),
    /// Commands that are done because none of these keys has changed.
    Commands(Vec<Mark>, Vec<Step>),
    /// Commands that get `OOM`, because they would exceed the limit of their database.
    Refused(Vec<Step>),
}

/// A command, and what the client knows of its answer.
#[derive(Clone)]
pub(crate) struct Step {
    pub spec: &'static Spec,
    pub words: Vec<Bytes>,
    pub reply: Reply,
    /// Whether keys that the model doesn't see may have prevented it, or the lack of its script.
    pub is_optional: bool,
}

/// Between which times of day an action happens, in milliseconds.
#[derive(Clone, Copy, Default)]
pub(crate) struct Span {
    pub from: i64,
    pub to: i64,
    pub timing: Timing,
}

/// How exactly the servers keep time, in milliseconds. `None` means that there is no bound.
#[derive(Clone, Copy, Default)]
pub(crate) struct Timing {
    /// How long a key may outlive its deadline.
    pub lateness: Option<i64>,
    /// How far the time of day at a server may be from the true one.
    pub clock_error: Option<i64>,
}

/// An action under way.
#[derive(Default)]
pub(crate) struct Call {
    state: State,
    span: Span,
    /// The choices of this attempt. Further ones are `false`.
    choices: Vec<bool>,
    chosen: usize,
    /// The size of the values that the answer has so far.
    returned: usize,
    has_limit: bool,
    /// The lowest limit that the leader may have for the database.
    lowest_limit: Option<usize>,
    writes: Writes,
}

/// Returns the states that an action can lead to, with the answers that the client has got. `keys`
/// are those that it uses, or `None` for all.
pub(crate) fn outcomes(
    state: &State,
    action: &Action,
    keys: Option<&[Bytes]>,
    span: Span,
    limit: Option<&Limit>,
) -> Vec<State> {
    if state.unit.as_ref().is_some_and(|unit| Some(unit.0) != limit.and_then(|it| it.pipeline)) {
        return Vec::new();
    }
    let limit = limit.filter(|_| state.is_within_unit() || action.may_write());
    let (mut states, mut choices) = (Vec::new(), Vec::new());
    loop {
        let mut call = Call { state: state.clone(), span, choices, ..Call::default() };
        for (key, entry) in &state.entries {
            if let Some(deadline) = entry.deadline
                && keys.is_none_or(|keys| keys.contains(key))
                && call.is_over(deadline)
            {
                call.state.take(key);
            }
        }
        if let Some(limit) = limit {
            call.has_limit = true;
            call.lowest_limit = limit.bytes.iter().flatten().min().copied();
            match call.state.unit.take() {
                Some((_, writes)) => call.writes = writes,
                None => call.writes.size_before = call.state.size(),
            }
        }
        if call.act(action) {
            let database = limit.map(|limit| Database::new(&call, action.steps(), limit));
            let new = match (action, database) {
                (Action::Refused(_), Some(it)) if it.may_refuse() => return vec![state.clone()],
                (Action::Refused(_), _) => Vec::new(),
                (_, Some(database)) => database.outcomes(),
                (_, None) => vec![call.state],
            };
            for state in new {
                if !states.contains(&state) {
                    states.push(state);
                }
            }
        }
        choices = call.choices;
        let Some(last) = choices.iter().rposition(|choice| !choice) else { return states };
        choices.truncate(last);
        choices.push(true);
    }
}

impl Action {
    pub(crate) fn steps(&self) -> &[Step] {
        match self {
            Self::Commands(_, steps) | Self::Refused(steps) => steps,
            Self::Watch(_) | Self::Prevented(_) => &[],
        }
    }

    pub(crate) fn may_write(&self) -> bool {
        self.steps().iter().any(|step| step.spec.effect != Effect::Reads)
    }
}

impl State {
    pub(crate) fn is_within_unit(&self) -> bool {
        self.unit.is_some()
    }

    pub(crate) fn value(&self, key: &[u8]) -> Option<&Bytes> {
        self.entries.get(key).map(|entry| &entry.value)
    }

    fn size(&self) -> Size {
        self.entries.values().map(|entry| entry.size).sum()
    }

    /// Removes a key, which is a change for those who watch it.
    fn take(&mut self, key: &Bytes) -> Option<Entry> {
        self.unchanged.retain(|(watched, _)| watched != key);
        self.entries.remove(key)
    }
}

impl Call {
    /// Returns whether the answers are right.
    fn act(&mut self, action: &Action) -> bool {
        match action {
            Action::Watch(mark) => self.state.unchanged.insert(mark.clone()),
            Action::Prevented(marks) => !self.unwatch(marks),
            Action::Refused(steps) => {
                // Only the size of this state counts, and no subscriber gets its messages.
                self.state.due.clear();
                steps.iter().all(|step| self.step(step))
            }
            Action::Commands(marks, steps) => {
                self.unwatch(marks) && steps.iter().all(|step| self.step(step))
            }
        }
    }

    fn step(&mut self, Step { spec, words, reply, is_optional }: &Step) -> bool {
        if *is_optional && self.choose() {
            return !spec.name.starts_with('$') || reply.fits(&Reply::Error("NOSCRIPT".into()));
        }
        let expected = if spec.keys(words).any(|key| key.len() > MAX_KEY) {
            Err("ERR the key has")
        } else if spec.effect == Effect::Stores && words.iter().any(|it| it.len() > MAX_VALUE) {
            Err("ERR the value has")
        } else {
            (spec.run)(self, words)
        };
        expected != Err(IMPOSSIBLE)
            && reply.fits(&expected.unwrap_or_else(|error| Reply::Error(error.into())))
    }

    /// Returns whether all these keys are unchanged.
    fn unwatch(&mut self, marks: &[Mark]) -> bool {
        marks.iter().filter(|mark| self.state.unchanged.remove(*mark)).count() == marks.len()
    }

    /// Returns `false` in one attempt, and `true` in another.
    fn choose(&mut self) -> bool {
        if self.chosen == self.choices.len() {
            self.choices.push(false);
        }
        self.chosen += 1;
        self.choices[self.chosen - 1]
    }

    fn get(&self, key: &[u8]) -> Option<&Bytes> {
        self.state.value(key)
    }

    fn check_kind(&self, key: &[u8], kind: &str) -> Result<(), &'static str> {
        if self.state.entries.get(key).is_none_or(|it| it.kind == kind) {
            Ok(())
        } else {
            Err("WRONGTYPE")
        }
    }

    /// Returns a value for the answer, if that has room for it.
    fn read(&mut self, key: &[u8]) -> Result<Option<Bytes>, &'static str> {
        self.check_kind(key, STRING)?;
        let value = self.get(key).cloned();
        if let Some(value) = &value {
            self.take_room(value.len())?;
        }
        Ok(value)
    }

    fn take_room(&mut self, size: usize) -> Result<(), &'static str> {
        self.returned += size;
        if self.returned > SURELY_RETURNED && self.choose() { Err(TOO_LARGE) } else { Ok(()) }
    }

    fn put(&mut self, key: &Bytes, value: Bytes, expiry: Expiry) {
        self.put_as(STRING, key, value, expiry);
    }

    fn put_as(&mut self, kind: &'static str, key: &Bytes, value: Bytes, expiry: Expiry) {
        let old = self.state.take(key);
        let deadline = match expiry {
            Expiry::Over => return,
            Expiry::Keep => old.and_then(|old| old.deadline),
            Expiry::Never => None,
            Expiry::At(deadline) => Some(deadline),
        };
        let mut size = Size::default();
        if self.has_limit {
            size = Size::of(kind, key, &value);
            self.writes.keys.push(key.clone());
        }
        self.state.entries.insert(key.clone(), Entry { kind, value, deadline, size });
    }

    /// Changes when a key expires. Returns whether it exists.
    fn expire(&mut self, key: &Bytes, expiry: Expiry) -> bool {
        let entry = self.state.entries.get(key).cloned();
        entry.map(|it| self.put_as(it.kind, key, it.value, expiry)).is_some()
    }

    fn remove(&mut self, key: &Bytes) -> bool {
        self.expire(key, Expiry::Over)
    }
}

/// Reads a number, which has only one spelling.
pub(crate) fn integer(word: &[u8]) -> Result<i64, &'static str> {
    let number = str::from_utf8(word).ok().and_then(|text| text.parse::<i64>().ok());
    number.filter(|number| number.to_string().as_bytes() == word).ok_or(NOT_AN_INTEGER)
}

impl fmt::Display for State {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let entries = self.entries.iter().map(|(key, Entry { value, deadline, .. })| {
            let note = if deadline.is_some() { " (expires)" } else { "" };
            format!("{} = {}{note}", show(key), show(value))
        });
        write!(f, "[{}]", entries.collect::<Vec<_>>().join(", "))
    }
}

impl fmt::Display for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Watch((key, _)) => write!(f, "WATCH {}", show(key)),
            Self::Prevented(_) => f.write_str("EXEC -> nil"),
            Self::Refused(steps) => {
                let commands: Vec<_> = steps.iter().map(|it| show_all(&it.words)).collect();
                write!(f, "{} -> OOM", commands.join("; "))
            }
            Self::Commands(marks, steps) => {
                let marks = marks.iter().map(|(key, _)| format!("{} is unchanged", show(key)));
                let steps =
                    steps.iter().map(|it| format!("{} -> {}", show_all(&it.words), it.reply));
                f.write_str(&marks.chain(steps).collect::<Vec<_>>().join("; "))
            }
        }
    }
}
