//! Sequences of faults that independent random faults rarely form.

use super::FuzzCase;
use crate::random::any_scale;
use labrpc::{Fault, NodeId, Rng, SimTime};
use std::time::Duration;

impl FuzzCase {
    /// Draws sequences of faults for a cluster: restarts of all servers at once, after which none
    /// of them knows what is committed, and servers that [stop hearing](deafen) the others. Each
    /// pattern is on with probability 1/4, and then occurs again and again.
    pub(crate) fn draw_patterns(&self, rng: &mut Rng, cluster: usize) -> Vec<(SimTime, Fault)> {
        let phase_end = SimTime::ZERO + self.fault_phase();
        let mut faults = Vec::new();
        for is_restart in [true, false] {
            if !rng.chance(1, 4) {
                continue;
            }
            let every = Duration::from_millis(any_scale(rng, 500..4_000));
            let mut at = SimTime::ZERO + rng.duration(&(Duration::ZERO..every * 2));
            while at < phase_end {
                let lasts = Duration::from_millis(any_scale(rng, 200..3_200));
                let end = (at + lasts).min(phase_end);
                let servers = self.servers_of(cluster);
                if is_restart {
                    faults.extend(servers.into_iter().map(|node| (at, Fault::Restart { node })));
                } else {
                    faults.extend(deafen(rng, servers, at, end));
                }
                at = end + rng.duration(&(Duration::ZERO..every * 2));
            }
        }
        faults
    }
}

/// One server stops hearing the others. A bit later, one or all of them stop hearing it too, and
/// elect another leader. In half of the cases, the messages to the server are not lost, but arrive
/// at the end: replies to a leader that was deposed long ago.
fn deafen(
    rng: &mut Rng,
    mut others: Vec<NodeId>,
    at: SimTime,
    end: SimTime,
) -> Vec<(SimTime, Fault)> {
    rng.shuffle(&mut others);
    let Some(deaf) = others.pop() else { return Vec::new() };
    let is_held_back = rng.chance(1, 2);
    let unheard_by = if rng.chance(1, 2) { 1 } else { others.len() };
    let unheard_at = (at + rng.duration(&(Duration::ZERO..Duration::from_millis(200)))).min(end);
    let mut faults = Vec::new();
    for (i, &other) in others.iter().enumerate() {
        let (from, to) = (other, deaf);
        faults.extend(if is_held_back {
            [(at, Fault::Clog { from, to }), (end, Fault::Unclog { from, to })]
        } else {
            [(at, Fault::Cut { from, to }), (end, Fault::Mend { from, to })]
        });
        if i < unheard_by {
            let (from, to) = (deaf, other);
            faults.push((unheard_at, Fault::Cut { from, to }));
            faults.push((end, Fault::Mend { from, to }));
        }
    }
    faults
}
