//! The random controllers of the lab `moves`.

use super::spawn;
use crate::fuzz::phases::pause;
use crate::random::pick;
use crate::suites::kvsrv::sharded::try_change;
use harness::Outcome;
use harness::kvsrv_cluster::KvsrvLab;
use harness::script::Task;
use kvsrv::shards::{Config, Gid};
use labrpc::NodeId;
use std::cell::Cell;
use std::rc::Rc;

/// The largest number of controllers that run at once.
const MAX_CONTROLLERS: usize = 4;

/// Starts controllers until told to stop, without waiting for them. Some crash, and the messages of some are held back. Then
/// lets a last one recover, and checks the groups.
pub(crate) async fn control(
    lab: KvsrvLab,
    is_ready: Rc<Cell<bool>>,
    stop: Rc<Cell<bool>>,
) -> Outcome {
    lab.controller().init(Config::first(lab.servers())).await;
    is_ready.set(true);
    let early = lab.client();
    let early = lab.spawn(async move { early.version("k0").await.map(|_| early) });
    let (gids, mean_ms, mut alive) = (lab.gids(), 30 + lab.below(600), Vec::new());
    let mut receivers: Vec<NodeId> = gids.iter().flat_map(|gid| lab.group(*gid)).collect();
    receivers.push(lab.single());
    while !stop.get() {
        alive.retain(|task: &Task<Outcome>| !task.is_finished());
        if alive.len() >= MAX_CONTROLLERS {
            lab.sleep_ms(20).await;
            continue;
        }
        let (controller, gid) = (lab.controller(), lab.rng(|rng| pick(rng, &gids)));
        let (id, own) = (controller.id, lab.clone());
        let task = spawn(&lab, async move { try_change(&own, controller, gid).await });
        lab.sleep(pause(&lab, mean_ms)).await;
        match lab.below(4) {
            _ if stop.get() => alive.push(task),
            // After a mere crash, it would be restarted when the faults end.
            0 => lab.world(|world| world.lose_disk(id)),
            1 => {
                lab.world(|world| receivers.iter().for_each(|&to| world.clog(id, to)));
                let (receivers, delay) = (receivers.clone(), pause(&lab, 4 * mean_ms));
                lab.fork(|lab| async move {
                    lab.sleep(delay).await;
                    lab.world(|world| receivers.iter().for_each(|&to| world.unclog(id, to)));
                });
                alive.push(task);
            }
            _ => alive.push(task),
        }
    }
    // A controller that has lost may wait until the winner's change is complete.
    lab.controller().recover().await;
    for task in alive {
        task.await?;
    }
    let mut last = lab.controller();
    last.recover().await;
    let config = last.query().await?;
    lab.check_owners(&config).await?;
    // This client may remember a group that has left.
    let early = early.await?;
    let has_left = |gid: &&Gid| !config.groups.contains_key(gid);
    gids.iter().filter(has_left).for_each(|gid| lab.shut_down(&lab.group(*gid)));
    early.version("k0").await.map(drop)
}
