//! Tests of stores without a network, and of one server or one clerk alone. Tests of clusters under
//! faults are in `tests/scenarios`.

/// Chooses as `prop_oneof!` does, but through boxes: a type for each list of strategies takes long to compile.
macro_rules! one_of {
    ($($weight:literal => $strategy:expr),+ $(,)?) => {
        proptest::strategy::Union::new_weighted(vec![$(($weight, $strategy.boxed())),+])
    };
    ($($strategy:expr),+ $(,)?) => { one_of![$(1 => $strategy),+] };
}

mod bytes;
mod configurations;
mod exchange;
mod fixtures;
mod hostile;
mod script_runner;
mod scripted_raft;
mod scripts;
mod store;
