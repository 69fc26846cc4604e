//! Cases whose databases move between groups, while clients use all types in them.

use super::{at, faults, keep_in_databases, pick, types};
use crate::case::{Case, Change, Layout, Pipeline};
use labrpc::{CrashPoint, Fault, Plan, Rng};

/// Gives a case its groups, its moves and its clients.
pub(crate) fn fill(rng: &mut Rng, mut case: Case, is_quiet: bool) -> Case {
    case.groups = pick(rng, &[2, 2, 2, 3]);
    case.joined = if is_quiet || rng.chance(3, 4) { case.groups } else { case.groups - 1 };
    case.layout = pick(rng, &[Layout::Whole, Layout::Whole, Layout::Split, Layout::Strings]);
    if case.layout == Layout::Strings {
        // Such a first join refuses further databases.
        case.joined = case.joined.max(2);
    }
    case.databases = if case.layout == Layout::Whole {
        pick(rng, &[&[0][..], &[0], &[1], &[0, 0, 1]]).into()
    } else {
        pick(rng, &[&[1][..], &[2], &[1, 1, 63]]).into()
    };
    let limits = &mut case.limits;
    limits.max_data = match limits.max_data {
        Some(bytes) if rng.chance(1, 2) => Some(bytes * 4),
        _ => None,
    };
    limits.log_limit = limits.log_limit.map(|it| it / 2);
    limits.max_input = None;
    limits.parcel_bytes = Some(pick(rng, &[1, 200, 600, 1 << 20]));
    case.streams.cuts = case.streams.cuts.min(300);
    case.fault_phase_ms = case.fault_phase_ms.max(1_000);
    if !is_quiet {
        case.changes = changes(rng, &case);
        if rng.chance(3, 4) {
            case.streams.stalls = pick(rng, &[0, 0, 0, 10]);
            case.streams.breaks = pick(rng, &[0, 0, 20, 100]);
            case.faults = faults(rng, &case);
        }
        if rng.chance(1, 3) {
            crash_during_copies(rng, &mut case);
        }
    }
    let bursts = bursts(rng, &case);
    case.clients = types::clients(rng, &case, &bursts);
    // Without rows from the start, most copies would end before a client writes.
    let rows: Vec<_> = (0..rng.below(9)).map(|it| format!(" old{it}")).collect();
    let commands = vec![format!("RPUSH {{a}}q first{}", rows.concat())];
    case.clients[0].insert(1, Pipeline { commands, ..Pipeline::default() });
    keep_in_databases(&mut case);
    case
}

fn changes(rng: &mut Rng, case: &Case) -> Vec<(u64, Change)> {
    let mut changes: Vec<Change> = (case.joined..case.groups).map(Change::Join).collect();
    let mut to = rng.below(case.groups.into()) as u16;
    for _ in 0..rng.between(2..7) {
        to = (to + rng.between(1..case.groups.into()) as u16) % case.groups;
        changes.push(match rng.below(16) {
            0 => Change::Leave(to),
            1 => Change::Join(to),
            2 => Change::Balance,
            _ => Change::MoveDatabase { database: pick(rng, &case.databases), to },
        });
    }
    let mut times: Vec<u64> = changes.iter().map(|_| rng.below(case.fault_phase_ms)).collect();
    times.sort_unstable();
    times.into_iter().zip(changes).collect()
}

/// Lets the first server of some group, which usually leads, crash soon after each change.
fn crash_during_copies(rng: &mut Rng, case: &mut Case) {
    let mut faults = case.faults.0.clone();
    for (begin, _) in &case.changes {
        let node = case.group(rng.below(case.groups.into()) as u16)[0];
        let crash = begin + rng.below(250);
        faults.push((at(crash), Fault::Crash { node, point: CrashPoint::AfterWrites(1) }));
        faults.push((at(crash + 200 + rng.below(800)), Fault::Restart { node }));
    }
    faults.retain(|(time, _)| *time < at(case.fault_phase_ms));
    case.faults = Plan::new(faults);
}

/// Returns when clients are busy: mostly during the copies, which begin soon after the changes.
fn bursts(rng: &mut Rng, case: &Case) -> Vec<u64> {
    let mut bursts = vec![rng.below(50)];
    for _ in 0..rng.between(3..8) {
        bursts.push(match rng.pick(&case.changes) {
            Some((at, _)) if rng.chance(5, 6) => at + rng.below(300),
            _ => rng.below(case.fault_phase_ms),
        });
    }
    bursts.sort_unstable();
    bursts
}
