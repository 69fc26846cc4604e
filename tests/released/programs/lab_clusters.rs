//! The labs' test clusters, clerks and macros of 0.6.0. The private functions are only
//! type-checked.

use lab::harness::kv_cluster::{self, KvImpl, KvLab};
use lab::harness::raft_cluster::{self, RaftImpl, RaftLab, Retry};
use lab::harness::shard_cluster::{self, ShardImpl, ShardLab};
use lab::kvraft::rsm::{ClientId, ClientMessage};
use lab::labrpc::{Context, NodeId};
use lab::raft::Raft;
use lab::shardmaster::{self, ConfigNum, Gid, Op, Reply, Shard};
use std::process::ExitCode;

pub fn a_raft_is_partitioned() {
    let raft = RaftImpl::reference();
    RaftLab::test(raft, &raft_cluster::Setup::new(5), 0..1, |lab| async move {
        lab.partition(&[vec![0, 1], vec![2, 3, 4]]);
        let index = lab.one("x = 1", 3, Retry::Yes).await?;
        assert_eq!(lab.n_committed(index), 3);
        lab.heal();
        Ok(())
    });
}

pub fn a_store_loses_its_leader() {
    KvLab::test(KvImpl::reference(), &kv_cluster::Setup::new(3), 0..1, |lab| async move {
        let clerk = lab.client();
        lab.put(clerk, "x", "a").await;
        lab.crash(lab.wait_for_leader().await?);
        lab.append(clerk, "x", "b").await;
        assert_eq!(lab.get(clerk, "x").await, "ab");
        Ok(())
    });
}

pub fn shards_move() {
    ShardLab::test(ShardImpl::reference(), &shard_cluster::Setup::new(), 0..1, |lab| async move {
        lab.add_groups([100, 101]);
        let (admin, clerk) = (lab.admin(), lab.client());
        lab.join(admin, &[100]).await?;
        lab.put(clerk, "x", "a").await;
        let masters = lab.masters();
        lab.partition(&[masters[..1].to_vec(), masters[1..].to_vec()]);
        lab.join(admin, &[101]).await?;
        lab.heal();
        lab.leave(admin, &[100]).await?;
        assert_eq!(lab.get(clerk, "x").await, "a");
        Ok(())
    });
}

fn the_clerk_of_the_master(cx: &mut Context<'_, ClientMessage<Op, Reply>>, nodes: Vec<NodeId>) {
    let mut clerk = shardmaster::Clerk::new(ClientId::random(cx.rng), nodes.clone());
    let gid = Gid::new(100);
    clerk.join(cx, [(gid, nodes)]);
    clerk.move_shard(cx, Shard::new(0), gid);
    clerk.leave(cx, [gid]);
    clerk.query(cx, Some(ConfigNum::new(1)));
    clerk.on_wakeup(cx);
    let _: (bool, Option<&Reply>) = (clerk.is_busy(), clerk.reply());
}

fn the_clerks_of_the_stores(
    cx: &mut Context<'_, shardkv::Message<lab::raft::Message>>,
    sharded: &mut shardkv::Clerk,
    single: &lab::kvraft::Clerk,
) {
    sharded.put(cx, "x", "a");
    sharded.append(cx, "x", "b");
    sharded.get(cx, "x");
    assert_eq!(sharded.reply(), single.reply());
}

fn lines_in_tests() {
    lab::master_tests_4ax!(crate::student::MyLabs);
}

fn main_of_lab_2() -> ExitCode {
    lab::main(&lab::raft_catalogue!(Raft))
}

fn main_of_a_cluster<L: lab::Lab4B>() -> ExitCode {
    lab::cluster::main_sharded::<L>()
}
