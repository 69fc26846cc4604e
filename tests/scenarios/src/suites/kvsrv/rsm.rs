//! Lab 4A since 2025: a replicated state machine, here a counter.

use crate::suites::scenarios;
use harness::kvsrv_cluster::{KvsrvCluster, KvsrvLab, Submitter};
use harness::property::{NoProgress, Rule, Unsafe};
use harness::script::Task;
use harness::{Outcome, ensure};
use kvsrv::{Submitted, WrongLeader};
use labrpc::NodeId;

scenarios! { "rsm" names_rsm, KvsrvCluster;
    basic_rsm: 3 reliable plain, 4 results ["TestBasic4A"]
        "ten increments return 1 to 10, all servers apply them, and a follower refuses one";
    concurrent_rsm: 3 reliable plain, 4 results ["TestConcurrent4A"]
        "fifty increments are submitted at once, and each gets its own result";
    leader_failure_rsm: 3 reliable plain, 4 results ["TestLeaderFailure4A"]
        "the others go on when the leader is cut off, and it catches up";
    leader_partition_rsm: 3 reliable plain, 8 results ["TestLeaderPartition4A"]
        "a hundred increments at a leader in a minority end with `WrongLeader` when it is deposed";
    restart_replay_rsm: 3 reliable plain, 4 results ["TestRestartReplay4A"]
        "all servers restart, and apply their logs again";
    shutdown_rsm: 3 reliable plain, 4 results ["TestShutdown4A"]
        "all servers crash while a hundred increments are open, and none gets a wrong result";
    restart_submit_rsm: 3 reliable plain, 4 results ["TestRestartSubmit4A"]
        "after each of several restarts, new increments don't get the results of replayed ones";
    snapshot_rsm: 3 reliable 1000, 4 results ["TestSnapshot4C"]
        "the log stays short, a follower catches up with a snapshot, and all restart from theirs";
}

/// Explains a count that is off. Lost and repeated increments fail other checks first.
const NO_RESULT: &str = "a leader hasn't returned the result of an increment in time";

/// Does increments one after the other, and fails unless they return the values after `from`.
async fn count(client: &mut Submitter, from: u64, increments: u64) -> Outcome {
    for expected in from + 1..=from + increments {
        let value = client.increment().await?;
        ensure!(
            value == expected,
            NoProgress::SubmitReturns,
            "increment {expected} returned {value}: {NO_RESULT}"
        );
    }
    Ok(())
}

/// Submits increments at a server at once, each from a client of its own.
fn submit_all(
    lab: &KvsrvLab,
    server: NodeId,
    increments: usize,
    timeout_ms: u64,
) -> Vec<Task<Outcome<Option<Submitted<u64>>>>> {
    let submit = |_| {
        let client = lab.submitter();
        lab.fork(|lab| lab.vital(async move { client.submit(server, timeout_ms).await }))
    };
    (0..increments).map(submit).collect()
}

/// Cuts the leader off from the other servers. Returns it, and them.
async fn cut_off_leader(lab: &KvsrvLab) -> Outcome<(NodeId, Vec<NodeId>)> {
    let mut others = lab.servers();
    let leader = lab.leader_of(&others).await?;
    others.retain(|server| *server != leader);
    lab.world(|world| world.partition(&[vec![leader], others.clone()]));
    Ok((leader, others))
}

async fn restart_all(lab: &KvsrvLab) {
    lab.shut_down(&lab.servers());
    lab.sleep_ms(1_000).await;
    lab.switch_on(&lab.servers());
}

async fn basic_rsm(lab: KvsrvLab) -> Outcome {
    let (mut client, servers) = (lab.submitter(), lab.servers());
    for before in 0..10 {
        count(&mut client, before, 1).await?;
        lab.check_counters(&servers).await?;
    }
    let leader = lab.leader_of(&servers).await?;
    let follower = if leader == servers[0] { servers[1] } else { servers[0] };
    let result = client.submit(follower, 500).await?;
    ensure!(
        result == Some(Err(WrongLeader)),
        NoProgress::SubmitReturns,
        "the follower {follower} must finish an operation with `WrongLeader`, but the result is {result:?}"
    );
    lab.check_disks()
}

async fn concurrent_rsm(lab: KvsrvLab) -> Outcome {
    let leader = lab.leader_of(&lab.servers()).await?;
    for task in submit_all(&lab, leader, 50, 2_000) {
        let result = task.await?;
        ensure!(
            matches!(result, Some(Ok(_))),
            NoProgress::SubmitReturns,
            "nothing has failed, but the result of an increment at the leader {leader} is {result:?}"
        );
    }
    let value = lab.check_counters(&lab.servers()).await?;
    ensure!(value == 50, Unsafe::ExactlyOnce, "the counter is {value} after 50 increments");
    Ok(())
}

async fn leader_failure_rsm(lab: KvsrvLab) -> Outcome {
    let mut client = lab.submitter();
    count(&mut client, 0, 1).await?;
    lab.check_counters(&lab.servers()).await?;
    let (_, others) = cut_off_leader(&lab).await?;
    count(&mut client, 1, 1).await?;
    lab.check_counters(&others).await?;
    lab.world(labrpc::World::heal);
    lab.check_counters(&lab.servers()).await.map(drop)
}

async fn leader_partition_rsm(lab: KvsrvLab) -> Outcome {
    let mut client = lab.submitter();
    count(&mut client, 0, 1).await?;
    let (leader, _) = cut_off_leader(&lab).await?;
    let open = submit_all(&lab, leader, 100, 60_000);
    // These take the indexes of some open increments. The other indexes stay empty.
    count(&mut client, 1, 3).await?;
    lab.sleep_ms(1_000).await;
    lab.world(labrpc::World::heal);
    for task in open {
        let result = lab.within(3, "an increment at a deposed leader", task).await??;
        ensure!(
            result == Some(Err(WrongLeader)),
            Rule::ExpectedReply,
            "an increment at the deposed leader {leader} must end with `WrongLeader`, not {result:?}"
        );
    }
    lab.check_counters(&lab.servers()).await.map(drop)
}

async fn restart_replay_rsm(lab: KvsrvLab) -> Outcome {
    let mut client = lab.submitter();
    count(&mut client, 0, 100).await?;
    restart_all(&lab).await;
    count(&mut client, 100, 1).await?;
    lab.check_counters(&lab.servers()).await.map(drop)
}

/// In the Go test, the goroutines of a killed server must end. Here a crash ends them, but their entries live on.
async fn shutdown_rsm(lab: KvsrvLab) -> Outcome {
    let leader = lab.leader_of(&lab.servers()).await?;
    let open = submit_all(&lab, leader, 100, 1_000);
    lab.sleep_between(5..30).await;
    restart_all(&lab).await;
    for task in open {
        task.await?;
    }
    let value = lab.submitter().increment().await?;
    ensure!(
        value <= 101,
        NoProgress::SubmitReturns,
        "the counter is {value} after 101 increments: {NO_RESULT}"
    );
    lab.check_counters(&lab.servers()).await.map(drop)
}

async fn restart_submit_rsm(lab: KvsrvLab) -> Outcome {
    // One of the three servers leads in two of the four lives.
    for life in 0..4 {
        let leader = lab.leader_of(&lab.servers()).await?;
        for task in submit_all(&lab, leader, 5, 1_000) {
            task.await?;
        }
        let value = lab.check_counters(&lab.servers()).await?;
        let expected = 5 * (life + 1);
        ensure!(
            value == expected,
            NoProgress::SubmitReturns,
            "the counter is {value} instead of {expected}: {NO_RESULT}"
        );
        restart_all(&lab).await;
    }
    Ok(())
}

async fn snapshot_rsm(lab: KvsrvLab) -> Outcome {
    let mut client = lab.submitter();
    count(&mut client, 0, 1).await?;
    cut_off_leader(&lab).await?;
    count(&mut client, 1, 200).await?;
    lab.world(labrpc::World::heal);
    lab.check_counters(&lab.servers()).await?;
    let installed = lab.simulation().cluster(0).snapshots_installed();
    let (log, snapshot) = lab.largest_on_disk();
    ensure!(snapshot > 0, Rule::SnapshotTaken, "no server has a snapshot after 200 increments");
    ensure!(
        log <= 2_000,
        Rule::StateSize,
        "a Raft state has {log} bytes, more than twice the limit"
    );
    lab.note_reached(installed > 0);
    restart_all(&lab).await;
    lab.submitter().increment().await?;
    lab.check_counters(&lab.servers()).await.map(drop)
}
