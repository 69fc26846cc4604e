//! Cases in which all features meet. Each one shrinks some of the sizes at which servers behave
//! differently, so that a few hundred bytes take the path of many megabytes.

use super::{at, limits, moves, pick, with_types};
use crate::case::{Case, HANG, Layout, Pipeline};
use labrpc::{CrashPoint, Fault, Plan, Rng};

/// What further clients send. `;` separates pipelines. `V` is a short value, `L` a large one, and
/// `XL` one that may not fit on the disks.
const LARGE: &[&str] = &[
    "RPUSH {a}r XL;DEL {a}r",
    "RPUSH {a}r XL;LPOP {a}r",
    "SET {a}0 XL;GET {a}0;GET {a}0;DEL {a}0",
    "SET {a}0 L;GET {a}0;APPEND {a}0 V",
    "RPUSH {a}q L;RPUSH {a}q L",
];
const SLOW: &[&str] = &[
    "EVAL $slow_append 1 {a}0 V",
    "EVAL_RO $slow_peek 1 {a}q",
    "EVAL $greedy 2 {a}q unheard time",
];
const BESIDE: &[&str] = &[
    "APPEND {a}0 V",
    "SET {a}0 V",
    "SET {a}0 V PX 200",
    "GET {a}0;GET {a}0;GET {a}0",
    "LPOP {a}q",
    "BLPOP {a}q 0.6",
    "LRANGE {a}q 0 -1",
    "PUBLISH unheard V",
    "WATCH {a}0;MULTI;APPEND {a}0 V;EXEC",
];

/// These take different paths at the leader, depending on those before them.
const STRINGS: &[&str] = &["SET {a}0 L", "SET {a}0 L", "APPEND {a}0 V", "SET {a}2 V", "GET {a}1"];

/// Makes a case with types or moves, and adds a random subset of the other features and faults.
pub(crate) fn fill(rng: &mut Rng, case: Case) -> Case {
    let mut case =
        if rng.chance(1, 2) { with_types(rng, case, false) } else { moves::fill(rng, case, false) };
    // Its message has a real megabyte.
    case.clients.retain(|client| !client[0].commands[0].starts_with("PUBLISH long"));
    if case.joined == case.groups && rng.chance(1, 3) {
        case.changes.clear();
    }
    let has_faults = rng.chance(3, 5);
    if !has_faults || rng.chance(1, 4) {
        (case.faults, case.streams.stalls, case.streams.breaks) = (Plan::default(), 0, 0);
    }
    shrink_sizes(rng, &mut case);
    if !case.databases.is_empty() {
        case.databases = (0..case.clients.len()).map(|it| case.database_of(it)).collect();
    }

    let times: Vec<u64> = case.clients.iter().flatten().map(|it| it.at_ms).collect();
    let has_strings = rng.chance(1, 3);
    add_client(rng, &mut case, 0, if has_strings { "SET {a}1 old^2000" } else { "RPUSH {a}q L L" });
    for _ in 0..rng.between(1..4) {
        let at_ms = pick(rng, &times).min(case.fault_phase_ms - 200);
        let is_slow = case.limits.script_ms.is_some() && rng.chance(1, 2);
        let long = if has_strings { &["GET {a}1"] } else { LARGE };
        let first = pick(rng, if is_slow { SLOW } else { long });
        add_client(rng, &mut case, at_ms, first);
        for _ in 0..rng.between(1..if has_strings { 7 } else { 4 }) {
            let templates = if has_strings { STRINGS } else { pick(rng, &[BESIDE, BESIDE, LARGE]) };
            let (delay, template) = (pick(rng, &[0, 0, 2, 10, 60]), pick(rng, templates));
            add_client(rng, &mut case, at_ms + delay, template);
        }
        if has_faults && rng.chance(2, 3) {
            let delay = pick(rng, &[10, 40, 200]);
            let at_ms = at_ms + rng.below(delay);
            add_fault(rng, &mut case, at_ms);
        }
    }
    if rng.chance(1, 5) {
        let bytes = pick(rng, &[500, 1_500, 4_000]) + rng.below(1_000) as usize;
        limits::add_quota(rng, &mut case, bytes);
    }
    case
}

fn shrink_sizes(rng: &mut Rng, case: &mut Case) {
    let (limits, piece) = (&mut case.limits, pick(rng, &[64, 64, 128, 256]));
    limits.piece_bytes = Some(piece);
    limits.piece_ms = pick(rng, &[None, Some(1), Some(5), Some(20)]);
    limits.reply_bytes = rng.chance(1, 2).then_some(6 * piece);
    limits.script_ms = rng
        .chance(1, 2)
        .then(|| pick(rng, &[300, 700, 1_500, 1_500, 4_000, 4_000, 12_000, 65_000]));
    limits.max_data = limits.max_data.map(|it| it * pick(rng, &[1, 4, 16]));
    if rng.chance(1, 4) {
        let small = pick(rng, &[12_000, 24_000]);
        limits.disk_bytes = Some([0; 3].map(|_| pick(rng, &[small, small, 10 * small])));
        limits.log_limit = limits.log_limit.or(Some(4_096));
    }
}

fn add_client(rng: &mut Rng, case: &mut Case, at_ms: u64, template: &str) {
    let (client, piece) = (case.clients.len(), case.limits.sizes().piece);
    // A busy server accepts no connections, so the client connects early.
    let (server, commands) = (Some(rng.below(9) as usize), vec!["PING".into()]);
    let mut pipelines = vec![Pipeline { server, commands, ..Pipeline::default() }];
    for text in template.split(';') {
        let mut words = Vec::new();
        for word in text.split(' ') {
            let value = format!("w{client}.{}.{}", pipelines.len(), words.len());
            words.push(match word {
                "V" => value,
                "L" => format!("{value}^{}", piece * pick(rng, &[3, 7, 12])),
                "XL" => format!("{value}^{}", pick(rng, &[2_000, 5_000, 10_000, 50_000])),
                _ => word.into(),
            });
        }
        pipelines.push(Pipeline { at_ms, commands: vec![words.join(" ")], ..Pipeline::default() });
    }
    case.clients.push(pipelines);
    if let Some(&usual) = case.databases.first() {
        // A long step in one database must not break the clients of a split one.
        let is_plain = template.starts_with("APPEND") || template.starts_with("GET");
        let is_split = case.joined > 1 && case.layout != Layout::Whole;
        case.databases.push(if is_plain && is_split && rng.chance(1, 2) { 0 } else { usual });
    }
}

/// Adds a fault at the server that usually leads a group, or at all servers of that group.
fn add_fault(rng: &mut Rng, case: &mut Case, at_ms: u64) {
    let group = case.group(rng.below(case.groups.into()) as u16);
    let (node, may_hang) = (group[0], may_hang(case));
    let end = at(rng.between(at_ms..case.fault_phase_ms));
    let mut faults = case.faults.0.clone();
    let mut add = |fault, remedy| faults.extend([(at(at_ms), fault), (end, remedy)]);
    match rng.below(6) {
        0 | 1 if may_hang => faults.push((at(at_ms), Fault::SyncTime { node, each: HANG })),
        2 => {
            for node in group {
                add(Fault::FillDisk { node }, Fault::FreeDisk { node });
            }
        }
        3 => add(Fault::Isolate { node }, Fault::Rejoin { node }),
        4 => add(Fault::Pause { node }, Fault::Resume { node }),
        _ => add(Fault::Crash { node, point: CrashPoint::Now }, Fault::Restart { node }),
    }
    case.faults = Plan::new(faults);
}

/// Returns whether each group still has a majority of working disks if one hangs.
fn may_hang(case: &Case) -> bool {
    let is_lasting = |fault: &Fault| {
        matches!(fault, Fault::LoseDisk { .. } | Fault::SyncTime { each: HANG, .. })
    };
    case.servers >= 3 && !case.faults.0.iter().any(|(_, fault)| is_lasting(fault))
}
