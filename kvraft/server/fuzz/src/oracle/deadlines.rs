//! How late a key may end. No case lets one end early, whatever its faults and clocks.

use crate::case::Case;
use crate::model::Timing;
use labrpc::{Fault, SimTime};
use std::collections::BTreeMap;

/// How long a parcel can wait at a server whose group has no leader.
const PARCEL_WAIT_MS: i64 = 3_500;

/// A leader doesn't log again for a smaller error of a clock.
const PRECISION_MS: i64 = 100;

/// Returns how exactly the servers of a case must keep time.
pub(crate) fn timing(case: &Case) -> Timing {
    let round_trip = 2 * case.network.delay.end.as_millis() as i64;
    let wrong_by = case.limits.wrong_clock.map_or(0, |it| it.ahead_ms.unsigned_abs().into());
    let Some(crashes) = crashes(case) else {
        return Timing { lateness: None, clock_error: None };
    };
    // Two servers can't tell which of their clocks is right, so they don't count an outage.
    let has_tie = wrong_by > 0 && crashes.values().any(|servers| *servers < case.servers);
    // Each new leader loses the uncertainty of the clocks, and each move the way of its parcel.
    let per_leader = round_trip + wrong_by.min(PRECISION_MS);
    let per_move = if crashes.is_empty() { 4 * round_trip } else { PARCEL_WAIT_MS };
    let [outages, moves] = [crashes.len(), case.changes.len()].map(|it| it.cast_signed() as i64);
    let lateness = 2 * outages * per_leader + moves * per_move;
    Timing { lateness: (!has_tie).then_some(lateness), clock_error: Some(round_trip + wrong_by) }
}

/// Returns how many servers crash at each time, or `None` if anything else can delay a message.
fn crashes(case: &Case) -> Option<BTreeMap<SimTime, u16>> {
    let may_wait = case.limits.has_long_steps() || case.limits.disk_bytes.is_some();
    if may_wait || case.streams.stalls > 0 || case.streams.breaks > 0 {
        return None;
    }
    let mut crashes = BTreeMap::new();
    for (at, fault) in &case.faults.0 {
        match fault {
            Fault::Crash { .. } => *crashes.entry(*at).or_default() += 1,
            Fault::Restart { .. } | Fault::CrashNotice { .. } => {}
            _ => return None,
        }
    }
    Some(crashes)
}
