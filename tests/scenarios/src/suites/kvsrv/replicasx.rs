//! Beyond lab 4B since 2025: each way in which a put is done without its clerk knowing it.

use super::load::LAST_OPERATIONS;
use crate::adversary::{one_run, service::replicas::REPLICAS};
use crate::suites::background::set_links;
use crate::suites::scenarios;
use crate::suites::sessions::connect;
use crate::suites::sessions::target::{STOPPED, Target};
use harness::kvsrv_cluster::{KvsrvCluster, KvsrvLab};
use harness::property::NoProgress;
use harness::{Outcome, ensure};

scenarios! { "replicasx" names_replicasx, KvsrvCluster;
    lost_replies_replicasx: 3 reliable plain, 1 results []
        "a put is done, and then up to six replies are lost; it must not return `WrongVersion`";
    deposed_leader_replicasx: 3 reliable plain, 1 results []
        "a deposed leader answers `WrongLeader` in time, for a put that its successor commits";
    adversary_replicasx: 3 reliable 1000, 2 results []
        "many short runs, in which the seed chooses the load and the faults"
        => one_run(REPLICAS);
}

async fn lost_replies_replicasx(lab: KvsrvLab) -> Outcome {
    let (client, servers) = (lab.client(), lab.servers());
    let sent = || -> u64 {
        let simulation = lab.simulation();
        servers.iter().map(|&to| simulation.world().links().sent(client.id, to)).sum()
    };
    for lost in 1..=6 {
        // This read tells the clerk which server leads.
        let version = client.version("x").await?;
        let (before, writer) = (sent(), client.clone());
        set_links(&lab, &servers, &[client.id], false);
        let put = lab.spawn(async move { writer.write("x", &lost.to_string(), version).await });
        lab.note_reached(lab.poll(1, 10_000, || sent() > before + lost).await);
        set_links(&lab, &servers, &[client.id], true);
        lab.within(LAST_OPERATIONS, "a put whose first replies were lost", put).await??;
        client.check("x", &lost.to_string(), version + 1).await?;
    }
    Ok(())
}

async fn deposed_leader_replicasx(lab: KvsrvLab) -> Outcome {
    let (client, reader) = (lab.client(), lab.client());
    for version in 0..3 {
        client.version("x").await?;
        let old = Target::leader(&lab, &lab.servers()).await?;
        let replies = || lab.simulation().world().links().sent(old.id, client.id);
        let (before, writer) = (replies(), client.clone());
        // No request of this put times out.
        lab.world(|world| world.set_drift(client.id, STOPPED));
        set_links(&lab, &old.others, &[old.id], false);
        let put = lab.spawn(async move { writer.write("x", &version.to_string(), version).await });
        lab.sleep_ms(150).await;
        set_links(&lab, &[old.id], &old.others, false);

        // The old leader learns of the new term from the follower, which tells it of no commit.
        let new = Target::leader(&lab, &old.others).await?;
        connect(&lab, &[old.id], &new.others, true);
        let is_deposed = || lab.status(old.id).is_none_or(|it| !it.is_leader);
        let is_deposed = lab.poll(10, 2_000, is_deposed).await;
        lab.note_reached(is_deposed);
        connect(&lab, &[old.id], &new.others, false);
        ensure!(
            !is_deposed || lab.poll(10, 1_100, || replies() > before).await,
            NoProgress::SubmitReturns,
            "{} has lost its leadership, but hasn't finished its ticket within a second",
            old.id
        );
        lab.sleep_ms(100).await;
        lab.world(|world| world.set_drift(client.id, 0));
        lab.within(LAST_OPERATIONS, "a put whose leader was deposed", put).await??;
        old.catch_up().await;
        lab.sleep_ms(1_000).await;
        reader.check("x", &version.to_string(), version + 1).await?;
    }
    Ok(())
}
