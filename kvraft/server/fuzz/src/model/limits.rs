//! What the limit of a database does after each *unit*: a command, a transaction or a script. The
//! rules are those of "Rules of eviction" in `docs/operate/CAPACITY.md`.
//!
//! At a server that lacks the limit, neighbours in a pipeline can form one unit, unless they use
//! collections or Lua. No other client sees the states between them, so only the last one must keep
//! the limit.

use super::sizes::Size;
use super::{Call, Effect, State, Step};
use crate::case::Evicts;
use labgob::Bytes;
use labrpc::SimTime;
use std::collections::{BTreeMap, BTreeSet};

/// How much a unit evicts beyond what it adds, at most.
const CATCH_UP: usize = 256 << 10;

/// A unit that takes a job may exceed the limit by one part in this many.
const WORKER_MARGIN: usize = 20;

/// The model tries each set of keys that may go. It takes any further keys to stay.
const MAX_CANDIDATES: usize = 12;

/// What is known of the limit at the time of an action.
pub(crate) struct Limit {
    /// The limits of the servers that may have led. `None` stands for a server without one.
    pub bytes: BTreeSet<Option<usize>>,
    pub evicts: Evicts,
    /// Empty if the leader may not know the order of use.
    pub last_uses: BTreeMap<Bytes, LastUse>,
    /// `None` if the action can't share a unit with its neighbours.
    pub pipeline: Option<PipelineId>,
    /// Whether such a neighbour follows it.
    pub may_go_on: bool,
}

/// The number of a connection, and when it has sent a pipeline.
pub(crate) type PipelineId = (usize, SimTime);

/// Between which times a key was last used.
#[derive(Clone, Copy)]
pub(crate) struct LastUse {
    pub earliest: SimTime,
    pub latest: SimTime,
}

/// What a unit has done so far.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Writes {
    pub size_before: Size,
    pub keys: Vec<Bytes>,
    pub takes_job: bool,
    /// Whether it needn't keep the limit: an element that no client has got goes back in any case.
    pub is_exempt: bool,
}

/// A key that the unit hasn't written, and that may have expired or may be evicted.
struct Candidate<'a> {
    key: &'a Bytes,
    size: Size,
    last_use: Option<LastUse>,
}

/// A set of candidates, with a bit for each.
type Bits = u32;

/// A database after a unit, and before its evictions.
pub(super) struct Database<'a> {
    call: &'a Call,
    limit: &'a Limit,
    candidates: Vec<Candidate<'a>>,
    may_expire: Bits,
    may_evict: Bits,
    /// The keys that a write names and leaves as they are. The leader may count them as written.
    may_spare: Bits,
    /// The size of the live keys that aren't candidates.
    fixed: Size,
    growth: Size,
}

fn subsets(set: Bits) -> impl Iterator<Item = Bits> {
    std::iter::successors(Some(0), move |last: &Bits| {
        (*last != set).then(|| last.wrapping_sub(set) & set)
    })
}

impl Candidate<'_> {
    fn is_older_than(&self, other: &Self) -> bool {
        self.last_use.zip(other.last_use).is_some_and(|(own, other)| own.latest <= other.earliest)
            && self.key != other.key
    }
}

impl<'a> Database<'a> {
    pub(crate) fn new(call: &'a Call, steps: &[Step], limit: &'a Limit) -> Self {
        let (before, after) = (call.writes.size_before, call.state.size());
        let growths =
            [after.least.saturating_sub(before.least), after.most.saturating_sub(before.most)];
        let mut growth =
            Size { least: growths[0].min(growths[1]), most: growths[0].max(growths[1]) };
        if steps.iter().any(|step| step.spec.name == "XREADGROUP") {
            // The upper bound of a stream always includes its deliveries.
            growth.most += after.most - after.least;
        }
        let mut database = Self {
            call,
            limit,
            candidates: Vec::new(),
            may_expire: 0,
            may_evict: 0,
            may_spare: 0,
            fixed: Size::default(),
            growth,
        };
        for (key, entry) in &call.state.entries {
            let names_key = |step: &Step| step.spec.keys(&step.words).any(|it| it == key);
            if entry.deadline.is_some_and(|it| it.must_be_over(call.span)) {
                continue;
            }
            let may_expire = entry.deadline.is_some_and(|it| it.may_be_over(call.span))
                && !steps.iter().any(names_key);
            let may_evict = match limit.evicts {
                Evicts::Nothing => false,
                Evicts::AllKeys => true,
                Evicts::Volatile => entry.deadline.is_some(),
            };
            let may_go = (may_expire || may_evict) && !call.writes.keys.contains(key);
            let place = database.candidates.len();
            if !may_go || place == MAX_CANDIDATES {
                database.fixed = database.fixed + entry.size;
                continue;
            }
            let may_spare = steps.iter().any(|it| it.spec.effect != Effect::Reads && names_key(it));
            database.may_expire |= Bits::from(may_expire) << place;
            database.may_evict |= Bits::from(may_evict) << place;
            database.may_spare |= Bits::from(may_spare) << place;
            let last_use = limit.last_uses.get(key).copied();
            database.candidates.push(Candidate { key, size: entry.size, last_use });
        }
        database
    }

    fn members(&self, set: Bits) -> impl Iterator<Item = &Candidate<'a>> {
        let all = self.candidates.iter().enumerate();
        all.filter(move |(place, _)| set >> place & 1 == 1).map(|(_, it)| it)
    }

    fn size_without(&self, gone: Bits) -> Size {
        self.fixed + self.members(!gone).map(|it| it.size).sum()
    }

    fn with_margin(&self, bytes: usize) -> usize {
        if self.call.writes.takes_job { bytes + bytes / WORKER_MARGIN } else { bytes }
    }

    /// Returns whether the unit grows the database, and no eviction makes it fit.
    pub(crate) fn may_refuse(&self) -> bool {
        let size = self.size_without(self.may_evict & !self.may_spare);
        let mut limits = self.limit.bytes.iter().flatten();
        self.growth.most > 0 && limits.any(|bytes| size.most > self.with_margin(*bytes))
    }

    /// Returns the states after the evictions. There is none if the unit must be refused.
    pub(crate) fn outcomes(&self) -> Vec<State> {
        let mut losses: Vec<Bits> = Vec::new();
        for bytes in &self.limit.bytes {
            let Some(bytes) = bytes.filter(|it| self.size_without(0).most > *it) else {
                losses.push(0);
                continue;
            };
            for expired in subsets(self.may_expire) {
                for victims in subsets(self.may_evict & !expired) {
                    if self.is_enough(bytes, expired, victims)
                        && self.is_needed(bytes, expired, victims)
                    {
                        losses.push(expired | victims);
                    }
                }
            }
        }
        losses.sort_unstable();
        let mut states = Vec::new();
        for (place, &gone) in losses.iter().enumerate() {
            // A key that may have expired can still go when a later action looks at it.
            let covers = |less: &Bits| less & !gone == 0 && gone & !less & !self.may_expire == 0;
            if !losses[..place].iter().any(covers) {
                let mut state = self.call.state.clone();
                for candidate in self.members(gone) {
                    state.take(candidate.key);
                }
                states.push(state);
            }
        }
        let most = self.call.writes.size_before.most.max(self.size_without(0).most);
        let is_over = self.call.lowest_limit.is_some_and(|bytes| most > bytes);
        if let Some(pipeline) = self.limit.pipeline
            && self.limit.may_go_on
            && is_over
        {
            let unit = Some((pipeline, self.call.writes.clone()));
            states.push(State { unit, ..self.call.state.clone() });
        }
        states
    }

    fn is_enough(&self, bytes: usize, expired: Bits, victims: Bits) -> bool {
        let left = self.size_without(expired | victims).least;
        if left <= bytes || self.growth.least == 0 || self.call.writes.is_exempt {
            return true;
        }
        let freed: usize = self.members(victims).map(|it| it.size.most).sum();
        if freed >= self.growth.least + CATCH_UP {
            return true;
        }
        // If no eviction can reach the limit, a worker's margin needs none.
        if self.fixed.most > bytes && left <= self.with_margin(bytes) {
            return true;
        }
        // Above a lowered limit, a unit that frees as much as it adds doesn't grow the database.
        let has_evicted_all = self.may_evict & !(self.may_spare | expired | victims) == 0;
        has_evicted_all && (left <= self.with_margin(bytes) || freed >= self.growth.least)
    }

    /// Returns whether the victims can be the oldest keys, and the last one was still needed.
    fn is_needed(&self, bytes: usize, expired: Bits, victims: Bits) -> bool {
        if victims == 0 {
            return true;
        }
        let left = self.size_without(expired | victims).most;
        let is_older = |key: &Candidate<'_>| self.members(victims).any(|it| key.is_older_than(it));
        let kept = self.may_evict & !(self.may_spare | expired | victims);
        self.members(victims).any(|last| left + last.size.most > bytes && !is_older(last))
            && !self.members(kept).any(is_older)
    }
}
