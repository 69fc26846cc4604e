//! The tests of lab 3: `cargo test 3A`, `cargo test TestSnapshotRPC`.
//!
//! Their scripts are in the workspace's `tests/scenarios/src/suites/part_3*.rs`.
//! They test `src/server.rs` and `src/client.rs`. The package `lab` runs them on `rsm` and `store`.
//! Each test runs one seed. After a change, run more: `LAB_SEEDS=100 cargo test`.

lab::kv_tests!(textbook::Lab, "cargo run -p textbook --"; seeds = 1);
lab::kv_tests_3x!(textbook::Lab, "cargo run -p textbook --"; seeds = 1);
