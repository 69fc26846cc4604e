//! The two phases of every fuzzing run: faults, then recovery.
//!
//! In `server`, scans and transactions are checked against the whole content of each pair of keys. After the recovery, each
//! server must answer writes, all must reach the same state, and a leader must stay when it loses one follower.
//!
//! `groups` checks these properties:
//!
//! | property | what must hold |
//! |---|---|
//! | `one owner` | At most one group serves a slot. |
//! | `no slot is lost` | Some group has the keys of each slot, as of its latest move. |
//! | `linearizability` | The commands on each hash tag are linearizable. A refused write may still take effect. A repeated `ONCE` gets the same answer. |
//! | `count`, `scan` | The keys that the store began with are neither missed nor doubled. |
//! | `progress` | After the faults, the plan is fulfilled, each server answers writes, keys expire, and no group keeps keys of other groups' slots. |
//! | `no key is lost` | At the end, the keys that the store began with are at their owners. |
//!
//! A slot is exempt from the checks of keys if only a destroyed group had its latest keys. Hash tags that are first used later
//! are checked.

use super::{FuzzCase, Subject};
use crate::suites::Scenario;
use harness::internal::run_and_examine;
use harness::property::NoProgress;
use harness::run::{Options, Report, Testbed, rerun_with_full_checks};
use harness::scenario::ScriptFuture;
use harness::script::{Script, Task};
use harness::{Outcome, fail};
use labrpc::{NodeId, SimTime};
use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

/// Runs a case with the cluster and the script of its subject.
pub(crate) fn run_case<C: Testbed>(
    subject: Subject,
    case: &FuzzCase,
    options: &Options,
    cluster: impl Fn(&Options) -> C,
    script: impl Fn(Script<C>) -> ScriptFuture,
) -> Report {
    let scenario = Scenario { servers: case.servers, ..subject.scenario() };
    rerun_with_full_checks(options, |options| {
        run_and_examine(scenario, case.seed, options, &cluster, &script)
    })
}

/// Injects each of the case's faults at its time. Returns at the end of the phase with faults.
pub(crate) async fn inject_faults<C: Testbed>(script: &Script<C>, case: &FuzzCase) {
    script.inject_faults(&case.faults).await;
    let end = SimTime::ZERO + case.fault_phase();
    script.sleep(end.since(script.now())).await;
}

/// Ends all faults and starts the lasting ones. Returns each cluster's [healthy
/// majority](healthy_majority).
pub(crate) fn recover<C: Testbed>(script: &Script<C>, case: &FuzzCase) -> Vec<Vec<NodeId>> {
    script.end_faults(case.network.clone());
    for fault in &case.lasting_faults {
        script.world(|world| fault.apply(world));
    }
    (0..case.clusters()).map(|cluster| healthy_majority(script, case, cluster)).collect()
}

/// Returns the servers of a cluster that are up and hear a majority. Returns an empty list if they
/// aren't a majority, or if another server can block them.
fn healthy_majority<C: Testbed>(
    script: &Script<C>,
    case: &FuzzCase,
    cluster: usize,
) -> Vec<NodeId> {
    let (simulation, all) = (script.simulation(), case.servers_of(cluster));
    let (world, links) = (simulation.world(), simulation.world().links());
    let is_majority = |count: usize| 2 * count > all.len();
    let is_healthy = |&to: &NodeId| {
        let heard = all.iter().filter(|&&from| !links.is_cut(from, to));
        world.node(to).is_some() && !world.is_paused(to) && is_majority(heard.count())
    };
    let (healthy, others): (Vec<_>, Vec<_>) = all.iter().partition(|server| is_healthy(server));
    // A leader that gets no replies can't commit, but prevents elections as long as all hear it.
    let can_block = |&from: &NodeId| {
        let runs = world.node(from).is_some() && !world.is_paused(from);
        runs && healthy.iter().all(|&to| !links.is_cut(from, to))
    };
    if is_majority(healthy.len()) && !others.iter().any(can_block) { healthy } else { Vec::new() }
}

/// Waits until `is_done` returns true. Fails after the case's recovery limit, with a message that
/// begins with `awaited`.
pub(crate) async fn wait_until<C: Testbed>(
    script: &Script<C>,
    case: &FuzzCase,
    awaited: &str,
    mut is_done: impl FnMut() -> bool,
) -> Outcome {
    let (began, limit) = (script.now(), case.recovery_limit());
    while !is_done() {
        if script.now().since(began) >= limit {
            let servers = script.simulation().describe_servers(&case.all_servers());
            fail!(NoProgress::Progress, "{awaited} within {limit:?} after the faults; {servers}");
        }
        script.sleep_ms(20).await;
    }
    Ok(())
}

/// Runs both phases while `clients` work. After the faults, tells them to `stop` and starts
/// `late_clients`. All clients must get their replies, unless a cluster has no healthy majority.
pub(crate) async fn run_phases<C: Testbed>(
    script: &Script<C>,
    case: &FuzzCase,
    stop: &Cell<bool>,
    mut clients: Vec<Task<Outcome>>,
    late_clients: impl FnOnce() -> Vec<Task<Outcome>>,
) -> Outcome {
    inject_faults(script, case).await;
    stop.set(true);
    if recover(script, case).iter().any(Vec::is_empty) {
        return Ok(());
    }
    clients.extend(late_clients());
    let (done, count) = (Rc::new(Cell::new(0)), clients.len());
    let failure = Rc::new(Cell::new(None));
    for client in clients {
        let (done, failure) = (Rc::clone(&done), Rc::clone(&failure));
        script.spawn(async move {
            if let Err(why) = client.await {
                failure.set(Some(why));
            }
            done.set(done.get() + 1);
        });
    }
    wait_until(script, case, "not all clients got a reply", || done.get() == count).await?;
    failure.take().map_or(Ok(()), Err)
}

/// Returns a random pause between zero and twice the mean.
pub(crate) fn pause<C: Testbed>(script: &Script<C>, mean_ms: u64) -> Duration {
    Duration::from_micros(script.below(mean_ms * 2_000 + 1))
}
