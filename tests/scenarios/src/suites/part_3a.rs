//! Lab 3A: a key/value service without snapshots.

use super::background::concurrently;
use super::generic::{Load, check_appends, generic, speed, token};
use super::scenarios;
use harness::kv_cluster::{ELECTION_MS, KvCluster, KvLab};
use harness::property::{NoProgress, Unsafe};
use harness::{Outcome, ensure};

scenarios! { "3a" names_3a, KvCluster;
    basic_3a: 5 reliable plain, 2 results [TestBasic3A "TestBasic4A" "TestBasic"]
        "one client puts, appends and gets" => generic(Load { clients: 1, ..Load::default() });
    speed_3a: 3 reliable plain, 3 speed [TestSpeed3A "TestSpeed4A"]
        "a thousand appends take at most a third of a heartbeat interval each" => speed();
    concurrent_3a: 5 reliable plain, 2 results
        [TestConcurrent3A "TestConcurrent4A" "TestConcurrent"]
        "five clients put, append and get at the same time"
        => generic(Load { clients: 5, ..Load::default() });
    unreliable_3a: 5 unreliable plain, 3 results
        [TestUnreliable3A "TestUnreliable4A" "TestUnreliable"]
        "five clients, over a network that loses requests and replies"
        => generic(Load { clients: 5, ..Load::default() });
    unreliable_one_key_3a: 3 unreliable plain, 3 results
        [TestUnreliableOneKey3A "TestUnreliableOneKey4A" "TestUnreliableOneKey"]
        "five clients append to one key, over a network that loses requests and replies";
    one_partition_3a: 5 reliable plain, 3 results
        [TestOnePartition3A "TestOnePartition4A" "TestOnePartition"]
        "requests to a minority don't complete until the partition ends";
    many_partitions_one_client_3a: 5 reliable plain, 2 results
        [TestManyPartitionsOneClient3A "TestManyPartitionsOneClient4A" "TestManyPartitionsOneClient"]
        "one client, while the servers are partitioned anew about once a second"
        => generic(Load { clients: 1, partitions: true, ..Load::default() });
    many_partitions_many_clients_3a: 5 reliable plain, 3 results
        [TestManyPartitionsManyClients3A "TestManyPartitionsManyClients4A" "TestManyPartitionsManyClients"]
        "five clients, while the servers are partitioned anew about once a second"
        => generic(Load { clients: 5, partitions: true, ..Load::default() });
    persist_one_client_3a: 5 reliable plain, 2 results
        [TestPersistOneClient3A "TestPersistOneClient4A" "TestPersistOneClient"]
        "one client; all servers crash and restart between rounds"
        => generic(Load { clients: 1, crash: true, ..Load::default() });
    persist_concurrent_3a: 5 reliable plain, 3 results
        [TestPersistConcurrent3A "TestPersistConcurrent4A" "TestPersistConcurrent"]
        "five clients; all servers crash and restart between rounds"
        => generic(Load { clients: 5, crash: true, ..Load::default() });
    persist_concurrent_unreliable_3a: 5 unreliable plain, 3 results
        [TestPersistConcurrentUnreliable3A "TestPersistConcurrentUnreliable4A" "TestPersistConcurrentUnreliable"]
        "like persist_concurrent_3a, over a network that loses requests and replies"
        => generic(Load { clients: 5, crash: true, ..Load::default() });
    persist_partition_3a: 5 reliable plain, 3 results
        [TestPersistPartition3A "TestPersistPartition4A" "TestPersistPartition"]
        "five clients, partitions, and restarts of all servers between rounds"
        => generic(Load { clients: 5, crash: true, partitions: true, ..Load::default() });
    persist_partition_unreliable_3a: 5 unreliable plain, 3 results
        [TestPersistPartitionUnreliable3A "TestPersistPartitionUnreliable4A" "TestPersistPartitionUnreliable"]
        "like persist_partition_3a, over a network that loses requests and replies"
        => generic(Load { clients: 5, crash: true, partitions: true, ..Load::default() });
    persist_partition_unreliable_linearizable_3a: 7 unreliable plain, 5 results
        [TestPersistPartitionUnreliableLinearizable3A "TestPersistPartitionUnreliableLinearizable4A"]
        "like persist_partition_unreliable_3a, with fifteen clients that share fifteen keys"
        => generic(Load { clients: 15, crash: true, partitions: true, random_keys: true });
}

async fn unreliable_one_key_3a(lab: KvLab) -> Outcome {
    const CLIENTS: u64 = 5;
    const APPENDS: u64 = 10;
    let checker = lab.client();
    // The Go suite puts an empty value, which the linearizability checker couldn't tell from a
    // missing key.
    lab.put(checker, "k", token(CLIENTS, 0)).await;
    let clients = (0..CLIENTS).map(|number| (number, lab.client()));
    concurrently(&lab, clients, |lab, (number, client)| async move {
        for append in 0..APPENDS {
            lab.append(client, "k", token(number, append)).await;
        }
        Ok(())
    })
    .await?;
    let value = lab.get(checker, "k").await;
    for number in 0..CLIENTS {
        check_appends(&value, number, 0..APPENDS)?;
    }
    lab.check_disks()
}

/// Returns a majority without the leader, and the other servers (`make_partition` in the Go suite).
async fn leader_in_minority(lab: &KvLab) -> Outcome<(Vec<usize>, Vec<usize>)> {
    let leader = lab.wait_for_leader().await?;
    let mut majority = lab.everyone();
    majority.retain(|&server| server != leader);
    let mut minority = majority.split_off(lab.servers() / 2 + 1);
    minority.push(leader);
    Ok((majority, minority))
}

async fn one_partition_3a(lab: KvLab) -> Outcome {
    let checker = lab.client();
    lab.put(checker, "1", "13").await;
    let (majority, minority) = leader_in_minority(&lab).await?;
    lab.partition(&[majority.clone(), minority.clone()]);
    // A client of the majority makes progress.
    let a = lab.client_of(&majority);
    let (b, c) = (lab.client_of(&minority), lab.client_of(&minority));
    lab.put(a, "1", "14").await;
    lab.check(a, "1", "14").await?;
    // Two clients of the minority make no progress.
    let put = lab.fork(|lab| async move { lab.put(b, "1", "15").await });
    let get = lab.fork(|lab| async move { lab.get(c, "1").await });
    let finished = || -> Vec<&str> {
        let both = [("put", put.is_finished()), ("get", get.is_finished())];
        both.into_iter().filter_map(|(name, is_finished)| is_finished.then_some(name)).collect()
    };
    lab.sleep_ms(1_000).await;
    let unfinished = |when: &str| {
        ensure!(
            finished().is_empty(),
            Unsafe::NoProgressInAMinority,
            "{} in a minority completed {when}",
            finished().join(" and ")
        );
        Ok(())
    };
    unfinished("within a second")?;
    lab.check(a, "1", "14").await?;
    lab.put(a, "1", "16").await;
    lab.check(a, "1", "16").await?;
    unfinished("before the partition ended")?;
    // After the partition, the operations of these two clients complete.
    lab.heal();
    for client in [b, c] {
        lab.allow(client, &lab.everyone());
    }
    lab.sleep_ms(ELECTION_MS).await;
    lab.poll(100, 3_000, || finished().len() == 2).await;
    ensure!(
        finished().len() == 2,
        NoProgress::Progress,
        "3 s after the partition, only {:?} of a put and a get have completed",
        finished()
    );
    put.await;
    let value = get.await;
    ensure!(
        ["14", "15", "16"].contains(&value.as_str()),
        Unsafe::Get,
        "the get that waited for the end of the partition read {value:?}"
    );
    lab.check(checker, "1", "15").await?;
    lab.check_disks()
}
