//! Lab 4B since 2025: the store with versions on a replicated state machine.

use super::load::{
    LAST_OPERATIONS, Puts, check_repeated_puts, check_replies, check_speed, competitors, keys,
};
use crate::suites::background::{outlast, prevent_leaders};
use crate::suites::generic::{Load, check_latency};
use crate::suites::scenarios;
use harness::kv_cluster::ELECTION_MS;
use harness::kvsrv_cluster::{Client, KvsrvCluster, KvsrvLab};
use harness::property::{Rule, Unsafe};
use harness::script::Task;
use harness::{Outcome, ensure, fail};
use kvsrv::{Op, Reply};
use labrpc::{Chance, NodeId};

scenarios! { "replicas" names_replicas, KvsrvCluster;
    basic_replicas: 5 reliable plain, 2 results ["TestBasic4B"]
        "one client gets each reply, and then puts and gets";
    speed_replicas: 3 reliable plain, 2 speed ["TestSpeed4B"]
        "puts take at most a third of a heartbeat interval each"
        => speed();
    concurrent_replicas: 5 reliable plain, 3 results ["TestConcurrent4B"]
        "five clients compete for one key"
        => generic(Load { clients: 5, ..Load::default() });
    unreliable_replicas: 5 unreliable plain, 3 results ["TestUnreliable4B"]
        "five clients, over a network that loses requests and replies"
        => generic(Load { clients: 5, ..Load::default() });
    one_partition_replicas: 5 reliable plain, 3 results ["TestOnePartition4B"]
        "requests to a minority don't complete until the partition ends, however long that takes";
    many_partitions_one_client_replicas: 5 reliable plain, 2 results ["TestManyPartitionsOneClient4B"]
        "one client, while the servers are partitioned three times, for about a second"
        => generic(Load { clients: 1, partitions: true, ..Load::default() });
    many_partitions_many_clients_replicas: 5 reliable plain, 3 results
        ["TestManyPartitionsManyClients4B"]
        "five clients, while the servers are partitioned three times, for about a second"
        => generic(Load { clients: 5, partitions: true, ..Load::default() });
    persist_one_client_replicas: 5 reliable plain, 2 results ["TestPersistOneClient4B"]
        "one client; all servers crash and restart three times"
        => generic(Load { clients: 1, crash: true, ..Load::default() });
    persist_concurrent_replicas: 5 reliable plain, 3 results ["TestPersistConcurrent4B"]
        "five clients; all servers crash and restart three times"
        => generic(Load { clients: 5, crash: true, ..Load::default() });
    persist_concurrent_unreliable_replicas: 5 unreliable plain, 3 results
        ["TestPersistConcurrentUnreliable4B"]
        "five clients and restarts, over a network that loses requests and replies"
        => generic(Load { clients: 5, crash: true, ..Load::default() });
    persist_partition_replicas: 5 reliable plain, 3 results ["TestPersistPartition4B"]
        "five clients, partitions and restarts"
        => generic(Load { clients: 5, crash: true, partitions: true, ..Load::default() });
    persist_partition_unreliable_replicas: 5 unreliable plain, 3 results
        ["TestPersistPartitionUnreliable4B"]
        "five clients, partitions, restarts and lost messages"
        => generic(Load { clients: 5, crash: true, partitions: true, ..Load::default() });
    persist_partition_unreliable_linearizable_replicas: 7 unreliable plain, 3 results
        ["TestPersistPartitionUnreliableLinearizable4B"]
        "partitions, restarts and lost messages, with fifteen clients that share five keys"
        => generic(Load { clients: 15, crash: true, partitions: true, random_keys: true });
}

/// Lets clients compete for keys during three rounds, and checks the versions of the keys at the end. They share
/// five random keys, or a single one. Each round has at most one partition.
pub(super) async fn generic(lab: KvsrvLab, load: Load) -> Outcome {
    let (servers, keys) = (lab.servers(), keys(if load.random_keys { 5 } else { 1 }));
    let is_reliable = lab.simulation().world().network().reply_loss == Chance::NEVER;
    // Lost messages slow the clients down enough.
    let pause_ms = load.clients * if is_reliable { 30 } else { 10 };
    let clients = competitors(&lab, (load.clients as usize, pause_ms), &keys);
    for _ in 0..3 {
        lab.leader_of(&servers).await?;
        lab.sleep_between(500..1_000).await;
        if load.partitions {
            let (one, other) = servers.iter().partition(|_| lab.chance(1, 2));
            lab.world(|world| world.partition(&[one, other]));
            lab.sleep_between(ELECTION_MS..ELECTION_MS + 200).await;
            lab.world(labrpc::World::heal);
        }
        if load.crash {
            lab.switch_on(&servers);
        }
    }
    let puts = clients.stop(&lab).await?;
    let Puts { ok, maybe } = Puts::sum(&puts);
    let (checker, mut versions) = (lab.client(), 0);
    for key in &keys {
        versions += checker.version(key).await?;
    }
    ensure!(
        (ok..=ok + maybe).contains(&versions),
        Unsafe::ExactlyOnce,
        "{versions} puts have taken effect, of {ok} with `Ok` and {maybe} with `Maybe`"
    );
    let has_faults = !is_reliable || load.crash || load.partitions;
    ensure!(
        has_faults || versions == ok,
        Rule::ExpectedReply,
        "{ok} puts returned `Ok` and {maybe} `Maybe`, but {versions} have taken effect"
    );
    check_speed(versions, if has_faults { 1 } else { 10 }, "puts")?;
    lab.check_disks()
}

/// Checks that the puts of one client, one after the other, take at most 33.3 ms each on average.
pub(super) async fn speed(lab: KvsrvLab) -> Outcome {
    const PUTS: u64 = 200;
    let client = lab.client();
    client.version("k").await?;
    let began = lab.now();
    for version in 0..PUTS {
        client.expect(Op::put("k", version.to_string(), version), Reply::Ok).await?;
    }
    check_latency("a put", lab.now().since(began) / PUTS as u32)?;
    client.check("k", &(PUTS - 1).to_string(), PUTS).await?;
    lab.check_disks()
}

async fn basic_replicas(lab: KvsrvLab) -> Outcome {
    check_replies(&lab.client()).await?;
    generic(lab, Load { clients: 1, ..Load::default() }).await
}

/// Adds a client that is connected only to these servers.
pub(super) fn client_of(lab: &KvsrvLab, servers: &[NodeId]) -> Client {
    let client = lab.client();
    for server in lab.servers() {
        lab.set_link(client.id, server, servers.contains(&server));
    }
    client
}

/// Fails if an operation has returned, although it can't reach a majority.
async fn check_waiting(call: Task<Reply>, what: &str) -> Outcome<Task<Reply>> {
    if !call.is_finished() {
        return Ok(call);
    }
    match call.await {
        Reply::Maybe => {
            fail!(Rule::ExpectedReply, "{what} has returned Maybe; a clerk never gives up")
        }
        reply => fail!(Unsafe::NoProgressInAMinority, "{what} has returned {reply:?}"),
    }
}

async fn one_partition_replicas(lab: KvsrvLab) -> Outcome {
    let (checker, mut majority) = (lab.client(), lab.servers());
    checker.write("k", "13", 0).await?;
    let leader = lab.leader_of(&majority).await?;
    majority.retain(|server| *server != leader);
    let minority = vec![leader, majority.remove(0)];
    lab.world(|world| world.partition(&[majority.clone(), minority.clone()]));
    let inside = client_of(&lab, &majority);
    inside.write("k", "14", 1).await?;
    let (writer, reader) = (client_of(&lab, &minority), client_of(&lab, &minority));
    let put = lab.spawn(async move { writer.call(Op::put("k", "15", 2)).await });
    let get = lab.spawn(async move { reader.call(Op::get("k")).await });
    lab.sleep_ms(1_000).await;
    inside.write("k", "16", 2).await?;
    let put = check_waiting(put, "a put in a minority").await?;
    let get = check_waiting(get, "a get in a minority").await?;
    lab.end_faults(labrpc::Network::reliable());
    // The history shows whether their replies are right.
    lab.within(LAST_OPERATIONS, "a put after the partition", put).await?;
    lab.within(LAST_OPERATIONS, "a get after the partition", get).await?;
    checker.check("k", "16", 3).await?;
    check_repeated_puts(&lab, &lab.servers()).await?;
    prevent_leaders(&lab, &lab.servers());
    let patient = checker.clone();
    let put = lab.spawn(async move { patient.call(Op::put("k", "17", 3)).await });
    outlast(&lab, checker.id).await;
    let put = check_waiting(put, "a put without any leader").await?;
    lab.world(labrpc::World::heal);
    lab.within(LAST_OPERATIONS, "a put after a time without a leader", put).await?;
    checker.check("k", "17", 4).await
}
