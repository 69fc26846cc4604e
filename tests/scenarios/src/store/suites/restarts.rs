//! Servers that restart, and don't have their whole state at once.

use super::{discard_entries, insist, leader_first, recover, servers};
use harness::store::gateway_cluster::{GatewayLab, Workload};
use harness::{Outcome, ensure};
use kvraft_store::{Command, Response};
use labgob::Bytes;
use labrpc::{Network, NodeId};

/// Restarts a server without the parts of its snapshot.
fn restart_damaged(lab: &GatewayLab, server: NodeId) {
    lab.world(|world| world.poke(server, |_, cx| cx.disk.keep_parts(&[])));
    lab.world(|world| world.restart(server).expect("only its parts are lost"));
}

/// The offered snapshot ends before the log of its receiver begins, so the entries in between would be lost.
pub(crate) async fn late_offer_server(lab: GatewayLab) -> Outcome {
    let [leader, damaged, behind] = leader_first(&lab).await;
    lab.sleep_ms(1_000).await;
    // Without writes, `behind` keeps the snapshot that it offers.
    lab.cluster().clients_mut().set_workload(Workload { commands: 0, ..Workload::default() });
    lab.sleep_ms(500).await;
    let lasting = Network { across_lives: true, ..Network::reliable() };
    lab.world(|world| world.set_link(behind, damaged, Some(lasting)));
    lab.world(|world| world.clog(behind, damaged));
    lab.set_link(damaged, leader, false);
    restart_damaged(&lab, damaged);
    // Each second, it asks one of the others.
    lab.sleep_ms(6_000).await;

    // The replacement comes from the leader, and later snapshots follow.
    lab.set_link(damaged, leader, true);
    lab.sleep_ms(500).await;
    lab.set_link(behind, leader, false);
    lab.cluster().clients_mut().set_workload(Workload::default());
    discard_entries(&lab, behind, damaged).await?;
    restart_damaged(&lab, damaged);
    lab.world(|world| world.unclog(behind, damaged));
    lab.sleep_ms(500).await;
    recover(&lab).await
}

/// After a restart of all servers, the first commit of the new leader covers its whole log.
pub(crate) async fn reads_after_restart_server(lab: GatewayLab) -> Outcome {
    lab.cluster().clients_mut().stop();
    // A server counts the gap before the offset as work, and applies no more entries in this step.
    let slow = Command::Write { key: "long".into(), offset: 1 << 20, value: "".into() };
    for round in 0..6 {
        let [leader, ..] = leader_first(&lab).await;
        let value = Bytes::from(round.to_string().as_str());
        let expected = Response::Value(Some(value.clone()));
        insist(&lab, leader, slow.clone()).await;
        insist(&lab, leader, Command::Put { key: "key".into(), value }).await;
        let mut reads = Vec::new();
        for server in servers(&lab) {
            lab.world(|world| world.restart(server).expect("it has a disk"));
            let script = lab.clone();
            let get = Command::Get { key: "key".into() };
            reads.push(lab.spawn(async move { insist(&script, server, get).await }));
        }
        for read in reads {
            let found = read.await;
            ensure!(found == expected, "get", "a read returned {found:?}, not {expected:?}");
        }
    }
    Ok(())
}
