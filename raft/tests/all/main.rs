//! Tests of Raft without the simulator: golden scripts and invalid messages. Tests of clusters
//! under faults are in `tests/scenarios`.

/// Chooses as `prop_oneof!` does, but through boxes: a type for each list of strategies takes long to compile.
macro_rules! one_of {
    ($($weight:literal => $strategy:expr),+ $(,)?) => {
        proptest::strategy::Union::new_weighted(vec![$(($weight, $strategy.boxed())),+])
    };
    ($($strategy:expr),+ $(,)?) => { one_of![$(1 => $strategy),+] };
}

mod driver;
mod first_leader;
mod hostile;
mod large_entries;
mod scripts;
