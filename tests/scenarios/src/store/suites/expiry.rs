//! Keys that expire.

use super::{insist, leader_first, servers};
use harness::store::gateway_cluster::GatewayLab;
use harness::{Outcome, ensure};
use kvraft::rsm;
use kvraft_engine::{Manifest, Restore};
use kvraft_store::{Command, Expires, Response, Store};
use labrpc::{CrashPoint, Disk, Network, NodeId, Persister};
use raft::LogId;
use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

const MS: Duration = Duration::from_millis(1);

fn set_for(key: &str, after: Duration) -> Command {
    Command::SetFor {
        key: key.into(),
        value: "1".into(),
        only_if: None,
        returns_old: false,
        expires: Expires::In(after),
        stamp: rsm::Stamp::default(),
    }
}

/// Fails if the command has another response.
async fn expect(lab: &GatewayLab, server: NodeId, command: Command, response: Response) -> Outcome {
    let asked = lab.now();
    let answer = lab.ask(server, command.clone()).await;
    let is_expected = answer.as_ref().is_ok_and(|it| *it.reply() == response);
    ensure!(is_expected, "expiry", "{command:?} through {server} at {asked} returned {answer:?}");
    Ok(())
}

/// Returns commands that show whether a key has a value, each with its response if it has none.
fn probes(key: &str) -> [(Command, Response); 5] {
    let (key, stamp) = (|| key.into(), rsm::Stamp::default());
    let then = vec![Command::Add { key: "other".into(), amount: 0 }];
    let number = Response::Integer;
    [
        (Command::Get { key: key() }, Response::Value(None)),
        (Command::Exists { key: key() }, number(0)),
        (Command::TimeLeft { key: key(), stamp }, number(-2)),
        (Command::Append { key: key(), value: "23".into() }, number(2)),
        (
            Command::When { expected: vec![(key(), None)], versions: Vec::new(), then, stamp },
            Response::All(vec![number(0)]),
        ),
    ]
}

/// All clocks show the same time, and the leader gets its own messages at once, so the script knows the deadline.
pub(crate) async fn expired_keys_server(lab: GatewayLab) -> Outcome {
    lab.cluster().clients_mut().stop();
    let [leader, a, b] = leader_first(&lab).await;
    // An entry is often committed later than a read that begins after it could be.
    let network = |delay| Network { delay, ..Network::reliable() };
    lab.set_network(network(MS..20 * MS));
    lab.world(|world| {
        world.set_link(leader, leader, Some(network(Duration::ZERO..Duration::ZERO)));
    });
    // The first such command takes longer: the leader asks the others whether they know it.
    expect(&lab, leader, set_for("key", MS), Response::Stored).await?;
    for round in 0..40 {
        let after = MS * (50 + lab.below(1_500) as u32);
        let deadline = lab.now() + after;
        expect(&lab, leader, set_for("key", after), Response::Stored).await?;
        if round % 2 == 0 {
            // Nothing else happens until the key expires.
            lab.sleep((deadline + 200 * MS).since(lab.now())).await;
            let expiring = |server| lab.cluster().clients().expiring(server) > 0;
            let late = [leader, a, b].into_iter().find(|server| expiring(*server));
            ensure!(late.is_none(), "expiry", "{late:?} has a key 200 ms after {deadline}");
            continue;
        }
        // The next deadline is near, and its entry is often on its way when the key expires.
        let script = lab.clone();
        let other = lab.spawn(async move {
            let before = MS * script.below(30) as u32;
            script.sleep(deadline.since(script.now() + before)).await;
            expect(&script, leader, set_for("next", 30 * MS), Response::Stored).await
        });
        lab.sleep((deadline + MS).since(lab.now())).await;
        let probes = probes("key");
        let (command, response) = probes[lab.below(probes.len() as u64) as usize].clone();
        let server = [leader, a, b][lab.below(3) as usize];
        expect(&lab, server, command, response).await?;
        other.await?;
        lab.ask(leader, Command::Delete { key: "key".into() }).await.ok();
    }
    Ok(())
}

/// Leaders crash, and clocks are fast or slow by up to a tenth.
pub(crate) async fn late_deadlines_server(lab: GatewayLab) -> Outcome {
    lab.cluster().clients_mut().stop();
    let all = servers(&lab);
    // How much later a key can expire. A new leader goes on from the last time that the old one told, at most a second ago.
    let late = Rc::new(Cell::new(Duration::ZERO));
    let (script, lost) = (lab.clone(), Rc::clone(&late));
    let _observer = lab.spawn(async move {
        let mut last = None;
        loop {
            script.sleep(MS).await;
            let leads = |it: &NodeId| script.status(*it).is_some_and(|status| status.is_leader);
            let leader = servers(&script).into_iter().find(leads);
            match leader {
                None => lost.set(lost.get() + MS),
                Some(_) if leader != last => lost.set(lost.get() + 1_200 * MS),
                Some(_) => {}
            }
            last = leader;
        }
    });
    for round in 0..12 {
        for &server in &all {
            let ppm = lab.below(200_001) as i32 - 100_000;
            lab.world(|world| world.set_drift(server, ppm));
        }
        let (key, after) = (format!("key {round}"), MS * (1 + lab.below(4_000) as u32));
        let [leader, server, _] = leader_first(&lab).await;
        let mut sent = lab.now();
        // A server that has just restarted may not know yet since when its sessions exist.
        while lab.ask(server, set_for(&key, after)).await.is_err() {
            lab.sleep_ms(100).await;
            sent = lab.now();
        }
        let set = lab.now();
        late.set(Duration::ZERO);
        let script = lab.clone();
        let crash = lab.spawn(async move {
            script.sleep_ms(script.below(3_000)).await;
            script.world(|world| world.crash(leader, CrashPoint::Now));
            script.sleep_ms(script.below(4_000)).await;
            script.world(|world| world.restart(leader).expect("it has a disk"));
        });
        let get = Command::Get { key: key.as_str().into() };
        loop {
            let asked = lab.now();
            match lab.ask(server, get.clone()).await {
                Ok(rsm::Outcome::Done(Response::Value(None))) => break,
                Ok(_) => {
                    let end = set + after * 10 / 9 + late.get();
                    ensure!(asked < end, "expiry", "{key} is there at {asked}, after {end}");
                }
                Err(_) => {}
            }
            lab.sleep_ms(5).await;
        }
        let earliest = sent + after * 10 / 11;
        ensure!(lab.now() >= earliest, "expiry", "{key} vanished before {earliest}");
        crash.await;
        let [leader, ..] = leader_first(&lab).await;
        expect(&lab, leader, get, Response::Value(None)).await?;
    }
    Ok(())
}

/// Returns the first disk of a new cluster, with the latest snapshot of a server as the backup.
fn restored(old: &Disk) -> Result<Disk, labgob::Error> {
    let (last, manifest) = labgob::decode::<(LogId, Manifest)>(old.snapshot())?;
    let (mut disk, mut restore) = (Disk::default(), Restore::new(Store::default()));
    for number in 0..manifest.parts {
        restore.add(&mut disk, &old.part(manifest.set, number).expect("no part is damaged"))?;
    }
    restore.finish(&mut disk, last.index)?;
    Ok(disk)
}

/// The old cluster has had more terms than the new one gets.
pub(crate) async fn restored_deadlines_server(lab: GatewayLab) -> Outcome {
    lab.cluster().clients_mut().stop();
    for _ in 0..3 + lab.below(3) {
        let [leader, ..] = leader_first(&lab).await;
        lab.world(|world| world.restart(leader).expect("it has a disk"));
    }
    let [old, ..] = leader_first(&lab).await;
    let (sent, after) = (lab.now(), MS * (6_000 + lab.below(3_000) as u32));
    insist(&lab, old, set_for("key", after)).await;
    let log = || lab.world(|world| world.disk(old).log());
    let written = log().end;
    while log().start < written {
        let value = "long".repeat(50).as_str().into();
        insist(&lab, old, Command::Put { key: "other".into(), value }).await;
    }
    let least_left = after.saturating_sub(lab.now().since(sent));
    let disk = lab.world(|world| restored(world.disk(old))).expect("the snapshot is valid");
    // The time between the clusters doesn't count.
    lab.sleep_ms(lab.below(10_000)).await;
    lab.replace_cluster(&disk);

    let earliest = lab.now() + least_left;
    let [_, server, _] = leader_first(&lab).await;
    let latest = lab.now() + after;
    let get = Command::Get { key: "key".into() };
    loop {
        let asked = lab.now();
        if insist(&lab, server, get.clone()).await == Response::Value(None) {
            break;
        }
        ensure!(asked <= latest, "expiry", "the restored key is there at {asked}, after {latest}");
        lab.sleep_ms(100).await;
    }
    ensure!(lab.now() >= earliest, "expiry", "the restored key vanished before {earliest}");
    Ok(())
}
