//! What the store must know of a command before it does it: keys, level, cost, and whether it
//! reads.
//!
//! All of this comes from the `match` in [`Command::properties`].

#[cfg(doc)]
use super::MAX_COMMAND;
use super::calls::{self, Call};
use super::command::TimeOfDay;
use super::group::op::{self as group, GroupOp};
use super::large;
use super::values::KEYS_AT_ONCE;
use super::{Command, Existing, Expires, Failure, MAX_VALUE, OVERHEAD, Response};
use kvraft::rsm::Stamp;
use kvraft_engine::slots::{Slot, slot_of};
use labgob::Bytes;
use std::slice;
use std::time::Duration;

/// The largest encoding of a deletion while disks are full: 2 MiB. The log can't take many longer
/// ones then.
pub const MAX_DELETION: usize = 2 << 20;

/// What an effect costs, in bytes that could be applied in the same time.
const EFFECT_COST: usize = 1 << 10;

/// The properties of a command, without those of the commands in it.
struct Properties<'a> {
    scope: Scope<'a>,
    effect: Effect,
    /// The lowest level of a program that knows the command.
    level: u16,
    /// The length of its arguments, without the keys of the scope.
    bytes: usize,
    /// The work that its encoding doesn't show, in bytes.
    extra_bytes: usize,
    /// The time to which it advances the clock, if it writes.
    stamp: Option<Stamp>,
    /// Whether the response has the value of its key.
    returns_value: bool,
    /// Whether nothing of the old value stays.
    replaces_value: bool,
}

/// What a command does with the value of a key. With this, a server estimates how long responses
/// are.
#[derive(Clone, Copy, Debug)]
pub enum Access {
    /// The response has the value.
    Returns,
    /// The value has this length afterwards.
    Replaces(usize),
    /// The value grows by about this length, at most.
    Adds(usize),
}

/// The keys that a command is about.
#[derive(Clone, Copy)]
pub(super) enum Scope<'a> {
    NoKey,
    Key(&'a Bytes),
    AllKeys(Walk<'a>),
    /// The keys of some conditions, and those of some commands.
    Commands {
        expected: &'a [(Bytes, Option<Bytes>)],
        versions: &'a [(Bytes, i64)],
        commands: &'a [Command],
    },
    Group(&'a GroupOp),
}

/// A command for all keys. Groups do it slot by slot.
#[derive(Clone, Copy, Debug)]
pub enum Walk<'a> {
    /// See [`Command::Count`].
    Count,
    /// See [`Command::Scan`].
    Scan {
        /// The key after which the page begins.
        after: Option<&'a [u8]>,
        /// The largest number of keys in the page.
        limit: u32,
    },
    /// See [`Command::Clear`].
    Clear,
}

#[derive(Clone, Copy, PartialEq)]
enum Effect {
    Reads,
    /// It writes, but also a full store takes it.
    Frees,
    /// It may take more space than it frees.
    Stores,
}

impl<'a> Scope<'a> {
    /// Iterates over the keys that the command itself names.
    pub(crate) fn keys(self) -> impl Iterator<Item = &'a Bytes> {
        let (key, expected, versions): (_, &[_], &[_]) = match self {
            Self::Key(key) => (Some(key), &[], &[]),
            Self::Commands { expected, versions, .. } => (None, expected, versions),
            Self::NoKey | Self::AllKeys(_) | Self::Group(_) => (None, &[], &[]),
        };
        key.into_iter()
            .chain(expected.iter().map(|it| &it.0))
            .chain(versions.iter().map(|it| &it.0))
    }

    /// Returns the commands in the command.
    pub(crate) fn commands(self) -> &'a [Command] {
        match self {
            Self::Commands { commands, .. } => commands,
            Self::Group(op) => op.command().map_or(&[], slice::from_ref),
            Self::NoKey | Self::Key(_) | Self::AllKeys(_) => &[],
        }
    }
}

impl Command {
    #[deny(clippy::wildcard_enum_match_arm, clippy::match_wildcard_for_single_variants)]
    #[allow(clippy::too_many_lines, reason = "it has an arm for each command")]
    #[inline(always)] // each caller needs one field
    fn properties(&self) -> Properties<'_> {
        use Effect::{Frees, Reads, Stores};
        use Scope::{AllKeys, Commands, Group, Key, NoKey};
        let new = |scope, effect, level, bytes| Properties {
            scope,
            effect,
            level,
            bytes,
            extra_bytes: 0,
            stamp: None,
            returns_value: false,
            replaces_value: false,
        };
        let at = |stamp: &Stamp, rest| Properties { stamp: Some(*stamp), ..rest };
        let set =
            |key, level, value: &Bytes, only_if: Option<Existing>, returns_value| Properties {
                returns_value,
                replaces_value: only_if.is_none(),
                ..new(Key(key), Stores, level, value.len())
            };
        match self {
            Self::Get { key } => Properties { returns_value: true, ..new(Key(key), Reads, 0, 0) },
            Self::Exists { key } | Self::Length { key } => new(Key(key), Reads, 0, 0),
            Self::Put { key, value } => set(key, 0, value, None, false),
            Self::Append { key, value } => new(Key(key), Stores, 0, value.len()),
            Self::Set { key, value, only_if, returns_old } => {
                set(key, 0, value, *only_if, *returns_old)
            }
            Self::Delete { key } => {
                Properties { replaces_value: true, ..new(Key(key), Frees, 0, 0) }
            }
            Self::Add { key, .. } => new(Key(key), Stores, 0, 0),
            Self::Count => new(AllKeys(Walk::Count), Reads, 0, 0),
            Self::Scan { after, limit } => {
                let (after, limit) = (after.as_deref(), *limit);
                new(AllKeys(Walk::Scan { after, limit }), Reads, 0, after.map_or(0, <[u8]>::len))
            }
            Self::All(commands) => {
                new(Commands { expected: &[], versions: &[], commands }, Reads, 0, 0)
            }
            Self::Tick(stamp) => at(stamp, new(NoKey, Frees, 1, 0)),
            Self::SetFor { key, value, only_if, returns_old, stamp, .. } => {
                at(stamp, set(key, 1, value, *only_if, *returns_old))
            }
            Self::Expire { key, stamp, .. } => at(stamp, new(Key(key), Frees, 1, 0)),
            Self::TimeLeft { key, stamp } => at(stamp, new(Key(key), Reads, 1, 0)),
            Self::When { expected, versions, then, stamp } => {
                let values = expected.iter().filter_map(|(_, value)| value.as_deref());
                let overhead = (expected.len() + versions.len()) * OVERHEAD;
                let bytes = values.map(<[u8]>::len).sum::<usize>() + overhead;
                at(stamp, new(Commands { expected, versions, commands: then }, Reads, 1, bytes))
            }
            Self::AddFloat { key, amount } => new(Key(key), Stores, 1, amount.len()),
            Self::Write { key, offset, value } => {
                // The store may have to fill the gap. Beyond the limit for values, it does nothing.
                let gap = MAX_VALUE.min(*offset as usize);
                Properties { extra_bytes: gap, ..new(Key(key), Stores, 1, gap + value.len()) }
            }
            Self::Clear => new(AllKeys(Walk::Clear), Frees, 1, 0),
            Self::Watch { key } => new(Key(key), Frees, 1, 0),
            // Its stamp is only for the moves of slots.
            Self::Group { op, .. } => {
                let effect = if op.command().is_some() { Reads } else { Stores };
                let is_long = matches!(op.command(), None | Some(Self::Clear));
                let extra_bytes = if is_long { KEYS_AT_ONCE * OVERHEAD } else { 0 };
                Properties { extra_bytes, ..new(Group(op), effect, op.level(), 0) }
            }
            Self::Call(Call { mode, .. }) => {
                new(NoKey, if mode.is_read() { Reads } else { Stores }, calls::LEVEL, 0)
            }
            Self::Done { effects, stamp, .. } => {
                let extra_bytes = effects.len() * EFFECT_COST;
                Properties { extra_bytes, ..at(stamp, new(NoKey, Stores, calls::LEVEL, 0)) }
            }
            Self::TimeOfDay { stamp, .. } => at(stamp, new(NoKey, Frees, TimeOfDay::LEVEL, 0)),
            Self::Large(command) | Self::In { command, .. } => {
                let commands = slice::from_ref(&**command);
                new(Commands { expected: &[], versions: &[], commands }, Reads, large::LEVEL, 0)
            }
        }
    }

    /// Stores the time in the command and in those that it contains, if they have a field for it.
    pub fn stamp(&mut self, now: Stamp) {
        self.stamp_at(now, None);
    }

    /// Does what [`stamp`](Self::stamp) does. With the time of day at that stamp, it also lets a
    /// TTL that [counts from another time](crate::counting_from) count from now.
    pub fn stamp_at(&mut self, now: Stamp, time_of_day: Option<Duration>) {
        let (stamp, commands): (_, &mut [_]) = match self {
            Self::SetFor { stamp, expires, .. } | Self::Expire { stamp, expires, .. } => {
                if let (Expires::In(left), Some(from), Some(time_of_day)) =
                    (expires, crate::counts_from(*stamp), time_of_day)
                {
                    *left = from.saturating_add(*left).saturating_sub(time_of_day);
                }
                (Some(stamp), &mut [])
            }
            Self::Tick(stamp)
            | Self::Done { stamp, .. }
            | Self::TimeOfDay { stamp, .. }
            | Self::TimeLeft { stamp, .. } => (Some(stamp), &mut []),
            Self::All(commands) => (None, commands),
            Self::Large(command) | Self::In { command, .. } => {
                (None, slice::from_mut(&mut **command))
            }
            Self::When { then, stamp, .. } => (Some(stamp), then),
            Self::Group { op, stamp } => match &mut **op {
                GroupOp::Client { command, .. } => (Some(stamp), slice::from_mut(command)),
                _ => (Some(stamp), &mut []),
            },
            other => {
                let Properties { stamp, scope, .. } = other.properties();
                let is_plain = stamp.is_none() && scope.commands().is_empty();
                return assert!(is_plain, "{other:?} needs an arm in Command::stamp");
            }
        };
        if let Some(stamp) = stamp {
            *stamp = now;
        }
        for command in commands {
            command.stamp_at(now, time_of_day);
        }
    }

    /// Returns the stamp of the command, or the first one of those that it contains: they are
    /// equal.
    pub(super) fn stamped(&self) -> Option<Stamp> {
        match self.properties() {
            Properties { stamp: None, scope: Scope::Commands { commands, .. }, .. } => {
                commands.iter().find_map(Self::stamped)
            }
            Properties { stamp, .. } => stamp,
        }
    }

    /// Returns whether the command only reads. An [`All`](Command::All) or a
    /// [`When`](Command::When) only reads if all of its commands do.
    pub fn is_read(&self) -> bool {
        let Properties { effect, scope, .. } = self.properties();
        effect == Effect::Reads && scope.commands().iter().all(Self::is_read)
    }

    /// Returns the lowest level of a program that knows the command. The first release has level 0.
    ///
    /// ```
    /// use kvraft_store::Command;
    /// assert_eq!(Command::Count.level(), 0);
    /// assert_eq!(Command::All(vec![Command::Count, Command::Clear]).level(), 1);
    /// ```
    pub fn level(&self) -> u16 {
        let Properties { level, scope, .. } = self.properties();
        let highest = scope.commands().iter().map(Self::level).fold(level, u16::max);
        // A `When` refuses a `Group`, and logs have such entries with its own level.
        if highest == group::LEVEL && matches!(self, Self::When { .. }) { level } else { highest }
    }

    /// Returns the size of the command: its keys and values, and [`OVERHEAD`] bytes. The commands
    /// in an [`All`](Command::All) can have [`MAX_COMMAND`] together.
    ///
    /// ```
    /// use kvraft_store::{Command, OVERHEAD};
    /// let put = Command::Put { key: "x".into(), value: "123".into() };
    /// assert_eq!(put.size(), 4 + OVERHEAD);
    /// ```
    pub fn size(&self) -> usize {
        let Properties { scope, bytes, .. } = self.properties();
        let keys: usize = scope.keys().map(|key| key.len()).sum();
        keys + bytes + scope.commands().iter().map(Self::size).sum::<usize>() + OVERHEAD
    }

    /// See [`Hosted::extra_bytes`](kvraft_engine::Hosted::extra_bytes).
    pub(super) fn extra_bytes(&self) -> usize {
        let Properties { scope, extra_bytes, .. } = self.properties();
        extra_bytes + scope.commands().iter().map(Self::extra_bytes).sum::<usize>()
    }

    /// Returns the effects, if the command is what a leader logs in place of a request.
    #[inline]
    pub(super) fn effects(&self) -> Option<&[calls::Effect]> {
        match self {
            Self::Done { effects, .. } => Some(effects),
            Self::Large(command) | Self::In { command, .. } => command.effects(),
            Self::Group { op, .. } => op.in_database()?.effects(),
            _ => None,
        }
    }

    pub(super) fn scope(&self) -> Scope<'_> {
        self.properties().scope
    }

    /// Returns the command for a database, unless it names one itself. Database 0 needs no
    /// [`In`](Command::In).
    ///
    /// ```
    /// use kvraft_store::Command;
    /// assert_eq!(Command::Count.in_database(0), Command::Count);
    /// assert_eq!(Command::Count.in_database(3).split_database(), (3, &Command::Count));
    /// ```
    #[inline]
    #[must_use]
    pub fn in_database(self, database: u8) -> Self {
        if database == 0 || matches!(self, Self::In { .. }) {
            return self;
        }
        Self::In { database, command: Box::new(self) }
    }

    /// Returns the database of the command, and what it does there. For a client's command in a
    /// whole database of a [group](super::group), that leaves out the route.
    #[inline]
    pub fn split_database(&self) -> (u8, &Self) {
        let routed = if let Self::Group { op, .. } = self { op.in_database() } else { None };
        match routed.unwrap_or(self) {
            Self::In { database, command } => (*database, command),
            command => (0, command),
        }
    }

    /// Returns whether the command is about all keys: `Count`, `Scan` or `Clear`.
    pub fn is_for_all_keys(&self) -> bool {
        self.walk().is_some()
    }

    /// Returns whether the slot of each key passes a test. Returns false if the command, or one in
    /// it, names no key.
    pub fn all_slots(&self, test: &mut impl FnMut(Slot) -> bool) -> bool {
        match self.scope() {
            Scope::Key(key) => test(slot_of(key)),
            scope @ Scope::Commands { commands, .. } => {
                scope.keys().all(|key| test(slot_of(key)))
                    && commands.iter().all(|it| it.all_slots(test))
            }
            Scope::NoKey | Scope::AllKeys(_) | Scope::Group(_) => false,
        }
    }

    /// Returns the slot of the command, if all its keys are in the same one.
    ///
    /// ```
    /// use kvraft_store::Command;
    /// let both = |a: &str, b: &str| Command::All([a, b].map(|key| Command::Get { key: key.into() }).into());
    /// assert_eq!(both("{foo}1", "{foo}2").slot(), Some(12182));
    /// assert_eq!(both("foo1", "foo2").slot(), None);
    /// ```
    pub fn slot(&self) -> Option<Slot> {
        let mut first = None;
        self.all_slots(&mut |slot| *first.get_or_insert(slot) == slot).then_some(first)?
    }

    /// Returns a response with this failure if the command needs space, and `None` otherwise.
    pub(super) fn fails_without_room(&self, failure: Failure) -> Option<Response> {
        let failed = Response::Failed(failure);
        let is_long = || failure == Failure::NoRoom && labgob::encoded_len(self) > MAX_DELETION;
        match self.scope() {
            // The leader decides when it knows the effects.
            _ if self.has_call() => None,
            Scope::Group(op) if op.needed_room().is_some() => Some(failed),
            Scope::Group(op) => op.command()?.fails_without_room(failure),
            Scope::Commands { commands, .. } => {
                self.needs_room(is_long()).then(|| Response::All(vec![failed; commands.len()]))
            }
            Scope::NoKey | Scope::Key(_) | Scope::AllKeys(_) => {
                self.needs_room(is_long()).then_some(failed)
            }
        }
    }

    /// Returns whether the command may take more space than it frees. A long one does, because it
    /// is in the log.
    fn needs_room(&self, is_long: bool) -> bool {
        let Properties { effect, scope, .. } = self.properties();
        match (effect, scope) {
            (_, Scope::Group(_)) => !self.is_read(),
            (Effect::Reads, _) => scope.commands().iter().any(|it| it.needs_room(is_long)),
            (Effect::Frees, _) => is_long,
            (Effect::Stores, _) => true,
        }
    }
}

// What a server needs to divide and route commands.
impl Command {
    /// Returns whether only a leader can run the command: it is a [`Call`], contains one, or is
    /// large.
    #[inline]
    pub fn has_call(&self) -> bool {
        match self {
            Self::Call(_) | Self::Large(_) => true,
            Self::All(commands) | Self::When { then: commands, .. } => Self::any_has_call(commands),
            Self::In { command, .. } => Self::any_has_call(slice::from_ref(command)),
            Self::Group { op, .. } => {
                Self::any_has_call(op.in_database().map_or(&[], slice::from_ref))
            }
            _ => false,
        }
    }

    /// Takes the recursion out of [`has_call`](Self::has_call), which can then be inlined.
    #[inline(never)]
    fn any_has_call(commands: &[Self]) -> bool {
        commands.iter().any(Self::has_call)
    }

    /// Returns what the command does to all keys, if it is about all of them.
    pub fn walk(&self) -> Option<Walk<'_>> {
        if let Scope::AllKeys(walk) = self.scope() { Some(walk) } else { None }
    }

    /// Tells `visit` what the command does with each value, in order.
    pub fn visit_values<'a>(&'a self, visit: &mut dyn FnMut(&'a Bytes, Access)) {
        let Properties { scope, effect, bytes, returns_value, replaces_value, .. } =
            self.properties();
        if let Scope::Key(key) = scope {
            if returns_value {
                visit(key, Access::Returns);
            }
            if replaces_value {
                visit(key, Access::Replaces(bytes));
            } else if effect == Effect::Stores {
                // Even an `Append` of nothing fails if the string is too long.
                let least = usize::from(matches!(self, Self::Append { .. }));
                visit(key, Access::Adds(bytes.max(least)));
            }
        }
        let has_condition = scope.keys().next().is_some();
        for command in scope.commands() {
            command.visit_values(&mut |key, access| match access {
                Access::Replaces(bytes) if has_condition => visit(key, Access::Adds(bytes)),
                access => visit(key, access),
            });
        }
    }

    /// Returns whether a full store refuses the command.
    pub fn stores(&self) -> bool {
        self.needs_room(false)
    }
}
