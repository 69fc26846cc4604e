//! Lab 2 since 2025: a lock on the single server.

use super::load::{Holder, LAST_OPERATIONS, Workers, check_speed, use_lock};
use crate::suites::background::outlast;
use crate::suites::scenarios;
use harness::kvsrv_cluster::{KvsrvCluster, KvsrvLab};
use harness::property::Unsafe;
use harness::{Outcome, ensure};
use std::rc::Rc;

scenarios! { "lock" names_lock, KvsrvCluster;
    basic_lock: 1 reliable plain, 5 results ["TestReliableBasic"]
        "a second client gets the lock when the first has released it, and not before";
    nested_lock: 1 reliable plain, 5 results ["TestReliableNested"]
        "a client holds two locks with different names, in both orders";
    one_client_lock: 1 reliable plain, 5 results ["TestOneClientReliable"]
        "one client acquires and releases the lock again and again" => generic(1);
    many_clients_lock: 1 reliable plain, 10 results ["TestManyClientsReliable"]
        "ten clients compete for the lock" => generic(10);
    one_client_unreliable_lock: 1 unreliable plain, 5 results ["TestOneClientUnreliable"]
        "one client, over a network that loses requests and replies" => generic(1);
    many_clients_unreliable_lock: 1 unreliable plain, 15 results ["TestManyClientsUnreliable"]
        "ten clients, over a network that loses requests and replies" => generic(10);
}

async fn basic_lock(lab: KvsrvLab) -> Outcome {
    check_exclusion(&lab, &format!("l{}", lab.below(1_000)), true).await
}

/// Checks that a second client gets a free lock when a first one has released it, and not before.
async fn check_exclusion(lab: &KvsrvLab, name: &str, waits_long: bool) -> Outcome {
    let (mut first, other) = (lab.client().lock(name), lab.client());
    let mut second = other.lock(name);
    let holding = lab.spawn(async move {
        first.acquire().await;
        first
    });
    let mut first = lab.within(LAST_OPERATIONS, "the acquisition of a free lock", holding).await?;
    let waiting = lab.spawn(async move { second.acquire().await });
    if waits_long {
        outlast(lab, other.id).await;
    } else {
        lab.sleep_ms(1_000).await;
    }
    ensure!(!waiting.is_finished(), Unsafe::MutualExclusion, "two clients hold the lock {name:?}");
    lab.within(LAST_OPERATIONS, "a release", lab.spawn(async move { first.release().await }))
        .await?;
    lab.within(LAST_OPERATIONS, "the acquisition of a released lock", waiting).await
}

async fn nested_lock(lab: KvsrvLab) -> Outcome {
    let (client, other) = (lab.client(), lab.client());
    let (mut a, mut b, mut others_b) = (client.lock("a"), client.lock("b"), other.lock("b"));
    let nested = lab.spawn(async move {
        for _ in 0..2 {
            a.acquire().await;
            b.acquire().await;
            b.release().await;
            a.release().await;
            std::mem::swap(&mut a, &mut b);
        }
        // The Go test passes if all names are one lock that its holder may acquire again.
        a.acquire().await;
        others_b.acquire().await;
    });
    lab.within(5, "the acquisition of locks with different names", nested).await?;
    check_exclusion(&lab, "c", false).await
}

async fn generic(lab: KvsrvLab, clients: usize) -> Outcome {
    let holder = Holder::default();
    let work = |lab, client, pace| use_lock(lab, client, pace, Rc::clone(&holder));
    let clients = Workers::start(&lab, (clients, 5), work);
    lab.sleep_ms(3_000).await;
    check_speed(clients.stop(&lab).await?.iter().sum(), 1, "acquisitions")?;
    check_exclusion(&lab, "l", false).await
}
