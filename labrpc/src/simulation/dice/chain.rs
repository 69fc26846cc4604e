//! Draws a run whose faults form a chain: each waits until the nodes have reacted to the last one.
//!
//! Many bugs need several failovers, each at a certain depth into the work of a new leader. Faults
//! with independent times rarely give that: they leave long calms, or no majority. So a chain
//! counts time in messages that can arrive, which are few until the protocol has recovered. After
//! some of them, a fault hits the sender or the receiver, and the earlier faults end.

use crate::id::NodeId;
use crate::rng::Rng;
use crate::simulation::case::{Fate, Point, Side};
use crate::simulation::offer::Offer;
use crate::simulation::scope::{Deviation, Kinds};

/// A fault that waits for the next point at which it can hit its node.
#[derive(Clone, Copy)]
pub(crate) struct Fault {
    node: NodeId,
    pub kind: Deviation,
    /// The window, if the kind is one of messages.
    pub window: Option<(Side, Fate)>,
    pub takes_over: bool,
}

pub(crate) struct Chain {
    /// The kinds of this run, each with the form of its windows.
    favourites: Vec<(Deviation, Option<(Side, Fate)>)>,
    /// Fewer messages than this arrive between two faults.
    max_gap: u64,
    /// Whether some faults leave the earlier ones in place, or begin together at one node.
    overlaps: bool,
    /// The node that gets all crashes, if only one does.
    victim: Option<NodeId>,
    messages_left: u64,
    next: Option<Fault>,
}

impl Chain {
    /// Draws the rules. Returns `None` if none of the kinds can be part of a chain.
    #[inline]
    pub(crate) fn draw(
        kinds: Kinds,
        nodes: usize,
        rules: &mut Rng,
        throw: &mut Rng,
    ) -> Option<Self> {
        let mut lots = Vec::with_capacity(40);
        for kind in kinds.iter() {
            let count = match kind {
                Deviation::Drift => 0,
                Deviation::Disconnect | Deviation::SlowSync => 1,
                Deviation::Lose | Deviation::Pause | Deviation::Cut => 2,
                Deviation::Repeat | Deviation::Crash | Deviation::Partition => 3,
                Deviation::Delay => 4,
                // A deposed leader goes on without knowing it.
                Deviation::Isolate => 14,
            };
            lots.resize(lots.len() + count, kind);
        }
        let mut favourites = Vec::new();
        for _ in 0..rules.between(1..6) {
            let kind = *rules.pick(&lots)?;
            favourites.push((kind, draw_window(kind, rules)));
        }
        let max_gap = nodes as u64 * [2, 3, 4, 4, 6, 8, 12, 32][rules.below(8) as usize];
        let overlaps = rules.chance(1, 4);
        let messages_left = throw.below(max_gap);
        Some(Self { favourites, max_gap, overlaps, victim: None, messages_left, next: None })
    }

    /// Makes half of the faults crashes of one node. The others mostly hit its peers.
    #[inline]
    pub(crate) fn add_crashes_of(&mut self, victim: NodeId) {
        self.favourites.retain(|it| it.0 != Deviation::Crash);
        let others = self.favourites.len();
        self.favourites.resize(others + others.max(1), (Deviation::Crash, None));
        self.victim = Some(victim);
    }

    /// Counts a message that can arrive.
    #[inline]
    pub(crate) fn on_message(&mut self, from: NodeId, to: NodeId, rng: &mut Rng) {
        if self.messages_left > 0 {
            self.messages_left -= 1;
            return;
        }
        self.messages_left = rng.below(self.max_gap);
        let (mut node, peer) = if rng.chance(1, 2) { (from, to) } else { (to, from) };
        if self.victim == Some(node) {
            node = peer;
        }
        let takes_over = !self.overlaps || rng.chance(1, 2);
        self.next = Some(self.draw_fault(node, takes_over, rng));
    }

    /// Returns the waiting fault, if it can begin at this point.
    #[inline]
    pub(crate) fn take(&mut self, offer: &Offer, rng: &mut Rng) -> Option<Fault> {
        let fault = self.next?;
        let node = match (offer.point, fault.window) {
            (Point::Message { from, to, .. }, Some((side, _))) => side.node(from, to),
            (Point::Step { node, .. }, None) => node,
            _ => return None,
        };
        let has_room = fault.takes_over || !offer.must_take_over;
        if node != fault.node || !offer.kinds.has(fault.kind) || !has_room {
            return None;
        }
        self.next = None;
        if self.overlaps && rng.chance(1, 2) {
            self.next = Some(self.draw_fault(node, false, rng));
        }
        Some(fault)
    }

    #[inline]
    fn draw_fault(&self, node: NodeId, takes_over: bool, rng: &mut Rng) -> Fault {
        let (kind, window) = *rng.pick(&self.favourites).expect("there is a favourite");
        let node = if kind == Deviation::Crash { self.victim.unwrap_or(node) } else { node };
        Fault { node, kind, window, takes_over }
    }
}

#[inline]
fn draw_window(kind: Deviation, rng: &mut Rng) -> Option<(Side, Fate)> {
    let fate = match kind {
        Deviation::Lose => Fate::Lose,
        Deviation::Delay if rng.chance(1, 4) => Fate::Delay,
        Deviation::Delay => Fate::DelayAtOnce,
        Deviation::Repeat if rng.chance(1, 2) => Fate::Repeat,
        Deviation::Repeat => Fate::RepeatAtOnce,
        _ => return None,
    };
    Some((if rng.chance(1, 2) { Side::From } else { Side::To }, fate))
}
