//! Tests of stores without a network, and of one server or one clerk alone. Tests of clusters under
//! faults are in `tests/scenarios`.

#[macro_use]
#[path = "../../../raft/tests/all/macros.rs"]
mod macros;
#[macro_use]
#[path = "../../../labgob/tests/all/properties.rs"]
mod properties;

mod bytes;
mod configurations;
#[path = "../../../labgob/tests/all/encoding.rs"]
mod encoding;
mod exchange;
mod fixtures;
mod hostile;
mod script_runner;
mod scripted_raft;
mod scripts;
mod store;
