//! What the clients do during a search. Their history is checked for linearizability.

use super::Run;
use crate::suites::generic::token;
use harness::Outcome;
use harness::kv_cluster::{Client, KvLab, KvTestbed};
use harness::script::{Script, Task};
use harness::shard_cluster::ShardLab;
use labrpc::NodeId;
use shardkv::shard_of;
use shardmaster::{Gid, Op, Shard};
use std::rc::Rc;

const KEY: &str = "0";
const OPERATIONS: u64 = 6;
const PAUSE_MS: u64 = 350;

pub(crate) async fn kv(lab: KvLab, run: Rc<Run>) -> Outcome {
    let servers = lab.everyone().into_iter().map(|it| lab.id(it)).collect();
    let clients = [lab.client(), lab.client(), lab.client()];
    let tasks = share_key(&lab, clients).await;
    run.disturb(&lab, clients.map(|it| it.id).to_vec(), &[servers], tasks).await?;
    lab.get(clients[0], KEY).await;
    Ok(())
}

/// The key's shard moves away and back, and then its group leaves.
pub(crate) async fn shards(lab: ShardLab, run: Rc<Run>) -> Outcome {
    let (admin, shard) = (lab.admin(), shard_of(KEY, lab.shards().into()));
    lab.add_groups([100, 101]);
    lab.join(admin, &[100, 101]).await?;
    lab.give(admin, shard, 100).await?;
    let clients = [lab.client(), lab.client(), lab.client()];
    let mut tasks = share_key(&lab, clients).await;
    let [home, away] = [100, 101].map(Gid::new);
    let moves = [Op::Move { shard, gid: away }, Op::Move { shard, gid: home }];
    tasks.push(lab.fork(|lab| async move {
        for op in moves.into_iter().chain([Op::Leave { gids: vec![home] }]) {
            lab.ask(admin, op).await;
            lab.sleep_ms(900).await;
        }
        lab.get(lab.client(), KEY).await;
    }));
    let groups = [lab.group(100), lab.group(101)];
    run.disturb(&lab, clients.map(|it| it.id).to_vec(), &groups, tasks).await?;
    lab.get(clients[0], KEY).await;
    Ok(())
}

/// The first client only reads, so that it stays with a deposed leader. The others append.
async fn share_key<C: KvTestbed>(lab: &Script<C>, clients: [Client; 3]) -> Vec<Task<()>> {
    for client in clients {
        lab.get(client, KEY).await;
    }
    let mut tasks = Vec::new();
    for client in clients {
        let only_reads = tasks.is_empty();
        tasks.push(lab.fork(|lab| async move {
            for number in 0..OPERATIONS {
                if only_reads {
                    lab.get(client, KEY).await;
                } else {
                    lab.append(client, KEY, token(client.number, number)).await;
                }
                lab.sleep_ms(PAUSE_MS).await;
            }
        }));
    }
    tasks
}

/// One client only reads. Two others let a group each join, take a shard and leave.
pub(crate) async fn master(lab: ShardLab, run: Rc<Run>) -> Outcome {
    let admins = [lab.admin(), lab.admin(), lab.admin()];
    for admin in admins {
        lab.query(admin, None).await?;
    }
    let mut tasks = Vec::new();
    for admin in admins {
        let (only_reads, gid) = (tasks.is_empty(), Gid::new(admin.number));
        tasks.push(lab.fork(|lab| async move {
            for number in 0..OPERATIONS {
                let op = match number % 3 {
                    _ if only_reads => Op::Query { num: None },
                    0 => Op::Join { groups: [(gid, vec![NodeId::new(100)])].into() },
                    1 => Op::Move { shard: Shard::new(0), gid },
                    _ => Op::Leave { gids: vec![gid] },
                };
                lab.ask(admin, op).await;
                lab.sleep_ms(PAUSE_MS).await;
            }
        }));
    }
    run.disturb(&lab, admins.map(|it| it.id).to_vec(), &[lab.masters()], tasks).await?;
    lab.query(admins[0], None).await.map(drop)
}
