//! Lab 5A since 2025: a controller moves shards between groups.

use super::sharded::{CHANGE, LARGE, Sharded};
use crate::suites::scenarios;
use harness::kvsrv_cluster::{KvsrvCluster, KvsrvLab};
use harness::property::Rule;
use harness::{Outcome, ensure};
use kvsrv::shards::{Config, FIRST_GROUP, Gid, SHARDS, all_shards};
use kvsrv::{Op, Reply};

scenarios! { "moves" names_moves, KvsrvCluster;
    config_moves: 3 reliable 300 ["TestBasic"]
        "configurations are balanced after groups join and leave; this code is given";
    init_query_moves: 3 reliable 300, 2 results ["TestInitQuery5A"]
        "a query returns the first configuration";
    static_one_group_moves: 3 reliable 300, 4 results ["TestStaticOneShardGroup5A"]
        "one group serves all keys, also after its leader has crashed";
    join_basic_moves: 3 reliable 300, 5 results ["TestJoinBasic5A"]
        "after a second group has joined, each group serves its own shards and no others";
    delete_basic_moves: 3 reliable 10000, 4 speed ["TestDeleteBasic5A"]
        "a group deletes the shards that it has handed over";
    join_leave_basic_moves: 3 reliable 300, 5 results ["TestJoinLeaveBasic5A"]
        "the first group leaves, is switched off, and joins again";
    many_join_leave_moves: 3 reliable 300, 4 results ["TestManyJoinLeaveReliable5A"]
        "eight groups join and leave, one after the other" => join_and_leave(8, 0);
    many_join_leave_unreliable_moves: 3 unreliable 300, 4 results
        ["TestManyJoinLeaveUnreliable5A"]
        "four groups join and leave, over a network that loses requests and replies"
        => join_and_leave(4, 0);
    shutdown_moves: 3 reliable 300, 5 results ["TestShutdown5A"]
        "three groups restart together, and still have their shards and no others";
    progress_shutdown_moves: 3 reliable 300, 3 speed ["TestProgressShutdown5A"]
        "while two groups are down, the others serve their shards at once";
    progress_join_moves: 3 reliable 300, 4 speed ["TestProgressJoin5A"]
        "while some shards move, the groups serve the others at once, and refuse gets and puts of frozen ones";
    one_clerk_moves: 3 reliable 300, 4 results ["TestOneConcurrentClerkReliable5A"]
        "a client puts and gets while three groups join and leave" => join_and_leave(3, 1);
    many_clerks_moves: 3 reliable 300, 5 results ["TestManyConcurrentClerkReliable5A"]
        "ten clients put and get while three groups join and leave" => join_and_leave(3, 10);
    one_clerk_unreliable_moves: 3 unreliable 300, 5 results ["TestOneConcurrentClerkUnreliable5A"]
        "a put whose reply is lost is repeated at the shard's next owner, and returns `Maybe` there";
    many_clerks_unreliable_moves: 3 unreliable 300, 6 results
        ["TestManyConcurrentClerkUnreliable5A"]
        "ten clients and two groups that join and leave, over a network that loses requests and replies"
        => join_and_leave(2, 10);
}

/// The size of most values.
pub(super) const SMALL: usize = 20;

#[allow(clippy::unused_async, reason = "each script is async")]
async fn config_moves(lab: KvsrvLab) -> Outcome {
    let mut config = Config::first(lab.servers());
    for gid in [2, 3, 4, 5, 1, 3, 2].map(Gid::new) {
        let is_member = config.groups.contains_key(&gid);
        let next = if is_member { config.without(gid) } else { config.with(gid, lab.servers()) };
        let share = |gid| next.shards.iter().filter(|owner| *owner == gid).count();
        let least = SHARDS / next.groups.len();
        ensure!(
            next.groups.keys().all(|gid| (least..=least + 1).contains(&share(gid))),
            Rule::Balance,
            "\"{next}\" isn't balanced"
        );
        let stays = |it| config.owner(it) == next.owner(it);
        ensure!(
            all_shards().all(|it| stays(it) || [config.owner(it), next.owner(it)].contains(&gid)),
            Rule::FewestMoves,
            "from \"{config}\" to \"{next}\", a shard moves between groups that stay"
        );
        config = next;
    }
    Ok(())
}

async fn init_query_moves(lab: KvsrvLab) -> Outcome {
    let mut servers = lab.servers();
    lab.rng(|rng| rng.shuffle(&mut servers));
    lab.controller().init(Config::first(servers)).await;
    // It checks that the configuration is the one that was given.
    lab.controller().query().await.map(drop)
}

async fn static_one_group_moves(lab: KvsrvLab) -> Outcome {
    let store = Sharded::start(&lab, SMALL).await?;
    super::load::check_replies(&store.client).await?;
    super::load::check_repeated_puts(&lab, &lab.servers()).await?;
    lab.shut_down(&[lab.leader_of(&lab.servers()).await?]);
    store.check_keys().await
}

async fn join_basic_moves(lab: KvsrvLab) -> Outcome {
    let mut store = Sharded::start(&lab, SMALL).await?;
    store.join(1).await?;
    lab.check_owners(&store.config).await?;
    for gid in lab.gids() {
        store.check_shutdown(gid).await?;
    }
    store.check_keys().await
}

async fn delete_basic_moves(lab: KvsrvLab) -> Outcome {
    let mut store = Sharded::start(&lab, LARGE).await?;
    let before = store.size().await;
    store.join(1).await?;
    store.check_keys().await?;
    store.check_size(before).await?;
    lab.check_disks()
}

async fn join_leave_basic_moves(lab: KvsrvLab) -> Outcome {
    let mut store = Sharded::start(&lab, SMALL).await?;
    let second = store.join(1).await?[0];
    store.check_shutdown(FIRST_GROUP).await?;
    // The script's client still has the first configuration, whose only group doesn't answer.
    store.leave(FIRST_GROUP).await?;
    store.check_keys().await?;
    store.write_keys().await?;
    lab.switch_on(&lab.servers());
    store.toggle(FIRST_GROUP).await?;
    store.check_keys().await?;
    store.check_shutdown(second).await?;
    lab.check_owners(&store.config).await
}

async fn join_and_leave(lab: KvsrvLab, groups: usize, clients: usize) -> Outcome {
    let mut store = Sharded::start(&lab, SMALL).await?;
    let (is_alone, clients) = (clients == 0, store.competitors(clients));
    let gids = store.join(groups).await?;
    store.check_keys().await?;
    if is_alone {
        store.check_shutdown(gids[0]).await?;
    }
    for gid in gids {
        store.leave(gid).await?;
    }
    clients.stop(&lab).await?;
    store.check_keys().await?;
    lab.check_disks()
}

async fn shutdown_moves(lab: KvsrvLab) -> Outcome {
    let mut store = Sharded::start(&lab, SMALL).await?;
    store.join(2).await?;
    // The groups take snapshots after the moves.
    for _ in 0..3 {
        store.write_keys().await?;
    }
    lab.gids().into_iter().for_each(|gid| lab.switch_on(&lab.group(gid)));
    store.check_keys().await?;
    lab.check_owners(&store.config).await?;
    lab.check_disks()
}

async fn progress_shutdown_moves(lab: KvsrvLab) -> Outcome {
    let mut store = Sharded::start(&lab, SMALL).await?;
    let down = store.join(3).await?[..2].to_vec();
    // The script's client keeps its old configuration.
    lab.check_owners(&store.config).await?;
    lab.shut_down(&[lab.group(down[0]), lab.group(down[1])].concat());
    let reads = store.read(&store.client, |shard| !down.contains(&store.config.owner(shard)));
    lab.within(2, "a get of each key of the groups that are up", reads).await?
}

/// The Go test counts gets during quick changes. Here a change lasts until the reads are done.
async fn progress_join_moves(lab: KvsrvLab) -> Outcome {
    let mut store = Sharded::start(&lab, SMALL).await?;
    store.join(1).await?;
    let third = lab.add_group();
    for _ in ["join", "leave"] {
        let next = store.toggled(third);
        lab.shut_down(&lab.group(third));
        let change = store.begin(lab.controller(), &next);
        lab.sleep_ms(500).await;
        let reads = store.read(&store.client, |it| store.config.owner(it) == next.owner(it));
        lab.within(2, "a get of each key that doesn't move", reads).await??;
        let moves = |it: &_| store.config.owner(*it) == FIRST_GROUP && next.owner(*it) == third;
        let leaving: Vec<_> = all_shards().filter(moves).collect();
        if !leaving.is_empty() {
            lab.check_frozen(FIRST_GROUP, &leaving).await?;
        }
        lab.switch_on(&lab.group(third));
        lab.within(CHANGE, "a change of the configuration", change).await?;
        store.reached(next).await?;
    }
    store.check_keys().await
}

/// In the Go test, this happens only by chance.
async fn one_clerk_unreliable_moves(lab: KvsrvLab) -> Outcome {
    let mut store = Sharded::start(&lab, SMALL).await?;
    let second = lab.add_group();
    let next = store.toggled(second);
    let moving = all_shards().find(|&it| next.owner(it) == second).expect("the group gets shards");
    let (key, writer) = (KvsrvLab::key_in(moving, 2), lab.client());
    let servers = lab.servers();
    lab.world(|world| servers.iter().for_each(|&server| world.cut(server, writer.id)));
    let (put, id) = (Op::put(&key, "x", 0), writer.id);
    let put = lab.spawn(async move { writer.expect(put, Reply::Maybe).await });
    while store.client.version(&key).await? == 0 {}
    let client = store.competitors(1);
    store.toggle(second).await?;
    lab.world(|world| servers.iter().for_each(|&server| world.mend(server, id)));
    lab.within(CHANGE, "a put whose shard has moved", put).await??;
    store.leave(second).await?;
    client.stop(&lab).await?;
    store.client.check(&key, "x", 1).await?;
    store.check_keys().await
}
