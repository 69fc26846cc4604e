//! What a story needs beyond the trace: the writes and the messages of each step.

use super::wording::millis;
use crate::simulation::case::Point;
use crate::{Disk, Fingerprint, Instant, NodeId, Persister, Process, World};
use std::ops::Range;

#[derive(Default)]
pub(crate) struct Effects {
    /// The last event of the setup, or `None` if that has panicked.
    setup_end: Option<u64>,
    /// The clocks after the setup.
    clocks: Vec<Instant>,
    disks: Vec<Contents>,
    steps: Vec<StepEffects>,
}

pub(crate) struct StepEffects {
    event: u64,
    node: NodeId,
    /// The names of its message and of the step in a case, such as `n0-n1#2 n1#5`.
    pub points: String,
    pub writes: String,
    pub sends: Vec<(NodeId, String)>,
}

/// Enough of a disk to tell what a step has changed, also if a crash has undone a part.
struct Contents {
    state: Fingerprint,
    snapshot: Fingerprint,
    log: Range<u64>,
}

impl Effects {
    pub(crate) fn after_setup<P: Process>(world: &mut World<P>) -> Self {
        world.take_delivered();
        Self {
            setup_end: Some(world.events()),
            clocks: world.ids().map(|id| world.clock(id)).collect(),
            disks: world.ids().map(|id| Contents::of(world.disk(id))).collect(),
            steps: Vec::new(),
        }
    }

    /// Adds the step that this event has just caused.
    pub(crate) fn add_step<P: Process>(
        &mut self,
        world: &mut World<P>,
        node: NodeId,
        number: u64,
        event: u64,
        writes: u32,
    ) {
        let contents = &mut self.disks[node.index()];
        let writes = if writes > 0 { contents.update(world.disk(node)) } else { String::new() };
        let mut sends: Vec<_> =
            world.sent().iter().map(|(to, it)| (*to, format!("{it:?}"))).collect();
        if sends.is_empty() {
            // These have preceded a sync, or have waited for one.
            sends = world.leaving(node).iter().map(|it| (it.to, world.describe(*it))).collect();
        }
        let mut points = Point::Step { node, number }.to_string();
        if let Some((from, number)) = world.take_delivered() {
            points = format!("{} {points}", Point::Message { from, to: node, number });
        }
        self.steps.push(StepEffects { event, node, points, writes, sends });
    }

    /// Removes the messages that a crash has kept from leaving the latest step.
    #[inline]
    pub(crate) fn remove_sends(&mut self, node: NodeId, unsent: &[(NodeId, String)]) {
        let Some(step) = self.steps.last_mut().filter(|it| it.node == node) else { return };
        for message in unsent {
            if let Some(place) = step.sends.iter().rposition(|it| it == message) {
                step.sends.remove(place);
            }
        }
    }

    /// Notes what a crash has left on a disk.
    #[inline]
    pub(crate) fn before_restart(&mut self, node: NodeId, disk: &Disk) {
        self.disks[node.index()] = Contents::of(disk);
    }

    #[inline]
    pub(crate) fn of_step(&self, event: u64) -> Option<&StepEffects> {
        self.steps.get(self.steps.binary_search_by_key(&event, |it| it.event).ok()?)
    }

    #[inline]
    pub(crate) fn is_in_setup(&self, event: u64) -> bool {
        self.setup_end.is_none_or(|end| event <= end)
    }

    #[inline]
    pub(crate) fn describe_clocks(&self) -> String {
        let mut readings = Vec::new();
        for (node, clock) in self.clocks.iter().enumerate() {
            readings.push(format!("{} at n{node}", millis(clock.as_nanos())));
        }
        if readings.is_empty() {
            return "At first, the clocks differ.".into();
        }
        format!("At first, the clocks show {}.", readings.join(", "))
    }
}

impl Contents {
    #[inline]
    fn of(disk: &Disk) -> Self {
        let [state, snapshot] = [disk.state(), disk.snapshot()].map(|bytes| {
            let mut hash = Fingerprint::default();
            hash.bytes(bytes);
            hash
        });
        Self { state, snapshot, log: disk.log() }
    }

    /// Takes the contents after a step, and describes the changes.
    #[inline]
    fn update(&mut self, disk: &Disk) -> String {
        let old = std::mem::replace(self, Self::of(disk));
        let [state, snapshot, log] = disk.order_of_writes();
        let mut changes = Vec::new();
        if self.state != old.state {
            changes.push((state, "saves its state".into()));
        }
        if self.snapshot != old.snapshot {
            changes.push((snapshot, "saves a snapshot".into()));
        }
        let first_changed = disk.writes().log_from.unwrap_or(u64::MAX).min(self.log.end);
        for (verb, records) in [
            ("trims", old.log.start..self.log.start.min(old.log.end)),
            ("drops", first_changed..old.log.end),
            ("saves", first_changed.min(old.log.end).max(self.log.start)..self.log.end),
        ] {
            let text = match records.end.saturating_sub(records.start) {
                0 => continue,
                1 => format!("{verb} record {}", records.start),
                _ => format!("{verb} records {} to {}", records.start, records.end - 1),
            };
            changes.push((log, text));
        }
        changes.sort_by_key(|it| it.0);
        changes.into_iter().map(|it| it.1).collect::<Vec<_>>().join(", ")
    }
}
