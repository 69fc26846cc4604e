//! The first leader of a new cluster.

use crate::simulated::{self, PEERS};
use labrpc::{ManualDriver, NodeId};
use raft::{Config, Consensus, Raft};
use std::time::Duration;

/// Returns the leader after some seconds. All servers but the first wait longer for a leader.
fn leader(seed: u64, is_first_connected: bool) -> Option<NodeId> {
    let mut world = simulated::start(seed, None, &|id| Config {
        first_election_delay: Duration::from_secs(u64::from(id != PEERS[0])),
        pre_vote: true,
        check_quorum: true,
        ..Config::default()
    });
    if !is_first_connected {
        world.isolate(PEERS[0]);
    }
    world.run_for(Duration::from_secs(4));
    simulated::leader(&world)
}

#[test]
fn a_server_without_a_delay_leads_a_new_cluster() {
    for seed in 0..20 {
        assert_eq!(leader(seed, true), Some(NodeId::new(0)));
        assert!(leader(seed, false).is_some(), "the others don't wait for ever");
    }
}

/// With equal timers, each server would vote for itself in every term.
#[test]
fn servers_with_manual_drivers_stand_at_different_times() {
    let [a, b, c] = PEERS.map(|id| {
        Raft::boot(&mut ManualDriver::new(id).cx(), &PEERS, Config::default()).next_wakeup()
    });
    assert!(a != b && b != c && a != c);
}
