//! What is explored, and with which rules.

use clap::{Args, ValueEnum, value_parser};

pub(crate) const MOST_GROUPS: usize = 3;
pub(crate) const MOST_SLOTS: usize = 2;

/// The limit of the other bounds. A slot has a bit for each write.
pub(crate) const MOST_EVENTS: u8 = 7;

const DEFAULT: Bounds = Bounds {
    groups: 2,
    slots: 1,
    moves: 3,
    writes: 2,
    others: 1,
    once: false,
    old_leader: false,
    without: None,
};

/// Limits the events that are explored.
#[derive(Args, Clone, Copy, Debug, PartialEq, Eq)]
pub struct Bounds {
    /// Number of groups, 2 or 3
    #[arg(long, value_name = "N", default_value_t = DEFAULT.groups, value_parser = value_parser!(u8).range(2..=MOST_GROUPS as i64))]
    pub groups: u8,
    /// Number of slots, 1 or 2
    #[arg(long, value_name = "N", default_value_t = DEFAULT.slots, value_parser = value_parser!(u8).range(1..=MOST_SLOTS as i64))]
    pub slots: u8,
    /// Maximum number of moves, up to 7
    #[arg(long, value_name = "N", default_value_t = DEFAULT.moves, value_parser = value_parser!(u8).range(..=i64::from(MOST_EVENTS)))]
    pub moves: u8,
    /// Maximum number of the client's writes, up to 7
    #[arg(long, value_name = "N", default_value_t = DEFAULT.writes, value_parser = value_parser!(u8).range(..=i64::from(MOST_EVENTS)))]
    pub writes: u8,
    /// How often other clients write at a group, which then forgets the client's session, up to 7
    #[arg(long, value_name = "N", default_value_t = DEFAULT.others, value_parser = value_parser!(u8).range(..=i64::from(MOST_EVENTS)))]
    pub others: u8,
    /// The client has a session of its own, as with ONCE, and repeats its writes at any group
    #[arg(long)]
    pub once: bool,
    /// One deposed leader goes on answering from the state that it had. Not with --once
    #[arg(long, conflicts_with = "once")]
    pub old_leader: bool,
    /// Leave out a rule, to see what it prevents
    #[arg(long, value_name = "RULE")]
    pub without: Option<Rule>,
}

impl Default for Bounds {
    fn default() -> Self {
        DEFAULT
    }
}

impl Bounds {
    pub(super) fn has(self, rule: Rule) -> bool {
        self.without != Some(rule)
    }

    pub(super) fn are_valid(self) -> bool {
        (2..=MOST_GROUPS).contains(&self.groups.into())
            && (1..=MOST_SLOTS).contains(&self.slots.into())
            && self.moves.max(self.writes).max(self.others) <= MOST_EVENTS
            && !(self.once && self.old_leader)
    }
}

/// A rule that keeps writes from being lost, done twice, or refused without need.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Rule {
    /// A group installs a slot only if it has a higher number than the group knows
    InstallOnce,
    /// A group deletes a slot only after the receiver has confirmed this very move
    DropConfirmed,
    /// A gateway's request names the number of its slot, and is done only under that number
    SameNumber,
    /// A request for several slots is done for all of them, or for none
    AllSlots,
    /// A refusal is final only if the group knows a higher number than the request
    HigherNumber,
    /// A group looks for a request in its sessions before it says that the slot has moved
    SessionFirst,
    /// A gateway turns to another group only after a final refusal, never after a time-out
    AwaitRefusal,
    /// A gateway's requests name the highest count of writes that it has seen at any group
    HighestCount,
    /// A group raises its count of writes to that of a request
    CountOfRequest,
    /// A group raises its count of writes to that of a group that gives it a slot
    CountOfSlot,
    /// A slot refuses a client's own session that is older than the slot's last move
    NewerSession,
}
