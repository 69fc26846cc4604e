//! Tests of the simulator, one module per topic. `test_node` and `service` define the processes
//! that the tests run.

#![allow(unreachable_pub, reason = "nothing depends on this program")]

mod batches;
mod calls;
mod clock;
mod connections;
mod crash;
mod determinism;
mod disk;
mod hostile;
mod lab;
mod large;
mod links;
mod network;
mod plan;
mod random;
mod service;
mod slow;
mod sync;
mod test_node;
