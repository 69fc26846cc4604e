//! Decides which items of a batch the store does together.

use super::item::Item;
use super::requirements::Sharing;
use kvraft::store::{Access, Command, MAX_DELETION, OVERHEAD};
use labgob::Bytes;
use std::collections::BTreeMap;

/// How many bytes of values a request with writes is expected to return, at most.
///
/// The servers remember the responses to writes, and have only so much room for them. And a read that doesn't fit into the
/// response can't be repeated:
///
/// 1. `INCR a`, `GET big` and `SET big 1` are in one request, and the value doesn't fit.
/// 2. To repeat the read would return 1. To repeat the request would add to `a` twice.
const MAX_RETURNED: usize = 16 << 10;

/// How many items a request with calls has, at most. The leader may leave most of them undone, and they are sent again.
const MAX_WITH_CALLS: usize = 128;

/// For the same reason, a request ends when its calls have this size together.
const MAX_CALL_BYTES: usize = 1 << 20;

/// What a returned value takes beside its bytes.
const VALUE_OVERHEAD: usize = 3;

/// The lengths that values have at most, unless other clients change them.
pub(super) type Lengths = BTreeMap<Bytes, usize>;

/// Adds what a command may do to the values. It may also be refused, so none gets shorter.
pub(super) fn grow(lengths: &mut Lengths, command: &Command) {
    command.visit_values(&mut |key, access| match (lengths.get_mut(key), access) {
        (Some(length), Access::Replaces(bytes)) => *length = bytes.max(*length),
        (Some(length), Access::Adds(bytes)) => *length = bytes.saturating_add(*length),
        (None, _) | (_, Access::Returns) => {}
    });
}

/// Returns the size of the calls among some commands. Each word counts [`OVERHEAD`] more.
fn call_bytes(commands: &[Command]) -> usize {
    let bytes = |command: &Command| match command {
        Command::Call(call) => call.words.iter().map(|it| it.len() + OVERHEAD).sum(),
        Command::When { then, .. } => call_bytes(then),
        _ => 0,
    };
    commands.iter().map(bytes).sum()
}

/// What is known when a request begins.
#[derive(Clone, Copy)]
pub(super) struct Facts<'a> {
    /// `None` if no item depends on them.
    pub lengths: Option<&'a Lengths>,
    /// The level that the cluster is known to understand.
    pub level: u16,
    /// Whether the store has refused an earlier request for lack of room.
    pub is_full: bool,
}

/// The items that one command for the store has so far.
#[derive(Default)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent")]
pub(super) struct Request<'a> {
    items: usize,
    size: usize,
    call_bytes: usize,
    is_closed: bool,
    has_write: bool,
    has_call: bool,
    has_watch: bool,
    /// Whether an item writes, but needs no room.
    has_freeing: bool,
    /// Whether there are items that the cluster understands, and others.
    levels: [bool; 2],
    /// Whether more than one item returns values, or one that only reads.
    has_optional_values: bool,
    has_values: bool,
    /// The expected size of the returned values. An unknown length counts as the largest number.
    returned: usize,
    /// The expected lengths of the values that the request has changed.
    changed: BTreeMap<&'a Bytes, usize>,
}

impl<'a> Request<'a> {
    /// Adds an item with its commands. Returns false if it belongs to a later request; this one takes no more then.
    pub fn add(&mut self, item: &Item, commands: &'a [Command], facts: Facts<'_>) -> bool {
        let mut fits = !self.is_closed && item.sharing != Sharing::Alone;
        self.is_closed = item.sharing == Sharing::Alone;
        // The leader can keep a long reply out of the log only by ending the request before that read.
        fits &= !(self.has_call && item.is_write && !self.has_write);
        self.has_write |= item.is_write;
        self.has_call |= item.has_call;
        self.has_watch |= matches!(commands, [Command::Watch { .. }, ..]);
        fits &= !self.has_call || !self.has_watch && self.items < MAX_WITH_CALLS;
        fits &= self.call_bytes < MAX_CALL_BYTES;
        self.call_bytes += if item.has_call { call_bytes(commands) } else { 0 };
        // A write must not wait for the update of a server because of its neighbour, and a read must not raise the level.
        self.levels[usize::from(commands.iter().any(|it| it.level() > facts.level))] = true;
        fits &= !self.has_write || self.levels != [true; 2];
        if facts.is_full {
            let stores = commands.iter().any(Command::stores);
            self.size += commands.iter().map(Command::size).sum::<usize>();
            fits &= !(stores && self.has_freeing) && self.size < MAX_DELETION;
            self.has_freeing |= item.is_write && !stores;
        }
        if let Some(lengths) = facts.lengths {
            self.count_values(item, commands, lengths);
            fits &= !(self.has_write && self.has_optional_values) || self.returned <= MAX_RETURNED;
        }
        self.items += 1;
        fits || self.items == 1
    }

    fn count_values(&mut self, item: &Item, commands: &'a [Command], lengths: &Lengths) {
        let mut returns_values = false;
        for command in commands {
            command.visit_values(&mut |key, access| {
                let known = self.changed.get(key).or_else(|| lengths.get(key));
                let length = known.copied().unwrap_or(usize::MAX);
                let changed = match access {
                    Access::Returns => {
                        let size = length.saturating_add(VALUE_OVERHEAD);
                        (self.returned, returns_values) =
                            (self.returned.saturating_add(size), true);
                        return;
                    }
                    Access::Replaces(bytes) => bytes,
                    Access::Adds(bytes) => length.saturating_add(bytes),
                };
                self.changed.insert(key, changed);
            });
        }
        if item.sharing == Sharing::WithoutOtherValues {
            self.returned = usize::MAX;
        }
        self.has_optional_values |= returns_values && (self.has_values || !item.is_write);
        self.has_values |= returns_values;
    }
}
