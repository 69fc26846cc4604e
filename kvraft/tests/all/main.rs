//! Tests of one server or one clerk alone. Tests of clusters under faults are in `tests/scenarios`.

#![allow(unreachable_pub, reason = "nothing depends on this program")]

mod clerk_runner;
mod purse;
mod raft_setup;
mod scripted_raft;
mod scripted_server;
mod scripts;
mod server_runner;
