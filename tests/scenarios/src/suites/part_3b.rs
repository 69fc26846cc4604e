//! Lab 3B: a key/value store that takes a snapshot when its Raft state exceeds 1,000 bytes.

use super::generic::{Load, check_snapshot_size, generic, speed};
use super::scenarios;
use harness::Outcome;
use harness::kv_cluster::{ELECTION_MS, KvCluster, KvLab};

scenarios! { "3b" names_3b, KvCluster;
    snapshot_rpc_3b: 3 reliable 1000, 3 results
        [TestSnapshotRPC3B "TestSnapshotRPC4B" "TestSnapshotRPC4C" "TestSnapshotRPC"]
        "a server that was cut off catches up with a snapshot";
    snapshot_size_3b: 3 reliable 1000, 4 speed
        [TestSnapshotSize3B "TestSnapshotSize4B" "TestSnapshotSize4C"]
        "eight hundred operations on one key leave a short log and a small snapshot";
    speed_3b: 3 reliable 1000, 2 speed [TestSpeed3B "TestSpeed4B" "TestSpeed4C"]
        "a thousand appends take at most a third of a heartbeat interval each" => speed();
    snapshot_recover_3b: 5 reliable 1000, 4 results
        [TestSnapshotRecover3B "TestSnapshotRecover4B" "TestSnapshotRecover4C" "TestSnapshotRecover"]
        "one client; all servers restart from snapshots between rounds"
        => generic(Load { clients: 1, crash: true, ..Load::default() });
    snapshot_recover_many_clients_3b: 5 reliable 1000, 4 results
        [TestSnapshotRecoverManyClients3B "TestSnapshotRecoverManyClients4B"
         "TestSnapshotRecoverManyClients4C" "TestSnapshotRecoverManyClients"]
        "like snapshot_recover_3b, with twenty clients"
        => generic(Load { clients: 20, crash: true, ..Load::default() });
    snapshot_unreliable_3b: 5 unreliable 1000, 4 results
        [TestSnapshotUnreliable3B "TestSnapshotUnreliable4B" "TestSnapshotUnreliable4C"
         "TestSnapshotUnreliable"]
        "five clients, over a network that loses requests and replies"
        => generic(Load { clients: 5, ..Load::default() });
    snapshot_unreliable_recover_3b: 5 unreliable 1000, 4 results
        [TestSnapshotUnreliableRecover3B "TestSnapshotUnreliableRecover4B"
         "TestSnapshotUnreliableRecover4C" "TestSnapshotUnreliableRecover"]
        "like snapshot_unreliable_3b; all servers restart from snapshots between rounds"
        => generic(Load { clients: 5, crash: true, ..Load::default() });
    snapshot_unreliable_recover_concurrent_partition_3b: 5 unreliable 1000, 5 results
        [TestSnapshotUnreliableRecoverConcurrentPartition3B
         "TestSnapshotUnreliableRecoverConcurrentPartition4B"
         "TestSnapshotUnreliableRecoverConcurrentPartition4C"
         "TestSnapshotUnreliableRecoverConcurrentPartition"]
        "like snapshot_unreliable_recover_3b, with partitions that change about once a second"
        => generic(Load { clients: 5, crash: true, partitions: true, ..Load::default() });
    snapshot_unreliable_recover_concurrent_partition_linearizable_3b: 7 unreliable 1000, 5 results
        [TestSnapshotUnreliableRecoverConcurrentPartitionLinearizable3B
         "TestSnapshotUnreliableRecoverConcurrentPartitionLinearizable4B"
         "TestSnapshotUnreliableRecoverConcurrentPartitionLinearizable4C"]
        "restarts, partitions and lost messages, with fifteen clients that share fifteen keys"
        => generic(Load { clients: 15, crash: true, partitions: true, random_keys: true });
}

async fn snapshot_rpc_3b(lab: KvLab) -> Outcome {
    let checker = lab.client();
    lab.put(checker, "a", "A").await;
    lab.check(checker, "a", "A").await?;
    // Server 2 misses more entries than the log may hold. The 50 puts of the Go suite wouldn't be
    // enough, because entries are smaller in our codec.
    lab.partition(&[vec![0, 1], vec![2]]);
    let d = lab.client_of(&[0, 1]);
    for number in 0..100 {
        lab.put(d, number.to_string(), number.to_string()).await;
    }
    lab.sleep_ms(ELECTION_MS).await;
    lab.put(d, "b", "B").await;
    lab.check_disks()?;
    // Now a majority needs server 2.
    lab.partition(&[vec![0, 2], vec![1]]);
    let e = lab.client_of(&[0, 2]);
    lab.put(e, "c", "C").await;
    lab.put(e, "d", "D").await;
    for (key, value) in [("a", "A"), ("b", "B"), ("1", "1"), ("49", "49")] {
        lab.check(e, key, value).await?;
    }
    // The Go suite doesn't check whether server 2 got a snapshot.
    let has_installed = lab.cluster().monitor().snapshots_installed() > 0;
    let may_have = has_installed || !lab.cluster().shows_raft();
    lab.note_reached(may_have);
    // Server 0 is cut off. Of the other two, only server 2 has the latest entries, so it must lead.
    lab.partition(&[vec![1, 2], vec![0]]);
    let f = lab.client_of(&[1, 2]);
    for (key, value) in [("a", "A"), ("b", "B"), ("c", "C"), ("d", "D"), ("1", "1"), ("49", "49")] {
        lab.check(f, key, value).await?;
    }
    lab.heal();
    lab.put(checker, "e", "E").await;
    for (key, value) in [("c", "C"), ("e", "E"), ("1", "1")] {
        lab.check(checker, key, value).await?;
    }
    lab.check_disks()
}

async fn snapshot_size_3b(lab: KvLab) -> Outcome {
    let client = lab.client();
    for _ in 0..400 {
        let value = lab.noise(8);
        lab.put(client, "x", &value).await;
        lab.check(client, "x", &value).await?;
    }
    lab.check_disks()?;
    check_snapshot_size(lab.largest_snapshot(), 800)
}
