//! Lab 4B: replica groups that serve shards and hand them to each other.

mod three_groups;

use super::background::Background;
use super::scenarios;
use harness::property::{NoProgress, Rule};
use harness::shard_cluster::{ShardCluster, ShardLab};
use harness::{Outcome, ensure};
use labrpc::Network;
use linearizability::KvOp;
use three_groups::{GIDS, ThreeGroups};

scenarios! { "4b" names_4b, ShardCluster;
    static_shards_4b: 3 reliable plain, 4 results [TestStaticShards "TestStaticShards5A"]
        "each of two groups serves its half of the shards and no others";
    rejection_4b: 3 reliable plain, 3 results [TestRejection "TestRejection5A"]
        "a group refuses keys of other groups, even if a client has a wrong configuration";
    join_leave_4b: 3 reliable plain, 4 results [TestJoinLeave "TestJoinLeave5B"]
        "shards move to a group that joins, and from a group that leaves";
    snapshot_4b: 3 reliable 1000, 4 results [TestSnapshot "TestSnapshot5B"]
        "groups join and leave, and all servers restart from snapshots";
    miss_change_4b: 3 reliable 1000, 4 results [TestMissChange "TestMissChange5B"]
        "one server of each group is down during several configuration changes";
    concurrent1_4b: 3 reliable 100, 4 results [TestConcurrent1 "TestConcurrent1_5B"]
        "clients append while groups join, leave and restart";
    concurrent2_4b: 3 reliable plain, 4 results [TestConcurrent2 "TestConcurrent2_5B"]
        "clients append while shards move back and forth, and two groups restart";
    concurrent3_4b: 3 reliable 300, 5 results
        [TestConcurrent3 "TestConcurrent3_5B" "TestChallenge1Concurrent"]
        "clients append while all groups restart during configuration changes, again and again";
    unreliable1_4b: 3 unreliable 100, 4 results [TestUnreliable1 "TestUnreliable1_5B"]
        "groups join and leave, over a network that loses requests and replies";
    unreliable2_4b: 3 unreliable 100, 4 results [TestUnreliable2 "TestUnreliable2_5B"]
        "like unreliable1_4b, while clients append";
    unreliable3_4b: 3 unreliable 100, 5 results [TestUnreliable3 "TestUnreliable3_5B"]
        "like unreliable1_4b, while clients share all keys";
    challenge1_delete_4b: 3 reliable 1, 3 speed [TestChallenge1Delete]
        "groups delete the shards that they have handed over";
    challenge2_unaffected_4b: 3 unreliable 100, 3 speed [TestChallenge2Unaffected]
        "a group serves its other shards while it waits for shards that never arrive";
    challenge2_partial_4b: 3 unreliable 100, 4 speed [TestChallenge2Partial]
        "a group serves each shard as soon as it arrives, while others never arrive";
}

/// Adds the groups, makes some of them join one after the other, and writes values of `length` bytes to all keys.
async fn start(
    lab: &ShardLab,
    joining: &[usize],
    keys: usize,
    length: usize,
) -> Outcome<ThreeGroups> {
    let groups = ThreeGroups::new(lab, keys, length);
    groups.join_each(joining).await?;
    groups.put_all().await;
    Ok(groups)
}

async fn static_shards_4b(lab: ShardLab) -> Outcome {
    let groups = start(&lab, &[0, 1], 10, 20).await?;
    groups.check_all().await?;
    groups.crash(&[1]);
    lab.check_disks()?;
    let served = groups.count_served(0).await?;
    ensure!(
        served == 5,
        NoProgress::HalfOfTheShards,
        "one of two groups serves {served} of ten keys, not 5"
    );
    groups.restart(&[1]);
    groups.check_all().await
}

async fn rejection_4b(lab: ShardLab) -> Outcome {
    let groups = start(&lab, &[0, 1], 10, 20).await?;
    groups.check_all().await?;
    // Clients ask a second master, which no group uses. Its configuration has only one group.
    let wrong_master = lab.add_master();
    lab.join(lab.admin_of(wrong_master), &[GIDS[0]]).await?;
    let served = groups.count_served(wrong_master).await?;
    // In our lab, the group may also refuse all keys of such clients, or forward them.
    ensure!(
        served == 5 || !lab.is_opaque(),
        NoProgress::HalfOfTheShards,
        "clients with a wrong configuration got {served} of ten keys from one of two groups, not 5; \
         a group must serve the keys of its own shards, and refuse the others"
    );
    Ok(())
}

async fn join_leave_4b(lab: ShardLab) -> Outcome {
    let groups = start(&lab, &[0], 10, 5).await?;
    groups.check_all().await?;
    groups.join(&[1]).await?;
    groups.check_and_append_all().await?;
    groups.leave(&[0]).await?;
    groups.check_and_append_all().await?;
    lab.sleep_ms(1_000).await;
    lab.check_disks()?;
    groups.crash(&[0]);
    groups.check_all().await
}

async fn snapshot_4b(lab: ShardLab) -> Outcome {
    let groups = start(&lab, &[0], 30, 20).await?;
    groups.check_all().await?;
    groups.join_each(&[1, 2]).await?;
    groups.leave(&[0]).await?;
    groups.check_and_append_all().await?;
    groups.leave(&[1]).await?;
    groups.join(&[0]).await?;
    groups.check_and_append_all().await?;
    lab.sleep_ms(1_000).await;
    groups.check_all().await?;
    lab.sleep_ms(1_000).await;
    lab.check_disks()?;
    groups.crash(&[0, 1, 2]);
    groups.restart(&[0, 1, 2]);
    groups.check_all().await
}

async fn miss_change_4b(lab: ShardLab) -> Outcome {
    let groups = start(&lab, &[0], 10, 20).await?;
    let each = |server: usize| GIDS.map(|gid| lab.group(gid)[server]);
    groups.check_all().await?;
    groups.join(&[1]).await?;
    for server in each(0) {
        lab.crash(server);
    }
    groups.join(&[2]).await?;
    groups.leave_each(&[1, 0]).await?;
    groups.check_and_append_all().await?;
    groups.join(&[1]).await?;
    groups.check_and_append_all().await?;
    for server in each(0) {
        lab.restart(server);
    }
    groups.check_and_append_all().await?;
    lab.sleep_ms(2_000).await;
    for server in each(1) {
        lab.crash(server);
    }
    groups.join(&[0]).await?;
    groups.leave(&[2]).await?;
    groups.check_and_append_all().await?;
    for server in each(1) {
        lab.restart(server);
    }
    groups.check_all().await
}

async fn concurrent1_4b(lab: ShardLab) -> Outcome {
    let groups = start(&lab, &[0], 10, 5).await?;
    let writers = groups.start_writers(10);
    lab.sleep_ms(150).await;
    groups.join(&[1]).await?;
    lab.sleep_ms(500).await;
    groups.join(&[2]).await?;
    lab.sleep_ms(500).await;
    groups.leave(&[0]).await?;
    groups.crash(&[0]);
    lab.sleep_ms(100).await;
    groups.crash(&[1]);
    lab.sleep_ms(100).await;
    groups.crash(&[2]);
    groups.leave(&[2]).await?;
    lab.sleep_ms(100).await;
    groups.restart(&[0, 1, 2]);
    lab.sleep_ms(100).await;
    groups.join(&[0]).await?;
    groups.leave(&[1]).await?;
    lab.sleep_ms(500).await;
    groups.join(&[1]).await?;
    lab.sleep_ms(1_000).await;
    writers.stop().await;
    groups.check_all().await
}

async fn concurrent2_4b(lab: ShardLab) -> Outcome {
    let groups = start(&lab, &[1, 0, 2], 10, 1).await?;
    let writers = groups.start_writers(50);
    groups.leave_each(&[0, 2]).await?;
    lab.sleep_ms(3_000).await;
    groups.join_each(&[0, 2]).await?;
    groups.leave(&[1]).await?;
    lab.sleep_ms(3_000).await;
    groups.join(&[1]).await?;
    groups.leave_each(&[0, 2]).await?;
    lab.sleep_ms(3_000).await;
    groups.crash(&[1, 2]);
    lab.sleep_ms(1_000).await;
    groups.restart(&[1, 2]);
    lab.sleep_ms(2_000).await;
    writers.stop().await;
    groups.check_all().await
}

async fn concurrent3_4b(lab: ShardLab) -> Outcome {
    let groups = start(&lab, &[0], 10, 1).await?;
    let writers = groups.start_writers(0);
    let pause = || lab.sleep_between(0..900);
    let began = lab.now();
    while lab.now().since(began).as_secs() < 12 {
        groups.join_each(&[2, 1]).await?;
        pause().await;
        groups.crash(&[0, 1, 2]);
        groups.restart(&[0, 1, 2]);
        pause().await;
        groups.leave_each(&[1, 2]).await?;
        pause().await;
    }
    lab.sleep_ms(2_000).await;
    writers.stop().await;
    groups.check_all().await
}

async fn unreliable1_4b(lab: ShardLab) -> Outcome {
    let groups = start(&lab, &[0], 10, 5).await?;
    groups.join_each(&[1, 2]).await?;
    groups.leave(&[0]).await?;
    for _ in 0..2 {
        groups.check_and_append_all().await?;
    }
    groups.join(&[0]).await?;
    groups.leave(&[1]).await?;
    for _ in 0..2 {
        groups.check_all().await?;
    }
    lab.check_disks()
}

/// Makes groups join and leave, for `unreliable2_4b` and `unreliable3_4b`.
async fn reconfigure(groups: &ThreeGroups) -> Outcome {
    let lab = &groups.lab;
    lab.sleep_ms(150).await;
    groups.join(&[1]).await?;
    lab.sleep_ms(500).await;
    groups.join(&[2]).await?;
    lab.sleep_ms(500).await;
    groups.leave(&[0]).await?;
    lab.sleep_ms(500).await;
    groups.leave(&[1]).await?;
    lab.sleep_ms(500).await;
    groups.join_each(&[1, 0]).await?;
    lab.sleep_ms(2_000).await;
    Ok(())
}

async fn unreliable2_4b(lab: ShardLab) -> Outcome {
    let groups = start(&lab, &[0], 10, 5).await?;
    let writers = groups.start_writers(0);
    reconfigure(&groups).await?;
    lab.set_network(Network::reliable());
    writers.stop().await;
    groups.check_all().await
}

async fn unreliable3_4b(lab: ShardLab) -> Outcome {
    let groups = start(&lab, &[0], 10, 5).await?;
    let clients = Background::start(&lab, groups.keys(), |_, stop| {
        let (lab, groups, client) = (lab.clone(), groups.clone(), lab.client());
        async move {
            while !stop.get() {
                let key = lab.below(groups.keys().len() as u64).to_string();
                let op = if lab.chance(1, 2) {
                    KvOp::append(key, groups.fresh())
                } else if lab.chance(1, 10) {
                    KvOp::put(key, groups.fresh())
                } else {
                    KvOp::get(key)
                };
                lab.call(client, op).await;
            }
        }
    });
    reconfigure(&groups).await?;
    lab.set_network(Network::reliable());
    clients.stop().await;
    lab.check_disks()
}

async fn challenge1_delete_4b(lab: ShardLab) -> Outcome {
    const KEYS: usize = 30;
    const LENGTH: usize = 1_000;
    let groups = start(&lab, &[0], KEYS, LENGTH).await?;
    let check_three = async || {
        for key in 0..3 {
            groups.check(key).await?;
        }
        Ok(())
    };
    check_three().await?;
    for _ in 0..2 {
        groups.join(&[1]).await?;
        groups.leave(&[0]).await?;
        groups.join(&[2]).await?;
        lab.sleep_ms(3_000).await;
        check_three().await?;
        groups.leave(&[1]).await?;
        groups.join(&[0]).await?;
        groups.leave(&[2]).await?;
        lab.sleep_ms(3_000).await;
        check_three().await?;
    }
    groups.join_each(&[1, 2]).await?;
    for _ in 0..3 {
        lab.sleep_ms(1_000).await;
        check_three().await?;
    }
    let (bytes, most) = (lab.bytes_kept(), most_bytes(&lab, KEYS, LENGTH));
    ensure!(
        bytes <= most,
        Rule::DeletesMovedShards,
        "nine servers keep {bytes} bytes, more than {most}"
    );
    groups.check_all().await
}

/// Returns how many bytes all servers together may keep. Three servers store each value. For three
/// of the keys, they may also store the value in a saved reply. Each of the three copies of the
/// store may take 2,000 bytes more: the Go suite allows 6,000, but its codec needs three times as
/// many bytes as ours.
fn most_bytes(lab: &ShardLab, keys: usize, length: usize) -> usize {
    let rest = if lab.is_opaque() { 6_000 } else { 2_000 };
    3 * ((keys - 3) * length + 2 * 3 * length + rest)
}

/// Checks that these keys can be read and written.
async fn check_served(groups: &ThreeGroups, keys: Vec<usize>) -> Outcome {
    for key in keys {
        groups.check(key).await?;
        groups.put(key).await;
        groups.check(key).await?;
    }
    Ok(())
}

async fn challenge2_unaffected_4b(lab: ShardLab) -> Outcome {
    let groups = start(&lab, &[0], 10, 3).await?;
    groups.join(&[1]).await?;
    let owned = groups.keys_of(1).await?;
    ensure!(owned.len() == 5, Rule::Balance, "the second of two groups has {} shards", owned.len());
    lab.sleep_ms(1_000).await;
    // A new client gets the latest configuration, so its puts complete only after the shards have
    // arrived.
    let newcomer = groups.through(lab.client());
    for &key in &owned {
        newcomer.put(key).await;
    }
    // Group 0 is down, so its shards never arrive at group 1.
    groups.crash(&[0]);
    groups.leave(&[0]).await?;
    lab.sleep_ms(1_000).await;
    check_served(&groups, owned).await
}

async fn challenge2_partial_4b(lab: ShardLab) -> Outcome {
    let groups = ThreeGroups::new(&lab, 10, 3);
    groups.join(&[0, 1, 2]).await?;
    lab.sleep_ms(1_000).await;
    groups.put_all().await;
    let owned = groups.keys_of(2).await?;
    ensure!(owned.len() >= 3, Rule::Balance, "the last of three groups has {} shards", owned.len());
    groups.crash(&[0]);
    groups.leave(&[0, 2]).await?;
    lab.sleep_ms(1_000).await;
    // These shards arrive from group 2. Those of group 0 never arrive.
    check_served(&groups, owned).await
}
