//! Makes a case from a seed. Each case has only some kinds of faults and commands, so that these
//! meet more often.

mod clerks;
mod combined;
mod commands;
mod freezes;
mod large;
mod limits;
mod moves;
mod time;
mod types;

use crate::case::{Case, Change, ClerkOptions, Ending, Kind, Layout, Limits, Pipeline, Streams};
use crate::words::{KEYS, words};
use commands::Commands;
use kvraft_engine::slots::slot_of;
use labrpc::{Chance, Fault, FaultKind, FaultSchedule, Network, NodeId, Plan, Rng, SimTime};
use std::time::Duration;

/// One of this many cases has values of megabytes.
const LARGE_EVERY: u64 = 40;

fn pick<T: Copy>(rng: &mut Rng, items: &[T]) -> T {
    *rng.pick(items).expect("there are items")
}

fn at(millis: u64) -> SimTime {
    SimTime::ZERO + Duration::from_millis(millis)
}

/// Returns the case of a kind for a seed.
pub fn draw(seed: u64, kind: impl Into<Kind>) -> Case {
    let kind = kind.into();
    let mut case = without_freeze(seed, kind);
    if kind != Kind::Time {
        freezes::maybe_add(&mut case);
    }
    time::maybe_add_wrong_clock(&mut case, kind);
    case
}

fn without_freeze(seed: u64, kind: Kind) -> Case {
    let rng = &mut Rng::stream(seed, [3, 0, 0]);
    let groups = pick(rng, &[1, 1, 1, 2, 2, 2, 3]);
    let is_quiet = rng.chance(1, 5);
    let mut case = without_events(rng, seed, kind, groups, is_quiet);
    match kind {
        Kind::Strings => {}
        Kind::Clerks => return clerks::draw(rng, seed),
        Kind::Eviction => return limits::draw(rng, seed),
        Kind::Time => return time::fill(rng, case),
        Kind::Types => return with_types(rng, case, is_quiet),
        Kind::Moves => return moves::fill(rng, case, is_quiet),
        Kind::Combined => return combined::fill(rng, case),
    }
    if !is_quiet {
        case.streams.stalls = pick(rng, &[0, 0, 10, 40]);
        case.streams.breaks = pick(rng, &[0, 0, 20, 150]);
        case.faults = faults(rng, &case);
        case.changes = changes(rng, &case);
    }
    let has_stragglers = !is_quiet && groups > 1 && seed.is_multiple_of(4);
    if has_stragglers {
        let faults = Plan::default();
        let (network, changes) = (Network::reliable(), Vec::new());
        case = Case {
            joined: groups,
            servers: 3,
            network,
            fault_phase_ms: 1_000,
            faults,
            changes,
            ..case
        };
        (case.streams.stalls, case.streams.breaks, case.limits.max_data) = (0, 150, None);
        case.faults = disks_fill_often(rng, &case);
    }
    if seed % LARGE_EVERY == LARGE_EVERY - 1 {
        large::fill(rng, &mut case, seed / LARGE_EVERY);
    } else {
        case.clients = clients(rng, &case, if has_stragglers { 3 } else { 1 + seed % 4 });
    }
    case
}

/// Returns a store that has no clients and no faults yet.
fn without_events(rng: &mut Rng, seed: u64, kind: Kind, groups: u16, is_quiet: bool) -> Case {
    let fast = Duration::from_micros(100)..Duration::from_millis(1);
    Case {
        failure: Vec::new(),
        seed,
        has_types: kind != Kind::Strings,
        groups,
        joined: if is_quiet || rng.chance(2, 3) { groups } else { groups.max(2) - 1 },
        servers: pick(rng, &[1, 3, 3]),
        limits: Limits {
            max_data: rng.chance(1, 3).then(|| rng.between(130..420) as usize),
            max_input: rng.chance(1, 8).then(|| pick(rng, &[0, 50_000])),
            log_limit: rng.chance(1, 2).then(|| 2_048 << rng.below(5)),
            sessions: rng.chance(1, 8).then(|| rng.between(1..5) as usize),
            ..Limits::default()
        },
        network: if rng.chance(1, 2) {
            Network::reliable()
        } else {
            Network { delay: fast, ..Network::reliable() }
        },
        streams: Streams { cuts: pick(rng, &[0, 300, 800]), stalls: 0, breaks: 0 },
        fault_phase_ms: pick(rng, &[300, 1_000, 2_000, 6_000]),
        faults: Plan::default(),
        changes: Vec::new(),
        restores_ms: Vec::new(),
        clients: Vec::new(),
        databases: Vec::new(),
        layout: Layout::Strings,
        has_one_channel_database: false,
        clerk_timeouts_ms: Vec::new(),
        clerks: ClerkOptions::default(),
        planted: None,
    }
}

fn with_types(rng: &mut Rng, mut case: Case, is_quiet: bool) -> Case {
    (case.groups, case.joined, case.servers) = (1, 1, if rng.chance(1, 10) { 1 } else { 3 });
    case.limits.max_data = case.limits.max_data.map(|it| it * 2);
    case.limits.log_limit = case.limits.log_limit.map(|it| it / 4);
    (case.limits.max_input, case.streams.cuts) = (None, case.streams.cuts.min(300));
    if !is_quiet {
        case.streams.stalls = pick(rng, &[0, 0, 0, 10]);
        case.streams.breaks = pick(rng, &[0, 0, 20, 100]);
        case.faults = faults(rng, &case);
        if rng.chance(1, 16) {
            case.groups = 2;
            case.changes.push((rng.below(case.fault_phase_ms / 2), Change::Join(1)));
        }
    }
    let bursts = bursts(rng, &case);
    case.clients = types::clients(rng, &case, &bursts);
    if !is_quiet && case.servers == 3 && rng.chance(1, 30) {
        // This message exceeds the disk's reserve. The server then hears its leader, but takes no
        // entries.
        let (at_ms, commands) = (pick(rng, &bursts), vec!["PUBLISH long a^1100000".into()]);
        case.faults.0.push((at(at_ms), Fault::FillDisk { node: NodeId::new(2) }));
        case.faults = Plan::new(case.faults.0);
        case.clients.push(vec![Pipeline { at_ms, commands, ..Pipeline::default() }]);
    }
    if case.groups == 1 && rng.chance(1, 3) {
        case.databases = pick(rng, &[&[1][..], &[0, 1], &[1, 63], &[7, 7, 0], &[2, 2, 1]]).into();
        keep_in_databases(&mut case);
    }
    case
}

/// Lets no command reach another database, because the oracle checks each one alone. The clients of
/// all databases use the same keys.
fn keep_in_databases(case: &mut Case) {
    let shares_channels = case.joined == 1;
    for client in 0..case.clients.len() {
        let database = case.database_of(client);
        let keep_inside = |word: &str| match word {
            "FLUSHALL" => "FLUSHDB".into(),
            "c" | "d" if shares_channels => format!("{word}{database}"),
            _ => word.into(),
        };
        for command in case.clients[client].iter_mut().flat_map(|it| &mut it.commands) {
            *command = command.split(' ').map(keep_inside).collect::<Vec<_>>().join(" ");
        }
    }
}

fn faults(rng: &mut Rng, case: &Case) -> Plan {
    let phase = Duration::from_millis(case.fault_phase_ms);
    let nodes: Vec<NodeId> = (0..case.groups).flat_map(|group| case.group(group)).collect();
    let mut kinds = vec![FaultKind::Crash];
    kinds.extend(FaultKind::ALL);
    kinds
        .retain(|kind| ![FaultKind::Drift, FaultKind::LoseDisk].contains(kind) && rng.chance(1, 3));
    let schedule = FaultSchedule {
        nodes: nodes.clone(),
        during: SimTime::ZERO..SimTime::ZERO + phase,
        every: phase / rng.between(1..7) as u32,
        lasts: Duration::from_millis(10)..phase / pick(rng, &[1, 4]),
        max_down: pick(rng, &[1, nodes.len()]),
        network: case.network.clone(),
        kinds,
    };
    let mut faults = Plan::random(rng, &schedule).0;
    for (_, fault) in &mut faults {
        if let Fault::Network(network) = fault {
            network.duplicate = Chance::NEVER;
        }
    }
    if rng.chance(1, 2) {
        faults.push((SimTime::ZERO, Fault::CrashNotice { after: Some(Duration::from_millis(1)) }));
    }
    // These affect a whole group.
    let mut may_lose_disk = case.servers >= 3;
    for _ in 0..pick(rng, &[0, 1, 1, 4]) {
        let group = case.group(rng.below(case.groups.into()) as u16);
        let begin = rng.below(case.fault_phase_ms);
        let end = rng.between(begin..case.fault_phase_ms);
        let mut add = |fault, remedy| faults.extend([(at(begin), fault), (at(end), remedy)]);
        match rng.below(5) {
            0 if case.groups > 1 => {
                let others = nodes.iter().copied().filter(|it| !group.contains(it)).collect();
                add(Fault::Partition { groups: vec![group, others] }, Fault::Heal);
            }
            1 if std::mem::take(&mut may_lose_disk) => {
                let node = pick(rng, &group);
                add(Fault::LoseDisk { node }, Fault::Restart { node });
            }
            2 => {
                for node in group {
                    let point = labrpc::CrashPoint::AfterWrites(rng.below(3) as u32);
                    add(Fault::Crash { node, point }, Fault::Restart { node });
                }
            }
            _ => {
                for node in group {
                    add(Fault::FillDisk { node }, Fault::FreeDisk { node });
                }
            }
        }
    }
    Plan::new(faults)
}

/// Lets groups have room and lack it in turns. A write is then refused while a copy from a broken
/// link can still be done.
fn disks_fill_often(rng: &mut Rng, case: &Case) -> Plan {
    let (mut faults, period) = (Vec::new(), rng.between(12..40));
    for servers in (0..case.groups).map(|group| case.group(group)) {
        // The first server leads. With a second full disk, its own decides at once.
        faults.push((at(0), Fault::FillDisk { node: servers[1] }));
        for begin in (0..case.fault_phase_ms).step_by(period as usize) {
            faults.push((at(begin), Fault::FillDisk { node: servers[0] }));
            faults.push((at(begin + period / 2), Fault::FreeDisk { node: servers[0] }));
        }
    }
    Plan::new(faults)
}

fn changes(rng: &mut Rng, case: &Case) -> Vec<(u64, Change)> {
    let mut changes: Vec<Change> = (case.joined..case.groups).map(Change::Join).collect();
    for _ in 0..if case.groups > 1 { rng.below(5) } else { 0 } {
        let group = rng.below(case.groups.into()) as u16;
        changes.push(match rng.below(8) {
            0 => Change::Leave(group),
            1 => Change::Join(group),
            2 => Change::Balance,
            _ => Change::Move { slot: slot_of(&words(pick(rng, &KEYS[..5]))[0]), to: group },
        });
    }
    let mut times: Vec<u64> = changes.iter().map(|_| rng.below(case.fault_phase_ms)).collect();
    times.sort_unstable();
    times.into_iter().zip(changes).collect()
}

/// Returns when clients are busy: mostly around faults and changes.
fn bursts(rng: &mut Rng, case: &Case) -> Vec<u64> {
    let faults = case.faults.0.iter().map(|(at, _)| at.as_nanos() / 1_000_000);
    let changes = case.changes.iter().flat_map(|(at, _)| [at + 30, at + 100]);
    let events: Vec<u64> = faults.chain(changes).collect();
    let mut bursts: Vec<u64> = (0..rng.between(2..7))
        .map(|_| match rng.pick(&events).filter(|_| rng.chance(2, 3)) {
            Some(at) => at.saturating_sub(rng.below(25)),
            None => rng.below(case.fault_phase_ms),
        })
        .collect();
    bursts.sort_unstable();
    bursts
}

fn clients(rng: &mut Rng, case: &Case, count: u64) -> Vec<Vec<Pipeline>> {
    let bursts = bursts(rng, case);
    let mut commands = Commands::new(rng, case);
    let client = |_| {
        let mut pipelines = Vec::new();
        for burst in &bursts {
            for _ in 0..rng.below(4) {
                let (at_ms, (commands, wants_other)) = (burst + rng.below(20), commands.pipeline());
                let moves = pipelines.is_empty() || wants_other || rng.chance(1, 8);
                let ending = match rng.below(24) {
                    0 => Some(Ending::HalfClose),
                    1 => Some(Ending::LeaveAfterMs(rng.below(20))),
                    _ => None,
                };
                let (server, is_inline) = (moves.then(|| rng.below(9) as usize), rng.chance(1, 4));
                pipelines.push(Pipeline { at_ms, server, is_inline, ending, commands });
            }
        }
        commands.next_client();
        pipelines
    };
    (0..count).map(client).collect()
}
