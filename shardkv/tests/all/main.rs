//! Tests of stores without a network, and of one server or one clerk alone. Tests of clusters under
//! faults are in `tests/scenarios`.

#![allow(unreachable_pub, reason = "nothing depends on this program")]

mod bytes;
mod configurations;
mod exchange;
mod fixtures;
mod hostile;
mod raft_setup;
mod script_runner;
#[path = "../../../kvraft/tests/all/scripted_raft.rs"]
mod scripted_raft;
mod scripts;
mod store;
