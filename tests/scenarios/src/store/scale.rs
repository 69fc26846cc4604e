//! Measures how the throughput of the real server grows with the number of its groups.
//!
//! As in lab 4B, a server needs some simulated time for each message. But the clients know nothing of groups: each server has
//! some, and they put and get random keys. So most commands pass through two groups. The clients' own messages cost nothing,
//! but those of a gateway to the replica beside it do. A leader handles three messages for a command from another group, and
//! one for a command from its followers.

use crate::load::result_of;
use crate::scale::Scale;
use harness::Outcome;
use harness::kv_cluster::Setup;
use harness::run::Testbed;
use harness::simulation::Limits;
use harness::store::group_cluster::{GroupCluster, GroupLab, Order, Workload};
use kvraft::rsm::Reads;
use kvraft_engine::Config;
use labrpc::{Network, Trace};
use std::time::Duration;

const SERVERS: usize = 3;

/// How many pairs of keys there are for each client, so that all groups have about the same share.
const PAIRS_PER_CLIENT: usize = 8;

/// Measures the operations per second of simulated time. The server always reads by `ReadIndex`.
pub fn throughput(scale: Scale, seed: u64) -> Outcome<f64> {
    let raft = raft::Config {
        max_in_flight: 4,
        pre_vote: true,
        check_quorum: true,
        batching: true,
        ..raft::Config::default()
    };
    let setup = Setup {
        servers: SERVERS,
        network: Network::reliable(),
        config: Config { raft, reads: Reads::Index, ..Config::default() },
        monitors: false,
        limits: Limits { time: Duration::from_secs(600), steps: u64::MAX, rate: u64::MAX },
    };
    let lab = GroupLab::on(GroupCluster::new(&setup, seed, Trace::off()));
    let answered = result_of(&lab, |lab| async move { measure(&lab, scale).await })?;
    lab.cluster().check_histories()?;
    Ok(answered as f64 / scale.window.as_secs_f64())
}

/// Returns the number of clients of all groups together.
pub fn clients(scale: Scale) -> usize {
    scale.groups * SERVERS * scale.clients_per_group.div_ceil(SERVERS)
}

/// Returns how many commands are answered in the window.
async fn measure(lab: &GroupLab, scale: Scale) -> Outcome<usize> {
    lab.cluster_mut().settings.workload = Workload {
        clients: scale.clients_per_group.div_ceil(SERVERS),
        pause_ms: 0,
        pairs: PAIRS_PER_CLIENT * scale.clients(),
        is_plain: true,
        ..Workload::default()
    };
    for _ in 0..scale.groups {
        lab.cluster_mut().add_group(None);
    }
    lab.stop_clients(true);
    for group in 1..scale.groups {
        lab.order(Order::Join(group)).await?;
    }
    lab.rest().await?;
    // Enough time for all servers to learn where the slots are.
    lab.sleep_ms(2_000).await;
    lab.stop_clients(false);
    lab.world(|world| {
        for id in world.ids() {
            world.set_service_time(id, scale.service_time);
        }
    });
    lab.sleep(scale.window / 2).await;
    let before = lab.cluster().answered();
    lab.sleep(scale.window).await;
    Ok(lab.cluster().answered() - before)
}
