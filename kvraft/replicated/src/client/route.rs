//! Where slots are, as servers write it.

use kvraft_engine::slots::{SLOTS, Slot};
use std::fmt;
use std::ops::Range;

/// The name of a group, which is never used again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct GroupId(u64);

impl GroupId {
    pub(crate) fn parse(text: &str) -> Option<Self> {
        u64::from_str_radix(text.strip_prefix('g')?, 16).ok().map(Self)
    }
}

impl fmt::Display for GroupId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "g{:x}", self.0)
    }
}

/// The servers for which a call is meant.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Target {
    /// There are no groups, or the call has no key, or its group isn't known.
    Any,
    Group(GroupId),
}

/// The owner of a slot. A later route is greater.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Route {
    /// Grows with each move of the slot.
    pub number: u64,
    pub group: GroupId,
}

impl Route {
    /// Returns a number that grows when the slot is served again after the loss of a group.
    pub(crate) fn era(self) -> u64 {
        self.number >> u32::BITS
    }
}

/// Slots with the same route.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Run {
    pub slots: Range<Slot>,
    pub route: Route,
}

impl Run {
    /// Reads a line such as `0-8191 3 g5f2c`.
    pub(crate) fn parse(line: &str) -> Option<Self> {
        let mut words = line.split(' ');
        let (first, last) = words.next()?.split_once('-')?;
        let number = words.next()?.parse().ok()?;
        let route = Route { number, group: GroupId::parse(words.next()?)? };
        Some(Self { slots: parse_slot(first)?..parse_slot(last)? + 1, route })
    }
}

pub(crate) fn parse_slot(text: &str) -> Option<Slot> {
    text.parse().ok().filter(|it| *it < SLOTS)
}

/// The only place where the copies of a write may be done.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Pin {
    /// The cluster with this id, until the slot first moves.
    Cluster(u64),
    Slot(Slot, Route),
}
