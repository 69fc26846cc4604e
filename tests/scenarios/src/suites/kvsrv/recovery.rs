//! Lab 5B since 2025: a controller waits for groups that are down, and completes the change of one that has failed.

use super::moves::SMALL;
use super::sharded::{CHANGE, LARGE, Sharded};
use crate::suites::scenarios;
use harness::kvsrv_cluster::{KvsrvCluster, KvsrvLab};
use harness::{Outcome, ensure};
use kvsrv::shards::FIRST_GROUP;

scenarios! { "recovery" names_recovery, KvsrvCluster;
    join_leave_recovery: 3 reliable 300, 5 results ["TestJoinLeave5B"]
        "a change waits while the old or the new owner is down, and ends when that is back";
    recover_controller_recovery: 3 reliable 300, 10 results ["TestRecoverCtrler5B"]
        "five times, a controller crashes in the middle of a change, and a new one completes it";
}

async fn join_leave_recovery(lab: KvsrvLab) -> Outcome {
    let mut store = Sharded::start(&lab, SMALL).await?;
    let second = lab.add_group();
    for (changing, down) in [(second, FIRST_GROUP), (FIRST_GROUP, second)] {
        let next = store.toggled(changing);
        lab.shut_down(&lab.group(down));
        let change = store.begin(lab.controller(), &next);
        lab.sleep_ms(2_000).await;
        ensure!(
            !change.is_finished(),
            "configurations",
            "a change has ended while {down} was down"
        );
        store.reached(store.config.clone()).await?;
        lab.switch_on(&lab.group(down));
        lab.within(CHANGE, "a change of the configuration", change).await?;
        store.reached(next).await?;
    }
    store.check_keys().await
}

async fn recover_controller_recovery(lab: KvsrvLab) -> Outcome {
    let mut store = Sharded::start(&lab, LARGE).await?;
    let second = lab.add_group();
    let size = store.size().await;
    for _ in 0..5 {
        lab.leader_of(&lab.group(second)).await?;
        let next = store.toggled(second);
        lab.shut_down(&[store.interrupt(&next).await?.id]);
        // It must remember which of its shards are frozen.
        lab.switch_on(&lab.servers());
        store.recover(next).await?;
        store.check_keys().await?;
        store.check_size(size).await?;
    }
    // Without a change in progress, there is nothing to do.
    store.recover(store.config.clone()).await?;
    lab.check_owners(&store.config).await
}
