//! The tests of the labs since 2024: `cargo test _versions`, `cargo test _moves`.
//!
//! Their scripts are in the workspace's `tests/scenarios/src/suites/kvsrv`.
//! Each test runs one seed. After a change, run more: `LAB_SEEDS=100 cargo test`.

// With `once_tests!` and its relatives, this file would compile the solutions again.
lab::part_tests! {
    [names_once names_versions names_lock names_rsm names_replicas names_snapshots names_moves
     names_recovery names_controllers]
    (lab::Catalogue::reference().with_test_seeds(1).with_program("cargo run --release -p lab --"))
}
