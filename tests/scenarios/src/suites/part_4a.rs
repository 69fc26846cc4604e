//! Lab 4A: the shard master.

use super::background::{concurrently, outlast, prevent_leaders};
use super::scenarios;
use harness::kv_cluster::ELECTION_MS;
use harness::property::{NoProgress, Rule, Unsafe};
use harness::shard_cluster::{Admin, ShardCluster, ShardLab, fewest_moves};
use harness::{Outcome, ensure, fail};
use labrpc::NodeId;
use shardmaster::{Config, ConfigNum, Gid, Op, Reply, Shard};
use std::collections::{BTreeMap, BTreeSet};

scenarios! { "4a" names_4a, ShardCluster;
    basic_4a: 3 reliable plain, 5 results ["TestBasic" TestBasic4A]
        "joins, leaves, moves, invalid requests, and queries of past configurations";
    multi_4a: 3 reliable plain, 5 results ["TestMulti" TestMulti4A]
        "several groups join or leave in one request; all servers agree on the configuration";
    minimal_again_4a: 3 reliable plain, 4 results [TestMinimalAgain]
        "a join and a leave move as few shards as possible";
}

/// Returns node ids. The nodes needn't exist: a master only stores their ids.
fn servers(numbers: &[u16]) -> Vec<NodeId> {
    numbers.iter().map(|&number| NodeId::new(number)).collect()
}

fn groups(of: &[(u64, &[u16])]) -> BTreeMap<Gid, Vec<NodeId>> {
    of.iter().map(|(gid, numbers)| (Gid::new(*gid), servers(numbers))).collect()
}

async fn join(lab: &ShardLab, admin: Admin, of: &[(u64, &[u16])]) -> Outcome<ConfigNum> {
    lab.change(admin, Op::Join { groups: groups(of) }).await
}

/// Checks the latest configuration (`check` in the Go suite): it has exactly these groups, each
/// shard belongs to one of them, and the numbers of shards of any two groups differ by at most one.
async fn check(lab: &ShardLab, admin: Admin, gids: &[u64]) -> Outcome<Config> {
    let config = lab.query(admin, None).await?;
    let expected: BTreeSet<Gid> = gids.iter().map(|&gid| Gid::new(gid)).collect();
    let there: BTreeSet<Gid> = config.groups.keys().copied().collect();
    ensure!(there == expected, Unsafe::Groups, "the groups are {there:?}, not {expected:?}");
    for shard in config.all_shards() {
        let owner = config.owner(shard);
        ensure!(
            owner.map_or(gids.is_empty(), |gid| expected.contains(&gid)),
            Rule::ShardsAssigned,
            "{shard} belongs to {owner:?} in {config:?}"
        );
    }
    check_balance(&config)?;
    Ok(config)
}

/// Checks that the numbers of shards of any two groups differ by at most one.
pub(super) fn check_balance(config: &Config) -> Outcome {
    let loads = || config.groups.keys().map(|&gid| config.shards_of(gid).count());
    let (least, most) = (loads().min().unwrap_or_default(), loads().max().unwrap_or_default());
    ensure!(
        most <= least + 1,
        Rule::Balance,
        "groups have from {least} to {most} shards in {config:?}"
    );
    Ok(())
}

fn has_servers(config: &Config, gid: u64, numbers: &[u16]) -> Outcome {
    let there = config.groups.get(&Gid::new(gid));
    ensure!(
        there == Some(&servers(numbers)),
        Unsafe::Servers,
        "group {gid} has {there:?}, not {:?}",
        servers(numbers)
    );
    Ok(())
}

/// Checks that as few shards as possible have moved, and none between two groups that stayed.
fn check_minimal(before: &Config, after: &Config) -> Outcome {
    for shard in before.all_shards() {
        let (from, to) = (before.owner(shard), after.owner(shard));
        let stays = |gid: Option<Gid>| {
            gid.is_some_and(|gid| {
                before.groups.contains_key(&gid) && after.groups.contains_key(&gid)
            })
        };
        ensure!(
            from == to || !(stays(from) && stays(to)),
            Rule::MinimalTransfers,
            "{shard} moved from {from:?} to {to:?}, although both groups stayed: {before:?} became \
             {after:?}"
        );
    }
    check_fewest_moves(before, after)
}

/// Checks that as few shards as possible have moved.
pub(super) fn check_fewest_moves(before: &Config, after: &Config) -> Outcome {
    let moved = before.all_shards().filter(|&it| before.owner(it) != after.owner(it)).count();
    let least = fewest_moves(&before.shards, after.groups.keys().copied());
    ensure!(
        moved == least,
        Rule::MinimalTransfers,
        "{moved} shards moved, but {least} are enough: {before:?} became {after:?}"
    );
    Ok(())
}

/// Compares two configurations, but only the fields that the labs define. Ignores which group
/// stores the data of a shard that no group serves.
fn is_same(one: &Config, other: &Config) -> bool {
    (one.num, &one.shards, &one.groups) == (other.num, &other.shards, &other.groups)
}

async fn basic_4a(lab: ShardLab) -> Outcome {
    let admin = lab.admin();
    let mut past = vec![check(&lab, admin, &[]).await?];
    // Join and leave.
    join(&lab, admin, &[(1, &[11, 12, 13])]).await?;
    past.push(check(&lab, admin, &[1]).await?);
    join(&lab, admin, &[(2, &[21, 22, 23])]).await?;
    let both = check(&lab, admin, &[1, 2]).await?;
    has_servers(&both, 1, &[11, 12, 13])?;
    has_servers(&both, 2, &[21, 22, 23])?;
    past.push(both);
    invalid_requests(&lab, admin).await?;
    past.push(check(&lab, admin, &[1, 2]).await?);
    lab.leave(admin, &[1]).await?;
    past.push(check(&lab, admin, &[2]).await?);
    lab.leave(admin, &[2]).await?;
    past.push(check(&lab, admin, &[]).await?);
    // Past configurations stay the same, also while one server is down.
    for server in lab.masters() {
        lab.crash(server);
        for config in &past {
            let again = lab.query(admin, Some(config.num)).await?;
            ensure!(
                is_same(&again, config),
                Unsafe::PastConfigurations,
                "{config:?} became {again:?}"
            );
        }
        lab.restart(server);
    }
    moves(&lab, admin).await?;
    concurrent(&lab, admin).await?;
    // Each join and leave must move as few shards as possible. The Go suite has made this check for
    // the wrong groups since 2018.
    let mut before = lab.query(admin, None).await?;
    for gid in 11..=15 {
        join(&lab, admin, &[(gid, &[1, 2, 3])]).await?;
        let after = lab.query(admin, None).await?;
        check_minimal(&before, &after)?;
        before = after;
    }
    for gid in 11..=15 {
        lab.leave(admin, &[gid]).await?;
        let after = lab.query(admin, None).await?;
        check_minimal(&before, &after)?;
        before = after;
    }
    Ok(())
}

/// Sends invalid requests, which must change nothing.
async fn invalid_requests(lab: &ShardLab, admin: Admin) -> Outcome {
    let before = lab.query(admin, None).await?;
    let out_of_range = Shard::new(lab.shards());
    for op in [
        Op::Join { groups: groups(&[(3, &[31]), (1, &[99])]) },
        Op::Join { groups: groups(&[(3, &[31]), (0, &[99])]) },
        Op::Join { groups: groups(&[(3, &[31]), (4, &[])]) },
        Op::Leave { gids: vec![Gid::new(1), Gid::new(9)] },
        Op::Move { shard: Shard::new(0), gid: Gid::new(9) },
        Op::Move { shard: out_of_range, gid: Gid::new(1) },
    ] {
        let reply = lab.ask(admin, op.clone()).await;
        ensure!(
            matches!(reply, Reply::Invalid(_)),
            Rule::InvalidRequest,
            "the reply to {op:?} is {reply:?}"
        );
    }
    let after = lab.query(admin, None).await?;
    ensure!(is_same(&before, &after), Rule::InvalidRequest, "{before:?} became {after:?}");
    let far = Some(ConfigNum::new(before.num.get() + 999));
    let future = lab.query(admin, far).await?;
    ensure!(
        is_same(&future, &before),
        Rule::FutureConfigurations,
        "a query for {far:?} returned {future:?}, not the latest configuration {before:?}"
    );
    Ok(())
}

/// Moves each shard from one of two groups to the other. No other shard may move.
async fn moves(lab: &ShardLab, admin: Admin) -> Outcome {
    join(lab, admin, &[(503, &[31, 32, 33])]).await?;
    join(lab, admin, &[(504, &[41, 42, 43])]).await?;
    let mut expected = lab.query(admin, None).await?;
    for shard in expected.all_shards() {
        let target = if expected.owner(shard) == Some(Gid::new(503)) { 504 } else { 503 };
        expected.num = expected.num.next();
        expected.shards[usize::from(shard.get())] = Some(Gid::new(target));
        // The second request changes nothing.
        for _ in 0..2 {
            lab.give(admin, shard, target).await?;
            let after = lab.query(admin, None).await?;
            ensure!(
                is_same(&after, &expected),
                Rule::Move,
                "moving {shard} to group {target} led to {after:?} instead of {expected:?}"
            );
        }
    }
    lab.leave(admin, &[503]).await?;
    lab.leave(admin, &[504]).await?;
    Ok(())
}

async fn concurrent(lab: &ShardLab, admin: Admin) -> Outcome {
    let gids: Vec<u64> = (0..10).map(|client| 100 + 10 * client).collect();
    concurrently(lab, gids.clone(), |lab, gid| async move {
        let admin = lab.admin();
        join(&lab, admin, &[(gid + 1_000, &[1])]).await?;
        join(&lab, admin, &[(gid, &[2])]).await?;
        lab.leave(admin, &[gid + 1_000]).await.map(drop)
    })
    .await?;
    check(lab, admin, &gids).await.map(drop)
}

async fn multi_4a(lab: ShardLab) -> Outcome {
    let admin = lab.admin();
    check(&lab, admin, &[]).await?;
    join(&lab, admin, &[(1, &[11, 12, 13]), (2, &[21, 22, 23])]).await?;
    check(&lab, admin, &[1, 2]).await?;
    join(&lab, admin, &[(3, &[31, 32, 33])]).await?;
    let config = check(&lab, admin, &[1, 2, 3]).await?;
    has_servers(&config, 1, &[11, 12, 13])?;
    has_servers(&config, 2, &[21, 22, 23])?;
    has_servers(&config, 3, &[31, 32, 33])?;
    lab.leave(admin, &[1, 3]).await?;
    let config = check(&lab, admin, &[2]).await?;
    has_servers(&config, 2, &[21, 22, 23])?;
    lab.leave(admin, &[2]).await?;
    // Several clients send requests with several groups at the same time.
    concurrently(&lab, 1_000..1_010, |lab, gid| async move {
        let admin = lab.admin();
        join(&lab, admin, &[(gid, &[1, 2, 3]), (gid + 1_000, &[4]), (gid + 2_000, &[5])]).await?;
        lab.leave(admin, &[gid + 1_000, gid + 2_000]).await.map(drop)
    })
    .await?;
    let gids: Vec<u64> = (1_000..1_010).collect();
    let before = check(&lab, admin, &gids).await?;
    let newcomers: Vec<(u64, &[u16])> = (11..=15).map(|gid| (gid, &[6, 7][..])).collect();
    join(&lab, admin, &newcomers).await?;
    let between = lab.query(admin, None).await?;
    check_minimal(&before, &between)?;
    lab.leave(admin, &[11, 12, 13, 14, 15]).await?;
    check_minimal(&between, &lab.query(admin, None).await?)?;
    same_on_all_servers(&lab, admin).await
}

/// Crashes the leader twice and checks that its successors have the same configuration.
async fn same_on_all_servers(lab: &ShardLab, admin: Admin) -> Outcome {
    for _ in 0..2 {
        let masters = lab.masters();
        let Some(leader) = lab.leader_of(&masters) else {
            fail!(NoProgress::OneLeader, "no server of the master leads");
        };
        let before = lab.query(admin, None).await?;
        lab.crash(leader);
        lab.poll(100, 5 * ELECTION_MS, || lab.leader_of(&masters).is_some()).await;
        let after = lab.query(admin, None).await?;
        ensure!(
            is_same(&before, &after),
            Unsafe::SameOnAllServers,
            "{leader} had {before:?}, but the next leader has {after:?}"
        );
        lab.restart(leader);
    }
    let before = lab.query(admin, None).await?;
    prevent_leaders(lab, &lab.masters());
    let query = lab.fork(|lab| async move { lab.query(admin, None).await });
    outlast(lab, admin.id).await;
    lab.world(labrpc::World::heal);
    let after = query.await?;
    ensure!(
        is_same(&before, &after),
        Unsafe::SameOnAllServers,
        "the master had {before:?}, but after a restart it has {after:?}"
    );
    Ok(())
}

async fn minimal_again_4a(lab: ShardLab) -> Outcome {
    let admin = lab.admin();
    join(&lab, admin, &[(1, &[11, 12, 13])]).await?;
    join(&lab, admin, &[(2, &[21, 22, 23])]).await?;
    let two = lab.query(admin, None).await?;
    join(&lab, admin, &[(3, &[31, 32, 33])]).await?;
    let three = check(&lab, admin, &[1, 2, 3]).await?;
    check_minimal(&two, &three)?;
    lab.leave(admin, &[1]).await?;
    let after = check(&lab, admin, &[2, 3]).await?;
    check_minimal(&three, &after)
}
