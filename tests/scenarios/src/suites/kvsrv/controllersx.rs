//! Beyond lab 5C since 2025: each request of a controller comes again, and replies are lost.

use super::moves::SMALL;
use super::sharded::{CHANGE, Sharded};
use crate::adversary::{one_run, service::moves::MOVES};
use crate::courier::Courier;
use crate::suites::background::set_links;
use crate::suites::scenarios;
use crate::suites::sessions::connect;
use crate::suites::sessions::target::{STOPPED, Source, Target};
use harness::Outcome;
use harness::kvsrv_cluster::{KvsrvCluster, KvsrvLab};
use kvsrv::shards::{Gid, all_shards};
use labrpc::{HeldMessage, NodeId};

scenarios! { "controllersx" names_controllersx, KvsrvCluster;
    old_requests_controllersx: 3 reliable 300, 1 results []
        "each request of a controller comes again after each later change, and after restarts";
    lost_replies_controllersx: 3 reliable 300, 1 results []
        "a controller's puts return `Maybe`; a clerk's put loses its reply, and finds its shard frozen";
    adversary_controllersx: 3 reliable 300, 2 results []
        "many short runs, in which the seed chooses the load and the faults"
        => one_run(MOVES);
}

/// How many requests of a change come again, at most. Six shards need eighteen.
const REPEATED: usize = 40;

/// Lets a group join or leave. Of the messages between the controller and these servers, only those
/// arrive that `passes` accepts.
async fn toggle(
    store: &mut Sharded,
    gid: Gid,
    servers: Vec<NodeId>,
    passes: &mut dyn FnMut(&HeldMessage) -> bool,
) -> Outcome {
    let lab = store.lab.clone();
    let (controller, next) = (lab.controller(), store.toggled(gid));
    let courier = Courier::between(&lab, &[vec![controller.id], servers]);
    let change = store.begin(controller, &next);
    let carry = || {
        let mut messages = courier.take();
        messages.retain(&mut *passes);
        courier.deliver(&messages);
        change.is_finished()
    };
    lab.poll(5, 15_000, carry).await;
    courier.release();
    lab.within(CHANGE, "a change of the configuration", change).await?;
    store.reached(next).await
}

async fn old_requests_controllersx(lab: KvsrvLab) -> Outcome {
    let mut store = Sharded::start(&lab, SMALL).await?;
    let second = lab.add_group();
    let groups = [lab.servers(), lab.group(second)];
    let leaders =
        [Target::leader(&lab, &groups[0]).await?, Target::leader(&lab, &groups[1]).await?];
    let mut old = Vec::new();
    for _ in 0..3 {
        let limit = old.len() + REPEATED;
        let mut keep = |message: &HeldMessage| {
            if old.len() < limit && leaders.iter().any(|it| it.id == message.receiver()) {
                old.push(message.clone());
            }
            true
        };
        toggle(&mut store, second, groups.concat(), &mut keep).await?;
        for source in [Source::Log, Source::Restart] {
            // These writes also make the groups take snapshots.
            store.write_keys().await?;
            for leader in &leaders {
                leader.lead(source).await?;
            }
            for request in &old {
                lab.deliver_held(request);
                lab.sleep_ms(10).await;
            }
            store.check_keys().await?;
        }
    }
    lab.check_owners(&store.config).await
}

async fn lost_replies_controllersx(lab: KvsrvLab) -> Outcome {
    let mut store = Sharded::start(&lab, SMALL).await?;
    let (second, configs) = (lab.add_group(), lab.single());
    // The first reply to each call is lost.
    let mut is_lost = false;
    let mut passes = |message: &HeldMessage| {
        is_lost ^= message.sender() == configs;
        message.sender() != configs || !is_lost
    };
    toggle(&mut store, second, vec![configs], &mut passes).await?;

    let next = store.toggled(second);
    let moving = all_shards().find(|&it| store.config.owner(it) == second);
    let key = KvsrvLab::key_in(moving.expect("the group has shards"), 1);
    // These reads tell the clerk the leaders of both groups.
    let writer = lab.client();
    store.read(&writer, |_| true).await?;
    let (id, written) = (writer.id, key.clone());
    lab.world(|world| world.set_drift(id, STOPPED));
    set_links(&lab, &lab.group(second), &[id], false);
    let put = lab.spawn(async move { writer.write(&written, "x", 0).await });
    lab.sleep_ms(200).await;

    // The clerk tries again while the shard is frozen, and can't be installed.
    let controller = lab.controller();
    let ids = [controller.id];
    connect(&lab, &ids, &lab.servers(), false);
    let change = store.begin(controller, &next);
    lab.sleep_ms(500).await;
    set_links(&lab, &lab.group(second), &[id], true);
    lab.world(|world| world.set_drift(id, 0));
    lab.sleep_ms(1_500).await;
    connect(&lab, &ids, &lab.servers(), true);
    lab.within(CHANGE, "a change of the configuration", change).await?;
    store.reached(next).await?;
    lab.within(CHANGE, "a put whose shard has moved", put).await??;
    store.client.check(&key, "x", 1).await?;
    let third = lab.add_group();
    lab.leader_of(&lab.group(third)).await?;
    for passing in 1..=3 {
        overtake(&mut store, [second, third], passing).await?;
    }
    Ok(())
}

/// A controller loses the configurations after its first requests, and a rival claims the next
/// number meanwhile. So its own claim returns `Maybe`, although it has lost.
async fn overtake(store: &mut Sharded, gids: [Gid; 2], passing: u64) -> Outcome {
    let lab = store.lab.clone();
    let (slow, rival, configs) = (lab.controller(), lab.controller(), lab.single());
    let (slow_id, rival_id) = (slow.id, rival.id);
    let servers: Vec<_> = lab.gids().into_iter().flat_map(|gid| lab.group(gid)).collect();
    let first = store.begin(slow, &store.toggled(gids[0]));
    let sent = |from, to| lab.simulation().world().links().sent(from, to);
    lab.poll(1, 500, || sent(configs, slow_id) >= passing).await;
    set_links(&lab, &[slow_id], &[configs], false);
    let second = store.begin(rival, &store.toggled(gids[1]));
    // The rival moves shards, but can't publish its configuration before the other has gone on.
    lab.poll(1, 500, || servers.iter().any(|&server| sent(rival_id, server) > 0)).await;
    set_links(&lab, &[rival_id], &[configs], false);
    lab.sleep_ms(500).await;
    set_links(&lab, &[slow_id], &[configs], true);
    lab.poll(50, 3_000, || first.is_finished()).await;
    set_links(&lab, &[rival_id], &[configs], true);
    for change in [first, second] {
        lab.within(CHANGE, "one of two changes", change).await?;
    }
    store.config = lab.controller().query().await?;
    lab.check_owners(&store.config).await?;
    store.check_keys().await
}
