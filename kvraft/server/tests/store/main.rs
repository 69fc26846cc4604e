//! Tests of the store, and of the engine that runs it. Tests of clusters under faults are in
//! `tests/scenarios`.

#![allow(unreachable_pub, reason = "nothing depends on this program")]

mod blob;
mod bytes;
mod calendar;
mod cluster;
mod database_moves;
mod databases;
mod drafts;
mod executions;
mod expiry;
mod expiry_model;
mod full_disk;
mod gateway;
mod groups;
mod hostile;
mod levels;
mod long_work;
mod mass_expiry;
mod members;
mod once;
mod panics;
mod parts;
mod restore;
mod rows;
mod scripted_server;
mod scripts;
mod short_forms;
mod store;
mod sum;
mod ticks;
mod trial_loads;
mod watch;

// The engine must pass the scripts of lab 3's server.
#[path = "../../../tests/all/purse.rs"]
mod purse;
#[path = "../../../tests/all/raft_setup.rs"]
mod raft_setup;
#[path = "../../../tests/all/scripted_raft.rs"]
mod scripted_raft;
#[path = "../../../tests/all/server_runner.rs"]
mod server_runner;
