//! Scripts that users run as tests, with `RaftLab::test` and its neighbours.

use harness::kv_cluster::{self, KvImpl, KvLab};
use harness::node::Node;
use harness::raft_cluster::{self, RaftImpl, RaftLab, Retry};
use harness::shard_cluster::{self, ShardImpl, ShardLab};
use harness::{Outcome, ensure};
use kvraft::kv::Op;
use labrpc::Trace;
use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::fs;
use std::panic::{UnwindSafe, catch_unwind};

/// Returns the message of a test that fails. Checks its page, and deletes it.
fn failure_of(test: impl FnOnce() + UnwindSafe) -> String {
    let message = catch_unwind(test).unwrap_err().downcast::<String>().unwrap();
    let (reason, page) = message.split_once("\nto see the run, open ").unwrap();
    assert!(fs::read_to_string(page).unwrap().contains("cargo test "));
    fs::remove_file(page).unwrap();
    reason.to_string()
}

/// Reads a value that no operation in the history has written.
async fn read_an_unrecorded_write(lab: KvLab) -> Outcome {
    let writer = lab.client();
    lab.world(|world| {
        world.poke(writer.id, |node, cx| {
            let Node::KvClerk(clerk) = node else { unreachable!() };
            clerk.start(cx, Op::Put { key: "x".into(), value: "1".into() });
        })
    });
    lab.sleep_ms(3_000).await;
    lab.check(lab.client(), "x", "1").await
}

#[test]
fn a_script_that_passes_still_needs_a_linearizable_history() {
    let (kv, setup) = (KvImpl::reference(), kv_cluster::Setup::new(3));
    let lab = KvLab::new(kv, setup.clone(), 4, Trace::off());
    assert_eq!(lab.run(read_an_unrecorded_write), Ok(()));
    let message = failure_of(|| KvLab::test(kv, &setup, 4..9, read_an_unrecorded_write));
    assert!(message.starts_with("seed 4 fails: linearizability: "), "{message}");
}

#[test]
fn a_group_that_was_not_added_is_named_with_the_seed() {
    let message = failure_of(|| {
        ShardLab::test(
            ShardImpl::reference(),
            &shard_cluster::Setup::new(),
            2..3,
            |lab| async move { lab.join(lab.admin(), &[7]).await.map(drop) },
        );
    });
    assert!(message.starts_with("seed 2 fails: panic: "), "{message}");
    assert!(message.contains("call `add_groups([7])` first"), "{message}");
}

#[test]
fn each_seed_gets_its_own_run() {
    let drawn = RefCell::new(BTreeSet::new());
    RaftLab::test(RaftImpl::reference(), &raft_cluster::Setup::new(1), 3..8, |lab| {
        drawn.borrow_mut().insert(lab.random_command());
        async { Ok(()) }
    });
    assert_eq!(drawn.borrow().len(), 5);
}

#[test]
#[should_panic(expected = "the seeds 3..3 are empty")]
fn a_test_needs_seeds() {
    RaftLab::test(RaftImpl::reference(), &raft_cluster::Setup::new(1), 3..3, |_| async { Ok(()) });
}

#[test]
#[should_panic(expected = "seed 0 fails, but not always")]
fn a_failure_that_does_not_repeat_still_fails_the_test() {
    let has_run = Cell::new(false);
    RaftLab::test(RaftImpl::reference(), &raft_cluster::Setup::new(1), 0..1, |_| {
        let is_repeated = has_run.replace(true);
        async move {
            ensure!(is_repeated, "script", "this is the first run");
            Ok(())
        }
    });
}

#[test]
fn a_minority_of_rafts_applies_nothing_until_the_partition_ends() {
    RaftLab::test(RaftImpl::reference(), &raft_cluster::Setup::new(5), 0..5, |lab| async move {
        lab.partition(&[vec![0, 1], vec![2, 3, 4]]);
        let index = lab.one("x", 3, Retry::Yes).await?;
        lab.sleep_ms(2_000).await;
        assert_eq!(lab.n_committed(index), 3);
        lab.heal();
        lab.one("y", 5, Retry::Yes).await.map(drop)
    });
}

#[test]
fn a_group_learns_nothing_from_the_master_until_the_partition_ends() {
    ShardLab::test(ShardImpl::reference(), &shard_cluster::Setup::new(), 0..5, |lab| async move {
        lab.add_groups([100]);
        lab.partition(&[lab.masters(), lab.group(100)]);
        let joined = lab.join(lab.admin(), &[100]).await?;
        let has_learned = || lab.group_status(100).unwrap().config.num == joined;
        assert!(!lab.poll(100, 3_000, has_learned).await);
        lab.heal();
        assert!(lab.poll(100, 3_000, has_learned).await);
        Ok(())
    });
}
