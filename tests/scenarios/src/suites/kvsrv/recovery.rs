//! Lab 5B since 2025: a controller waits for groups that are down, and completes the change of one that has failed.

use super::moves::SMALL;
use super::sharded::{CHANGE, LARGE, Sharded};
use crate::suites::background::{outlast, prevent_leaders};
use crate::suites::scenarios;
use harness::kvsrv_cluster::{KvsrvCluster, KvsrvLab};
use harness::property::Rule;
use harness::{Outcome, ensure};
use kvsrv::shards::{FIRST_GROUP, all_shards};

scenarios! { "recovery" names_recovery, KvsrvCluster;
    join_leave_recovery: 3 reliable 300, 5 results ["TestJoinLeave5B"]
        "a change waits for as long as the old or the new owner is down or has no leader, and ends when that is back; then a controller crashes";
    recover_controller_recovery: 3 reliable 300, 10 results ["TestRecoverCtrler5B"]
        "five times, a controller crashes in the middle of a change, and a new one completes it";
}

async fn join_leave_recovery(lab: KvsrvLab) -> Outcome {
    let mut store = Sharded::start(&lab, SMALL).await?;
    let second = lab.add_group();
    let (first, is_off) = (FIRST_GROUP, [true, true, false, false]);
    let changes = [(second, first), (first, second), (first, second), (second, first)];
    for ((changing, down), is_off) in changes.into_iter().zip(is_off) {
        let (next, servers) = (store.toggled(changing), lab.group(down));
        if is_off {
            lab.shut_down(&servers);
        } else {
            prevent_leaders(&lab, &servers);
        }
        let controller = lab.controller();
        let (id, change) = (controller.id, store.begin(controller, &next));
        let reads = store.read(&lab.client(), |shard| store.config.owner(shard) == down);
        outlast(&lab, id).await;
        ensure!(
            !change.is_finished(),
            Rule::CompleteChange,
            "`change_to` has returned while {down} {}; it must try until the change is complete",
            if is_off { "was down" } else { "had no leader" }
        );
        store.reached(store.config.clone()).await?;
        if !next.groups.contains_key(&changing) {
            let leaving = all_shards().filter(|it| store.config.owner(*it) == changing);
            lab.check_frozen(changing, &leaving.collect::<Vec<_>>()).await?;
        }
        lab.world(labrpc::World::heal);
        lab.switch_on(&servers);
        lab.within(CHANGE, "a get of each key of a group that is back", reads).await??;
        lab.within(CHANGE, "a change of the configuration", change).await?;
        store.reached(next).await?;
    }
    // Without this, a controller that can't recover would get points in this part.
    let next = store.toggled(second);
    lab.shut_down(&[store.interrupt(&next).await?.id]);
    store.recover(next).await?;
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
