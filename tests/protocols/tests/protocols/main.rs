//! Tests of `Simulation` that need whole protocols, and of this workspace's own protocols with it.

#![allow(unreachable_pub, reason = "nothing depends on this program")]

mod clients;
mod mistakes;
mod node;
mod own_raft;
mod real_faults;
mod stories;
