//! Tests of the store, and of one server or one clerk alone. Tests of clusters under faults are in
//! `tests/scenarios`.

#[macro_use]
#[path = "../../../raft/tests/all/macros.rs"]
mod macros;
#[macro_use]
#[path = "../../../labgob/tests/all/properties.rs"]
mod properties;

mod blob;
mod bytes;
mod cluster;
mod database_moves;
mod databases;
mod drafts;
#[path = "../../../labgob/tests/all/encoding.rs"]
mod encoding;
mod executions;
mod expiry;
mod expiry_model;
mod full_disk;
mod gateway;
mod groups;
mod hostile;
mod kv;
mod levels;
mod long_work;
mod mass_expiry;
mod members;
mod once;
mod panics;
mod parts;
mod purse;
mod restore;
mod rows;
mod script_runner;
mod scripted_raft;
mod scripted_server;
mod scripts;
mod short_forms;
mod store;
mod sum;
mod ticks;
mod trial_loads;
mod watch;
