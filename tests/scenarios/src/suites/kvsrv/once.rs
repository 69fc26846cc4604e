//! Lab 2 of 2024: a single server with get, put and append, which does each operation once.

use super::appends::{append, get, put, use_keys};
use super::load::{Workers, keys};
use crate::suites::background::{outlast_timeouts, set_links};
use crate::suites::generic::{check_appends, token};
use crate::suites::scenarios;
use harness::kvsrv_cluster::{KvsrvCluster, KvsrvLab};
use harness::property::Rule;
use harness::{Outcome, ensure};
use std::rc::Rc;

scenarios! { "once" names_once, KvsrvCluster;
    basic_once: 1 reliable plain, 10 results ["TestBasic2"]
        "one client puts, appends and gets" => generic(1);
    concurrent_once: 1 reliable plain, 10 results ["TestConcurrent2"]
        "five clients put, append and get at the same time" => generic(5);
    unreliable_once: 1 unreliable plain, 25 results ["TestUnreliable2"]
        "five clients, over a network that loses requests and replies" => generic(5);
    unreliable_one_key_once: 1 unreliable plain, 25 results ["TestUnreliableOneKey2"]
        "five clients append to one key, over a network that loses requests and replies, and delivers some late";
    mem_get_once: 1 unreliable plain, 5 speed ["TestMemGet2"]
        "the server keeps no value that it has returned for a get";
    mem_put_once: 1 reliable plain, 5 speed ["TestMemPut2"]
        "the server keeps no value that a put has replaced";
    mem_append_once: 1 reliable plain, 5 speed ["TestMemAppend2"]
        "after two appends, the server keeps the value and at most one reply";
    mem_put_many_clients_once: 1 reliable plain, 5 speed ["TestMemPutManyClients"]
        "the server keeps at most 200 bytes for a client that has put a value" => many_clients(true, 200);
    mem_get_many_clients_once: 1 reliable plain, 5 speed ["TestMemGetManyClients"]
        "the server keeps nothing for a client that has only read" => many_clients(false, 1);
    mem_many_appends_once: 1 reliable plain, 5 speed ["TestMemManyAppends"]
        "the server keeps only the last reply of a client";
}

/// The size of a large value.
const LARGE: usize = 10_000;

/// How many bytes a server may keep beside large values.
const SLACK: usize = 1_000;

/// Lets clients share two keys for three seconds. The history shows whether each operation was done once.
async fn generic(lab: KvsrvLab, clients: usize) -> Outcome {
    let keys: Rc<[String]> = keys(2).into();
    let work = |lab, client, pace| use_keys(lab, client, pace, Rc::clone(&keys));
    let clients = Workers::start(&lab, (clients, 20), work);
    for _ in 0..3 {
        lab.sleep_ms(1_000).await;
        if lab.simulation().world().network().reply_loss != labrpc::Chance::NEVER {
            lab.reload();
        }
    }
    clients.stop(&lab).await.map(drop)
}

async fn unreliable_one_key_once(lab: KvsrvLab) -> Outcome {
    const APPENDS: u64 = 10;
    lab.set_network(labrpc::Network::unreliable().with_late_messages());
    let append_all = |_| {
        let client = lab.client();
        lab.spawn(async move {
            for number in 0..APPENDS {
                append(&client, "k", token(client.number, number)).await;
            }
            client.number
        })
    };
    let mut numbers = Vec::new();
    for task in (0..5).map(append_all).collect::<Vec<_>>() {
        numbers.push(task.await);
    }
    // The late requests arrive, while one more client has to try for long.
    let (patient, server) = (lab.client(), [lab.single()]);
    let (id, number) = (patient.id, patient.number);
    set_links(&lab, &[id], &server, false);
    let last = lab.spawn(async move { append(&patient, "k", token(number, 0)).await });
    lab.sleep_ms(5_000).await;
    outlast_timeouts(&lab, id).await;
    set_links(&lab, &[id], &server, true);
    last.await;
    let value = get(&lab.client(), "k").await;
    check_appends(&value, number, 0..1)?;
    numbers.into_iter().try_for_each(|client| check_appends(&value, client, 0..APPENDS))
}

fn check_memory(lab: &KvsrvLab, most: usize, after: &str) -> Outcome {
    let bytes = lab.reload();
    ensure!(
        bytes <= most,
        Rule::Memory,
        "the server keeps {bytes} bytes after {after}; the most is {most}"
    );
    Ok(())
}

async fn mem_get_once(lab: KvsrvLab) -> Outcome {
    let (one, other) = (lab.client(), lab.client());
    put(&one, "k", lab.noise(LARGE)).await;
    get(&one, "k").await;
    get(&other, "k").await;
    put(&one, "k", "0".into()).await;
    check_memory(&lab, SLACK, "a large value was read and replaced")
}

async fn mem_put_once(lab: KvsrvLab) -> Outcome {
    let (one, other) = (lab.client(), lab.client());
    put(&one, "k", lab.noise(LARGE)).await;
    put(&other, "k", "0".into()).await;
    check_memory(&lab, SLACK, "a large value was replaced")?;
    get(&one, "k").await;
    Ok(())
}

async fn mem_append_once(lab: KvsrvLab) -> Outcome {
    let (one, other) = (lab.client(), lab.client());
    append(&one, "k", lab.noise(LARGE)).await;
    append(&other, "k", lab.noise(LARGE)).await;
    check_memory(&lab, 3 * LARGE + SLACK, "two large appends")?;
    // A compressor stores no copy of a part of the value, so copies show only when that is gone.
    put(&lab.client(), "k", "0".into()).await;
    check_memory(&lab, LARGE + 2 * SLACK, "two large appends and a small put")?;
    get(&one, "k").await;
    Ok(())
}

/// Lets a hundred clients put or get a value each, and checks how much the server grows for each.
async fn many_clients(lab: KvsrvLab, puts: bool, most_each: usize) -> Outcome {
    const CLIENTS: usize = 100;
    let writer = lab.client();
    put(&writer, "k", lab.noise(1_000)).await;
    let before = lab.reload();
    for _ in 0..CLIENTS {
        let client = lab.client();
        put(if puts { &client } else { &writer }, "k", lab.noise(1_000)).await;
        if !puts {
            get(&client, "k").await;
        }
    }
    check_memory(&lab, before + CLIENTS * most_each, "the requests of a hundred clients")?;
    get(&lab.client(), "k").await;
    Ok(())
}

async fn mem_many_appends_once(lab: KvsrvLab) -> Outcome {
    let client = lab.client();
    for _ in 0..100 {
        append(&client, "k", lab.noise(LARGE / 100)).await;
    }
    check_memory(&lab, 3 * LARGE, "a hundred appends of one client")?;
    put(&client, "k", "0".into()).await;
    append(&client, "k", "1".into()).await;
    check_memory(&lab, SLACK, "the client has replaced that value, and appended to the new one")?;
    get(&client, "k").await;
    Ok(())
}
