//! Changes that make a case smaller.

use super::FuzzCase;
use labrpc::{Fault, Network, NodeId, Plan, SimTime};
use std::ops::Range;
use std::time::Duration;

/// Changes that make a network simpler. The first change resets all settings, and each of the
/// others resets some.
pub(crate) const SIMPLER_NETWORKS: [fn(&mut Network); 4] = [
    |network| *network = Network::reliable(),
    |network| {
        let Network { request_delay, request_loss, reply_loss, .. } = Network::reliable();
        *network = Network { request_delay, request_loss, reply_loss, ..network.clone() };
    },
    |network| network.reorder = Network::reliable().reorder,
    |network| {
        let Network { duplicate, late, across_lives, .. } = Network::reliable();
        *network = Network { duplicate, late, across_lives, ..network.clone() };
    },
];

/// Ends the phase with faults earlier, and removes later faults.
pub(crate) fn end_at(case: &mut FuzzCase, fault_phase_ms: u64) {
    case.fault_phase_ms = fault_phase_ms;
    let end = SimTime::ZERO + case.fault_phase();
    case.faults.0.retain(|(at, _)| *at <= end);
}

/// Shortens the time between a line of the fault plan and the previous line by `1 / parts`. All
/// later lines get earlier by the same time.
pub(crate) fn shorten_gap(case: &mut FuzzCase, index: usize, parts: u32) {
    let Some(&(at, _)) = case.faults.0.get(index) else { return };
    let before = index.checked_sub(1).map_or(SimTime::ZERO, |it| case.faults.0[it].0);
    let gap = at.since(before) / parts;
    let earlier =
        |at: SimTime| SimTime::from_nanos(at.as_nanos().saturating_sub(gap.as_nanos() as u64));
    for (at, _) in &mut case.faults.0[index..] {
        *at = earlier(*at);
    }
    case.fault_phase_ms = case.fault_phase_ms.saturating_sub(gap.as_millis() as u64).max(1);
}

/// Rounds down the times of these lines of the fault plan to a multiple of `unit`.
pub(crate) fn round_down(case: &mut FuzzCase, unit: Duration, indexes: Range<usize>) {
    let unit = unit.as_nanos() as u64;
    for (_, (at, _)) in case.faults.0.iter_mut().enumerate().filter(|(at, _)| indexes.contains(at))
    {
        *at = SimTime::from_nanos(at.as_nanos() / unit * unit);
    }
    case.faults = Plan::new(std::mem::take(&mut case.faults.0));
}

/// Removes some servers from each cluster: those at the positions for which `keep` returns false.
/// Renumbers the other servers, also in the faults.
pub(crate) fn keep_servers(case: &mut FuzzCase, keep: &dyn Fn(usize) -> bool) {
    // From the last cluster on, so that the earlier ones still have their numbers.
    for cluster in (0..case.clusters()).rev() {
        keep_members(case, cluster * case.servers, 1, case.servers, keep);
    }
    case.servers = (0..case.servers).filter(|place| keep(*place)).count();
}

/// Removes the groups for which `keep` returns false.
pub(crate) fn keep_groups(case: &mut FuzzCase, keep: &dyn Fn(usize) -> bool) {
    let (first, size, groups) = (case.servers, case.servers, case.groups);
    keep_members(case, first, size, groups, keep);
    case.groups = (0..groups).filter(|group| keep(*group)).count();
}

/// Removes the clients for which `keep` returns false.
pub(crate) fn keep_clients(case: &mut FuzzCase, keep: &dyn Fn(usize) -> bool) {
    let (first, clients) = (case.clusters() * case.servers, case.clients);
    keep_members(case, first, 1, clients, keep);
    case.clients = (0..clients).filter(|client| keep(*client)).count();
}

/// Removes from the faults the members for which `keep` returns false, and renumbers the
/// others. There are `count` servers, groups or clients with `size` nodes each, and `first` is the number of
/// their first node.
fn keep_members(
    case: &mut FuzzCase,
    first: usize,
    size: usize,
    count: usize,
    keep: &dyn Fn(usize) -> bool,
) {
    let kept_below = |member: usize| (0..member).filter(|it| keep(*it)).count();
    let number = |node: usize| {
        let Some(offset) = node.checked_sub(first) else { return Some(node) };
        let (member, place) = (offset / size, offset % size);
        if member >= count {
            return Some(node - (count - kept_below(count)) * size);
        }
        keep(member).then_some(first + kept_below(member) * size + place)
    };
    let new_id = |node: NodeId| number(node.index()).map(|it| NodeId::new(it as u16));
    let renumbered = |fault: &Fault| fault.map_nodes(new_id);
    let plan = case.faults.0.iter().filter_map(|(at, fault)| Some((*at, renumbered(fault)?)));
    case.faults = Plan(plan.collect());
    case.lasting_faults = case.lasting_faults.iter().filter_map(renumbered).collect();
}
