//! Chooses the scenarios that are fair to the course's rules, and names them as the year does.

use crate::course::Lab;
use crate::hints::Hints;
use crate::raft_server::Server;
use crate::run::{Trial, foreign};
use crate::services::GoLab;
use crate::shown;
use crate::solution::{Program, Schedule, Solution, Source, needed_labs};
use harness::internal::note_at_end;
use harness::node::{Cx, Node};
use harness::property::{FailureKind, NoProgress, Skipped};
use harness::raft_cluster::Setup;
use harness::run::{Options, Report};
use harness::scenario::Scenario;
use harness::{ENDLESS, Failure};
use labrpc::NodeId;
use raft::Freedom;
use scenarios::catalogue::Case;
use scenarios::internal::{is_go_name_in_year, labs_2_to_4, part_in_year};
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::mem;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

/// The scenarios that need what the course doesn't ask for.
const UNFAIR: [&str; 16] = [
    // A cluster of one server.
    "single_server_2x",
    // Our chapter's timeouts, and its rules for timers and for traffic.
    "slow_network_2x",
    "vote_resets_timer_2x",
    "outdated_candidate_2x",
    "deaf_leader_2x",
    "repeated_vote_2x",
    "open_load_2x",
    "back_up_2x",
    // Additions for real networks and disks.
    "unsynced_2x",
    "flapping_link_2x",
    "unanswered_leader_2x",
    "one_way_links_2x",
    "mended_link_2x",
    "pipelined_2x",
    // A field of our configurations.
    "holders_4ax",
    // Data that survives while no group has joined.
    "exchange_4x",
];

/// The scenarios whose Go tests came after 2020, each with that year.
const NEWER: [(&str, u16); 9] = [
    ("many_elections_2a", 2021),
    ("speed_3a", 2021),
    ("speed_3b", 2021),
    ("snapshot_all_crash_2d", 2022),
    ("follower_failure_2b", 2023),
    ("leader_failure_2b", 2023),
    ("snapshot_init_2d", 2023),
    ("minimal_again_4a", 2024),
    ("rejection_4b", 2024),
];

/// The [newer](NEWER) scenarios that demand more than earlier years did, and so are left out there.
const STRICTER: [&str; 3] = ["speed_3a", "speed_3b", "rejection_4b"];

/// The scenarios that measure time or traffic, or compare the servers' terms at one moment. Their
/// network is as fast as the course's, and no goroutine is parked.
const MEASURED: [&str; 5] =
    ["initial_election_2a", "count_2b", "rpc_bytes_2b", "speed_3a", "speed_3b"];

/// The scenarios that stop all clocks, so that a parked goroutine would miss its cue.
const STEERED: [&str; 6] = [
    "figure_8_2x",
    "figure_8_committed_2x",
    "double_vote_2x",
    "stale_votes_2x",
    "stale_snapshot_2x",
    "deposed_leader_2x",
];

/// The scenarios that fail after an election without a fault. A parked goroutine can cause one in a
/// correct Raft, if it is parked after it has seen the election timer fire.
const STABLE: [&str; 5] = [
    "basic_agree_2b",
    "follower_failure_2b",
    "leader_failure_2b",
    "fail_agree_2b",
    "fail_no_agree_2b",
];

/// The scenarios in which a goroutine may [stall](Schedule::may_stall). Their faults are random,
/// and they demand little progress meanwhile.
const STALLED: [&str; 7] = [
    "crash_points_2x",
    "late_messages_2x",
    "restless_links_2x",
    "any_order_2x",
    "server_crashes_3x",
    "restless_3x",
    "server_crashes_4x",
];

/// One lock or channel operation in this many parks its goroutine. The seed chooses the number.
pub(crate) const PARK_ONE_IN: [u32; 4] = [30, 100, 10, 0];

/// Returns the time after which every call fails. The extra parts hold messages back, and expect
/// that clerks try other servers meanwhile. The course's clerks need no timeouts for that.
fn call_timeout(part: &str) -> Option<Duration> {
    match part {
        // The course delays Raft's replies by up to 2.2 s.
        "2x" => Some(Duration::from_secs(3)),
        "3x" | "4ax" | "4x" => Some(Duration::from_secs(1)),
        _ => None,
    }
}

fn boot_raft(cx: &mut Cx<'_>, peers: &[NodeId], setup: &Setup) -> Node {
    Node::raft(cx, |cx| Server::boot(cx, peers, setup))
}

/// The scenarios for a solution.
#[derive(Default)]
pub(crate) struct Cases {
    pub all: Vec<Case>,
    /// Why scenarios can't run yet, by their names.
    pub unwritten: BTreeMap<&'static str, String>,
    /// Why the year has no scenarios for some parts.
    pub missing: Vec<String>,
}

pub(crate) fn cases(solution: &'static Solution) -> Cases {
    let (year, no_snapshots) = match &solution.source {
        Source::Go(course) => (course.year, course.obstacle_to_snapshots()),
        Source::Command(_) => (2023, None),
    };
    let (kv, store) = (foreign().kv::<GoLab>(), foreign().store::<GoLab>());
    let labs = |freedoms| labs_2_to_4(foreign().raft(boot_raft, freedoms), kv, store);
    // The course's own tests have limits on traffic and sizes. The others ask only for safety and
    // progress.
    let base = labs(|| None);
    let extra =
        labs(if no_snapshots.is_some() { || Some(&[Freedom::NoSnapshots]) } else { || Some(&[]) });
    let mut cases = Cases::default();
    for (base, extra) in base.cases().iter().zip(extra.cases()) {
        let Scenario { name, part, .. } = base.scenario;
        let lab = Lab::of_part(part);
        let mut obstacle = match &solution.source {
            Source::Go(course) => needed_labs(lab).iter().find_map(|it| course.obstacle(*it)),
            Source::Command(_) if lab == Lab::Raft => None,
            Source::Command(_) => break,
        };
        let mut is_missing = false;
        if let Source::Go(course) = &solution.source
            && year >= 2025
            && lab != Lab::Raft
        {
            (obstacle, is_missing) = (course.obstacle(lab), true);
        } else if (part == "2d" || name == "stale_snapshot_2x") && obstacle.is_none() {
            (obstacle, is_missing) = (no_snapshots.map(str::to_string), year == 2020);
        }
        if is_missing {
            cases.missing.extend(obstacle);
            cases.missing.dedup();
        } else if is_fair(name, year) {
            let mut case = wrap(if part == "2x" { extra } else { base }.clone(), solution, year);
            case.default_part = part;
            cases.unwritten.extend(obstacle.map(|why| (case.name(), why)));
            cases.all.push(case);
        }
    }
    cases
}

fn is_fair(scenario: &str, year: u16) -> bool {
    let is_too_strict = STRICTER.contains(&scenario) && is_newer(scenario, year);
    !is_too_strict && !UNFAIR.contains(&scenario)
}

fn is_newer(scenario: &str, year: u16) -> bool {
    NEWER.iter().any(|(name, first)| *name == scenario && year < *first)
}

/// Returns the name of a scenario's Go test in a year, if that year has the test.
fn go_test(scenario: &Scenario, year: u16) -> Option<&'static str> {
    if is_newer(scenario.name, year) {
        return None;
    }
    let mut names = scenario.go.iter().copied().filter(|it| is_go_name_in_year(scenario, it, year));
    let has_part = |name: &&str| name.ends_with(['A', 'B', 'C', 'D']);
    match (scenario.name, scenario.part) {
        ("concurrent3_4b", _) if year == 2020 => Some("TestChallenge1Concurrent"),
        // The controller's tests have never had their part in their names.
        (_, "4a") => names.find(|it| !has_part(it)),
        _ => names.clone().find(has_part).or(names.next()),
    }
}

/// Returns a scenario with the part and the Go tests of a year.
fn renamed(scenario: Scenario, year: u16) -> Scenario {
    let later = match scenario.part {
        "2x" => "3x",
        "3x" => "4x",
        "4ax" => "5ax",
        _ => "5x",
    };
    let extra = if year < 2024 { scenario.part } else { later };
    let part = part_in_year(&scenario, year).unwrap_or(extra);
    let stem = scenario.name.strip_suffix(scenario.part).unwrap_or(scenario.name);
    let go = Vec::from_iter(go_test(&scenario, year));
    Scenario { name: format!("{stem}{part}").leak(), part, go: go.leak(), ..scenario }
}

fn wrap(case: Case, solution: &'static Solution, year: u16) -> Case {
    let scenario = renamed(case.scenario, year);
    let config = serde_json::json!({ "servers": scenario.servers });
    let run =
        move |seed, options: &Options| Report { scenario, ..run(&case, solution, seed, options) };
    Case::new(scenario, Arc::new(move |_| config.clone()), Arc::new(run))
}

/// Runs a case. In the extra parts, a run without parking is made once more, with
/// [repeated requests](Trial::repeats_requests). A failure of that run is only a remark.
fn run(case: &Case, solution: &'static Solution, seed: u64, options: &Options) -> Report {
    let report = run_once(case, solution, seed, options, false);
    // With parked goroutines, the second run might fail for a race instead.
    let has_second_run =
        case.scenario.part.ends_with('x') && schedule(case.name(), seed).park_one_in == 0;
    if !has_second_run || report.outcome.is_err() {
        return report;
    }
    let mut second = run_once(case, solution, seed, options, true);
    second.cpu += report.cpu;
    let Err(failure) = mem::replace(&mut second.outcome, Ok(())) else {
        // Some scripts reach their situation only with repeated requests.
        return if report.skipped().is_some() {
            second
        } else {
            Report { cpu: second.cpu, ..report }
        };
    };
    note_at_end(&mut second.trace, "would fail", failure.to_string());
    second.events = [(Skipped::Repeats.name(), 1)].into();
    second
}

fn schedule(scenario: &str, seed: u64) -> Schedule {
    let is_unparked = [&MEASURED[..], &STEERED, &STABLE].iter().any(|it| it.contains(&scenario));
    let of_seed = PARK_ONE_IN[seed as usize % PARK_ONE_IN.len()];
    let park_one_in = if is_unparked { 0 } else { of_seed };
    let may_stall = park_one_in > 0 && STALLED.contains(&scenario);
    Schedule { park_one_in, may_stall }
}

fn run_once(
    case: &Case,
    solution: &'static Solution,
    seed: u64,
    options: &Options,
    repeats_requests: bool,
) -> Report {
    let Scenario { name, part, .. } = case.scenario;
    let lab = Lab::of_part(part);
    let with_folder = |it: &'static Program| Ok((it, it.working_folder(lab, &solution.scratch)?));
    let (program, scratch) = match solution.program(lab).and_then(with_folder) {
        Ok(both) => both,
        Err(why) => {
            let outcome = Err(Failure::new(NoProgress::Script, why));
            return Report { outcome, ..Report::empty(case.scenario, seed) };
        }
    };
    let trial = Rc::new(Trial {
        program,
        scratch,
        schedule: schedule(name, seed),
        dead_link_delay: Duration::from_millis(if lab == Lab::Raft { 7_000 } else { 100 }),
        repeats_requests,
        is_network_fast: MEASURED.contains(&name),
        call_timeout: call_timeout(part),
        cpu: Cell::default(),
        waiting: RefCell::default(),
        hints: Hints::default(),
        killed: RefCell::new(Ok(())),
    });
    let mut report = trial.during(|| case.run(seed, options));
    report.cpu += trial.cpu.get();
    // A script that picks a service's leader counts on the timeouts of our Raft.
    if let Err(failure) = &report.outcome
        && lab != Lab::Raft
        && failure.property == NoProgress::Election.name()
    {
        note_at_end(&mut report.trace, "skipped", failure.facts.clone());
        report.outcome = Ok(());
        report.events.insert(Skipped::NotReached.name(), 1);
    }
    if let Err(failure) = &mut report.outcome {
        trial.hints.explain(failure, &report.trace);
        if failure.kind() == FailureKind::NoProgress && failure.property != ENDLESS {
            failure.facts += &trial.waiting.take();
        }
    } else {
        report.outcome = trial.killed.replace(Ok(()));
    }
    shown::adapt(&mut report);
    report
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lists_name_scenarios() {
        let (kv, store) = (foreign().kv::<GoLab>(), foreign().store::<GoLab>());
        let labs = labs_2_to_4(foreign().raft(boot_raft, || None), kv, store);
        for name in
            [&UNFAIR[..], &MEASURED, &STEERED, &STABLE, &STALLED, &NEWER.map(|it| it.0)].concat()
        {
            assert!(labs.cases().iter().any(|case| case.name() == name), "{name}");
        }
    }
}
