//! A directed scenario about snapshots that are taken while shards move.

use super::random_faults::{KEYS, start_groups};
use super::snapshots::{AWAY, HOME, shard, store};
use crate::suites::generic::token;
use crate::suites::sessions::connect;
use crate::suites::sessions::target::{Source, Target};
use harness::kv_cluster::Client;
use harness::property::{NoProgress, Rule, Unsafe};
use harness::script::Task;
use harness::shard_cluster::{Admin, ShardLab};
use harness::{Outcome, ensure};
use linearizability::KvOp;
use shardkv::Phase;
use shardmaster::Gid;

/// A key of [`lead_in_phase`], and its clients.
struct Key {
    name: String,
    /// The client that keeps an old configuration.
    stale: Client,
    /// The client whose append loses its replies.
    unanswered: Client,
}

pub(super) async fn snapshot_phases_4x(lab: ShardLab) -> Outcome {
    let admin = start_groups(&lab, &[AWAY, HOME], 1).await?;
    for source in [Source::Restart, Source::Install] {
        for phase in [Phase::Leaving, Phase::Awaited, Phase::Parked] {
            // The course doesn't say what becomes of the data if all groups leave.
            if phase != Phase::Parked || !lab.is_opaque() {
                lead_in_phase(&lab, admin, source, phase).await?;
            }
        }
    }
    Ok(())
}

/// Makes a server lead whose state is a snapshot with one shard in `phase`, one that its group
/// serves, and one that has left. [`AWAY`] is the only group before and afterwards.
///
/// 1. The group joins. Copies of the shards that it gets stay in the network.
/// 2. An append to each of the three shards loses its replies.
/// 3. One shard leaves. Another gets stuck in `phase`.
/// 4. The server loads a snapshot and becomes the leader.
/// 5. It gets the old copies, and appends of clients that know only the configuration of step 1.
/// 6. It finishes the move, takes the first shard back, and hands all shards over.
/// 7. The appends of step 2 are retried.
async fn lead_in_phase(lab: &ShardLab, admin: Admin, source: Source, phase: Phase) -> Outcome {
    let (home, away) = (lab.group(HOME), lab.group(AWAY));
    let store = store(lab, &[HOME, AWAY]);
    let target = Target::follower(lab, &home).await?;
    lab.join(admin, &[HOME]).await?;
    target.hold(&away).await;
    let keys = put_three_keys(lab, admin).await?;
    let (gone, stuck) = (shard(lab, &keys[0].name), shard(lab, &keys[1].name));
    lab.sleep_ms(300).await;
    if source == Source::Install {
        target.fall_behind();
    }
    // A group may send all its sessions with each shard, so each append follows the earlier moves.
    let mut retries = Vec::new();
    for (key, leaves) in keys.iter().zip([true, phase == Phase::Awaited, false]) {
        let append = KvOp::append(&key.name, token(key.unanswered.number, 0));
        retries.push(store.lose_reply(key.unanswered, append).await?);
        if leaves {
            lab.give(admin, shard(lab, &key.name), AWAY).await?;
        }
        // A new client knows the latest configuration, so its append waits for the shard.
        lab.append(lab.client(), &key.name, token(key.stale.number, 1)).await;
    }
    // The groups finish these moves.
    lab.sleep_ms(1_000).await;
    connect(lab, &home, &away, false);
    if phase == Phase::Parked {
        lab.leave(admin, &[HOME, AWAY]).await?;
    } else {
        lab.give(admin, stuck, if phase == Phase::Leaving { AWAY } else { HOME }).await?;
    }
    lab.sleep_ms(500).await;

    target.lead(source).await?;
    target.release(&away);
    let mut appends = Vec::new();
    for Key { name, stale, .. } in &keys {
        appends.push(store.start(*stale, KvOp::append(name, token(stale.number, 2))));
    }
    lab.sleep_ms(1_000).await;
    connect(lab, &home, &away, true);
    if phase == Phase::Parked {
        lab.join(admin, &[AWAY]).await?;
    }
    let story = format!(
        "{} {} while its group {} {stuck} and had given {gone} away. Then it led",
        target.id,
        source.text(),
        describe(phase)
    );
    let is_done = lab.poll(50, 10_000, || appends.iter().all(Task::is_finished)).await;
    ensure!(
        is_done,
        NoProgress::Progress,
        "{story}, and an append got no reply for 10 s. Likely cause: the snapshot doesn't restore \
         which shards the group must send or receive"
    );
    let cause = "the server keeps a shard that the snapshot lacks, accepts an old copy of a \
                 shard, or remembers a request that it has refused";
    check_keys(lab, &keys, &story, cause).await?;
    if phase != Phase::Parked {
        lab.give(admin, gone, HOME).await?;
        lab.leave(admin, &[HOME]).await?;
        check_keys(lab, &keys, &story, cause).await?;
    }

    for (key, retry) in keys.iter().zip(retries) {
        connect(lab, &[key.unanswered.id], &[&home[..], &away[..]].concat(), true);
        retry.await;
    }
    let cause = "a shard loses its clerks' numbers in a snapshot, or while it has no owner";
    check_keys(lab, &keys, &format!("{story}, and an old append was retried"), cause).await
}

/// Says what a group does with a shard in this phase, for a failure.
fn describe(phase: Phase) -> &'static str {
    match phase {
        Phase::Awaited => "waited for",
        Phase::Serving => "served",
        Phase::Leaving => "still had to send",
        Phase::Parked => "kept the unassigned",
    }
}

/// Writes to three shards of [`HOME`].
async fn put_three_keys(lab: &ShardLab, admin: Admin) -> Outcome<Vec<Key>> {
    let config = lab.query(admin, None).await?;
    let mut keys = Vec::new();
    for name in (0..KEYS).map(|key| key.to_string()) {
        if keys.len() < 3 && config.owner(shard(lab, &name)) == Some(Gid::new(HOME)) {
            let stale = lab.client();
            lab.put(stale, &name, token(stale.number, 0)).await;
            keys.push(Key { name, stale, unanswered: lab.client() });
        }
    }
    ensure!(keys.len() == 3, Rule::Balance, "g{HOME} has fewer than three shards in {config:?}");
    Ok(keys)
}

/// Reads the keys with a new client, which asks their real owners.
async fn check_keys(lab: &ShardLab, keys: &[Key], story: &str, cause: &str) -> Outcome {
    let reader = lab.client();
    for Key { name, stale, unanswered } in keys {
        let [first, third, fourth] = [0, 1, 2].map(|number| token(stale.number, number));
        let expected = [first, token(unanswered.number, 0), third, fourth].concat();
        let value = lab.get(reader, name).await;
        ensure!(
            value == expected,
            Unsafe::Get,
            "{story}. Now key {name} in {} is {value:?} instead of {expected:?}. Likely cause: \
             {cause}",
            shard(lab, name)
        );
    }
    Ok(())
}
