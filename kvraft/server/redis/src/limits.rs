//! How large and how slow a command may be.

use kvraft_store::large::{MAX_LARGE_VALUE, Sizes};
use kvraft_store::{MAX_COMMAND, MAX_KEY, MAX_SESSIONS, MAX_VALUE};
use std::ops::RangeInclusive;
use std::time::Duration;

/// The limits of one command, script or transaction. A server applies its own limits to what its
/// clients send, and, while it leads, to what all commands do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// The length of a string, an element or any other argument.
    pub(crate) value: usize,
    /// The size of the arguments.
    pub(crate) request: usize,
    /// The size of the effects.
    pub(crate) effects: usize,
    /// What a script may add to Lua's heap.
    pub(crate) lua_memory: usize,
    pub(crate) reply: usize,
    pub(crate) run_time: Duration,
}

impl Limits {
    /// The valid limits for a value. The log's own commands allow the least one.
    pub const VALUE_RANGE: RangeInclusive<usize> = MAX_VALUE..=MAX_LARGE_VALUE;

    /// The valid limits for a command, and for a reply. A message between servers takes the
    /// largest one.
    pub const SIZE_RANGE: RangeInclusive<usize> = MAX_COMMAND..=1 << 30;

    /// What servers below level 4 can handle, and what a database that groups have split can.
    pub(crate) const FIXED: Self = Self {
        value: MAX_VALUE,
        request: MAX_COMMAND,
        effects: Sizes::REAL.effects,
        lua_memory: 64 << 20,
        reply: MAX_COMMAND,
        run_time: Duration::from_secs(2),
    };

    /// Returns the limits for the options `--max-value`, `--max-command`, `--max-reply` and
    /// `--max-run-time`. A size outside its range counts as the nearest valid one.
    pub fn new(value: usize, command: usize, reply: usize, run_time: Duration) -> Self {
        let within =
            |size: usize, range: RangeInclusive<_>| size.clamp(*range.start(), *range.end());
        let command = within(command, Self::SIZE_RANGE);
        Self {
            value: within(value, Self::VALUE_RANGE),
            request: command,
            effects: command,
            lua_memory: command,
            reply: within(reply, Self::SIZE_RANGE),
            run_time,
        }
    }

    /// Returns whether these limits come from options. In a split database, they are fixed.
    pub(crate) fn has_options(self) -> bool {
        self != Self::FIXED
    }

    /// Returns these limits, as far as servers below level 4 can handle them.
    pub(crate) fn for_old_servers(self) -> Self {
        let effects = self.effects.min(Self::FIXED.effects);
        Self { effects, lua_memory: self.lua_memory, run_time: self.run_time, ..Self::FIXED }
    }

    /// Returns the end of an error about a limit, which names the option if there is one.
    pub(crate) fn remedy(self, option: &str) -> String {
        if self.has_options() { format!(". See {option}") } else { String::new() }
    }

    /// Returns the error for a command on strings whose value, writes or reply are too large.
    pub(crate) fn explain_too_large(self) -> String {
        if !self.has_options() {
            return format!(
                "ERR too large: a value can have {MAX_VALUE} bytes, the answer to a write \
                 {MAX_SESSIONS}, and that to a read {MAX_COMMAND}"
            );
        }
        let [value, effects, reply] = [self.value, self.effects, self.reply].map(size);
        format!(
            "ERR too large: a value can have {value} (--max-value), all writes {effects} \
             (--max-command), and a reply {reply} (--max-reply)"
        )
    }

    /// Returns how long a command may run without looking at the clock, before it counts as
    /// hanging. Lua compares two strings in one instruction, however long they are. That takes
    /// seconds for tens of megabytes of zero bytes.
    pub(crate) fn max_blind_time(self) -> Duration {
        Duration::from_secs(10) * self.lua_memory.div_ceil(Self::FIXED.lua_memory) as u32
    }

    /// Returns the longest time for which an execution keeps its server busy.
    pub fn max_execution(self) -> Duration {
        // One read and one write can run to their limits, and exempt writes have thrice the time.
        self.run_time.saturating_mul(4).saturating_add(self.max_blind_time())
    }
}

/// What a command, a script or a transaction has exceeded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Limit {
    Time,
    Effects,
    Reply,
    Memory,
    KeyOrValue,
    /// A limit without an option. The text says what the command has done.
    Fixed(&'static str),
    /// A script was ended from outside, for this reason.
    Interrupted(&'static str),
}

impl Limit {
    /// Returns the error for the client. `actual` has held for the command, and the operator has
    /// set `configured`.
    pub(crate) fn explain(self, actual: Limits, configured: Limits) -> String {
        if let Self::Interrupted(why) = self {
            return format!("ERR nothing was done: {why}");
        }
        let (excess, option) = self.excess(actual);
        let remedy = match option {
            Some(_) if self.excess(configured).0 != excess => {
                ", or upgrade all servers: one has an earlier version".into()
            }
            Some(option) => format!(", or raise {option}"),
            None => String::new(),
        };
        format!(
            "ERR nothing was done: the command, script or transaction {excess}. Do it in smaller \
             pieces{remedy}"
        )
    }

    /// Returns what the command has done, and the option that would allow it.
    fn excess(self, limits: Limits) -> (String, Option<&'static str>) {
        let (excess, option) = match self {
            Self::Time => (format!("takes more than {:?}", limits.run_time), "--max-run-time"),
            Self::Effects => {
                (format!("writes more than {}", size(limits.effects)), "--max-command")
            }
            Self::Reply => {
                (format!("has a reply of more than {}", size(limits.reply)), "--max-reply")
            }
            Self::Memory => {
                (format!("needs more than {} in Lua", size(limits.lua_memory)), "--max-command")
            }
            Self::KeyOrValue => {
                let (key, value) = (size(MAX_KEY), size(limits.value));
                (
                    format!("has a key of more than {key}, or a value of more than {value}"),
                    "--max-value",
                )
            }
            Self::Fixed(excess) | Self::Interrupted(excess) => return (excess.into(), None),
        };
        (excess, Some(option))
    }
}

/// Returns a size with the largest unit that keeps it exact.
fn size(bytes: usize) -> String {
    if bytes.is_multiple_of(1 << 20) {
        format!("{} MiB", bytes >> 20)
    } else if bytes.is_multiple_of(1 << 10) {
        format!("{} KiB", bytes >> 10)
    } else {
        format!("{bytes} bytes")
    }
}
