//! Checks that the graded scenarios of labs 3 and 4 reach every situation of sessions and
//! snapshots on the default seeds: see `tests/scenarios/SITUATIONS-SERVICES.md`.
//!
//! `LAB_WITHOUT=lost_entries_3x,4x` leaves scenarios or parts out, to list what only they reach.

mod log;
mod situation;
mod tap;
mod tracker;

use harness::Outcome;
use harness::kv_cluster::{self, KvCluster, KvImpl};
use harness::node::Node;
use harness::run::{Options, Testbed, run_script};
use harness::shard_cluster::{self, ShardCluster, ShardImpl};
use harness::simulation::StepObserver;
use labrpc::{NodeId, Trace, World};
use scenarios::points;
use scenarios::suites::{self, Scenario, ScenarioScript};
use situation::{Service, Situation};
use std::collections::BTreeSet;
use std::fmt::Write;
use tap::Tapped;
use tracker::TRACKER;

/// The number of seeds with which tests and the grader run a scenario by default.
const SEEDS: u64 = 10;

/// Tells the tracker which steps have ended without a crash.
struct Survivors;

impl StepObserver for Survivors {
    fn after(&mut self, world: &World<Node>, id: NodeId) -> Outcome {
        TRACKER.with_borrow_mut(|tracker| tracker.after_step(id, world.links()));
        Ok(())
    }
}

/// Runs the graded scenarios until the services have been in all their situations. Starts with the
/// last scenarios, which reach the most.
fn assert_reached<C: Testbed>(
    services: &[Service],
    scripts: Vec<ScenarioScript<C>>,
    cluster: fn(&Scenario, u64) -> C,
) {
    let mut missing = BTreeSet::new();
    for &service in services {
        missing.extend(Situation::all(service).into_iter().map(|it| (service, it)));
    }
    let total = missing.len();
    let without = std::env::var("LAB_WITHOUT").unwrap_or_default();
    for ScenarioScript { scenario, script } in scripts.into_iter().rev() {
        let is_left_out = without.split(',').any(|it| it == scenario.name || it == scenario.part);
        if is_left_out || points::of(scenario.name).is_none() {
            continue;
        }
        for seed in 0..SEEDS {
            let testbed = || {
                let mut cluster = cluster(&scenario, seed);
                cluster.simulation_mut().add_observer(Box::new(Survivors));
                cluster
            };
            let report = run_script(scenario, seed, &Options::default(), testbed, script);
            assert_eq!(report.outcome, Ok(()), "{}, seed {seed}", scenario.name);
            let reached = TRACKER.take().reached;
            missing.retain(|it| !reached.contains(it));
            if missing.is_empty() {
                return;
            }
        }
    }
    let lines: Vec<String> = missing.iter().map(|(of, it)| format!("{of:?}: {it:?}")).collect();
    panic!("no scenario reaches {} of {total} situations:\n{}", lines.len(), lines.join("\n"));
}

// Monitors are off, because they boot copies of servers, which the tracker would take for restarts.

#[test]
fn lab_3_reaches_all_situations() {
    let scripts = suites::lab3().into_iter().chain(suites::lab3x()).collect();
    assert_reached(&[Service::Kv], scripts, |scenario, seed| {
        let setup = kv_cluster::Setup::of(scenario, &Options::default());
        let setup = kv_cluster::Setup { monitors: false, ..setup };
        KvCluster::new(KvImpl::of::<Tapped>(), setup, seed, Trace::off())
    });
}

#[test]
fn lab_4_reaches_all_situations() {
    let parts = [suites::lab4a(), suites::lab4b(), suites::lab4x()];
    let scripts = parts.into_iter().flatten().collect();
    assert_reached(&[Service::Master, Service::Group], scripts, |scenario, seed| {
        let setup = shard_cluster::Setup::of(scenario, &Options::default());
        // As in graded runs, scripts don't see the status of groups.
        let setup = shard_cluster::Setup { monitors: false, across_groups: false, ..setup };
        ShardCluster::new(ShardImpl::of_store::<Tapped>(), setup, seed, Trace::off())
    });
}

#[test]
fn the_page_has_the_numbers_of_situations() {
    let mut table = String::new();
    for product in ["request", "waiting client", "merge", "last entry", "crash", "phase", "all"] {
        let _ = write!(table, "| {product} |");
        for &service in Service::ALL {
            let all = Situation::all(service).into_iter();
            let count = all.filter(|it| product == "all" || it.product() == product).count();
            let _ = write!(table, " {count} |");
        }
        table.push('\n');
    }
    let page = include_str!("../../SITUATIONS-SERVICES.md").replace('\r', "");
    assert!(page.contains(&table), "the page lacks these rows:\n{table}");
}
