//! Directed scenarios about configuration changes: errors of the master, and of groups that hand
//! over shards.

use super::random_faults::{GIDS, KEYS, WATCH_MS, recover, restart_groups, start_groups};
use crate::suites::background::{outlast, prevent_leaders};
use crate::suites::generic::token;
use crate::suites::part_4a::{check_balance, check_fewest_moves};
use harness::kv_cluster::Client;
use harness::property::{NoProgress, Rule, Unsafe};
use harness::script::Task;
use harness::shard_cluster::{Admin, ShardLab};
use harness::{Outcome, ensure, fail};
use labrpc::NodeId;
use shardkv::{Phase, shard_of};
use shardmaster::{Config, ConfigNum, Gid, Shard};
use std::cell::{Cell, RefCell};
use std::rc::Rc;

/// Ten keys, one in each shard. Each key has an expected value, and a client that writes it.
struct KeyWriters {
    lab: ShardLab,
    values: Rc<RefCell<Vec<String>>>,
    clients: Vec<Client>,
    written: Cell<u64>,
}

impl KeyWriters {
    /// Creates the clients and writes all keys.
    async fn start(lab: &ShardLab) -> Outcome<Self> {
        let keys = Self {
            lab: lab.clone(),
            values: Rc::new(RefCell::new(vec![String::new(); KEYS as usize])),
            clients: (0..KEYS).map(|_| lab.client()).collect(),
            written: Cell::new(0),
        };
        keys.check_and_append_all(|_| true, 20_000).await?;
        Ok(keys)
    }

    /// Returns the shard of a key.
    fn shard(&self, key: u64) -> Shard {
        shard_of(key.to_string(), usize::from(self.lab.shards()))
    }

    /// Checks the keys of all shards that `these` accepts, and appends to them, all at the same
    /// time. Fails if that takes longer than `most_ms`.
    async fn check_and_append_all(&self, these: impl Fn(Shard) -> bool, most_ms: u64) -> Outcome {
        let keys: Vec<u64> = (0..KEYS).filter(|key| these(self.shard(*key))).collect();
        let tasks: Vec<_> = keys.iter().map(|&key| self.check_and_append(key)).collect();
        let done = || tasks.iter().all(Task::is_finished);
        self.lab.poll(50, most_ms, done).await;
        let waiting: Vec<Shard> = (keys.iter().zip(&tasks))
            .filter(|(_, task)| !task.is_finished())
            .map(|(key, _)| self.shard(*key))
            .collect();
        ensure!(
            waiting.is_empty(),
            NoProgress::Progress,
            "no reply for {waiting:?} within {most_ms} ms; requests went to {} shards",
            keys.len()
        );
        for task in tasks {
            task.await?;
        }
        Ok(())
    }

    /// Starts a task that checks one key and appends to it.
    fn check_and_append(&self, key: u64) -> Task<Outcome> {
        let values = Rc::clone(&self.values);
        let (client, number) = (self.clients[key as usize], self.written.get());
        self.written.set(number + 1);
        self.lab.fork(|lab| async move {
            let (name, token) = (key.to_string(), token(client.number, number));
            let expected = values.borrow()[key as usize].clone();
            let right = lab.check(client, &name, &expected).await;
            values.borrow_mut()[key as usize].push_str(&token);
            lab.append(client, &name, &token).await;
            right
        })
    }
}

/// Waits until all groups have the latest configuration and no shard is moving, but at most for
/// `most_ms`. If groups don't report their status, waits for a quarter of `most_ms`.
pub(super) async fn settle(lab: &ShardLab, admin: Admin, most_ms: u64) -> Outcome {
    let num = lab.query(admin, None).await?.num;
    let is_there = || {
        let mut groups = lab.groups().into_iter().filter_map(|(gid, _)| lab.group_status(gid));
        groups.all(|status| status.config.num == num && status.is_settled())
    };
    if GIDS.iter().all(|&gid| lab.group_status(gid).is_none()) {
        lab.sleep_ms(most_ms / 4).await;
    }
    lab.poll(50, most_ms, is_there).await;
    Ok(())
}

/// Cuts all links between two sets of nodes. Other nodes can reach both sets.
fn split(lab: &ShardLab, one: Vec<NodeId>, other: Vec<NodeId>) {
    lab.world(|world| world.partition(&[one, other]));
}

pub(super) async fn fresh_query_4x(lab: ShardLab) -> Outcome {
    lab.add_groups(GIDS);
    let (admin, lonely) = (lab.admin(), lab.admin());
    lab.join(admin, &GIDS).await?;
    for round in 0..4_u64 {
        // The leader is stable, and the client `lonely` knows it.
        let config = settled_master(&lab, admin, lonely).await?;
        let masters = lab.masters();
        let Some(leader) = lab.leader_of(&masters) else {
            fail!(NoProgress::OneLeader, "no server of the master leads");
        };
        let mut others: Vec<NodeId> = masters.into_iter().filter(|id| *id != leader).collect();
        others.push(admin.id);
        split(&lab, vec![leader, lonely.id], others);
        // The other servers elect a new leader, which makes a change that the old leader can't know
        // about.
        let shard = Shard::new(lab.below(KEYS) as u16);
        match round % 2 {
            0 => {
                let owner = config.owner(shard);
                let to = GIDS.into_iter().find(|&gid| owner != Some(Gid::new(gid)));
                lab.give(admin, shard, to.unwrap_or(GIDS[0])).await?;
            }
            _ => drop(lab.leave(admin, &[GIDS[round as usize % 3]]).await?),
        }
        let query = lab.fork(|lab| async move { lab.query(lonely, None).await });
        let after = lab.query(admin, None).await?;
        lab.poll(50, 1_000, || query.is_finished()).await;
        lab.world(labrpc::World::heal);
        let seen = query.await?;
        ensure!(
            seen.num == after.num,
            Unsafe::Linearizability,
            "a deposed leader answered a query with {seen:?} after {after:?} had been made"
        );
        if round % 2 == 1 {
            lab.join(admin, &[GIDS[round as usize % 3]]).await?;
        }
    }
    wait_for_leaderless_group(&lab, admin).await
}

/// Moves a shard to a group without a leader. Its old owner and a client must try until there is one.
async fn wait_for_leaderless_group(lab: &ShardLab, admin: Admin) -> Outcome {
    let (client, shard) = (lab.client(), shard_of("k", usize::from(lab.shards())));
    lab.give(admin, shard, GIDS[0]).await?;
    lab.put(client, "k", "1").await;
    prevent_leaders(lab, &lab.group(GIDS[1]));
    lab.give(admin, shard, GIDS[1]).await?;
    let reader = lab.client();
    let get = lab.fork(|lab| async move { lab.check(reader, "k", "1").await });
    outlast(lab, reader.id).await;
    lab.world(labrpc::World::heal);
    get.await
}

/// Waits until the master has one leader and has answered both clients. Returns the latest
/// configuration.
async fn settled_master(lab: &ShardLab, admin: Admin, lonely: Admin) -> Outcome<Config> {
    lab.query(admin, None).await?;
    lab.sleep_ms(1_000).await;
    lab.query(lonely, None).await?;
    lab.query(admin, None).await
}

pub(super) async fn busy_giver_4x(lab: ShardLab) -> Outcome {
    let admin = start_groups(&lab, &GIDS, 3).await?;
    let keys = KeyWriters::start(&lab).await?;
    for round in 0..6 {
        settle(&lab, admin, 2_000).await?;
        let (giver, taker) = (GIDS[round % 3], GIDS[(round + 1) % 3]);
        let config = lab.query(admin, None).await?;
        let Some(shard) = config.shards_of(Gid::new(giver)).next() else {
            fail!(Rule::Balance, "group {giver} has no shard to give in {config:?}");
        };
        let is_dead = round % 2 == 0;
        if is_dead {
            lab.crash_group(taker);
        } else {
            split(&lab, lab.group(giver), lab.group(taker));
        }
        lab.give(admin, shard, taker).await?;
        // Wait until the shard is leaving. It can't arrive before the fault ends.
        let leaves =
            || lab.group_status(giver).is_none_or(|it| it.phase(shard) == Some(Phase::Leaving));
        lab.poll(50, 2_000, leaves).await;
        if lab.group_status(giver).is_none() {
            lab.sleep_ms(1_000).await;
        }
        // Both groups must serve their other shards, if they are up.
        let is_up = |owner: Option<Gid>| !is_dead || owner != Some(Gid::new(taker));
        for _ in 0..2 {
            keys.check_and_append_all(|it| it != shard && is_up(config.owner(it)), 10_000).await?;
        }
        recover(&lab);
        keys.check_and_append_all(|_| true, 20_000).await?;
    }
    lab.check_disks()
}

/// Returns a random owner for each shard. Each group gets half of the shards, and at least one
/// shard changes its owner.
fn random_halves(lab: &ShardLab, now: &Config, gids: [u64; 2]) -> Vec<u64> {
    loop {
        let mut owners: Vec<u64> = (0..now.shards.len()).map(|place| gids[place % 2]).collect();
        lab.rng(|rng| rng.shuffle(&mut owners));
        if !has_owners(now, &owners) {
            return owners;
        }
    }
}

fn has_owners(config: &Config, owners: &[u64]) -> bool {
    config.shards.iter().zip(owners).all(|(owner, gid)| *owner == Some(Gid::new(*gid)))
}

pub(super) async fn exchange_4x(lab: ShardLab) -> Outcome {
    const PAIR: [u64; 2] = [100, 101];
    let admin = start_groups(&lab, &PAIR, 2).await?;
    let keys = KeyWriters::start(&lab).await?;
    let (mut crossed, mut seen) = (0, 0);
    for round in 0..6_u64 {
        // Each group gets half of the shards, but not the half that the master gave it.
        let before = lab.query(admin, None).await?;
        let parked = random_halves(&lab, &before, PAIR);
        for (shard, &gid) in before.all_shards().zip(&parked) {
            lab.give(admin, shard, gid).await?;
        }
        keys.check_and_append_all(|_| true, 20_000).await?;
        lab.leave(admin, &PAIR).await?;
        // A client sends a request while no group serves anything.
        let early_client = keys.check_and_append(lab.below(KEYS));
        lab.sleep_between(0..600).await;
        if round % 3 == 1 {
            restart_groups(&lab, &PAIR).await;
            lab.sleep_between(0..600).await;
        }
        lab.join(admin, &PAIR).await?;
        let after = lab.query(admin, None).await?;
        for gid in PAIR.map(Gid::new) {
            let (load, half) = (after.shards_of(gid).count(), after.shards.len() / 2);
            ensure!(
                load == half,
                Rule::Balance,
                "{gid} has {load} shards, not {half}, in {after:?}"
            );
        }
        // Each group has half of the shards again. If it's the same half as before, the groups
        // exchange no shards.
        if !has_owners(&after, &parked) {
            crossed += 1;
            let both = [Cell::new(false), Cell::new(false)];
            let is_exchange = || {
                for (gid, seen) in PAIR.iter().zip(&both) {
                    let is_in_it = lab.group_status(*gid).is_some_and(|held| {
                        held.all(Phase::Leaving).next().is_some()
                            && held.all(Phase::Awaited).next().is_some()
                    });
                    seen.set(seen.get() || is_in_it);
                }
                both.iter().all(Cell::get)
            };
            let shows = PAIR.iter().any(|&gid| lab.group_status(gid).is_some());
            if shows {
                lab.poll(WATCH_MS, 3_000, is_exchange).await;
            }
            seen += u32::from(is_exchange());
        }
        lab.poll(50, 20_000, || early_client.is_finished()).await;
        ensure!(
            early_client.is_finished(),
            NoProgress::Progress,
            "a request that was sent while no group had joined got no reply in 20 s"
        );
        early_client.await?;
        keys.check_and_append_all(|_| true, 20_000).await?;
        keys.check_and_append_all(|_| true, 20_000).await?;
    }
    let shows = PAIR.iter().any(|&gid| lab.group_status(gid).is_some());
    lab.note_reached(!shows || crossed == 0 || seen > 0);
    lab.check_disks()
}

pub(super) async fn lopsided_4x(lab: ShardLab) -> Outcome {
    let admin = start_groups(&lab, &[100, 101, 102, 103], 2).await?;
    let keys = KeyWriters::start(&lab).await?;
    for round in 0..4_u64 {
        // Move requests give one group most shards. A group that joins must take its share from
        // that group, and the shards of a group that leaves must go to the groups with the fewest.
        let (rich, poor) = if round % 2 == 0 { (100, 101) } else { (101, 100) };
        pile_up(&lab, admin, rich, poor, 9).await?;
        rebalance(&lab, admin, lab.join(admin, &[102])).await?;
        keys.check_and_append_all(|_| true, 20_000).await?;
        pile_up(&lab, admin, 102, rich, 6).await?;
        rebalance(&lab, admin, lab.join(admin, &[103])).await?;
        pile_up(&lab, admin, poor, 102, 6).await?;
        rebalance(&lab, admin, lab.leave(admin, &[103])).await?;
        rebalance(&lab, admin, lab.leave(admin, &[102])).await?;
        keys.check_and_append_all(|_| true, 20_000).await?;
    }
    Ok(())
}

/// Moves shards to `rich` until it has `load` shards. Leaves one shard with `poor` if possible.
async fn pile_up(lab: &ShardLab, admin: Admin, rich: u64, poor: u64, load: usize) -> Outcome {
    let config = lab.query(admin, None).await?;
    let mut others: Vec<Shard> =
        config.all_shards().filter(|it| config.owner(*it) != Some(Gid::new(rich))).collect();
    let last = others.iter().position(|it| config.owner(*it) == Some(Gid::new(poor)));
    if let Some(last) = last {
        let it = others.remove(last);
        others.push(it);
    }
    let more = load.saturating_sub(config.shards.len() - others.len());
    for shard in others.into_iter().take(more) {
        lab.give(admin, shard, rich).await?;
    }
    Ok(())
}

/// Makes a change. Afterwards, the shards must be balanced, and as few as possible must have moved.
async fn rebalance(
    lab: &ShardLab,
    admin: Admin,
    change: impl Future<Output = Outcome<ConfigNum>>,
) -> Outcome {
    let before = lab.query(admin, None).await?;
    change.await?;
    let after = lab.query(admin, None).await?;
    check_balance(&after)?;
    check_fewest_moves(&before, &after)
}
