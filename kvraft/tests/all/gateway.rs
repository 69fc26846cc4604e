//! Large writes of a gateway.

use crate::cluster::{SERVERS, gateways, next_finished, start_op};
use crate::short_forms::put;
use kvraft::rsm::{Config, NoAnswer};
use kvraft::store::Store;
use std::time::Duration;

#[test]
fn a_large_request_has_more_time_and_is_seldom_repeated() {
    let mut world = gateways::<Store>(&SERVERS, &Config::default());
    world.run_for(Duration::from_secs(2));
    let leader = world.node(SERVERS[0]).unwrap().leader().expect("a leader has been elected");
    let follower = SERVERS.into_iter().find(|id| *id != leader).expect("there are three servers");
    world.cut(follower, leader);
    let sent_before = world.totals().bytes;
    start_op(&mut world, follower, put("x", vec![7; 8 << 20]));
    let mut outcome_after = |time| {
        world.run_for(time);
        let finished = next_finished(&mut world, follower);
        (finished.map(|(_, outcome)| outcome), world.totals().bytes - sent_before)
    };
    assert_eq!(outcome_after(Duration::from_millis(6_900)).0, None);
    let (outcome, sent) = outcome_after(Duration::from_millis(200));
    assert_eq!(outcome, Some(Err(NoAnswer::NoMajority)));
    assert!((16 << 20..17 << 20).contains(&sent), "sent {sent} bytes, but should repeat it once");
}
