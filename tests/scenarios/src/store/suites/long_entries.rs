//! Entries that are too long to be sent together.

use super::{insist, leader_first};
use harness::node::Node;
use harness::run::Testbed;
use harness::simulation::StepObserver;
use harness::store::gateway_cluster::{GatewayLab, Workload};
use harness::{Outcome, ensure};
use kvraft::rsm::Stamp;
use kvraft_store::{Command, Response};
use labrpc::{CrashPoint, NodeId, Persister, World};

/// Without a limit, a message with the longest entries couldn't be decoded, and their receiver would never catch up. That takes
/// too much memory for a scenario, so this one checks the limit itself.
pub(crate) async fn long_entries_server(lab: GatewayLab) -> Outcome {
    let limit = raft::Config::default().max_append_bytes;
    lab.cluster().clients_mut().set_workload(Workload { commands: 0, ..Workload::default() });
    // Beside its entries, a message has a few numbers.
    lab.cluster_mut().simulation_mut().add_observer(Box::new(MaxBytes(limit + 100)));
    let [leader, behind, other] = leader_first(&lab).await;
    lab.world(|world| world.crash(behind, CrashPoint::Now));
    // The store is small, so this transaction only compares a long value.
    let expected = vec![("long".into(), Some(vec![0; limit / 4].into()))];
    let (versions, then) = (Vec::new(), vec![Command::Delete { key: "long".into() }]);
    let long = Command::When { expected, versions, then, stamp: Stamp::default() };
    for _ in 0..6 {
        insist(&lab, leader, long.clone()).await;
    }
    let bytes = lab.world(|world| world.disk(leader).raft_state_bytes());
    ensure!(bytes > limit, "long entries", "the log has only {bytes} bytes");
    lab.world(|world| {
        world.restart(behind).expect("it has a disk");
        world.crash(other, CrashPoint::Now);
    });
    let found = insist(&lab, behind, Command::Delete { key: "long".into() }).await;
    ensure!(found == Response::Integer(0), "delete", "a key without a value: {found:?}");
    Ok(())
}

/// Fails if a message has more bytes than this.
struct MaxBytes(usize);

impl StepObserver for MaxBytes {
    fn after(&mut self, world: &World<Node>, id: NodeId) -> Outcome {
        for (to, message) in world.sent() {
            let (bytes, limit) = (message.encoded_len(), self.0);
            ensure!(
                bytes <= limit,
                "message size",
                "{id} sends {bytes} bytes to {to}; the limit is {limit}"
            );
        }
        Ok(())
    }
}
