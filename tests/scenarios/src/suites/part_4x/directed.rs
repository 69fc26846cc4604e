//! Directed scenarios: the script decides which links work and which servers are up.

use super::changes::settle;
use super::random_faults::{GIDS, KEYS, recover, restart_groups, start_groups};
use crate::suites::background::{set_links, use_every_key};
use crate::suites::generic::{check_appends, token};
use crate::suites::part_4ax::requests::repeat_and_replace;
use harness::kv_cluster::Client;
use harness::property::{NoProgress, Rule};
use harness::shard_cluster::ShardLab;
use harness::{Outcome, ensure};
use labrpc::{Network, Persister};
use shardkv::shard_of;
use shardmaster::Shard;
use std::time::Duration;

/// Writes a different token to each key. Returns the client that wrote them.
async fn fill(lab: &ShardLab) -> Client {
    let client = lab.client();
    for key in 0..KEYS {
        lab.put(client, &key.to_string(), &token(client.number, key)).await;
    }
    client
}

/// Checks that each key has the token that [`fill`] wrote.
async fn check_all(lab: &ShardLab, client: Client) -> Outcome {
    for key in 0..KEYS {
        lab.check(client, &key.to_string(), &token(client.number, key)).await?;
    }
    Ok(())
}

pub(super) async fn lost_answer_4x(lab: ShardLab) -> Outcome {
    lab.add_groups([100, 101]);
    let (admin, checker) = (lab.admin(), lab.client());
    lab.join(admin, &[100, 101]).await?;
    for round in 0..4_u64 {
        let key = round.to_string();
        let shard = shard_of(&key, usize::from(lab.shards()));
        lab.give(admin, shard, 100).await?;
        let client = lab.client();
        lab.put(client, &key, &token(client.number, 0)).await;
        // The group executes the next append, but its replies are lost.
        set_links(&lab, &lab.group(100), &[client.id], false);
        let append = lab.fork(|lab| async move {
            lab.append(client, round.to_string(), token(client.number, 1)).await;
        });
        // Wait until another client sees the append.
        let mut value = lab.get(checker, &key).await;
        for _ in 0..100 {
            if !value.contains(&token(client.number, 1)) {
                lab.sleep_ms(50).await;
                value = lab.get(checker, &key).await;
            }
        }
        ensure!(
            value.contains(&token(client.number, 1)),
            NoProgress::Progress,
            "key {key} still lacks an append after 100 reads in 5 s"
        );
        check_appends(&value, client.number, 0..2)?;
        lab.note_reached(!append.is_finished());
        // The client retries and finds out that another group serves the key now.
        lab.give(admin, shard, 101).await?;
        append.await;
        let value = lab.get(checker, &key).await;
        check_appends(&value, client.number, 0..2)?;
        recover(&lab);
        lab.give(admin, shard, 100).await?;
        let value = lab.get(checker, &key).await;
        check_appends(&value, client.number, 0..2)?;
    }
    Ok(())
}

pub(super) async fn stale_client_4x(lab: ShardLab) -> Outcome {
    const ROUNDS: u64 = 8;
    lab.add_groups([100, 101]);
    let (admin, writer, reader) = (lab.admin(), lab.client(), lab.client());
    lab.join(admin, &[100, 101]).await?;
    for round in 0..ROUNDS {
        let key = round.to_string();
        let shard = shard_of(&key, usize::from(lab.shards()));
        lab.give(admin, shard, 100).await?;
        lab.put(writer, &key, &token(writer.number, 2 * round)).await;
        // The reader learns which group serves the key, but not that the key then moves.
        lab.check(reader, &key, &token(writer.number, 2 * round)).await?;
        lab.give(admin, shard, 101).await?;
        // The old owner doesn't learn that the shard has arrived, because the new owner can't reach
        // it. In odd rounds, the old owner can't reach the new one either.
        if round % 2 == 1 {
            lab.sleep_between(0..200).await;
            cut_group(&lab, 100, 101);
        }
        cut_group(&lab, 101, 100);
        let value = move || token(writer.number, 2 * round + 1);
        let write =
            lab.fork(|lab| async move { lab.put(writer, round.to_string(), value()).await });
        // Without replies, the old owner tries each server of the new owner, which takes a while.
        lab.poll(50, 4_000, || write.is_finished()).await;
        if !write.is_finished() {
            // The shard hasn't arrived, so the write can't complete before the links work again.
            recover(&lab);
        }
        write.await;
        let check = lab.fork(|lab| async move { lab.check(reader, &key, &value()).await });
        lab.poll(50, 1_000, || check.is_finished()).await;
        recover(&lab);
        check.await?;
    }
    Ok(())
}

pub(super) async fn late_deletion_4x(lab: ShardLab) -> Outcome {
    lab.add_groups([100, 101]);
    let (admin, client, servers) = (lab.admin(), lab.client(), lab.group(100));
    lab.join(admin, &[100, 101]).await?;
    let [key, other] = ["0", "1"];
    let [moving, staying] = [key, other].map(|key| shard_of(key, usize::from(lab.shards())));
    lab.give(admin, staying, 100).await?;
    lab.give(admin, moving, 100).await?;
    settle(&lab, admin, 5_000).await?;
    let value = token(client.number, 0);
    lab.put(client, key, &value).await;
    // Moves the shard to the other group, which can't get it yet.
    let begin_to_leave = async || {
        cut_group(&lab, 100, 101);
        cut_group(&lab, 101, 100);
        lab.give(admin, moving, 101).await?;
        lab.sleep_ms(500).await;
        Outcome::Ok(())
    };
    // While the shard is leaving, the servers of its group take snapshots.
    begin_to_leave().await?;
    let log_starts = || -> Vec<u64> {
        lab.world(|world| servers.iter().map(|&id| world.disk(id).log().start).collect())
    };
    let before = log_starts();
    for _ in 0..200 {
        lab.put(client, other, &value).await;
        if log_starts().iter().zip(&before).all(|(now, before)| now > before) {
            break;
        }
    }
    // The shard arrives, comes back, and is leaving again.
    recover(&lab);
    settle(&lab, admin, 5_000).await?;
    lab.give(admin, moving, 100).await?;
    settle(&lab, admin, 5_000).await?;
    begin_to_leave().await?;
    // The group restarts from its snapshots, in which the shard is leaving for the first time. On a
    // slow network, its new leader needs a while to find out that the later log entries are committed.
    // Meanwhile it sends the shard once more, and hears that the shard arrived long ago.
    lab.crash_group(100);
    lab.restart_group(100);
    let ms = Duration::from_millis;
    let slow = Network { delay: ms(70)..ms(90), ..Network::reliable() };
    lab.world(|world| {
        for &from in &servers {
            for &to in &servers {
                world.set_link(from, to, Some(slow.clone()));
            }
        }
    });
    recover(&lab);
    lab.check(client, key, &value).await
}

/// Cuts all links from one group to another, in this direction only.
fn cut_group(lab: &ShardLab, from: u64, to: u64) {
    set_links(lab, &lab.group(from), &lab.group(to), false);
}

pub(super) async fn quiet_groups_4x(lab: ShardLab) -> Outcome {
    let admin = start_groups(&lab, &GIDS, 1).await?;
    let client = fill(&lab).await;
    for round in 0..6 {
        let (from, to) = (GIDS[round % 3], GIDS[(round + 1) % 3]);
        lab.join(admin, &[to]).await?;
        lab.leave(admin, &[from]).await?;
        lab.sleep_between(0..150).await;
        restart_groups(&lab, &GIDS).await;
        // The shards must move although no client sends a request.
        lab.sleep_ms(4_000).await;
        lab.crash_group(from);
        check_all(&lab, client).await?;
        lab.restart_group(from);
    }
    Ok(())
}

pub(super) async fn limp_4x(lab: ShardLab) -> Outcome {
    const GROUPS: [u64; 4] = [100, 101, 102, 103];
    lab.add_groups(GROUPS);
    let (admin, client) = (lab.admin(), lab.client());
    lab.join(admin, &GROUPS[..1]).await?;
    for gid in GROUPS {
        let dead = lab.group(gid)[lab.below(3) as usize];
        lab.crash(dead);
    }
    let mut values: Vec<String> = Vec::new();
    for key in 0..KEYS {
        values.push(token(client.number, key));
        lab.put(client, &key.to_string(), &values[key as usize]).await;
    }
    let mut written = KEYS;
    let (joining, leaving) =
        ([1, 2, 3].map(|at| (true, GROUPS[at])), [0, 1, 2].map(|at| (false, GROUPS[at])));
    for (joins, gid) in [joining, leaving].concat() {
        if joins {
            lab.join(admin, &[gid]).await?;
            lab.sleep_ms(1_000).await;
        } else {
            lab.leave(admin, &[gid]).await?;
            lab.sleep_ms(2_000).await;
            lab.crash_group(gid);
        }
        for key in 0..KEYS {
            let value = &mut values[key as usize];
            lab.check(client, &key.to_string(), value).await?;
            *value = token(client.number, written);
            written += 1;
            lab.put(client, &key.to_string(), value.as_str()).await;
            lab.check(client, &key.to_string(), value).await?;
        }
    }
    lab.check_disks()
}

pub(super) async fn many_groups_4x(lab: ShardLab) -> Outcome {
    let gids: Vec<u64> = (100..120).collect();
    let admin = start_groups(&lab, &gids, 1).await?;
    let client = fill(&lab).await;
    let shards = lab.shards();
    let balanced = async |groups: usize| {
        let config = lab.query(admin, None).await?;
        let loads = || config.groups.keys().map(|&gid| config.shards_of(gid).count());
        let (least, most) = (loads().min(), loads().max());
        ensure!(
            most <= least.map(|least| least + 1) && config.groups.len() == groups,
            Rule::Balance,
            "{shards} shards are not balanced over {groups} groups: {config:?}"
        );
        Ok(())
    };
    for (groups, batch) in [(2, 1..2), (5, 2..5), (10, 5..10), (13, 10..13), (20, 13..20)] {
        lab.join(admin, &gids[batch]).await?;
        balanced(groups).await?;
        check_all(&lab, client).await?;
        // The last group gets a shard. It may have had none.
        let shard = Shard::new(lab.below(u64::from(shards)) as u16);
        lab.give(admin, shard, gids[groups - 1]).await?;
        check_all(&lab, client).await?;
    }
    for batch in [0..7, 7..11, 11..18, 18..19] {
        lab.leave(admin, &gids[batch.clone()]).await?;
        balanced(gids.len() - batch.end).await?;
        check_all(&lab, client).await?;
    }
    Ok(())
}

pub(super) async fn master_requests_4x(lab: ShardLab) -> Outcome {
    // The master may be the reference, so the points need a working group too. That group then
    // stops, because the servers of the later groups don't exist.
    let checker = start_groups(&lab, &[100], 1).await?;
    use_every_key(&lab, lab.client(), KEYS).await;
    lab.crash_group(100);
    lab.leave(checker, &[100]).await?;
    repeat_and_replace(&lab, checker).await
}
