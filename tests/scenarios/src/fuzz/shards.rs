//! Fuzzing of a sharded store: clients share keys while groups join and leave and shards move.
//! After the faults, every key is written and read.

use super::FuzzCase;
use super::kv::{start_clients, use_all_keys};
use super::master::setup;
use super::phases::{pause, run_case, run_phases};
use harness::property::Rule;
use harness::run::{Options, Report};
use harness::shard_cluster::{Admin, ShardCluster, ShardImpl, ShardLab};
use harness::{Outcome, ensure};
use labrpc::{Fault, NodeId};
use shardkv::Phase;
use shardmaster::{Gid, Op, Reply, Shard};
use std::cell::Cell;
use std::rc::Rc;

/// The id of the first group. The other groups have the next ids.
const FIRST_GID: u64 = 100;

pub(super) fn run(store: ShardImpl, case: &FuzzCase, options: &Options) -> Report {
    let setup = setup(case, options);
    let cluster = |options: &Options| {
        ShardCluster::new(store, setup.clone(), case.seed, options.trace.clone())
    };
    run_case(case.subject, case, options, cluster, |lab| Box::pin(script(lab, case.clone(), store)))
}

/// Changes the configuration until told to stop. All groups may leave for a while, but a group
/// joins at the end.
async fn reconfigure(
    lab: ShardLab,
    store: ShardImpl,
    gids: Vec<u64>,
    admin: Admin,
    stop: Rc<Cell<bool>>,
) -> Outcome {
    let mean = 50 + lab.below(1_000);
    while !stop.get() {
        let gid = gids[lab.below(gids.len() as u64) as usize];
        match lab.below(6) {
            0 | 1 => {
                let reply = lab.ask(admin, Op::Leave { gids: vec![Gid::new(gid)] }).await;
                if store.refuses_other_servers() && matches!(reply, Reply::Made(_)) {
                    return_with_other_servers(&lab, admin, gid).await?;
                }
            }
            2 | 3 => join(&lab, admin, &[gid]).await,
            // Two groups can exchange shards in one configuration only if all groups leave, and
            // then several join at once.
            4 => {
                let present = lab.query(admin, None).await?.groups.into_keys().collect();
                lab.ask(admin, Op::Leave { gids: present }).await;
                let joining: Vec<u64> = gids.iter().copied().filter(|_| lab.chance(2, 3)).collect();
                join(&lab, admin, &joining).await;
            }
            _ => {
                let shard = Shard::new(lab.below(u64::from(lab.shards())) as u16);
                lab.ask(admin, Op::Move { shard, gid: Gid::new(gid) }).await;
            }
        }
        lab.sleep(pause(&lab, mean)).await;
    }
    join(&lab, admin, &[gids[lab.below(gids.len() as u64) as usize]]).await;
    Ok(())
}

/// Sometimes asks the master to add a group that has left, with servers that don't have its data.
async fn return_with_other_servers(lab: &ShardLab, admin: Admin, gid: u64) -> Outcome {
    if lab.chance(1, 3) {
        let mut servers = lab.group(gid);
        let replaced = lab.below(servers.len() as u64) as usize;
        servers[replaced] = NodeId::new(0); // a server of the master
        let reply = lab.ask(admin, Op::Join { groups: [(Gid::new(gid), servers)].into() }).await;
        ensure!(
            matches!(reply, Reply::Invalid(_)),
            Rule::InvalidRequest,
            "group {gid} has left, and joins with another server. The master's reply is {reply:?}"
        );
    }
    Ok(())
}

/// Until told to stop, restarts all servers of a group soon after it has received shards. At that
/// time, the previous owner deletes its copy.
async fn restart_receiver(lab: ShardLab, gid: u64, stop: Rc<Cell<bool>>) -> Outcome {
    let mut waited = false;
    while !stop.get() {
        if let Some(status) = lab.group_status(gid) {
            let waits = status.all(Phase::Awaited).next().is_some();
            if std::mem::replace(&mut waited, waits) && !waits {
                for node in lab.group(gid) {
                    lab.world(|world| Fault::Restart { node }.apply(world));
                }
            }
        }
        lab.sleep_ms(1 + lab.below(20)).await;
    }
    Ok(())
}

/// Asks the master to add these groups. The master refuses the whole request if one of the groups
/// has already joined.
async fn join(lab: &ShardLab, admin: Admin, gids: &[u64]) {
    let groups = gids.iter().map(|&gid| (Gid::new(gid), lab.group(gid))).collect();
    lab.ask(admin, Op::Join { groups }).await;
}

async fn script(lab: ShardLab, case: FuzzCase, store: ShardImpl) -> Outcome {
    let gids: Vec<u64> = (FIRST_GID..).take(case.groups).collect();
    lab.add_groups(gids.iter().copied());
    let stop = Rc::new(Cell::new(false));
    let clients = (0..case.clients).map(|_| lab.client()).collect();
    let admin = lab.admin();
    let mut tasks = start_clients(&lab, &case, clients, &stop);
    if case.restart_receivers {
        let restart = |gid: &u64| lab.spawn(restart_receiver(lab.clone(), *gid, Rc::clone(&stop)));
        tasks.extend(gids.iter().map(restart));
    }
    tasks.push(lab.spawn(reconfigure(lab.clone(), store, gids, admin, Rc::clone(&stop))));
    run_phases(&lab, &case, &stop, tasks, || use_all_keys(&lab, &case, ShardLab::client)).await
}
