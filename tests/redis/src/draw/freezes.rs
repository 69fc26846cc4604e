//! Freezes a server just when a client sends it commands. Other pauses are too short and too rare.

use super::{at, pick};
use crate::case::{Case, Ending};
use labrpc::{Fault, NodeId, Plan, Rng};

/// Adds a freeze to some of the cases that have faults.
pub fn maybe_add(case: &mut Case) {
    let rng = &mut Rng::stream(case.seed, [3, 1, 0]);
    if !case.has_faults() || case.clients.is_empty() || !rng.chance(1, 8) {
        return;
    }
    let client = rng.below(case.clients.len() as u64) as usize;
    let [.., before, last] = &mut case.clients[client][..] else { return };
    let node = NodeId::new(rng.below(case.servers.into()) as u16);
    // A paused server accepts no connection, so the pipeline before opens it.
    before.server = Some(node.index());
    last.server = None;
    last.at_ms = last.at_ms.max(before.at_ms + 200);
    if rng.chance(2, 3) {
        last.ending = Some(Ending::HalfCloseAfterMs(500));
    }
    let begin = pick(rng, &[last.at_ms - 1, last.at_ms + 1]);
    let end = begin + pick(rng, &[1_500, 4_000]);
    case.fault_phase_ms = case.fault_phase_ms.max(end);
    let mut faults = case.faults.0.clone();
    faults.extend([(at(begin), Fault::Pause { node }), (at(end), Fault::Resume { node })]);
    case.faults = Plan::new(faults);
}
