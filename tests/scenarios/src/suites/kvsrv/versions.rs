//! Lab 2 since 2025: a single server with versions.

use super::load::{Puts, check_repeated_puts, check_replies, check_speed, competitors, keys};
use crate::suites::scenarios;
use harness::kvsrv_cluster::{KvsrvCluster, KvsrvLab};
use harness::property::{Rule, Unsafe};
use harness::{Outcome, ensure};
use kvsrv::{Op, Reply};

scenarios! { "versions" names_versions, KvsrvCluster;
    reliable_put_versions: 1 reliable plain, 15 results ["TestReliablePut"]
        "one client gets each reply of a get and of a put";
    put_concurrent_versions: 1 reliable plain, 15 results ["TestPutConcurrentReliable"]
        "ten clients compete for one key, and each put that succeeds raises its version by one";
    mem_put_many_clients_versions: 1 reliable plain, 5 speed ["TestMemPutManyClientsReliable"]
        "the server keeps nothing for a client";
    unreliable_net_versions: 1 unreliable plain, 20 results ["TestUnreliableNet"]
        "a put whose reply is lost takes effect once and returns `Maybe`; one whose requests are lost returns its reply";
}

async fn reliable_put_versions(lab: KvsrvLab) -> Outcome {
    check_replies(&lab.client()).await
}

async fn put_concurrent_versions(lab: KvsrvLab) -> Outcome {
    let clients = competitors(&lab, (10, 15), &keys(1));
    lab.sleep_ms(1_000).await;
    let puts = clients.stop(&lab).await?;
    let Puts { ok, maybe } = Puts::sum(&puts);
    ensure!(
        maybe == 0,
        Rule::ExpectedReply,
        "{maybe} puts returned `Maybe`, although no message was lost"
    );
    let version = lab.client().version("k0").await?;
    ensure!(
        version == ok,
        Unsafe::ExactlyOnce,
        "{ok} puts succeeded, but the version is {version}"
    );
    check_speed(ok, 10, "puts in a second")
}

async fn mem_put_many_clients_versions(lab: KvsrvLab) -> Outcome {
    const CLIENTS: u64 = 100;
    let (first, mut value) = (lab.client(), lab.noise(1_000));
    first.expect(Op::put("k", &value, 0), Reply::Ok).await?;
    let before = lab.reload();
    for version in 1..=CLIENTS {
        value = lab.noise(1_000);
        lab.client().expect(Op::put("k", &value, version), Reply::Ok).await?;
    }
    let more = lab.reload().saturating_sub(before) as u64;
    ensure!(
        more < CLIENTS,
        Rule::Memory,
        "{CLIENTS} clients have made the server {more} bytes larger"
    );
    first.check("k", &value, CLIENTS + 1).await
}

async fn unreliable_net_versions(lab: KvsrvLab) -> Outcome {
    let (client, server) = (lab.client(), lab.single());
    // The Go test waits for a lost reply by chance.
    lab.world(|world| world.cut(server, client.id));
    let same = client.clone();
    let put = lab.spawn(async move { same.expect(Op::put("k", "0", 0), Reply::Maybe).await });
    let other = lab.client();
    while other.version("k").await? == 0 {}
    lab.world(|world| world.mend(server, client.id));
    put.await?;
    for version in 1..100 {
        let value = version.to_string();
        client.write("k", &value, version).await?;
        client.check("k", &value, version + 1).await?;
    }
    // The doubt about an earlier put says nothing about the next one.
    lab.set_network(labrpc::Network::reliable());
    client.expect(Op::put("k", "late", 0), Reply::WrongVersion).await?;
    check_repeated_puts(&lab, &[server]).await
}
