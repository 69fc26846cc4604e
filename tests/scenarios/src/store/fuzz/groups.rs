//! Fuzzing of the real server with several groups: a person gives random orders while faults occur.

use super::server::{draw_losses, lose_disk, max_drift_ppm};
use crate::fuzz::draw::{LINK_FAULTS, draw_crash_notice, some_of};
use crate::fuzz::phases::{recover, run_case};
use crate::fuzz::{FuzzCase, Subject};
use crate::random::{any_scale, pick};
use harness::Outcome;
use harness::run::{Options, Report};
use harness::store::group_cluster::{GroupCluster, GroupLab, LARGE, Order, Settings, Workload};
use kvraft::rsm::Reads;
use kvraft_engine::Config;
use kvraft_engine::slots::{SLOTS, Slot, slot_of};
use labrpc::{Chance, Fault, FaultKind, Network, Plan, Rng, SimTime};
use std::cell::Cell;
use std::rc::Rc;

/// Draws the settings of a case.
pub(crate) fn draw(seed: u64) -> FuzzCase {
    let rng = &mut Rng::stream(seed, [4, 0, 0]);
    let servers = pick(rng, &[1, 1, 3]);
    let mut case = FuzzCase {
        servers,
        groups: pick(rng, if servers == 1 { &[1, 2, 3] } else { &[1, 1, 2] }),
        clients: if servers == 1 { rng.between(1..4) as usize } else { 1 },
        keys: pick(rng, &[4, 12, 30]),
        operations: any_scale(rng, 50..200),
        pause_ms: pick(rng, &[30, 100, 300]),
        snapshots: Some(pick(rng, &[2_000, 8_000])),
        part_bytes: Some(pick(rng, &[200, 2_000])),
        // As in the real server.
        max_entries: 64,
        pre_vote: true,
        check_quorum: true,
        batching: true,
        reads: Reads::Index,
        fault_phase_ms: any_scale(rng, 1_500..6_000),
        recovery_limit_ms: 60_000,
        ..FuzzCase::without_faults(Subject::Groups.system(), seed, rng)
    };
    let mut faults = Vec::new();
    let mut kinds = some_of(rng, &FaultKind::ALL);
    kinds.retain(|it| *it != FaultKind::LoseDisk); // drawn below
    let max_down = rng.between(1..case.all_servers().len() as u64 + 1) as usize;
    for kinds in [kinds, some_of(rng, &LINK_FAULTS)] {
        faults.extend(case.draw_faults(rng, case.all_servers(), kinds, max_down));
    }
    let group = rng.below(case.clusters() as u64) as usize;
    faults.extend(case.draw_patterns(rng, group));
    if servers > 1 && rng.chance(1, 2) {
        // The server needs all others to take part again, so there are no lasting faults.
        faults.extend(draw_losses(&case, rng, group));
    } else {
        case.lasting_faults = case.draw_lasting_faults(rng, group, (servers - 1) / 2);
    }
    faults.extend(draw_crash_notice(rng));
    case.faults = Plan::new(faults);
    case
}

/// Returns the settings of the store. The seed decides those that a case has no field for.
fn settings(case: &FuzzCase, config: Config) -> Settings {
    let rng = &mut Rng::stream(case.seed, [4, 1, 0]);
    let workload = Workload {
        clients: case.clients,
        pause_ms: case.pause_ms,
        pairs: pick(rng, &[1, 2, 4]),
        commands: case.operations as usize,
        is_plain: false,
        clears: rng.chance(1, 8),
        max_drift_ppm: max_drift_ppm(&case.faults),
    };
    Settings {
        keys: case.keys.div_ceil(2),
        large_keys: case.keys / 2,
        parcel_bytes: pick(rng, &[100, 400, 100_000]),
        min_sessions: pick(rng, &[5, 1_000, 1_000]),
        workload,
        ..Settings::new(config)
    }
}

/// Runs a case.
pub(crate) fn run(case: &FuzzCase, options: &Options) -> Report {
    let mut setup = super::server::setup(case, options);
    setup.network = Network::reliable();
    // The clients are no nodes here.
    let (mut case, servers) = (case.clone(), case.all_servers().len());
    let has_only_servers = |fault: &Fault| fault.nodes().iter().all(|it| it.index() < servers);
    case.faults.0.retain(|(_, fault)| has_only_servers(fault));
    case.lasting_faults.retain(has_only_servers);
    let cluster = |options: &Options| {
        super::server::with_syncs_of(
            &case,
            GroupCluster::new(&setup, case.seed, options.trace.clone()),
        )
    };
    run_case(Subject::Groups, &case, options, cluster, |lab| Box::pin(script(lab, case.clone())))
}

async fn script(lab: GroupLab, mut case: FuzzCase) -> Outcome {
    let config = lab.cluster().settings.config.clone();
    lab.cluster_mut().settings = settings(&case, config);
    for _ in 0..case.clusters() {
        lab.cluster_mut().add_group(None);
    }
    // A join needs all servers, so it would rarely succeed among the faults. Their times count from here.
    if lab.chance(3, 4) {
        lab.order(Order::Join(1)).await?;
    }
    let began = lab.now().since(SimTime::ZERO);
    case.faults.0.iter_mut().for_each(|(at, _)| *at = *at + began);
    case.fault_phase_ms += began.as_millis() as u64;
    lab.set_network(case.network.clone());

    let (stop, lost) = (Rc::new(Cell::new(false)), Rc::new(Cell::new(None)));
    let orders = lab.spawn(give_orders(lab.clone(), Rc::clone(&stop), Rc::clone(&lost)));
    for (at, fault) in &case.faults.0 {
        lab.sleep(at.since(lab.now())).await;
        match *fault {
            // A destroyed server would come back.
            Fault::LoseDisk { node } if lab.world(|world| world.is_disk_lost(node)) => {}
            Fault::LoseDisk { node } => lose_disk(&lab, &case, node),
            _ => lab.world(|world| fault.apply(world)),
        }
    }
    lab.sleep((SimTime::ZERO + case.fault_phase()).since(lab.now())).await;
    stop.set(true);
    // If most replies take seconds, a command that needs several in a row is never answered in time.
    case.network.reorder = Chance::NEVER;
    let healthy = recover(&lab, &case);
    orders.await;
    let is_stuck = |(group, it): (usize, &Vec<_>)| it.is_empty() && lost.get() != Some(group);
    if healthy.iter().enumerate().any(is_stuck) {
        return Ok(());
    }
    if let Some(group) = lost.get() {
        let result = lab.order(Order::GiveUp(group)).await;
        // The others may just have left. Then nothing of the store is left to repair.
        if lab.members().is_empty() {
            return Ok(());
        }
        result?;
    }
    lab.settle(&healthy.concat()).await
}

/// Gives random orders until told to stop. In some runs, it destroys one group.
async fn give_orders(lab: GroupLab, stop: Rc<Cell<bool>>, lost: Rc<Cell<Option<usize>>>) {
    let (may_destroy, longest_pause) = (lab.chance(1, 5), 50 << lab.below(4));
    while !stop.get() {
        let members = lab.members();
        let Some(member) = lab.rng(|rng| rng.pick(&members).copied()) else { return };
        let groups = lab.cluster().groups();
        let outsider = (0..groups).find(|it| !members.contains(it) && lost.get() != Some(*it));
        let order = match (lab.below(12), outsider, lost.get()) {
            (0..3, _, Some(group)) => Order::GiveUp(group),
            (0..3, _, None) if may_destroy && members.len() > 1 => {
                lab.destroy(member);
                lost.set(Some(member));
                Order::GiveUp(member)
            }
            (choice, Some(group), _) if choice < 6 || members.len() == 1 => Order::Join(group),
            (6, ..) => Order::Leave(member),
            (7, ..) => Order::Balance,
            // If it is leaving, it stays.
            (8, ..) if lab.chance(1, 2) => Order::Join(member),
            _ => Order::Move(lab.rng(some_slots), member),
        };
        // Among faults, an order may fail.
        lab.give_order(&order).await.ok();
        lab.sleep_ms(10 + lab.below(longest_pause)).await;
    }
}

fn some_slots(rng: &mut Rng) -> std::ops::Range<Slot> {
    let (large, start) = (slot_of(LARGE.as_bytes()), rng.below(SLOTS.into()) as Slot);
    pick(rng, &[large..large + 1, 0..SLOTS, 0..start + 1, start..SLOTS])
}
