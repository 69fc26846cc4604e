//! Slow and hanging disks, for servers that take steps during syncs.

use super::FuzzCase;
use crate::random::{any_scale, pick};
use labrpc::{CrashPoint, Fault, Plan, Rng, SimTime, random_sync_time};
use std::time::Duration;

/// Gives each server a disk with its own speed. From time to time, a disk hangs, and in half of
/// these cases its server loses power meanwhile.
pub(super) fn add_slow_disks(case: &mut FuzzCase) {
    let rng = &mut Rng::stream(case.seed, [3, u64::MAX, 0]);
    let (servers, mut faults) = (case.all_servers(), case.faults.0.clone());
    for &node in &servers {
        faults.push((SimTime::ZERO, Fault::SyncTime { node, each: random_sync_time(rng) }));
    }
    for _ in 0..rng.below(2 * servers.len() as u64 + 1) {
        let node = pick(rng, &servers);
        let length = Duration::from_millis(any_scale(rng, 20..2_000)).min(case.fault_phase() / 2);
        let latest = case.fault_phase().saturating_sub(length);
        let began = SimTime::ZERO + rng.duration(&(Duration::ZERO..latest));
        faults.push((began, Fault::SyncTime { node, each: length }));
        let end = began + rng.duration(&(Duration::ZERO..length));
        faults.push((end, Fault::SyncTime { node, each: random_sync_time(rng) }));
        if rng.chance(1, 2) {
            faults.push((end, Fault::Crash { node, point: CrashPoint::Now }));
            faults
                .push((end + rng.duration(&(Duration::ZERO..length / 2)), Fault::Restart { node }));
        }
    }
    faults.retain(|(at, _)| *at < SimTime::ZERO + case.fault_phase());
    case.faults = Plan::new(faults);
    // As in the real server, and as in earlier versions.
    case.max_in_flight = pick(rng, &[64, case.max_in_flight]);
}
