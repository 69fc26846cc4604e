//! What is explored, and with which rules.

use crate::groups::bounds::{MOST_EVENTS, MOST_GROUPS};
use clap::builder::RangedI64ValueParser;
use clap::{Args, ValueEnum, value_parser};

/// Limits the events that are explored.
#[derive(Args, Clone, Copy, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "independent flags of the command line")]
pub struct Bounds {
    /// Number of groups, 2 or 3
    #[arg(long, value_name = "N", default_value_t = 2)]
    #[arg(value_parser = value_parser!(u8).range(2..=MOST_GROUPS as i64))]
    pub(super) groups: u8,
    /// Maximum number of moves, up to 7
    #[arg(long, value_name = "N", default_value_t = 2, value_parser = events())]
    pub(super) moves: u8,
    /// Maximum number of writes in the clerk's session, up to 7
    #[arg(long, value_name = "N", default_value_t = 2, value_parser = events())]
    pub(super) writes: u8,
    /// Maximum number of copies that the clerk sends of all its writes, up to 7
    #[arg(long, value_name = "N", default_value_t = 3, value_parser = events())]
    pub(super) copies: u8,
    /// How often other clients write at a group, which then forgets the session, up to 7
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = events())]
    pub(super) others: u8,
    /// The slot holds a whole database, whose leader runs a write and logs only its effects
    #[arg(long)]
    pub(super) whole: bool,
    /// Begin with a lone cluster. Some of its servers may never learn of the groups
    #[arg(long)]
    pub(super) first_join: bool,
    /// One group may be switched off while it doesn't have the slot
    #[arg(long)]
    pub(super) leave: bool,
    /// One deposed leader goes on answering from the state that it had
    #[arg(long)]
    pub(super) old_leader: bool,
    /// When an outcome may be unknown
    #[arg(long, value_name = "LIMIT", default_value = "strict")]
    pub(super) unknown: Limit,
    /// Leave out a rule, to see what it prevents
    #[arg(long, value_name = "RULE")]
    without: Option<Rule>,
}

fn events() -> RangedI64ValueParser<u8> {
    value_parser!(u8).range(..=i64::from(MOST_EVENTS))
}

impl Bounds {
    pub(super) fn has(self, rule: Rule) -> bool {
        self.without != Some(rule)
    }
}

/// When an outcome may be unknown.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Limit {
    /// A group has dropped the session, or the pinned group is gone while a copy has no reply
    Strict,
    /// Always, so that only the other properties are checked
    Always,
}

/// A rule that keeps a write from being done twice, or its outcome from being wrong or unknown.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Rule {
    /// The clerk keeps its pin when it gets no reply
    KeepPin,
    /// All open copies of a write name the same count
    KeepCount,
    /// The clerk ignores replies to earlier attempts
    CurrentAttempt,
    /// The clerk begins a new attempt if all copies are refused
    CountRefusals,
    /// A repeated refusal closes no second copy
    CountOnce,
    /// A copy reaches its server at most once, as over TCP
    OneDelivery,
    /// A refusal closes a copy only if no request for that copy can still be done
    FinalRefusal,
    /// Only the pinned group causes REROUTE, never the routes of a forwarding server
    OwnRefusal,
    /// A forwarding server never changes a pin
    ForwardUnchanged,
    /// A group does a pinned write only under the number of the pin
    PinnedNumber,
    /// A group causes REROUTE only if it knows a higher number than the pin
    RerouteHigher,
    /// A leader asks the session before it refuses to propose a write
    SessionBeforeRefusal,
    /// A leader asks the session before it refuses to run a write
    SessionBeforeRun,
    /// The clerk pins its writes before the first join, too
    PinBeforeJoin,
    /// A group does a write without a route only if the slot has never moved
    NeverMoved,
    /// A write goes without a route only if its cluster has reached the count that it names
    UnroutedCount,
    /// REROUTE doesn't end an attempt that has lost its pin
    StayUnpinned,
    /// A resumed call still counts its earlier copies as open
    ResumeCopies,
    /// A session gets no other write while its call can be resumed
    ResumeSession,
}
