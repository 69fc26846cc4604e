//! Tests of the store, and of one server or one clerk alone. Tests of clusters under faults are in
//! `tests/scenarios`.

/// Chooses as `prop_oneof!` does, but through boxes: a type for each list of strategies takes long to compile.
macro_rules! one_of {
    ($($weight:literal => $strategy:expr),+ $(,)?) => {
        proptest::strategy::Union::new_weighted(vec![$(($weight, $strategy.boxed())),+])
    };
    ($($strategy:expr),+ $(,)?) => { one_of![$(1 => $strategy),+] };
}

mod bytes;
mod expiry;
mod expiry_model;
mod full_disk;
mod gateway;
mod groups;
mod hostile;
mod kv;
mod levels;
mod once;
mod panics;
mod parts;
mod purse;
mod restore;
mod script_runner;
mod scripted_raft;
mod scripts;
mod store;
mod sum;
mod ticks;
mod watch;
