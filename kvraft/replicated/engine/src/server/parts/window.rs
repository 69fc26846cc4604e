//! Decides how many parts a fetch requests at a time.
//!
//! With one part for each round trip, a fetch would be slower than the log, of which a leader sends
//! megabytes without waiting. A server could then fall behind on a link that is fast enough. But
//! long replies to clients wait behind the parts, so a slow link gets only a few at a time.

use super::Manifest;
use labgob::Bytes;
use labrpc::Instant;
use litemap::LiteMap;
use std::ops::Range;
use std::time::Duration;

/// A smaller snapshot needs so few round trips that its parts are requested one by one.
const MIN_SNAPSHOT: u64 = 1 << 20;

/// The parts on their way have at most about this many bytes, unless it is a single part.
const MAX_BYTES: u64 = 4 << 20;

/// At most this many parts are on their way.
const MAX_PARTS: u64 = 64;

/// The window grows while parts arrive within this time after their requests. Otherwise it shrinks.
const TARGET_DELAY: Duration = Duration::from_millis(500);

/// The parts that a fetch has requested, and not saved yet.
#[derive(Clone, Debug, Default)]
pub(super) struct Window {
    /// How many parts to request in addition to the next one.
    ahead: u32,
    max_ahead: u32,
    requested_at: LiteMap<u32, Instant>,
    /// Parts that have overtaken the next one. A disk takes parts only in order.
    early: LiteMap<u32, Bytes>,
}

impl Window {
    pub(crate) fn new(manifest: Manifest) -> Self {
        if manifest.bytes < MIN_SNAPSHOT {
            return Self::default();
        }
        let part_bytes = manifest.bytes.div_ceil(manifest.parts.max(1).into());
        let parts = (MAX_BYTES / part_bytes).clamp(1, MAX_PARTS);
        Self { max_ahead: parts as u32 - 1, ..Self::default() }
    }

    /// Returns which of the parts that aren't on the disk to request now.
    pub(crate) fn requests(&mut self, missing: Range<u32>, now: Instant) -> Vec<u32> {
        let mut numbers = Vec::new();
        for number in missing.take(self.ahead as usize + 1) {
            if !self.requested_at.contains_key(&number) && !self.early.contains_key(&number) {
                self.requested_at.insert(number, now);
                numbers.push(number);
            }
        }
        numbers
    }

    /// Notes that the next part has arrived.
    pub(crate) fn on_arrival(&mut self, number: u32, now: Instant) {
        let Some(requested_at) = self.requested_at.remove(&number) else { return };
        if now.since(requested_at) <= TARGET_DELAY {
            self.ahead = self.max_ahead.min(self.ahead + 1);
        } else {
            self.ahead = self.ahead.saturating_sub(1);
        }
    }

    /// Keeps a part that has overtaken the next one, if it was requested. If the source lacks the
    /// part, it is requested again in its turn.
    pub(crate) fn on_early(&mut self, number: u32, part: Option<Bytes>) {
        if let Some(part) = part
            && self.requested_at.remove(&number).is_some()
        {
            self.early.insert(number, part);
        }
    }

    pub(crate) fn take_early(&mut self, number: u32) -> Option<Bytes> {
        self.early.remove(&number)
    }

    /// Begins again with a single part, because the requests may be lost or the link is slow.
    pub(crate) fn on_timeout(&mut self) {
        self.ahead = 0;
        self.requested_at.clear();
    }
}
