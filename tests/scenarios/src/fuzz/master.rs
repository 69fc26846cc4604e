//! Fuzzing of a shard master: clients make groups join and leave, move shards, and ask for
//! configurations. Some requests are invalid.

use super::FuzzCase;
use super::phases::{pause, run_case, run_phases};
use harness::Outcome;
use harness::run::{Options, Report};
use harness::shard_cluster::{Admin, Setup, ShardCluster, ShardImpl, ShardLab};
use labrpc::NodeId;
use shardmaster::{ConfigNum, Gid, Op, Shard};
use std::cell::Cell;
use std::rc::Rc;

/// The maximum number of groups.
const GROUPS: u64 = 6;

/// The number of shards: fewer than groups, so that some groups have none.
const SHARDS: u16 = 4;

pub(super) fn run(master: ShardImpl, case: &FuzzCase, options: &Options) -> Report {
    let setup = Setup { shards: SHARDS, ..setup(case, options) };
    let cluster = |options: &Options| {
        ShardCluster::new(master, setup.clone(), case.seed, options.trace.clone())
    };
    run_case(case.subject, case, options, cluster, |lab| Box::pin(script(lab, case.clone())))
}

pub(super) fn setup(case: &FuzzCase, options: &Options) -> Setup {
    Setup {
        servers: case.servers,
        network: case.network.clone(),
        config: case.rsm_config(),
        monitors: options.monitors.are_on(),
        limits: case.limits(),
        ..Setup::new()
    }
}

/// Returns a random request, which is usually valid.
fn random_op(lab: &ShardLab) -> Op {
    let gid = || Gid::new(lab.below(GROUPS + 1));
    // A group has the same server each time it joins. Sometimes the server is missing, which is
    // invalid.
    let group = || {
        let gid = gid();
        let servers = if lab.chance(1, 10) { vec![] } else { vec![NodeId::new(gid.get() as u16)] };
        (gid, servers)
    };
    match lab.below(10) {
        0..3 => Op::Join { groups: (0..=lab.below(2)).map(|_| group()).collect() },
        3..5 => Op::Leave { gids: (0..=lab.below(2)).map(|_| gid()).collect() },
        5..7 => {
            let shard = Shard::new(lab.below(u64::from(SHARDS) + 1) as u16);
            Op::Move { shard, gid: gid() }
        }
        7 => Op::Query { num: Some(ConfigNum::new(lab.below(20))) },
        _ => Op::Query { num: None },
    }
}

async fn client(lab: ShardLab, case: FuzzCase, admin: Admin, stop: Rc<Cell<bool>>) -> Outcome {
    for _ in 0..case.operations {
        if stop.get() {
            break;
        }
        let op = random_op(&lab);
        lab.ask(admin, op).await;
        // Pause long enough to spread the few operations over the phase with faults.
        let mean = case.pause_ms.max(case.fault_phase_ms / (case.operations + 1));
        lab.sleep(pause(&lab, mean)).await;
    }
    Ok(())
}

async fn late_client(lab: ShardLab) -> Outcome {
    let admin = lab.admin();
    let op = random_op(&lab);
    lab.ask(admin, op).await;
    lab.query(admin, None).await.map(drop)
}

async fn script(lab: ShardLab, case: FuzzCase) -> Outcome {
    let stop = Rc::new(Cell::new(false));
    let admins: Vec<Admin> = (0..case.clients).map(|_| lab.admin()).collect();
    let tasks = admins
        .into_iter()
        .map(|admin| lab.spawn(client(lab.clone(), case.clone(), admin, Rc::clone(&stop))))
        .collect();
    run_phases(&lab, &case, &stop, tasks, || vec![lab.spawn(late_client(lab.clone()))]).await
}
