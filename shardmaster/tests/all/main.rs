//! Tests of the shard master alone. Tests of clusters under faults are in `tests/scenarios`.

mod balance;
mod bytes;
mod clerk;
mod master;
