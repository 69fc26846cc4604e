//! Lab 4C since 2025: the replicated store takes a snapshot when its Raft state exceeds a limit. Most scenarios
//! have 200 bytes instead of the Go tests' 1,000, because entries are that much shorter in our encoding.

use super::replicas::{client_of, generic, speed};
use crate::suites::generic::{Load, check_snapshot_size};
use crate::suites::scenarios;
use harness::kvsrv_cluster::{KvsrvCluster, KvsrvLab};
use harness::property::Rule;
use harness::{Outcome, ensure};

scenarios! { "snapshots" names_snapshots, KvsrvCluster;
    rpc_snapshots: 3 reliable 1000, 4 results ["TestSnapshotRPC4C"]
        "a server that was cut off catches up with a snapshot";
    size_snapshots: 3 reliable 1000, 2 speed ["TestSnapshotSize4C"]
        "many operations on one key leave a short log and a small snapshot";
    speed_snapshots: 3 reliable 1000, 2 speed ["TestSpeed4C"]
        "puts take at most a third of a heartbeat interval each"
        => speed();
    recover_snapshots: 5 reliable 200, 3 results ["TestSnapshotRecover4C"]
        "one client; all servers restart from snapshots three times"
        => generic(Load { clients: 1, crash: true, ..Load::default() });
    recover_many_clients_snapshots: 5 reliable 200, 3 results ["TestSnapshotRecoverManyClients4C"]
        "twenty clients; all servers restart from snapshots three times"
        => generic(Load { clients: 20, crash: true, ..Load::default() });
    unreliable_snapshots: 5 unreliable 200, 2 results ["TestSnapshotUnreliable4C"]
        "five clients, over a network that loses requests and replies"
        => generic(Load { clients: 5, ..Load::default() });
    unreliable_recover_snapshots: 5 unreliable 200, 3 results ["TestSnapshotUnreliableRecover4C"]
        "five clients and restarts, over a network that loses requests and replies"
        => generic(Load { clients: 5, crash: true, ..Load::default() });
    unreliable_recover_partition_snapshots: 5 unreliable 200, 3 results
        ["TestSnapshotUnreliableRecoverConcurrentPartition4C"]
        "five clients, partitions, restarts and lost messages"
        => generic(Load { clients: 5, crash: true, partitions: true, ..Load::default() });
    unreliable_recover_partition_linearizable_snapshots: 7 unreliable 200, 3 results
        ["TestSnapshotUnreliableRecoverConcurrentPartitionLinearizable4C"]
        "partitions, restarts and lost messages, with fifteen clients that share five keys"
        => generic(Load { clients: 15, crash: true, partitions: true, random_keys: true });
}

async fn rpc_snapshots(lab: KvsrvLab) -> Outcome {
    let [a, b, late] = lab.servers()[..] else { unreachable!("there are three servers") };
    let only = |one, other, without| {
        lab.world(|world| world.partition(&[vec![one, other], vec![without]]));
        client_of(&lab, &[one, other])
    };
    let value = |key: usize| format!("{key:020}");
    let client = only(a, b, late);
    for key in 0..50 {
        client.write(&key.to_string(), &value(key), 0).await?;
    }
    lab.check_disks()?;
    // A majority needs the late server, and the log lacks the entries that it has missed.
    only(a, late, b).write("last", "x", 0).await?;
    let installed = lab.simulation().cluster(0).snapshots_installed();
    let (_, snapshot) = lab.largest_on_disk();
    ensure!(snapshot > 0, Rule::SnapshotTaken, "no server has a snapshot after 50 puts");
    lab.note_reached(installed > 0);
    // Of these two, only the late server has the last put, so it must lead.
    let client = only(b, late, a);
    for key in [0, 1, 49] {
        client.check(&key.to_string(), &value(key), 1).await?;
    }
    client.check("last", "x", 1).await?;
    lab.check_disks()
}

async fn size_snapshots(lab: KvsrvLab) -> Outcome {
    let client = lab.client();
    for version in 0..100 {
        let value = lab.noise(20);
        client.write("k", &value, version).await?;
        client.check("k", &value, version + 1).await?;
    }
    let (_, largest) = lab.largest_on_disk();
    check_snapshot_size(largest, 200)?;
    lab.check_disks()
}
