//! Cases whose keys have deadlines, while whole groups are down or are restored.

use super::{at, pick};
use crate::case::{Case, Change, Kind, Layout, Limits, Pipeline, WrongClock};
use crate::history::EPOCH_MS;
use kvraft_engine::slots::slot_of;
use labrpc::{CrashPoint, Fault, NodeId, Plan, Rng};

const PHASE_MS: u64 = 20_000;

/// They are in one slot, so that they move together.
const KEYS: [&str; 3] = ["{a}0", "{a}1", "{a}2"];

/// Sets a clock wrong in half of the cases of [`Kind::Time`], and in a tenth of the others.
pub(crate) fn maybe_add_wrong_clock(case: &mut Case, kind: Kind) {
    let rng = &mut Rng::stream(case.seed, [3, 1, 2]);
    if case.servers >= 3 && rng.chance(1, if kind == Kind::Time { 2 } else { 10 }) {
        let ahead_ms = pick(rng, &[5, 60, 700, 5_000, 3_600_000]) * pick(rng, &[1, -1]);
        let from_ms = if rng.chance(1, 2) { 0 } else { rng.below(case.fault_phase_ms) as u32 };
        let server = rng.below(case.servers.into()) as u16;
        case.limits.wrong_clock = Some(WrongClock { server, ahead_ms, from_ms });
    }
}

/// Gives a case its outages, restores or moves, and its clients.
pub(crate) fn fill(rng: &mut Rng, mut case: Case) -> Case {
    case.groups = pick(rng, &[1, 1, 2]);
    (case.joined, case.servers) = (case.groups, pick(rng, &[1, 3, 3, 5]));
    case.limits = Limits { log_limit: case.limits.log_limit, ..Limits::default() };
    case.fault_phase_ms = PHASE_MS;
    case.has_types = case.groups == 1 || rng.chance(1, 2);
    if case.has_types {
        case.layout = Layout::Whole;
        case.databases = pick(rng, &[&[0][..], &[1], &[0, 2]]).into();
    }
    let mut ends = outages(rng, &mut case);
    for _ in 0..if case.groups > 1 { rng.between(1..4) } else { 0 } {
        let to = rng.below(case.groups.into()) as u16;
        let change = match rng.pick(&case.databases) {
            Some(&database) => Change::MoveDatabase { database, to },
            None => Change::Move { slot: slot_of(KEYS[0].as_bytes()), to },
        };
        // Some moves are under way when a group goes down.
        let crash = pick(rng, &case.faults.0.iter().map(|it| it.0).collect::<Vec<_>>());
        let before_crash = (crash.as_nanos() / 1_000_000).saturating_sub(rng.below(250));
        let any_time = rng.below(PHASE_MS);
        case.changes.push((pick(rng, &[before_crash, any_time]), change));
    }
    case.changes.sort_by_key(|(at, _)| *at);
    ends.push(0);
    case.clients = (0..2).map(|_| client(rng, &ends)).collect();
    case
}

/// Stops a whole group a few times, or only one of its servers. Returns when each outage ends.
fn outages(rng: &mut Rng, case: &mut Case) -> Vec<u64> {
    let (mut faults, mut ends) = (Vec::new(), Vec::new());
    let has_single_crashes = rng.chance(1, 3);
    let mut begin = rng.between(50..3_000);
    while begin < PHASE_MS - 6_000 {
        let end = begin + rng.between(300..6_000);
        let mut servers: Vec<NodeId> = case.group(rng.below(case.groups.into()) as u16);
        if has_single_crashes && rng.chance(1, 2) {
            servers = vec![pick(rng, &servers)];
        } else if case.groups == 1 && rng.chance(1, 3) {
            case.restores_ms.push(end);
        }
        for node in servers {
            faults.push((at(begin), Fault::Crash { node, point: CrashPoint::Now }));
            faults.push((at(end), Fault::Restart { node }));
        }
        ends.push(end);
        begin = end + rng.between(500..4_000);
    }
    case.faults = Plan::new(faults);
    ends
}

/// Returns a client that is busy after each of these times, and at some others.
fn client(rng: &mut Rng, busy: &[u64]) -> Vec<Pipeline> {
    let mut times: Vec<u64> = (0..8).map(|_| rng.below(PHASE_MS)).collect();
    times.extend(busy.iter().map(|it| it + rng.below(40)));
    times.sort_unstable();
    let mut pipelines = Vec::new();
    for at_ms in times {
        let commands = (0..rng.between(1..4)).map(|_| command(rng, at_ms)).collect();
        let server = Some(rng.below(9) as usize);
        pipelines.push(Pipeline { at_ms, server, commands, ..Pipeline::default() });
    }
    pipelines
}

fn command(rng: &mut Rng, at_ms: u64) -> String {
    let (key, ttl) = (pick(rng, &KEYS), rng.between(100..12_000));
    let end = EPOCH_MS.unsigned_abs() + at_ms + ttl;
    let option = pick(rng, &["", " GT", " LT"]);
    match rng.below(10) {
        0 | 1 => format!("SET {key} {ttl} PX {ttl}"),
        2 => format!("SET {key} {ttl} PXAT {end}"),
        3 => format!("PEXPIREAT {key} {end}{option}"),
        4 | 5 => format!("PTTL {key}"),
        6 => format!("PEXPIRETIME {key}"),
        _ => format!("GET {key}"),
    }
}
