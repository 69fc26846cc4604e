//! Cases whose clients are clerks. They have more moves than the cases that they are made from.

use super::{pick, without_freeze};
use crate::case::{Case, Change, ClerkOptions, Evicts, Kind, Layout, Reach};
use crate::words::KEYS;
use kvraft_engine::slots::slot_of;
use labrpc::{Chance, Fault, Rng};

pub(crate) fn draw(rng: &mut Rng, seed: u64) -> Case {
    let kinds =
        [Kind::Strings, Kind::Strings, Kind::Types, Kind::Moves, Kind::Moves, Kind::Combined];
    let mut case = without_freeze(seed, pick(rng, &kinds));
    case.clients.clear();
    if let Some(quota) = &mut case.limits.quota {
        // The final values must show all writes.
        quota.evicts = Evicts::Nothing;
    }
    for _ in 0..rng.between(1..4) {
        case.clerk_timeouts_ms.push(pick(rng, &[100, 2_000, 100_000, 100_000]));
    }
    case.clerks = ClerkOptions {
        varies_calls: true,
        reach: pick(rng, &[Reach::All, Reach::All, Reach::OthersRefuse, Reach::OthersAreSilent]),
        old_servers: Vec::new(),
        lost_replies: pick(rng, &[0, 100, 400]),
        repeated_writes: pick(rng, &[0, 300]),
        repeated_between_groups: pick(rng, &[0, 0, 100]),
    };
    if rng.chance(1, 3) {
        case.network.duplicate = Chance::of(1, 10);
        for (_, fault) in &mut case.faults.0 {
            if let Fault::Network(network) = fault {
                network.duplicate = case.network.duplicate;
            }
        }
    }
    if case.groups > 1 {
        add_changes(rng, &mut case);
    }
    case
}

fn add_changes(rng: &mut Rng, case: &mut Case) {
    for _ in 0..rng.below(4) {
        let to = rng.below(case.groups.into()) as u16;
        case.changes.push((rng.below(case.fault_phase_ms), move_to(rng, case, to)));
    }
    case.changes.sort_by_key(|(at, _)| *at);
    // A first join with the layout for strings refuses further databases.
    let can_join_late = case.databases.is_empty() || case.layout != Layout::Strings;
    if can_join_late && rng.chance(1, 4) {
        let at = rng.below(case.fault_phase_ms / 2);
        let mut first: Vec<_> = (1..case.joined).map(|group| (at, Change::Join(group))).collect();
        first.push((at, move_to(rng, case, 1)));
        case.changes.splice(..0, first);
        case.joined = 1;
    }
    if rng.chance(1, 6) {
        // A full group might never take the slots.
        case.limits.max_data = None;
        let at = rng.between(case.fault_phase_ms / 2..case.fault_phase_ms);
        case.changes.retain(|(time, _)| *time < at);
        case.changes.extend([(at, Change::Leave(1)), (at, Change::SwitchOff(1))]);
    }
}

/// Returns a move of keys that the clerks use.
fn move_to(rng: &mut Rng, case: &Case, to: u16) -> Change {
    let database = case.database_of(0);
    if case.may_split(database) {
        Change::Move { slot: slot_of(pick(rng, &KEYS[..2]).as_bytes()), to }
    } else {
        Change::MoveDatabase { database, to }
    }
}
