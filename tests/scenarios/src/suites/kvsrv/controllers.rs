//! Lab 5C since 2025: several controllers at once.

use super::moves::SMALL;
use super::sharded::{CHANGE, Sharded, try_change};
use crate::suites::scenarios;
use harness::kvsrv_cluster::{KvsrvCluster, KvsrvLab};
use harness::property::NoProgress;
use harness::{Outcome, ensure};

scenarios! { "controllers" names_controllers, KvsrvCluster;
    concurrent_controllers: 3 reliable 300, 3 results ["TestConcurrentReliable5C"]
        "four controllers try different changes at the same time" => concurrent(3);
    concurrent_unreliable_controllers: 3 unreliable 300, 3 results
        ["TestAcquireLockConcurrentUnreliable5C"]
        "four controllers, over a network that loses requests and replies" => concurrent(2);
    partition_join_controllers: 3 reliable 300, 3 results ["TestPartitionControllerJoin5C"]
        "a controller that was cut off gives up, although the group that it waits for is gone";
    partition_recovery_controllers: 3 reliable 300, 3 results
        ["TestPartitionRecoveryReliableNoClerk5C"]
        "the requests of a stalled controller arrive after its shards have moved on, and change nothing"
        => overtaken(6, 0);
    partition_recovery_unreliable_controllers: 3 unreliable 300, 3 results
        ["TestPartitionRecoveryUnreliableNoClerk5C"]
        "stalled controllers, over a network that loses requests and replies" => overtaken(1, 0);
    partition_recovery_clerks_controllers: 3 reliable 300, 3 results
        ["TestPartitionRecoveryReliableClerks5C"]
        "stalled controllers, while five clients put and get" => overtaken(2, 5);
    partition_recovery_unreliable_clerks_controllers: 3 unreliable 300, 3 results
        ["TestPartitionRecoveryUnreliableClerks5C"]
        "stalled controllers and five clients, over a network that loses requests and replies"
        => overtaken(1, 5);
}

async fn concurrent(lab: KvsrvLab, rounds: u64) -> Outcome {
    let mut store = Sharded::start(&lab, SMALL).await?;
    let gids = [(); 4].map(|()| lab.add_group());
    for _ in 0..rounds {
        let tasks = gids.map(|gid| {
            lab.fork(|lab| async move {
                lab.sleep_between(0..20).await;
                try_change(&lab, lab.controller(), gid).await
            })
        });
        for task in tasks {
            lab.within(CHANGE, "one of four changes", task).await??;
        }
        // The controller that has won has returned, so its change is complete.
        let config = lab.controller().query().await?;
        ensure!(
            config.num > store.config.num,
            NoProgress::Progress,
            "none of four controllers has won"
        );
        store.config = config;
        store.check_keys().await?;
    }
    lab.check_owners(&store.config).await
}

async fn partition_join_controllers(lab: KvsrvLab) -> Outcome {
    let mut store = Sharded::start(&lab, SMALL).await?;
    let second = lab.add_group();
    let next = store.toggled(second);
    lab.shut_down(&lab.group(second));
    let old = store.interrupt(&next).await?;
    lab.switch_on(&lab.group(second));
    store.recover(next).await?;
    store.leave(second).await?;
    old.resume(&lab).await?;
    store.reached(store.config.clone()).await?;
    store.check_keys().await
}

/// In each round, a controller stalls in the middle of a change. Another completes the change, the shards
/// move back and forth up to two times, and then it goes on.
async fn overtaken(lab: KvsrvLab, rounds: u64, clients: usize) -> Outcome {
    let mut store = Sharded::start(&lab, SMALL).await?;
    let (second, clients) = (lab.add_group(), store.competitors(clients));
    lab.leader_of(&lab.group(second)).await?;
    let first = lab.below(3);
    for round in 0..rounds {
        let next = store.toggled(second);
        let old = store.interrupt(&next).await?;
        store.recover(next).await?;
        for _ in 0..(first + round) % 3 {
            store.toggle(second).await?;
        }
        store.write_keys().await?;
        old.resume(&lab).await?;
        lab.sleep_ms(200).await;
        store.reached(store.config.clone()).await?;
        store.check_keys().await?;
    }
    clients.stop(&lab).await?;
    lab.check_owners(&store.config).await
}
