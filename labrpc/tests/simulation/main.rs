//! `Simulation`, and what protocols assume of their links.

#![allow(unreachable_pub, reason = "nothing depends on this program")]

mod failures;
mod faults;
mod ordered;
#[path = "../../examples/paxos/main.rs"]
#[expect(dead_code, reason = "the tests don't call `main`")]
mod paxos;
mod restarts;
mod search;
mod settings;
mod two_phase;
mod windows;

use labrpc::NodeId;
use std::time::Duration;

const A: NodeId = NodeId::new(0);
const B: NodeId = NodeId::new(1);

fn ms(millis: u64) -> Duration {
    Duration::from_millis(millis)
}
