//! Entries that are too large to share a message.

use crate::simulated::{PEERS, leader, propose, start, status};
use labrpc::NodeId;
use raft::{Config, Consensus, Index, Raft};
use std::time::Duration;

/// Together, 64 such entries are longer than [`labgob::LENGTH_LIMIT`], so a message with all of them
/// couldn't be decoded.
#[test]
fn a_follower_catches_up_with_64_entries_of_more_than_a_megabyte() {
    const ENTRIES: u64 = 64;
    let mut world = start(1, None, &|_| Config::default());
    world.run_for(Duration::from_secs(2));
    let leader = leader(&world).expect("a server leads");
    let follower = PEERS.into_iter().find(|id| *id != leader).expect("there are three servers");
    world.isolate(follower);
    let command = vec![7; 1_100_000];
    assert!(command.len() * ENTRIES as usize > labgob::LENGTH_LIMIT);
    for _ in 0..ENTRIES {
        propose(&mut world, leader, &command);
    }
    world.run_for(Duration::from_secs(3));
    world.rejoin(follower);
    world.run_for(Duration::from_secs(5));
    assert_eq!(status(&world, follower).commit, Index::new(ENTRIES));
    assert_eq!(world.totals().garbled, 0);
}

#[test]
fn large_entries_on_a_slow_link_depose_no_leader() {
    let config = Config {
        election_timeout: Duration::from_millis(500)..Duration::from_secs(1),
        retry: Duration::from_millis(500),
        max_in_flight: 4,
        pre_vote: true,
        check_quorum: true,
        batching: true,
        ..Config::default()
    };
    let mut world = start(1, Some(Duration::from_secs(3)), &|_| config.clone());
    world.run_for(Duration::from_secs(3));
    let leader = leader(&world).expect("one leads");
    let followers = PEERS.into_iter().filter(|id| *id != leader).collect::<Vec<_>>();
    let term = status(&world, leader).term;
    for _ in 0..2 {
        propose(&mut world, leader, &vec![7; 8 << 20]);
    }
    world.run_for(Duration::from_secs(7));
    assert_eq!(status(&world, leader).commit, Index::new(2));
    for id in &followers {
        assert_eq!(status(&world, *id).last.index, Index::new(2));
        assert_eq!(world.node(*id).unwrap().appends, 2, "no entry is sent twice");
    }

    // If a connection breaks, the entry on its way is sent again soon.
    propose(&mut world, leader, &vec![7; 8 << 20]);
    world.run_for(Duration::from_secs(1));
    world.disconnect(leader, followers[0]);
    world.run_for(Duration::from_secs(4));
    assert_eq!(status(&world, followers[0]).last.index, Index::new(3));
    assert_eq!(status(&world, leader).term, term);
}

#[test]
#[should_panic(expected = "is the most")]
fn a_command_that_fits_into_no_message_is_refused() {
    let me = NodeId::new(0);
    let mut driver = labrpc::ManualDriver::new(me);
    let mut raft = Raft::boot(&mut driver.cx(), &[me], Config::default());
    driver.now = raft.next_wakeup().unwrap();
    raft.on_wakeup(&mut driver.cx());
    let _ = raft.propose(&mut driver.cx(), &vec![0; raft::COMMAND_LIMIT + 1]);
}
