//! Fuzzing of the real server: gateways, each with clients of its own that send random commands.
//!
//! A [`Fault::LoseDisk`] destroys the whole disk or only the server's snapshot, and the next start finds a new disk. So
//! the server takes part again, and must get its state from the others.

use crate::fuzz::draw::{draw_crash_notice, some_of};
use crate::fuzz::phases::{recover, run_case, wait_until};
use crate::fuzz::{FuzzCase, Subject};
use crate::random::{any_scale, pick};
use crate::store::suites::{may_vote, replace_disk};
use harness::kv_cluster::Setup;
use harness::run::{Options, Report, Testbed};
use harness::script::Script;
use harness::store::gateway_cluster::{GatewayCluster, GatewayLab, Workload};
use harness::{Outcome, ensure};
use kvraft::rsm::Reads;
use kvraft_engine::Config;
use labrpc::{CrashPoint, Fault, FaultKind, Network, NodeId, Plan, Rng, SimTime, World};
use std::time::Duration;

/// Draws a case.
pub(crate) fn draw(seed: u64) -> FuzzCase {
    let rng = &mut Rng::stream(seed, [3, 4, 0]); // The systems of the labs have 0 to 3.
    let mut case = draw_settings(seed, rng);
    draw_faults(&mut case, rng);
    case
}

pub(super) fn draw_settings(seed: u64, rng: &mut Rng) -> FuzzCase {
    FuzzCase {
        servers: pick(rng, &[1, 3, 3, 3, 3, 5]),
        clients: rng.between(1..4) as usize,
        keys: 2 * rng.between(1..6) as usize,
        operations: any_scale(rng, 25..200),
        pause_ms: pick(rng, &[5, 20, 100]),
        snapshots: Some(pick(rng, &[500, 1_000, 2_000])),
        part_bytes: Some(pick(rng, &[20, 50, 200])),
        snapshot_tail: pick(rng, &[0, 0, 5]),
        // As in the real server.
        max_entries: 64,
        pre_vote: true,
        check_quorum: true,
        batching: true,
        reads: Reads::Index,
        fault_phase_ms: any_scale(rng, 1_000..8_000),
        ..FuzzCase::without_faults(Subject::Server.system(), seed, rng)
    }
}

pub(super) fn draw_faults(case: &mut FuzzCase, rng: &mut Rng) {
    let (servers, minority) = (case.servers_of(0), (case.servers - 1) / 2);
    let mut faults = Vec::new();
    let mut kinds = some_of(rng, &FaultKind::ALL);
    kinds.retain(|it| *it != FaultKind::LoseDisk); // drawn below
    let max_down = if rng.chance(1, 3) { case.servers } else { minority };
    faults.extend(case.draw_faults(rng, servers, kinds, max_down));
    faults.extend(case.draw_patterns(rng, 0));
    faults.extend(draw_crash_notice(rng));
    if minority > 0 && rng.chance(1, 2) {
        // The server needs all others to take part again, so there are no lasting faults.
        faults.extend(draw_losses(case, rng, 0));
    } else {
        case.lasting_faults = case.draw_lasting_faults(rng, 0, minority);
    }
    if has_updates(case) {
        faults.extend(draw_updates(case, rng));
    }
    case.faults = Plan::new(faults);
    case.remove_duplicates(); // Servers use connections, which deliver no message twice.
}

/// Returns whether clients use keys that expire. Saved cases have no field for that.
fn keys_expire(case: &FuzzCase) -> bool {
    !case.seed.is_multiple_of(3)
}

/// Returns whether servers run programs of different levels.
fn has_updates(case: &FuzzCase) -> bool {
    case.seed % 3 == 2
}

/// Servers begin with a program of level 0, and get the present one when they restart. Some go back, and all end with the
/// present one.
fn draw_updates(case: &FuzzCase, rng: &mut Rng) -> Vec<(SimTime, Fault)> {
    let mut faults = Vec::new();
    for node in case.servers_of(0) {
        for _ in 0..rng.between(1..5) {
            let at = SimTime::ZERO + rng.duration(&(Duration::ZERO..case.fault_phase()));
            faults.push((at, Fault::Restart { node }));
        }
    }
    faults
}

/// A server loses its disk again and again. It often restarts a second time soon after.
pub(super) fn draw_losses(case: &FuzzCase, rng: &mut Rng, cluster: usize) -> Vec<(SimTime, Fault)> {
    let node = pick(rng, &case.servers_of(cluster));
    let every = Duration::from_millis(any_scale(rng, 500..4_000));
    let mut faults = Vec::new();
    let mut at = SimTime::ZERO + rng.duration(&(Duration::ZERO..every * 2));
    while at < SimTime::ZERO + case.fault_phase() {
        faults.push((at, Fault::LoseDisk { node }));
        for _ in 0..rng.between(1..4) {
            at = at + Duration::from_millis(any_scale(rng, 10..2_000));
            faults.push((at, Fault::Restart { node }));
        }
        at = at + rng.duration(&(Duration::ZERO..every * 2));
    }
    faults
}

/// Runs a case.
pub(crate) fn run(case: &FuzzCase, options: &Options) -> Report {
    let cluster = |options: &Options| with_syncs_of(case, cluster(case, options));
    run_case(Subject::Server, case, options, cluster, |lab| Box::pin(script(lab, case.clone())))
}

/// Lets the servers take steps during syncs, if the case says so.
pub(super) fn with_syncs_of<C: Testbed>(case: &FuzzCase, mut cluster: C) -> C {
    if case.steps_during_sync {
        cluster.simulation_mut().act(World::allow_steps_during_sync);
    }
    cluster
}

pub(super) fn setup(case: &FuzzCase, options: &Options) -> Setup<Config> {
    let config =
        Config { part_bytes: case.part_bytes, shares_room: true, ..case.rsm_config().into() };
    crate::fuzz::kv::setup(case, options).with_config(config)
}

pub(super) fn cluster(case: &FuzzCase, options: &Options) -> GatewayCluster {
    let setup = setup(case, options);
    let workload = Workload {
        clients: case.clients,
        pause_ms: case.pause_ms.max(1),
        pairs: case.keys.div_ceil(2).clamp(1, 5),
        commands: case.operations as usize,
        is_varied: true,
        keys_expire: keys_expire(case),
        max_drift_ppm: max_drift_ppm(&case.faults),
    };
    GatewayCluster::new(&setup, workload, case.seed, options.trace.clone())
}

/// Returns how fast the fastest clock is.
pub(super) fn max_drift_ppm(faults: &Plan) -> u32 {
    let drift = |(_, fault): &(SimTime, Fault)| match fault {
        Fault::Drift { ppm, .. } => u32::try_from(*ppm).ok(),
        _ => None,
    };
    faults.0.iter().filter_map(drift).max().unwrap_or(0)
}

async fn script(lab: GatewayLab, case: FuzzCase) -> Outcome {
    start_programs(&lab, &case);
    for (at, fault) in &case.faults.0 {
        lab.sleep(at.since(lab.now())).await;
        inject(&lab, &case, fault);
    }
    lab.sleep((SimTime::ZERO + case.fault_phase()).since(lab.now())).await;
    let healthy = recover(&lab, &case).remove(0);
    if healthy.is_empty() {
        return Ok(());
    }
    update_programs(&lab, &case, &healthy).await;
    check_recovery(&lab, &case, &healthy).await?;
    leader_stays(&lab, &case).await
}

/// Gives the servers their first programs, if the case has updates.
pub(super) fn start_programs(lab: &GatewayLab, case: &FuzzCase) {
    if has_updates(case) {
        case.servers_of(0).into_iter().for_each(|node| restart(lab, case, node));
    }
}

/// Restarts some servers with the present program, if the case has updates.
pub(super) async fn update_programs(lab: &GatewayLab, case: &FuzzCase, servers: &[NodeId]) {
    for &server in servers.iter().filter(|_| has_updates(case)) {
        lab.sleep_ms(lab.below(1_000)).await;
        lab.cluster().set_level(server, u16::MAX);
        lab.world(|world| world.restart(server).expect("its disk isn't lost"));
    }
}

pub(super) fn inject(lab: &GatewayLab, case: &FuzzCase, fault: &Fault) {
    match *fault {
        Fault::Restart { node } => restart(lab, case, node),
        Fault::LoseDisk { node } => lose_disk(lab, case, node),
        Fault::FillDisk { node } => {
            let part_bytes = lab.below(4_000) as usize;
            lab.world(|world| world.fill_disk(node, part_bytes));
        }
        _ => lab.world(|world| fault.apply(world)),
    }
}

/// Checks that these servers answer their clients, and reach the same state.
pub(super) async fn check_recovery(
    lab: &GatewayLab,
    case: &FuzzCase,
    healthy: &[NodeId],
) -> Outcome {
    lab.cluster().clients_mut().write_last();
    wait_until(lab, case, "not all servers answered the writes of their clients", || {
        let (cluster, clients) = (lab.cluster(), case.clients);
        healthy.iter().all(|server| cluster.clients().last_writes(*server) >= clients)
    })
    .await?;
    lab.cluster().clients_mut().stop();
    wait_until(lab, case, "not all clients got an answer", || {
        lab.cluster().clients().are_answered(healthy)
    })
    .await?;
    wait_until(lab, case, "not all expired keys are gone", || {
        healthy.iter().all(|server| lab.cluster().clients().expiring(*server) == 0)
    })
    .await?;
    wait_until(lab, case, "the servers didn't reach the same state", || agree(lab, healthy)).await
}

/// Restarts a server, perhaps with a program of another level.
fn restart(lab: &GatewayLab, case: &FuzzCase, node: NodeId) {
    if has_updates(case) {
        let start = lab.simulation().world().life(node);
        let mut rng = Rng::stream(case.seed, [3, 5 + node.index() as u64, start.into()]);
        lab.cluster().set_level(node, rng.chance(start.min(3), 4).into());
    }
    lab.world(|world| Fault::Restart { node }.apply(world));
}

/// Cuts the link between the leader and one of its followers. The others still hear the leader, so it must stay.
async fn leader_stays(lab: &GatewayLab, case: &FuzzCase) -> Outcome {
    // Otherwise, a leader may step down because of replies that were lost earlier.
    lab.sleep_ms(1_000).await;
    let servers = case.servers_of(0);
    let leads = |server: &NodeId| lab.status(*server).is_some_and(|status| status.is_leader);
    // Without pre-vote, the follower wins an election.
    let must_stay = case.network == Network::reliable()
        && case.lasting_faults.is_empty()
        && case.servers > 2
        && case.pre_vote;
    let Some(leader) = servers.iter().copied().find(leads).filter(|_| must_stay) else {
        return Ok(());
    };
    let others: Vec<NodeId> = servers.into_iter().filter(|server| *server != leader).collect();
    let follower = others[lab.below(others.len() as u64) as usize];
    let status = || lab.status(leader).map(|status| (status.is_leader, status.term));
    let before = status();
    lab.set_link(leader, follower, false);
    lab.sleep_ms(1_500).await;
    ensure!(
        status() == before,
        "stable leader",
        "only {follower} lost the connection to {leader}, but this ended the term of {leader}"
    );
    Ok(())
}

/// Destroys a server's disk, or only the snapshot on it. The server is down until it restarts.
pub(super) fn lose_disk<C: Testbed>(lab: &Script<C>, case: &FuzzCase, node: NodeId) {
    let has_others = case.servers > 2; // Otherwise the cluster can't get over it.
    if has_others && lab.chance(1, 2) {
        return replace_disk(lab, node);
    }
    if has_others {
        lab.world(|world| world.poke(node, |_, cx| cx.disk.keep_parts(&[])));
    }
    lab.world(|world| world.crash(node, CrashPoint::Now));
}

/// Returns whether these servers may vote and have the same state.
fn agree(lab: &GatewayLab, servers: &[NodeId]) -> bool {
    let simulation = lab.simulation();
    let state =
        |server: &NodeId| simulation.world().node(*server).filter(|it| may_vote(it))?.state();
    let first = state(&servers[0]);
    first.is_some() && servers.iter().all(|server| state(server) == first)
}
