//! Decides which items of a batch the store does together.

use super::item::Item;
use super::requirements::Sharing;
use kvraft_store::{Access, MAX_DELETION};
use kvraft_store::{Command, OVERHEAD};
use labgob::Bytes;
use std::collections::BTreeMap;

/// How many bytes of values a request with writes is expected to return, at most.
///
/// The servers remember the responses to writes, and have only so much room for them. And a read
/// that doesn't fit into the response can't be repeated:
///
/// 1. `INCR a`, `GET big` and `SET big 1` are in one request, and the value doesn't fit.
/// 2. To repeat the read would return 1. To repeat the request would add to `a` twice.
const MAX_RETURNED: usize = 16 << 10;

/// How many items a request with calls has, at most. The leader may leave most of them undone, and
/// they are sent again.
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

/// The items that one request to the store has so far.
#[derive(Default)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent")]
pub(super) struct Request<'a> {
    items: usize,
    /// Whether its only item must stay alone.
    is_closed: bool,
    has_write: bool,
    has_call: bool,
    has_offer: bool,
    has_watch: bool,
    /// Whether an item other than `WATCH` writes. The leader may have to run it, because of a long
    /// string or a database's limit.
    has_change: bool,
    call_bytes: usize,
    /// Whether it has an item that the cluster is known to understand.
    has_known_level: bool,
    /// Whether it has an item that needs a higher level.
    has_higher_level: bool,
    /// The size of the commands, if the store is full.
    size: usize,
    /// Whether an item writes, but needs no room.
    has_freeing: bool,
    has_values: bool,
    /// Whether more than one item returns values, or one that only reads.
    has_optional_values: bool,
    /// The expected size of the returned values. An unknown length counts as the largest number.
    returned: usize,
    /// The expected lengths of the values that the request has changed.
    changed: BTreeMap<&'a Bytes, usize>,
}

impl<'a> Request<'a> {
    /// Adds an item with its commands. Returns false if the item belongs to a later request. This
    /// request must not be used any more then. The first item always fits.
    pub(crate) fn add(&mut self, item: &Item, commands: &'a [Command], facts: Facts<'_>) -> bool {
        let may_share = !self.is_closed && !item.sharing.needs_own_request();
        self.is_closed = item.sharing.needs_own_request();
        // The leader can keep a long reply out of the log only by ending the request before that
        // read. So the first write doesn't follow reads that are calls.
        let logs_earlier_calls = self.has_call && item.is_write && !self.has_write;
        self.has_write |= item.is_write;

        // Each of these also counts the item, so all must run.
        let suits_leader = self.add_for_leader(item, commands);
        let suits_level = self.add_level(commands, facts.level);
        let suits_room = !facts.is_full || self.add_in_full_store(item, commands);
        let suits_response = match facts.lengths {
            Some(lengths) => self.add_values(item, commands, lengths),
            None => true,
        };
        self.items += 1;
        let suits_all = suits_leader && suits_level && suits_room && suits_response;
        self.items == 1 || (may_share && !logs_earlier_calls && suits_all)
    }

    /// Returns whether the leader could still run the request on a draft, if it has to.
    fn add_for_leader(&mut self, item: &Item, commands: &[Command]) -> bool {
        let has_room = self.call_bytes < MAX_CALL_BYTES;
        if item.has_call {
            self.call_bytes += call_bytes(commands);
        }
        self.has_call |= item.has_call;
        self.has_offer |= item.has_offer;
        let is_watch = matches!(commands, [Command::Watch { .. }, ..]);
        self.has_watch |= is_watch;
        self.has_change |= item.is_write && !is_watch;
        let needs_draft = self.has_call || self.has_offer || self.has_change;
        // A draft can't give versions to keys.
        if self.has_watch && needs_draft {
            return false;
        }
        has_room && (!self.has_call || self.items < MAX_WITH_CALLS)
    }

    /// A write must not wait for the upgrade of a server because of its neighbour, and a read must
    /// not raise the level. So a request with writes doesn't mix levels.
    fn add_level(&mut self, commands: &[Command], known: u16) -> bool {
        if commands.iter().any(|command| command.level() > known) {
            self.has_higher_level = true;
        } else {
            self.has_known_level = true;
        }
        !(self.has_write && self.has_known_level && self.has_higher_level)
    }

    /// A full store refuses a request as a whole. So a request that frees room must be short, and
    /// must not store anything afterwards.
    fn add_in_full_store(&mut self, item: &Item, commands: &[Command]) -> bool {
        let stores = commands.iter().any(Command::stores);
        let spoils_freeing = stores && self.has_freeing;
        self.has_freeing |= item.is_write && !stores;
        self.size += commands.iter().map(Command::size).sum::<usize>();
        // The reply to a call goes into the log with the writes around it, and can have any length.
        !spoils_freeing && !self.has_call && self.size < MAX_DELETION
    }

    /// Returns whether the response stays [short enough](MAX_RETURNED).
    fn add_values(&mut self, item: &Item, commands: &'a [Command], lengths: &Lengths) -> bool {
        let mut returns_values = false;
        for command in commands {
            command.visit_values(&mut |key, access| {
                let known = self.changed.get(key).or_else(|| lengths.get(key));
                let length = known.copied().unwrap_or(usize::MAX);
                match access {
                    Access::Returns => {
                        let size = length.saturating_add(VALUE_OVERHEAD);
                        self.returned = self.returned.saturating_add(size);
                        returns_values = true;
                    }
                    Access::Replaces(bytes) => {
                        self.changed.insert(key, bytes);
                    }
                    Access::Adds(bytes) => {
                        self.changed.insert(key, length.saturating_add(bytes));
                    }
                }
            });
        }
        if item.sharing == Sharing::WithoutOtherValues {
            self.returned = usize::MAX;
        }
        self.has_optional_values |= returns_values && (self.has_values || !item.is_write);
        self.has_values |= returns_values;
        !(self.has_write && self.has_optional_values) || self.returned <= MAX_RETURNED
    }
}
