//! Describes the points at which a run can deviate.

use super::case::Point;
use super::scope::{Deviation, Kinds};
use crate::persister::Writes;
use crate::time::SimTime;
use crate::trace::Fingerprint;

pub(super) const MESSAGE_CLASSES: usize = 32;
const CLASSES: usize = 128;

/// A point at which a run can deviate.
#[derive(Clone, Copy)]
pub(super) struct Offer {
    pub point: Point,
    pub kinds: Kinds,
    pub class: Option<Class>,
    /// How many messages the step has sent.
    pub sends: usize,
    /// How many nodes the world has.
    pub nodes: usize,
    pub at: SimTime,
    pub moment: Moment,
    /// Whether the network has duplicated the message, and the original has arrived.
    pub is_copy: bool,
    /// Whether `max_faulty` has room only for a fault that ends the earlier ones.
    pub must_take_over: bool,
    pub may_lose_disk: bool,
}

/// What has happened to the nodes of a point.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Moment {
    /// The sender of the message has crashed since it sent it.
    AfterCrash,
    /// The node has just booted or is recovering, so a message may answer what it has asked then.
    AfterBoot,
    Usual,
}

/// Points that look alike. It is a short hash, so a few others share it.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Class(pub usize);

impl Class {
    /// The moment from which nodes can fail.
    pub(crate) const BEGIN: Self = Self(MESSAGE_CLASSES);

    /// The first byte of an enum is its variant.
    #[inline]
    pub(crate) fn of_message(bytes: &[u8]) -> Self {
        Self(bytes.first().map_or(0, |it| usize::from(*it)) % MESSAGE_CLASSES)
    }

    /// Tells steps apart by the kinds of their notes and writes. Other steps have no class.
    #[inline]
    pub(crate) fn of_step(notes: u64, writes: Writes, is_boot: bool) -> Option<Self> {
        if notes == 0 && writes.count == 0 && !is_boot {
            return None;
        }
        let traits = [is_boot, writes.count > 1, writes.snapshot, writes.log_from.is_some()];
        let mut hash = Fingerprint::default();
        hash.word(notes);
        hash.word(traits.iter().fold(0, |bits, it| bits << 1 | u64::from(*it)));
        let step_classes = (CLASSES - MESSAGE_CLASSES) as u64;
        Some(Self(MESSAGE_CLASSES + (hash.value() % step_classes) as usize))
    }
}

/// Counts the points of a run without faults. Random runs scale their rates by it.
pub(super) struct Census {
    pub points: u64,
    pub classes: [u64; CLASSES],
    pub has_slow_syncs: bool,
    pub nodes: usize,
    pub has_messages: bool,
}

impl Default for Census {
    #[inline]
    fn default() -> Self {
        Self {
            points: 0,
            classes: [0; CLASSES],
            has_slow_syncs: false,
            nodes: 1,
            has_messages: false,
        }
    }
}

impl Census {
    /// Returns whether no node has more than about one such point in a run without faults.
    #[inline]
    pub(crate) fn is_rare(&self, Class(class): Class) -> bool {
        self.classes[class] <= self.nodes as u64
    }

    #[inline]
    pub(crate) fn add(&mut self, offer: &Offer) {
        self.points += 1;
        self.nodes = offer.nodes;
        self.has_slow_syncs |= offer.kinds.has(Deviation::SlowSync);
        if let Some(Class(class)) = offer.class {
            self.classes[class] += 1;
        }
    }
}
