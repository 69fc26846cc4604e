//! Tests of the shard master alone. Tests of clusters under faults are in `tests/scenarios`.

#[macro_use]
#[path = "../../../labgob/tests/all/properties.rs"]
mod properties;

mod balance;
mod bytes;
#[path = "../../../labgob/tests/all/encoding.rs"]
mod encoding;
mod master;
